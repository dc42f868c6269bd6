package storage

import (
	"bytes"
	"errors"
	"maps"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/vfs"
	"ottla/internal/record"
	"ottla/internal/storage/journal"
	"ottla/internal/storage/segment"
)

// These tests restart without a remount: the page cache still has what a failed fsync has dropped.

// failSync appends a record to the log "t", and has its fsync fail. The process then stops as
// cleanly as it can.
func (s *journalScript) failSync() {
	s.t.Helper()
	s.append("t", 3000)
	s.fsys.Inject(failingOnce(vfs.OpSync, journaledSegment, vfs.ErrDropped))
	if err := s.logs["t"].Flush(s.logs["t"].End().Offset); !errors.Is(err, vfs.ErrDropped) {
		s.t.Fatalf("the flush ended with %v", err)
	}
	if err := s.dirs[0].Close(s.t.Context(), 1, true); !errors.Is(err, vfs.ErrDropped) {
		s.t.Fatalf("the stop ended with %v", err)
	}
	kill(s.t, s.dirs[1])
	s.fsys = s.fsys.Kill()
}

// restart starts the next process, and takes all that it calls durable as acknowledged.
func (s *journalScript) restart() {
	s.t.Helper()
	s.dirs = loadJournalDirs(s.t, s.fsys)
	s.logs["t"] = s.dirs[0].Log(journaledPartition)
	s.must(s.logs["t"].Flush(s.logs["t"].End().Offset))
	s.acknowledge("t")
}

// afterFailedSync returns a script whose log "t" has a synced record, a journaled one, and one that
// is only in the page cache.
func afterFailedSync(t *testing.T) *journalScript {
	s := newJournalScript(t)
	s.create("t", topicID)
	s.write(bypassBytes, "t")
	s.write(700, "t")
	s.failSync()
	return s
}

// A power cut at any moment of the restart, or after it, loses nothing that was called durable.
// Neither does a kill at any moment of it.
func TestRestartAfterFailedSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := afterFailedSync(t)
		var cuts, kills []powerCut
		disk := s.fsys
		cutBeforeChanges(disk, 1, &s.mu, func(op vfs.Op, cut *vfs.Mem) {
			cuts = append(cuts, powerCut{op, cut, maps.Clone(s.promises)})
			kills = append(kills, powerCut{op, disk.Kill(), maps.Clone(s.promises)})
		})
		s.restart()
		if n := len(s.promises["t"].must); n != 3 {
			t.Fatalf("%d records are durable after the restart", n)
		}
		disk.Inject(nil)
		s.write(20, "t")
		kill(t, s.dirs...)
		for _, c := range append(cuts, powerCut{disk: disk.Crash(0, nil), promises: s.promises}) {
			c.check(t, c.disk)
		}
		for _, k := range kills {
			s.fsys, s.promises = k.disk, k.promises
			s.restart()
			kill(t, s.dirs...)
			k.check(t, s.fsys.Crash(0, nil))
		}
	})
}

// The kernel may evict the dropped pages at any moment of the restart.
func TestEvictionAfterFailedSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := afterFailedSync(t)
		left, promises := s.fsys, s.promises
		for at, evicted := 1, true; evicted; at++ {
			var mu sync.Mutex
			disk, seen := left.Kill(), 0
			disk.Inject(func(op vfs.Op) error {
				mu.Lock()
				defer mu.Unlock()
				if op.Path == journaledSegment {
					if seen++; seen == at {
						disk.DropCaches()
					}
				}
				return nil
			})
			s.fsys, s.promises = disk, maps.Clone(promises)
			s.restart()
			kill(t, s.dirs...)
			evicted = seen >= at
			powerCut{op: vfs.Op{Count: at}, promises: s.promises}.check(t, disk.Crash(0, nil))
		}
	})
}

// A start that cannot write the records again serves none of them, and the next one does it.
func TestFailedRewrite(t *testing.T) {
	for _, fault := range []struct {
		kind vfs.OpKind
		err  error
	}{{vfs.OpWrite, syscall.ENOSPC}, {vfs.OpWrite, syscall.EIO}, {vfs.OpSync, vfs.ErrDropped}} {
		synctest.Test(t, func(t *testing.T) {
			s := newJournalScript(t)
			s.create("t", topicID)
			s.failSync()
			s.fsys.Inject(failingOnce(fault.kind, journaledSegment, fault.err))
			d, err := OpenDir(t.Context(), DirOptions{FS: s.fsys, Path: journalDirs[0], NodeID: 1})
			s.must(err)
			if _, err := d.Load(t.Context()); !errors.Is(err, fault.err) {
				t.Errorf("%v: the start ended with %v", fault, err)
			}
			s.must(d.Close(t.Context(), 1, true))
			s.restart()
			kill(t, s.dirs...)
			if n := len(s.promises["t"].must); n != 1 {
				t.Fatalf("%v: %d records are durable", fault, n)
			}
			powerCut{promises: s.promises}.check(t, s.fsys.Crash(0, nil))
		})
	}
}

// Overwriting takes no space, except on a copy-on-write file system.
func TestRewriteOnFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := afterFailedSync(t)
		s.fsys.SetCapacity(1)
		s.dirs = loadJournalDirs(t, s.fsys)
		s.logs["t"] = s.dirs[0].Log(journaledPartition)
		time.Sleep(5 * time.Second)
		if s.acknowledge("t"); len(s.promises["t"].must) != 3 {
			t.Errorf("durable up to %d", s.logs["t"].DurableOffset())
		}
		kill(t, s.dirs...)
		s.fsys.SetCapacity(0)
		powerCut{promises: s.promises}.check(t, s.fsys.Crash(0, nil))
	})
}

// openAlone opens a log without a Dir, and so without a checkpoint of its recovery point.
func openAlone(t *testing.T, fsys vfs.FS, point int64) *Log {
	t.Helper()
	l, err := OpenLog(LogOptions{FS: fsys, Path: "/t-0", Topic: "t", Config: journalConfig("t"), RecoveryPoint: point})
	if err != nil {
		t.Fatal(err)
	}
	return l
}

// followAborted appends an aborted transaction behind a gap, and flushes it. All files of a segment
// get something of that.
func followAborted(t *testing.T, l *Log) error {
	t.Helper()
	base := l.End().Offset + 2
	b := record.NewBuilder(nil, record.BatchOptions{BaseOffset: base, Flags: record.FlagTransactional, Producer: &record.ProducerState{ID: base}})
	b.Append(record.Record{Timestamp: base, Value: make([]byte, 5000)})
	marker := record.AppendEndTxnBatch(nil, base, 0, record.EndTxnMarker{}, base)
	record.SetBaseOffset(marker, base+1)
	if _, err := l.AppendAsFollower(append(b.Bytes(), marker...)); err != nil {
		t.Fatal(err)
	}
	return l.Flush(l.End().Offset)
}

// Whichever file of a segment has failed, the disk has it all once the next process has stopped.
func TestFailedSyncOfEachSegmentFile(t *testing.T) {
	for _, suffix := range []string{
		segment.LogSuffix, segment.IndexSuffix, segment.TimeIndexSuffix, segment.TxnIndexSuffix, segment.TxnChecksumSuffix, segment.AnchorSuffix,
	} {
		t.Run(suffix, func(t *testing.T) {
			disk, path := vfs.NewMem(), segment.Files{Dir: "/t-0"}.Path(suffix)
			l := openAlone(t, disk, 0)
			for range 100 { // so that each index has several sectors
				if err := followAborted(t, l); err != nil {
					t.Fatal(err)
				}
			}
			disk.Inject(failingOnce(vfs.OpSync, path, vfs.ErrDropped))
			if err := errors.Join(followAborted(t, l), l.Close()); !errors.Is(err, vfs.ErrDropped) {
				t.Fatalf("got %v", err)
			}
			disk = disk.Kill()
			if err := openAlone(t, disk, l.RecoveryPoint()).Close(); err != nil {
				t.Fatal(err)
			}
			cached, err1 := vfs.ReadFile(disk, path)
			durable, err2 := vfs.ReadFile(disk.Crash(0, nil), path)
			if err := errors.Join(err1, err2); err != nil || len(cached) == 0 || !bytes.Equal(cached, durable) {
				t.Errorf("the disk lacks some of the %d bytes in the page cache; error %v", len(cached), err)
			}
		})
	}
}

// A start does not pay for records that are known to be on the disk.
func TestSyncedRecordsAreNotRewritten(t *testing.T) {
	written := func(disk *vfs.Mem, start func()) (n int) {
		disk.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpWrite && strings.HasSuffix(op.Path, segment.LogSuffix) {
				n += op.Bytes
			}
			return nil
		})
		start()
		return n
	}
	synctest.Test(t, func(t *testing.T) {
		s := newJournalScript(t)
		s.create("t", topicID)
		s.write(bypassBytes, "t")
		before := s.logs["t"].Size()
		s.write(700, "t")
		kill(t, s.dirs...)
		if n, want := written(s.fsys, func() { kill(t, loadJournalDirs(t, s.fsys)...) }), s.logs["t"].Size()-before; int64(n) != want {
			t.Errorf("the start wrote %d bytes, and the journal has %d", n, want)
		}

		disk := vfs.NewMem()
		l := openAlone(t, disk, 0)
		s.must(errors.Join(followAborted(t, l), l.Close()))
		if n := written(disk, func() { s.must(openAlone(t, disk, 0).Close()) }); n != 0 {
			t.Errorf("the start wrote %d bytes of a log that was closed", n)
		}
	})
}

// A start on a full disk keeps the journal as the evidence of what was durable. That includes a
// commit whose fsync has failed, since its records are served from then on.
func TestRestartAfterFailedCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newJournalScript(t)
		s.create("t", topicID)
		s.append("t", 700)
		s.fsys.Inject(failingOnce(vfs.OpSync, journalPath, vfs.ErrDropped))
		s.logs["t"].SyncTo(1)
		synctest.Wait()
		if kill(t, s.dirs...); s.dirs[0].Err() == nil {
			t.Fatal("the commit has not failed")
		}
		disk := s.fsys.Kill()
		d := newDir(DirOptions{FS: disk, Path: journalDirs[0]})
		ends, err := d.replayJournal(false)
		if s.must(err); !maps.Equal(ends, map[topicpartition.ByName]int64{journaledPartition: 1}) {
			t.Fatalf("the journal has %v", ends)
		}
		f, err := disk.Crash(0, nil).Open(journalPath)
		s.must(err)
		c, err := journal.Read(f)
		if s.must(errors.Join(err, f.Close())); len(c.Entries) != 1 {
			t.Errorf("after a power cut the journal has %d entries", len(c.Entries))
		}
	})
}
