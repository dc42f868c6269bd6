package storage

import (
	"fmt"
	"path/filepath"
	"slices"
	"testing"
)

// In a compacted log, a segment that has lost its end is not taken for the work of compaction.
func TestShortenedSegmentOfCompactedLog(t *testing.T) {
	disk, o := newMem(t), LogOptions{Config: patientConfig(), RecoveryPoint: 12, CleanedTo: 8}
	o.Config.SegmentBytes, o.Config.IndexInterval, o.Config.CleanupCompact = 4500, 500, true
	l := open(t, disk, o)
	for i := range int64(12) {
		mustAppend(t, l, 1, 1000, 1+i)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	segments := l.Segments()
	for _, lost := range []int64{segments[0].Bytes / 2, segments[0].Bytes/2 - 9} { // at the end of a batch, and within one
		for _, clean := range []bool{true, false} {
			t.Run(fmt.Sprintf("%d bytes, clean %v", lost, clean), func(t *testing.T) {
				fsys, o := disk.Crash(1, nil), o
				shorten(t, fsys, segments[0].Path, lost)
				shorten(t, fsys, segments[1].Path, segments[1].Bytes)
				shorten(t, fsys, segments[2].Path, segments[2].Bytes)
				for _, o.Clean = range []bool{clean, true} {
					l := open(t, fsys, o)
					var missing []int64
					for _, d := range l.Integrity().Ranges {
						missing = append(missing, offsetRange(d.From, d.To)...)
					}
					if slices.Sort(missing); !slices.Equal(slices.Compact(missing), offsetRange(2, 8)) {
						t.Errorf("noted as missing is %+v", l.Integrity().Ranges)
					}
					if err := l.Close(); err != nil {
						t.Fatal(err)
					}
				}
			})
		}
	}
}

// A torn batch shows the loss also where the indexes do not reach that far.
func TestTornSegmentOfCompactedLog(t *testing.T) {
	fsys, o := newMem(t), LogOptions{Config: patientConfig(), RecoveryPoint: 8, CleanedTo: 4}
	o.Config.SegmentBytes, o.Config.IndexInterval, o.Config.CleanupCompact = 4500, 1<<20, true
	l := open(t, fsys, o)
	for range 8 {
		mustAppend(t, l, 1, 1000, 1) // the time index names only the first
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	segments := l.Segments()
	shorten(t, fsys, segments[0].Path, segments[0].Bytes/2-9)
	shorten(t, fsys, segments[1].Path, segments[1].Bytes)
	if d := open(t, fsys, o).Integrity().Ranges; len(d) != 1 || d[0].From != 2 || d[0].To != 4 {
		t.Errorf("noted as missing is %+v", d)
	}
}

// A segment that was not sealed yet is in no segment list, and may have no index entry. Its loss
// shows by the compaction marks, unless another broker wrote the log last.
func TestEmptiedUnsealedSegmentOfCompactedLog(t *testing.T) {
	for _, foreign := range []bool{false, true} {
		for _, point := range []int64{2, 4} {
			fsys, o := newMem(t), LogOptions{Config: patientConfig()}
			o.Config.SegmentBytes, o.Config.IndexInterval, o.Config.CleanupCompact = 4500, 1<<20, true
			l := open(t, fsys, o)
			for l.End().Offset < 5 {
				if mustAppend(t, l, 1, 1000, 1); l.End().Offset == point {
					if err := l.Flush(point); err != nil {
						t.Fatal(err)
					}
				}
			}
			first := l.Segments()[0]
			l.abandon()
			shorten(t, fsys, first.Path, first.Bytes)
			want := 1
			if foreign { // it deletes the guards
				if err := fsys.Remove(filepath.Join(l.path, epochFile+".tmp")); err != nil {
					t.Fatal(err)
				}
				want = 0
			}
			o.RecoveryPoint = point
			if d := open(t, fsys, o).Integrity().Ranges; len(d) != want || want == 1 && (d[0].From != 0 || d[0].To != 4) {
				t.Errorf("foreign %v, recovery point %d: noted as missing is %+v", foreign, point, d)
			}
		}
	}
}
