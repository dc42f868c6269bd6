package storage

import (
	"fmt"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
)

// moving returns two log directories, of which the first has a log.
func moving(t *testing.T, fsys vfs.FS) (from, to *Dir, l *Log) {
	t.Helper()
	from = loaded(t, DirOptions{FS: fsys, Path: "/data/a", FlushInterval: -1})
	to = loaded(t, DirOptions{FS: fsys, Path: "/data/b", FlushInterval: -1})
	c := testConfig()
	c.IndexInterval = 100
	return from, to, created(t, from, "t", topicID, c)
}

// beginMove begins to move a log from one directory to another.
func beginMove(t *testing.T, from *Dir, l *Log, to *Dir) *Move {
	t.Helper()
	path, err := to.ExpectMove(l.tp)
	if err != nil {
		t.Fatal(err)
	}
	m, err := from.BeginMove(l, to, path)
	if err != nil {
		t.Fatal(err)
	}
	return m
}

// If the disk has no room to close a log that is moved, the log goes on where it was, and knows
// where its leader epochs began.
func TestMoveFailsOnFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := newMem(t)
		from, to, l := moving(t, fsys)
		for epoch := range int32(3) {
			b, h := build(t, record.BatchOptions{}, 10, 100, 1)
			if _, err := l.AppendAsLeader(b, h, LeaderAppend{LeaderEpoch: epoch}); err != nil {
				t.Fatal(err)
			}
			if err := l.Flush(10); err != nil { // only the first epoch is on the disk
				t.Fatal(err)
			}
		}
		m := beginMove(t, from, l, to)
		fsys.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpOpen && strings.HasSuffix(op.Path, epochFile+stagingSuffix) {
				return syscall.ENOSPC
			}
			return nil
		})
		l, err := m.Finish(t.Context())
		fsys.Inject(nil)
		if err == nil || l == nil || from.Log(l.tp) != l {
			t.Fatalf("the log after the move failed: %v, %v", l, err)
		}
		for epoch := range int32(3) {
			if _, end := l.Epochs().End(epoch, l.End().Offset); end != int64(10*epoch+10) {
				t.Errorf("epoch %d ends at %d", epoch, end)
			}
		}
		closeClean(t, from)
		closeClean(t, to)
	})
}

// A log that was moved recognises each of a producer's last five batches, as it did before.
func TestMoveKeepsProducers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, to, l := moving(t, newMem(t))
		for i := range int32(5) {
			appendAs(t, l, 7, i, 0)
		}
		l, err := beginMove(t, from, l, to).Finish(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		for i := range int32(5) {
			appendAs(t, l, 7, i, 0)
		}
		if end := l.End().Offset; end != 5 {
			t.Errorf("the log ends at %d, want 5", end)
		}
		closeClean(t, from)
		closeClean(t, to)
	})
}

// A leader epoch that has no batch yet outlives a move. Without it, the leader cannot compare a
// follower's log with its own.
func TestMoveKeepsEmptyEpoch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, to, l := moving(t, newMem(t))
		appendAs(t, l, 7, 0, 0)
		if err := l.AssignEpoch(3, 1); err != nil {
			t.Fatal(err)
		}
		l, err := beginMove(t, from, l, to).Finish(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if epoch, end := l.Epochs().End(3, 1); epoch != 3 || end != 1 {
			t.Errorf("epoch 3 is found as epoch %d that ends at %d, want itself and 1", epoch, end)
		}
		closeClean(t, from)
		closeClean(t, to)
	})
}

// Records that recovery has taken out of a segment are still known to be missing after a move, and
// can be mended there.
func TestMoveOfDamagedLog(t *testing.T) {
	p := admit(t, false, 600)
	p.flip(1, 70)
	from := loaded(t, dirOptions(p.fs))
	to := loaded(t, DirOptions{FS: p.fs, Path: "/data/b", FlushInterval: -1})
	defer closeClean(t, from)
	defer closeClean(t, to)
	l := from.Logs()[0]
	damage := l.Integrity().Ranges
	m := beginMove(t, from, l, to)
	_, err := m.Copy(t.Context(), 0)
	if err == nil {
		l, err = m.Finish(t.Context())
	}
	if err != nil {
		t.Fatal(err)
	}
	if _, awaited := l.Integrity().NextMissing(0, false); !awaited {
		t.Error("readers skip the gap after the move, although it is being repaired")
	}
	if got := l.Integrity().Ranges; len(damage) != 1 || len(got) != 1 || got[0].From != 700 || got[0].To != 710 {
		t.Fatalf("damage is %+v after the move, and was %+v", got, damage)
	}
	err = l.RepairSegment(l.Integrity().Ranges[0], p.end, func(int64, int64) ([]byte, error) { return p.batches[70], nil })
	if err != nil {
		t.Error(err)
	}
	p.batchesAre(l, prognosis{end: p.end})
}

// A log is moved right when a compacted segment takes the place of others, and does not have its
// name yet. The copy has its records all the same.
func TestMoveBesideCompaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := newMem(t)
		from, to, created := moving(t, fsys)
		created.SetConfig(compactConfig())
		l := keyedLog{Log: created}
		for i := range 40 {
			l.put(t, fmt.Sprint(min(i, 30))) // most of them stay
		}
		if err := l.Flush(40); err != nil {
			t.Fatal(err)
		}
		m := beginMove(t, from, l.Log, to)
		halfway, goOn := make(chan struct{}), make(chan struct{})
		fsys.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpRename && strings.HasSuffix(op.Path, swapSuffix) {
				fsys.Inject(nil)
				close(halfway)
				<-goOn
			}
			return nil
		})
		var working sync.WaitGroup
		working.Go(func() {
			if err := compactNow(l.Log, 1<<20); err != nil {
				t.Error(err)
			}
		})
		<-halfway
		working.Go(func() {
			if _, err := m.copySealed(t.Context(), 0); err != nil {
				t.Error(err)
			}
		})
		synctest.Wait()
		close(goOn)
		working.Wait()
		moved, err := m.Finish(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		sameTable(t, moved, l.all)
		closeClean(t, from)
		closeClean(t, to)
	})
}
