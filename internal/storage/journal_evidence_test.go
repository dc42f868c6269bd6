package storage

import (
	"errors"
	"math"
	"path/filepath"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
	"ottla/internal/storage/integrity"
)

// startsWithCuts returns the disks that power cuts leave during a start, and just after it.
func startsWithCuts(t *testing.T, disk *vfs.Mem) (cuts []*vfs.Mem) {
	disk = disk.Crash(1, nil)
	cutBeforeChanges(disk, 1, new(sync.Mutex), func(_ vfs.Op, cut *vfs.Mem) { cuts = append(cuts, cut) })
	kill(t, loadJournalDirs(t, disk)...)
	return append(cuts, disk.Crash(0, nil))
}

// epochOnlyInJournal returns a disk after a power cut. Its log ends with an acknowledged batch at
// offset 1, whose leader epoch only the journal confirms. The log "unwritten" has no binding.
func epochOnlyInJournal(t *testing.T) *vfs.Mem {
	s := newJournalScript(t)
	s.create("unwritten", topicID)
	s.create("t", topicID)
	s.write(20, "t")
	s.must(s.logs["t"].Flush(1))
	b, h := build(t, record.BatchOptions{}, 1, 10, 1)
	_, err := s.logs["t"].AppendAsLeader(b, h, LeaderAppend{LeaderEpoch: 2, Awaited: true})
	s.must(err)
	synctest.Wait()
	defer kill(t, s.dirs...)
	return s.fsys.Crash(0, nil)
}

// checkUndoubted starts on a disk, whose log has to end at an offset, with no epoch in doubt.
func checkUndoubted(t *testing.T, disk vfs.FS, end int64) {
	t.Helper()
	dirs := loadJournalDirs(t, disk)
	defer kill(t, dirs...)
	l := dirs[0].Log(journaledPartition)
	if _, lost := l.integrity.LostTo(); lost || l.End().Offset != end || l.DoubtedFrom() != math.MaxInt64 {
		t.Errorf("the log ends at %d, lost %v, and its batches have the epochs %v", l.End().Offset, lost, l.BatchEpochs())
	}
}

// A loss that only the journal shows is still known after a start that was interrupted.
func TestLossOutlastsTheJournal(t *testing.T) {
	t.Run("segment", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			disk, _ := journaledDisk(t)
			if err := disk.Remove(journaledSegment); err != nil {
				t.Fatal(err)
			}
			for i, cut := range startsWithCuts(t, disk) {
				dirs := loadJournalDirs(t, cut)
				l := dirs[0].Log(journaledPartition)
				if _, lost := l.integrity.LostTo(); !lost && !l.Integrity().Incomplete {
					t.Errorf("after power cut %d the log passes for intact", i)
				}
				kill(t, dirs...)
			}
		})
	})
	t.Run("directory", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s := newJournalScript(t)
			s.create("t", topicID)
			s.write(20, "t")
			s.must(s.dirs[0].checkpoint())
			kill(t, s.dirs...)
			s.must(s.fsys.RemoveAll(filepath.Dir(journaledSegment)))
			for i, cut := range startsWithCuts(t, s.fsys) {
				dirs := loadJournalDirs(t, cut)
				if to := dirs[0].MissingTo(journaledPartition); to != 1 {
					t.Errorf("after power cut %d the partition is missing up to offset %d", i, to)
				}
				kill(t, dirs...)
			}
		})
	})
}

// startWithUnmarkedLoss starts on a disk where only the checkpoint of recovery points shows that a
// log has lost its tail. There is no room for the mark.
func startWithUnmarkedLoss(t *testing.T) (*journalScript, []*Dir) {
	s := newJournalScript(t)
	s.create("t", topicID)
	s.write(20, "t")
	s.must(s.dirs[0].Close(t.Context(), 1, true))
	kill(t, s.dirs[1:]...)
	s.must(vfs.WriteFileAtomic(s.fsys, journaledSegment, nil))
	s.fsys.Inject(failing(vfs.OpOpen, integrity.IncompleteName, syscall.ENOSPC))
	return s, loadJournalDirs(t, s.fsys)
}

func TestLossOutlastsAMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, dirs := startWithUnmarkedLoss(t)
		defer kill(t, dirs...)
		s.fsys.Inject(nil)
		moved, err := beginMove(t, dirs[0], dirs[0].Log(journaledPartition), dirs[1]).Finish(t.Context())
		s.must(err)
		if !moved.Integrity().Incomplete {
			t.Error("the moved log passes for intact")
		}
	})
}

func TestLossOutlastsTheCheckpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, dirs := startWithUnmarkedLoss(t)
		defer kill(t, dirs...)
		restart := func() (lost, marked bool) {
			s.must(dirs[0].checkpoint())
			next := loadJournalDirs(t, s.fsys.Crash(0, nil))
			defer kill(t, next...)
			l := next[0].Log(journaledPartition)
			_, lost = l.integrity.LostTo()
			return lost, l.Integrity().Incomplete
		}
		if lost, _ := restart(); !lost {
			t.Error("the log passes for intact")
		}
		s.fsys.Inject(nil)
		time.Sleep(3 * soon)
		if lost, marked := restart(); lost || !marked {
			t.Errorf("with room for the mark, the log is lost: %v, and marked: %v", lost, marked)
		}
	})
}

// A start that has no room to save a leader epoch keeps the journal until there is room.
func TestJournalIsKeptOnFullDisk(t *testing.T) {
	start := func(t *testing.T) (*journalScript, *Log) {
		s := &journalScript{t: t, fsys: epochOnlyInJournal(t), logs: map[string]*Log{}, promises: map[string]promise{}}
		s.fsys.Inject(failing(vfs.OpWrite, filepath.Join("t-0", epochFile), syscall.ENOSPC))
		s.dirs = loadJournalDirs(t, s.fsys)
		return s, s.dirs[0].Log(journaledPartition)
	}
	t.Run("until there is room", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s, _ := start(t)
			defer kill(t, s.dirs...)
			s.create("new", topicID)
			s.write(20, "new")
			time.Sleep(3 * soon)
			checkUndoubted(t, s.fsys.Crash(0, nil), 2)
			powerCut{promises: s.promises}.check(t, s.fsys.Crash(0, nil))

			s.fsys.Inject(nil)
			time.Sleep(3 * soon)
			if s.write(20, "new"); s.logs["new"].RecoveryPoint() == 2 {
				t.Error("the journal is not used again")
			}
			checkUndoubted(t, s.fsys.Crash(0, nil), 2)
			powerCut{promises: s.promises}.check(t, s.fsys.Crash(0, nil))
		})
	})
	t.Run("a truncation is no loss", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s, l := start(t)
			defer kill(t, s.dirs...)
			s.fsys.Inject(nil)
			s.must(l.TruncateTo(1))
			checkUndoubted(t, s.fsys.Crash(0, nil), 1)
		})
	})
}

// A repair that gives a partition its binding leaves the journal's entries of the others.
func TestRepairKeepsTheJournal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := epochOnlyInJournal(t)
		if err := Repair(t.Context(), disk, filepath.Join(journalDirs[0], "unwritten-0"), nil); err != nil {
			t.Fatal(err)
		}
		checkUndoubted(t, disk, 2)
	})
}

// A move finds no room to save a leader epoch that only the journal confirms. The journal keeps
// that entry for as long as the disk is full.
func TestFailedMoveKeepsJournalEntries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newJournalScript(t)
		defer kill(t, s.dirs...)
		s.create("t", topicID)
		s.write(20, "t")
		m := beginMove(t, s.dirs[0], s.logs["t"], s.dirs[1])
		_, err := m.Copy(t.Context(), 0)
		s.must(err)
		b, h := build(t, record.BatchOptions{}, 1, 10, 1)
		_, err = s.logs["t"].AppendAsLeader(b, h, LeaderAppend{LeaderEpoch: 2, Awaited: true})
		s.must(err)
		synctest.Wait()
		s.fsys.Inject(failing(vfs.OpWrite, filepath.Join("t-0", epochFile), syscall.ENOSPC))
		if l, err := m.Finish(t.Context()); l == nil || !errors.Is(err, syscall.ENOSPC) {
			t.Fatalf("got %v, %v", l, err)
		}
		time.Sleep(2 * sweepTime)
		checkUndoubted(t, s.fsys.Crash(0, nil), 2)
	})
}
