package storage

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/storage/segment"
)

// groupTest returns a directory with so many logs, each of which has been synced once.
func groupTest(t *testing.T, count int) (fsys *vfs.Mem, d *Dir, logs []*Log) {
	t.Helper()
	fsys = newMem(t)
	d = loaded(t, DirOptions{FS: fsys, Path: journalDirs[0]})
	for i := range count {
		logs = append(logs, created(t, d, fmt.Sprint("t", i), topicID, DefaultLogConfig()))
	}
	appendLarge(t, logs)
	synctest.Wait()
	return fsys, d, logs
}

// appendLarge appends a batch that bypasses the journal to one log after the other, and asks for
// its sync.
func appendLarge(t *testing.T, logs []*Log) {
	t.Helper()
	for _, l := range logs {
		l.SyncTo(mustAppend(t, l, 1, bypassBytes, 1).End.Offset)
		synctest.Wait()
	}
}

func isSegmentSync(op vfs.Op) bool {
	return op.Kind == vfs.OpSync && filepath.Ext(op.Path) == segment.LogSuffix
}

// Large batches of many logs are written once, with one fsync each, and share the commits of the
// file system. The model of that needs a commit if a file has been written since the last.
func TestLargeBatchesShareCommits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const rounds = 20
		fsys, d, logs := groupTest(t, 16)
		defer kill(t, d)
		var mu sync.Mutex
		var uncommitted bool
		var commits, syncs, journaled int
		writtenOut := map[string]bool{}
		fsys.Inject(func(op vfs.Op) error {
			mu.Lock()
			switch {
			case op.Path == journalPath:
				journaled++
			case op.Kind == vfs.OpWriteback:
				writtenOut[op.Path], uncommitted = true, true
			case isSegmentSync(op):
				if syncs++; uncommitted || !writtenOut[op.Path] {
					commits++
				}
				writtenOut[op.Path], uncommitted = false, false
			}
			mu.Unlock()
			if isSegmentSync(op) {
				time.Sleep(time.Millisecond)
			}
			return nil
		})
		for range rounds {
			appendLarge(t, logs)
			time.Sleep(10 * time.Millisecond)
		}
		mu.Lock()
		defer mu.Unlock()
		if batches := rounds * len(logs); syncs != batches || journaled > 0 || commits > batches/2 {
			t.Errorf("%d batches take %d fsyncs, %d commits, and %d operations on the journal", batches, syncs, commits, journaled)
		}
	})
}

// A file that hangs holds up neither the other logs of its group, nor later groups.
func TestHangingFilesInGroups(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys, d, logs := groupTest(t, 12)
		defer kill(t, d)
		hanging := map[string]bool{logs[0].Path(): true, logs[1].Path(): true, logs[3].Path(): true}
		release := make(chan struct{})
		defer close(release)
		fsys.Inject(func(op vfs.Op) error {
			if (op.Kind == vfs.OpWriteback || isSegmentSync(op)) && hanging[filepath.Dir(op.Path)] {
				<-release
			}
			return nil
		})
		appendLarge(t, logs)
		time.Sleep(3 * time.Second) // the scheduler counts a permit for a second
		for i, l := range logs {
			if isDurable := l.DurableOffset() == 2; isDurable == hanging[l.Path()] {
				t.Errorf("log %d is durable up to %d", i, l.DurableOffset())
			}
		}
	})
}

// After a failed write-out, the fsync of the file could succeed without its bytes. None follows.
func TestFailedWriteOutOfGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys, d, logs := groupTest(t, 5)
		defer kill(t, d)
		victim := logs[3]
		fsys.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpWriteback && strings.HasPrefix(op.Path, victim.Path()) {
				return errDead
			}
			if isSegmentSync(op) {
				time.Sleep(time.Millisecond)
			}
			return nil
		})
		appendLarge(t, logs)
		if time.Sleep(time.Minute); victim.DurableOffset() != 1 || d.Err() == nil {
			t.Errorf("durable up to %d; the directory says %v", victim.DurableOffset(), d.Err())
		}
	})
}

// TestGroupPowerCuts cuts the power at every write-out and sync of groups, beside small appends,
// rolls and truncations of their logs.
func TestGroupPowerCuts(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, topics := newJournalScript(t), []string{"a", "b", "c", "d", "e"}
		for _, topic := range topics {
			s.create(topic, topicID)
		}
		s.write(20, topics...)
		var cuts []powerCut
		var writeOuts atomic.Int64
		rng := rand.New(rand.NewPCG(1, 0))
		s.fsys.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpWriteback {
				writeOuts.Add(1)
			} else if !isSegmentSync(op) {
				return nil
			}
			s.mu.Lock()
			cuts = append(cuts, powerCut{op, s.fsys.Crash([]float64{0, 0.95}[rng.IntN(2)], rng), maps.Clone(s.promises)})
			s.mu.Unlock()
			time.Sleep(time.Millisecond)
			return nil
		})
		for round := range 3 {
			for _, topic := range topics {
				s.append(topic, bypassBytes)
				s.logs[topic].SyncTo(s.logs[topic].End().Offset)
				synctest.Wait()
			}
			time.Sleep(1500 * time.Microsecond) // the group of the last three is being written out
			switch s.append("c", 20); round {
			case 0:
				s.logs["d"].OnDurable(nil) // a sync in flight promises nothing that is being removed
				s.truncate("d", 1)
				s.logs["d"].OnDurable(func() { s.acknowledge("d") })
			case 1:
				s.roll("d")
			}
			time.Sleep(20 * time.Millisecond)
		}
		kill(t, s.dirs...)
		for _, c := range append(cuts, powerCut{disk: s.fsys.Crash(0, nil), promises: s.promises}) {
			c.check(t, c.disk)
		}
		if n := len(s.promises["e"].must); n != 4 || writeOuts.Load() < 6 {
			t.Errorf("%d records of the last log are acknowledged, after %d write-outs", n, writeOuts.Load())
		}
	})
}
