package storage

import (
	"errors"
	"slices"
	"testing"

	"ottla/internal/record"
	"ottla/internal/storage/integrity"
	"ottla/internal/storage/segment"
)

// TestRepairResolvesTransactions: two batches are lost in the middle of an aborted transaction,
// whose marker is in a later segment. Its index entry is lost too, and is rebuilt for the part
// behind the gap. The repair gives it back its first offset, durably.
func TestRepairResolvesTransactions(t *testing.T) {
	t.Run("the records return", func(t *testing.T) { testRepairResolves(t, false) })
	t.Run("the other replica has compacted them", func(t *testing.T) { testRepairResolves(t, true) })
}

func testRepairResolves(t *testing.T, compacted bool) {
	fsys, c := newMem(t), patientConfig()
	c.SegmentBytes = 400
	l := open(t, fsys, LogOptions{Config: c})
	var batches [][]byte
	for i := range int32(9) {
		_, err := send(t, l, 0, i, 1, record.FlagTransactional)
		b, readErr := l.Batch(int64(i), nil)
		if err = errors.Join(err, readErr); err != nil {
			t.Fatal(err)
		}
		batches = append(batches, b)
	}
	if err := endTxn(t, l, 0, 0, false); err != nil {
		t.Fatal(err)
	}
	l.abandon()
	f, err := fsys.OpenReadWrite(l.segments.files(0).Path(segment.LogSuffix))
	if err == nil {
		_, err = f.WriteAt(slices.Repeat([]byte{0xff}, 20), int64(len(batches[0])+len(batches[1])-10))
	}
	if err = errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}

	l = open(t, fsys, LogOptions{Config: c})
	if err := l.Flush(10); err != nil {
		t.Fatal(err)
	}
	want := integrity.UnresolvedTxns{First: 0, Span: integrity.Span{From: 1, To: 3}}
	if u, _ := l.integrity.Unresolved(); u != want {
		t.Fatalf("unresolved: %+v, want %+v", u, want)
	}
	if p, ok := l.producers.FirstUnstable(10); !ok || p.Offset != 0 {
		t.Errorf("the last stable offset is %d, %t", p.Offset, ok)
	}
	if compacted {
		clear(batches)
	}
	if err := l.RepairSegment(l.Integrity().Ranges[0], 10, func(from, to int64) ([]byte, error) { return slices.Concat(batches[from:to]...), nil }); err != nil {
		t.Fatal(err)
	}
	for _, when := range []string{"repaired", "after a kill"} {
		aborted, _ := l.Aborted(0, 10)
		if _, unstable := l.producers.FirstUnstable(10); unstable || !slices.Equal(aborted, []AbortedTxn{{ProducerID: 7, LastOffset: 9, LastStableOffset: 10}}) {
			t.Errorf("%s: aborted %+v, unstable %t", when, aborted, unstable)
		}
		l.abandon()
		l = open(t, fsys, LogOptions{Config: c, RecoveryPoint: 10})
	}
}
