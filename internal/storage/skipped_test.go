package storage

import (
	"errors"
	"slices"
	"testing"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
	"ottla/internal/storage/segment"
)

// A start rebuilds the producers across a corrupt batch. After the repair a retry of that batch is
// recognised, also if a restart has saved a snapshot without it in between.
func TestRetryOfSkippedBatch(t *testing.T) {
	for restarts := range 2 {
		fsys, o := newMem(t), LogOptions{Config: DefaultLogConfig()}
		l := open(t, fsys, o)
		send := func(id int64) ([]byte, Appended) {
			t.Helper()
			b, h := build(t, record.BatchOptions{Producer: &record.ProducerState{ID: id}}, 1, 100, 1)
			a, err := l.AppendAsLeader(b, h, LeaderAppend{})
			if err != nil {
				t.Fatal(err)
			}
			return b, a
		}
		first, _ := send(1)
		second, _ := send(2)
		third, _ := send(3)
		garbled := slices.Concat(first, make([]byte, len(second)), third)
		err := errors.Join(l.Close(), fsys.Remove(l.snapshotPath(3)), vfs.WriteFileAtomic(fsys, l.segmentFiles(0).Path(segment.LogSuffix), garbled))
		if err != nil {
			t.Fatal(err)
		}
		o.RecoveryPoint = 3
		l = open(t, fsys, o)
		for range restarts {
			if err := l.Close(); err != nil {
				t.Fatal(err)
			}
			o.Clean = true
			l = open(t, fsys, o)
		}
		if len(l.Damage()) != 1 {
			t.Fatalf("after %d restarts the damage is %+v", restarts, l.Damage())
		}
		if err := l.Mend(l.Damage()[0], 3, func(int64, int64) ([]byte, error) { return second, nil }); err != nil {
			t.Fatal(err)
		}
		if _, a := send(2); !a.Duplicate {
			t.Errorf("after %d restarts and the repair, a retry is appended again: %+v", restarts, a)
		}
	}
}
