package storage

import (
	"fmt"
	"slices"
	"testing"

	"ottla/internal/record"
	"ottla/internal/storage/segment"
)

// A transaction index has rotted. Readers hear of the aborted transactions all the same, also after
// the process was killed before it could write the index anew.
func TestDamagedTransactionIndex(t *testing.T) {
	disk, o := newMem(t), LogOptions{Config: patientConfig()}
	o.Config.SegmentBytes = 700
	l := open(t, disk, o)
	for i := range int32(20) {
		if _, err := send(t, l, 0, i, 1, record.FlagTransactional); err != nil {
			t.Fatal(err)
		}
		if err := endTxn(t, l, 0, 1, i%3 == 0); err != nil {
			t.Fatal(err)
		}
	}
	want := abortedIn(*l.segments.Load(), 0, 40)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	o.RecoveryPoint = 40
	segments := l.Segments()
	for i, s := range segments {
		for _, at := range []int64{0, 34} { // the first entry, the second
			for _, clean := range []bool{true, false} {
				t.Run(fmt.Sprintf("segment %d of %d, byte %d, clean %v", i, len(segments), at, clean), func(t *testing.T) {
					fsys, o := disk.Crash(1, nil), o
					overwrite(t, fsys, l.segments.files(s.BaseOffset).Path(segment.TxnIndexSuffix), at, 0xff)
					for start, clean := range []bool{clean, false, true} {
						o.Clean = clean
						l := open(t, fsys, o)
						if got := abortedIn(*l.segments.Load(), 0, 40); !slices.Equal(got, want) {
							t.Fatalf("at start %d aborted are %+v, want %+v", start, got, want)
						}
						if start == 0 {
							l.abandon() // killed
						} else if err := l.Close(); err != nil {
							t.Fatal(err)
						}
					}
				})
			}
		}
	}
}
