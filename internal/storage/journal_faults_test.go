package storage

import (
	"errors"
	"fmt"
	"math"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/vfs"
	"ottla/internal/record"
	"ottla/internal/storage/segment"
)

var (
	journaledPartition = topicpartition.ByName{Topic: "t", Partition: 0}
	journaledSegment   = segment.Files{Dir: filepath.Join(journalDirs[0], "t-0")}.Path(segment.LogSuffix)
)

// failing returns a hook that fails the operations of one kind whose path contains part.
func failing(kind vfs.OpKind, part string, err error) func(vfs.Op) error {
	return func(op vfs.Op) error {
		if op.Kind == kind && strings.Contains(op.Path, part) {
			return err
		}
		return nil
	}
}

// failingOnce is failing for the first such operation only.
func failingOnce(kind vfs.OpKind, part string, err error) func(vfs.Op) error {
	var failed atomic.Bool
	hook := failing(kind, part, err)
	return func(op vfs.Op) error {
		if err := hook(op); err != nil && !failed.Swap(true) {
			return err
		}
		return nil
	}
}

// A flush that finds the disk full after it has sealed a segment leaves the durable offset in that
// segment. The journal must not continue there: replay would overwrite the compacted segment.
func TestSealedSegmentIsNotJournaled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newJournalScript(t)
		s.create("compacted", topicID)
		l := s.logs["compacted"]
		s.write(20, "compacted")
		for range 8 {
			s.append("compacted", 20)
		}
		s.fsys.Inject(failingOnce(vfs.OpWrite, snapshotSuffix, syscall.ENOSPC))
		s.roll("compacted")
		time.Sleep(3 * soon)
		s.must(l.Flush(l.End().Offset))
		s.acknowledge("compacted")
		left := compacted(s.promises["compacted"].may, l.End().Offset)
		s.remove("compacted", func([]keyed) []keyed { return left }, func(l *Log) error { return compactNow(l, 1<<20) })
		kill(t, s.dirs...)
		powerCut{promises: s.promises}.check(t, s.fsys)
	})
}

// After a failed fsync of a segment only the journal has its last records. A second fsync would
// succeed without writing them, so nothing may void the entries.
func TestFailedSyncKeepsJournalEntries(t *testing.T) {
	for name, fail := range map[string]func(*journalScript, *Log) error{
		"truncation that waits for the flush": func(_ *journalScript, l *Log) error {
			l.flushing <- struct{}{}
			truncated := make(chan error)
			go func() { truncated <- l.TruncateTo(3) }()
			synctest.Wait()
			return errors.Join(l.flush(l.End().Offset, l.flushClass), <-truncated)
		},
		"stray": func(s *journalScript, l *Log) error {
			s.must(s.dirs[0].checkpoint())
			return errors.Join(l.Flush(l.End().Offset), s.dirs[0].MarkStray(l))
		},
		"close after a roll": func(s *journalScript, l *Log) error {
			s.roll("t")
			return l.Close()
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s := newJournalScript(t)
				s.create("t", topicID)
				for range 3 {
					s.write(20, "t")
				}
				s.append("t", 20)
				s.fsys.Inject(failingOnce(vfs.OpSync, journaledSegment, errDead))
				if err := fail(s, s.logs["t"]); !errors.Is(err, errDead) {
					t.Fatalf("got %v", err)
				}
				kill(t, s.dirs...)
				s.must(vfs.WriteFileAtomic(s.fsys, journaledSegment, nil)) // the kernel has dropped the pages
				powerCut{promises: s.promises}.check(t, s.fsys)
			})
		})
	}
}

// A log that did not fit into a commit is not committed after that one has failed.
func TestNoCommitAfterFailedCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newJournalScript(t)
		s.create("warm", topicID) // so that the journal has grown, and the disk counts as too fast for overlap
		s.write(10, "warm")
		topics := []string{"first", "fits", "next"}
		for _, topic := range topics {
			s.create(topic, topicID)
			s.append(topic, 3000) // a commit of this journal has room for one
		}
		var commits atomic.Int64
		s.fsys.Inject(func(op vfs.Op) error {
			if op.Kind != vfs.OpSync || op.Path != journalPath {
				return nil
			}
			if time.Sleep(time.Millisecond); op.Bytes > 0 && commits.Add(1) == 1 {
				return errDead
			}
			return nil
		})
		for _, topic := range topics {
			s.logs[topic].SyncTo(1)
			synctest.Wait()
		}
		time.Sleep(time.Minute)
		if durable := s.logs["next"].DurableOffset(); durable != 0 || commits.Load() != 1 {
			t.Errorf("durable up to %d, after %d commits", durable, commits.Load())
		}
		kill(t, s.dirs...)
	})
}

// An acknowledged batch that begins a leader epoch is never in doubt, whatever happens before the
// epoch's checkpoint is written. Leader recovery would take the log for a prefix of one that
// diverges there.
func TestAcknowledgedEpochIsNotDoubted(t *testing.T) {
	// acknowledged returns a log whose epoch 2 begins at offset 1, and is only in the journal.
	acknowledged := func(t *testing.T, batches int) (*journalScript, *Log) {
		s := newJournalScript(t)
		s.create("t", topicID)
		s.write(20, "t")
		l := s.logs["t"]
		s.must(l.Flush(1))
		for range batches {
			b, h := build(t, record.BatchOptions{}, 1, 10, 1)
			_, err := l.AppendAsLeader(b, h, LeaderAppend{LeaderEpoch: 2, Awaited: true})
			s.must(err)
		}
		if synctest.Wait(); l.DurableOffset() != l.End().Offset || l.RecoveryPoint() != 1 {
			t.Fatalf("durable up to %d, synced up to %d", l.DurableOffset(), l.RecoveryPoint())
		}
		return s, l
	}
	start := func(t *testing.T, disk vfs.FS) {
		dirs := loadJournalDirs(t, disk)
		defer kill(t, dirs...)
		if l := dirs[0].Log(journaledPartition); l.End().Offset != 2 || l.DoubtedFrom() != math.MaxInt64 {
			t.Fatalf("the log ends at %d, and its batches have the epochs %v", l.End().Offset, l.BatchEpochs())
		}
	}
	t.Run("power cut during or after the next start", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s, _ := acknowledged(t, 1)
			disk, cuts := s.fsys.Crash(0, nil), []*vfs.Mem(nil)
			kill(t, s.dirs...)
			cutBeforeChanges(disk, 1, new(sync.Mutex), func(_ vfs.Op, cut *vfs.Mem) { cuts = append(cuts, cut) })
			start(t, disk)
			for _, cut := range append(cuts, disk.Crash(0, nil)) {
				start(t, cut)
			}
		})
	})
	t.Run("repair of another partition", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s, _ := acknowledged(t, 1)
			s.create("other", topicID)
			s.write(20, "other")
			disk := s.fsys.Crash(0, nil)
			kill(t, s.dirs...)
			s.must(Repair(t.Context(), disk, s.logs["other"].Path(), nil))
			start(t, disk)
		})
	})
	t.Run("truncation", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s, l := acknowledged(t, 2)
			s.must(l.TruncateTo(2))
			disk := s.fsys.Crash(0, nil)
			kill(t, s.dirs...)
			start(t, disk)
		})
	})
}

// A start that is interrupted after it has taken a corrupt batch out of a segment does not replay
// the journal again: the batches behind that one have moved.
func TestNoReplayIntoRecoveredSegment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newJournalScript(t)
		s.create("t", topicID)
		s.append("t", 500)
		s.must(s.logs["t"].Flush(1))
		for range 3 {
			s.write(20, "t")
		}
		disk, cuts := s.fsys.Crash(0, nil), []*vfs.Mem(nil)
		kill(t, s.dirs...)
		b, err := vfs.ReadFile(disk, journaledSegment)
		s.must(err)
		b[200] ^= 1
		s.must(vfs.WriteFileAtomic(disk, journaledSegment, b))
		cutBeforeChanges(disk, 1, new(sync.Mutex), func(_ vfs.Op, cut *vfs.Mem) { cuts = append(cuts, cut) })
		kill(t, loadJournalDirs(t, disk)...)
		for _, cut := range cuts {
			dirs := loadJournalDirs(t, cut)
			l := dirs[0].Log(journaledPartition)
			for _, d := range l.Integrity().Ranges {
				if d.From != 0 || d.To != 1 {
					t.Errorf("damage %+v", d)
				}
			}
			if got := fmt.Sprint(offsets(t, l)); got != "[1 2 3]" {
				t.Errorf("batches at %s", got)
			}
			kill(t, dirs...)
		}
	})
}

// The journal shows that a log has lost its last segment, where the recovery point does not yet.
func TestLostJournaledSegment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, _ := journaledDisk(t)
		if err := disk.Remove(journaledSegment); err != nil {
			t.Fatal(err)
		}
		dirs := loadJournalDirs(t, disk)
		defer kill(t, dirs...)
		if to, lost := dirs[0].Log(journaledPartition).integrity.LostTo(); !lost || to != 3 {
			t.Errorf("lost %v, up to offset %d", lost, to)
		}
	})
}

// After a power cut a partition may look empty, and have acknowledged records in the journal.
func TestAdoptKeepsJournaledRecords(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newJournalScript(t)
		s.create("t", topicID)
		s.write(20, "t")
		s.remove("t", none, s.dirs[0].MarkStray)
		s.create("t", topicID)
		s.write(20, "t")
		disk := s.fsys.Crash(0, nil)
		kill(t, s.dirs...)
		strays, err := ListSetAside(disk, journalDirs[0])
		s.must(err)
		if err := strays[0].Adopt(disk); err == nil || !strings.Contains(err.Error(), "has been written to") {
			t.Errorf("got %v", err)
		}
		powerCut{promises: s.promises}.check(t, disk)
	})
}

// A log that stays where it was, since the disk had no room to close it, is synced once there is.
func TestSyncAfterFailedMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newJournalScript(t)
		defer kill(t, s.dirs...)
		s.create("t", topicID)
		s.write(20, "t")
		m := beginMove(t, s.dirs[0], s.logs["t"], s.dirs[1])
		s.fsys.Inject(failingOnce(vfs.OpWrite, snapshotSuffix, syscall.ENOSPC))
		l, err := m.Finish(t.Context())
		if !segment.Exhausted(err) {
			t.Fatalf("got %v", err)
		}
		if time.Sleep(2 * soon); l.DurableOffset() != 1 {
			t.Errorf("durable up to %d", l.DurableOffset())
		}
	})
}

// A process is killed before the name of a moved partition is synced. The next one deletes the old
// place, so it has to sync that name first.
func TestPowerCutAfterKilledMove(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newJournalScript(t)
		s.create("t", topicID)
		s.write(20, "t")
		m := beginMove(t, s.dirs[0], s.logs["t"], s.dirs[1])
		s.fsys.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpSyncDir && op.Path == journalDirs[1] && !missing(s.fsys, filepath.Join(op.Path, "t-0")) {
				return errDead
			}
			return nil
		})
		if _, err := m.Finish(t.Context()); !errors.Is(err, errDead) {
			t.Fatalf("got %v", err)
		}
		kill(t, s.dirs...)
		s.fsys.Inject(nil)
		dirs := loadJournalDirs(t, s.fsys)
		s.must(dirs[0].Delete(dirs[0].Log(journaledPartition)))
		disk := s.fsys.Crash(0, nil)
		kill(t, dirs...)
		powerCut{promises: s.promises}.check(t, disk)
	})
}

// The journal outlasts a deleted topic. Its entries are not replayed into the next one of its name.
func TestNoReplayIntoRecreatedTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newJournalScript(t)
		s.create("t", topicID)
		for range 4 {
			s.write(20, "t")
		}
		s.remove("t", none, s.dirs[0].Delete)
		s.create("t", secondID)
		for range 2 {
			s.write(20, "t")
		}
		kill(t, s.dirs...)
		powerCut{promises: s.promises}.check(t, s.fsys)
	})
}

// A deletion that can neither rename nor remove the directory leaves it with its binding. The
// records of that topic are not replayed into the next one of its name.
func TestNoReplayAfterFailedDeletion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newJournalScript(t)
		s.create("t", topicID)
		for range 3 {
			s.write(20, "t")
		}
		s.fsys.Inject(func(op vfs.Op) error {
			if op.Path == filepath.Dir(journaledSegment) && (op.Kind == vfs.OpRename || op.Kind == vfs.OpRemove) {
				return syscall.ENOSPC
			}
			return nil
		})
		if err := s.dirs[0].Delete(s.logs["t"]); !errors.Is(err, syscall.ENOSPC) {
			t.Fatalf("got %v", err)
		}
		s.fsys.Inject(nil)
		delete(s.promises, "t")
		s.create("t", secondID)
		s.write(20, "t")
		kill(t, s.dirs...)
		powerCut{promises: s.promises}.check(t, s.fsys)
	})
}

// Nothing is journaled with a token whose name a power cut would take back.
func TestNewTokenIsSyncedBeforeUse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newJournalScript(t)
		defer kill(t, s.dirs...)
		s.create("t", topicID)
		s.write(20, "t")
		s.must(s.logs["t"].Flush(1))
		s.write(20, "t")
		s.fsys.Inject(failingOnce(vfs.OpSyncDir, "t-0", syscall.ENOSPC))
		if err := s.logs["t"].TruncateTo(1); !errors.Is(err, syscall.ENOSPC) {
			t.Fatalf("got %v", err)
		}
		s.write(20, "t")
		powerCut{promises: s.promises}.check(t, s.fsys.Crash(0, nil))
	})
}

// The first append to a log needs the journal. During an unclean Close it must not open, and so
// empty, the journal again.
func TestFirstAppendDuringClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newJournalScript(t)
		s.create("t", topicID)
		s.write(20, "t")
		s.create("new", topicID)
		appended := make(chan error)
		b, h := build(t, record.BatchOptions{}, 1, 10, 1)
		go func() {
			_, err := s.logs["new"].AppendAsLeader(b, h, LeaderAppend{Check: func() error {
				time.Sleep(time.Millisecond)
				return nil
			}})
			appended <- err
		}()
		synctest.Wait()
		kill(t, s.dirs...)
		s.must(<-appended)
		powerCut{promises: s.promises}.check(t, s.fsys.Crash(0, nil))
	})
}

// An unreadable sector may have the last commit, and may be readable later. So a start after a
// crash does not pass over it, and a repair does.
func TestUnreadableJournal(t *testing.T) {
	// breakSector lasts for as long as the journal is not quarantined.
	breakSector := func(t *testing.T, disk *vfs.Mem, pos int64) {
		disk.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpRead && op.Path == journalPath && op.Off <= pos && pos < op.Off+int64(op.Bytes) && len(quarantinedJournals(t, disk)) == 0 {
				return syscall.EIO
			}
			return nil
		})
	}
	t.Run("after a crash", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			disk, _ := journaledDisk(t)
			breakSector(t, disk, 4*4096) // the last of three commits
			d, err := OpenDir(t.Context(), DirOptions{FS: disk, Path: journalDirs[0], NodeID: 1})
			if err != nil {
				t.Fatal(err)
			}
			if _, err := d.Load(t.Context()); !errors.Is(err, syscall.EIO) {
				t.Errorf("got %v", err)
			}
			kill(t, d)
			if err := Repair(t.Context(), disk, journalDirs[0], nil); err != nil {
				t.Fatal(err)
			}
			dirs := loadJournalDirs(t, disk)
			defer kill(t, dirs...)
			if l := dirs[0].Log(journaledPartition); l.End().Offset != 2 || !l.Integrity().Incomplete {
				t.Errorf("the log ends at %d, incomplete %v", l.End().Offset, l.Integrity().Incomplete)
			}
		})
	})
	t.Run("after a clean stop", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			s := newJournalScript(t)
			s.create("t", topicID)
			s.write(20, "t")
			closeClean(t, s.dirs[0])
			closeClean(t, s.dirs[1])
			breakSector(t, s.fsys, 0)
			dirs := loadJournalDirs(t, s.fsys)
			defer kill(t, dirs...)
			if l := dirs[0].Log(journaledPartition); l.End().Offset != 1 || l.Integrity().Incomplete {
				t.Errorf("the log ends at %d, incomplete %v", l.End().Offset, l.Integrity().Incomplete)
			}
		})
	})
}

// A start has no room to recover, and is stopped. The next one must not take the logs for closed.
func TestNoCleanShutdownBeforeRecovery(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, _ := journaledDisk(t)
		disk.Inject(failing(vfs.OpWrite, journaledSegment, syscall.ENOSPC))
		for start := range 2 {
			d, err := OpenDir(t.Context(), DirOptions{FS: disk, Path: journalDirs[0], NodeID: 1})
			if err != nil {
				t.Fatal(err)
			}
			if _, err := d.Load(t.Context()); !errors.Is(err, syscall.ENOSPC) || d.Clean() {
				t.Errorf("start %d: got %v, and the last shutdown was clean: %v", start, err, d.Clean())
			}
			closeClean(t, d)
		}
	})
}

// The old directory of a moved log cannot be renamed. It keeps its mark for the next start.
func TestMovedLogIsNotRemovedInPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newJournalScript(t)
		defer kill(t, s.dirs...)
		s.create("t", topicID)
		s.write(20, "t")
		old := s.logs["t"].Path()
		m := beginMove(t, s.dirs[0], s.logs["t"], s.dirs[1])
		s.fsys.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpRename && op.Path == old {
				return syscall.ENOSPC
			}
			return nil
		})
		_, err := m.Finish(t.Context())
		s.must(err)
		if missing(s.fsys, filepath.Join(old, movedFile)) {
			t.Error("the old directory has lost its mark")
		}
	})
}
