package storage

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/storage/segment"
)

// Under a steady load over many logs, each is synced once while the commits go round the journal,
// and the journal never fills.
func TestSweepUsesTheWholeJournal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const journalBytes, commitBytes, rounds = 4 << 20, 4096, 3
		fsys := newMem(t)
		d := loaded(t, DirOptions{FS: fsys, Path: journalDirs[0], JournalBytes: journalBytes})
		defer closeClean(t, d)
		var logs []*Log
		for i := range 50 {
			logs = append(logs, created(t, d, fmt.Sprint("t", i), topicID, patientConfig()))
		}
		var syncs atomic.Int64
		fsys.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpSync && strings.HasSuffix(op.Path, segment.LogSuffix) {
				syncs.Add(1)
			}
			return nil
		})
		for i := range rounds * journalBytes / commitBytes {
			l := logs[i%len(logs)]
			mustAppend(t, l, 1, 10, 1)
			l.SyncTo(l.End().Offset)
			if time.Sleep(3 * time.Millisecond); d.committer.sweeper.full.Load() || l.DurableOffset() != l.End().Offset {
				t.Fatalf("commit %d: the journal is full, or the log is not durable", i)
			}
		}
		if each := float64(syncs.Load()) / float64(len(logs)); each < rounds || each > rounds/sweepShare+1 {
			t.Errorf("each log is synced %.1f times while the journal is filled %d times", each, rounds)
		}
	})
}

// The journal of a steady load stops growing at a size that follows from the number of logs. Until
// then it writes each block of zeros once, in large steps. An idle one writes next to none.
func TestJournalOfFewLogsStaysSmall(t *testing.T) {
	for _, count := range []int{1, 32} {
		synctest.Test(t, func(t *testing.T) {
			const batchBytes, committed = 40 << 10, 64 << 20
			fsys := newMem(t)
			d := loaded(t, DirOptions{FS: fsys, Path: journalDirs[0]})
			defer kill(t, d)
			var logs []*Log
			for i := range count {
				logs = append(logs, created(t, d, fmt.Sprint("t", i), topicID, DefaultLogConfig()))
			}
			awaitDurable(t, logs[0])
			synctest.Wait()
			if size := journalSize(t, fsys); size > 32<<10 {
				t.Errorf("after one small commit the journal has %d bytes", size)
			}
			var end, steps, written, syncs atomic.Int64
			fsys.Inject(func(op vfs.Op) error {
				switch {
				case op.Kind == vfs.OpSync && strings.HasSuffix(op.Path, segment.LogSuffix):
					syncs.Add(1)
				case op.Kind == vfs.OpWrite && op.Path == journalPath:
					if written.Add(int64(op.Bytes)); op.Off+int64(op.Bytes) > end.Load() {
						end.Store(op.Off + int64(op.Bytes))
						steps.Add(1)
					}
				}
				return nil
			})
			for i := range committed / batchBytes {
				l := logs[i%count]
				l.SyncTo(mustAppend(t, l, 1, batchBytes-200, 1).End.Offset)
				time.Sleep(4 * time.Millisecond)
			}
			size, needed := journalSize(t, fsys), bytesToSync(count)
			if zeros := written.Load() - committed; size > needed+12<<20 || zeros > size+1<<20 || steps.Load() > size/leastGrowth+10 {
				t.Errorf("%d logs: the journal has grown to %d bytes in %d steps, with %d bytes of zeros", count, size, steps.Load(), zeros)
			}
			if most := int64(count) * (committed/needed + 2); syncs.Load() > most {
				t.Errorf("%d logs: %d syncs of segments, want at most %d", count, syncs.Load(), most)
			}
		})
	}
}

func journalSize(t *testing.T, fsys vfs.FS) int64 {
	t.Helper()
	info, err := fsys.Stat(journalPath)
	if err != nil {
		t.Fatal(err)
	}
	return info.Size()
}

// The sweep keeps an even pace. Beyond sweepLogs it takes longer, up to twice sweepTime.
func TestSweepOfVeryManyLogs(t *testing.T) {
	for logs, want := range map[int]time.Duration{1000: sweepTime, sweepLogs: sweepTime, 7500: 45 * time.Second, 20000: time.Minute} {
		synctest.Test(t, func(t *testing.T) {
			d := loaded(t, DirOptions{FS: newMem(t), Path: journalDirs[0]})
			defer closeClean(t, d)
			j, err := d.committer.open()
			if err != nil {
				t.Fatal(err)
			}
			var s sweeper
			s.init(d)
			busy := make([]*Log, logs)
			for i := range busy {
				busy[i] = new(Log)
			}
			s.add(busy, j.Mark())
			began, most := time.Now(), 0
			for owed := 0.0; len(s.mu.queue) > 0; {
				time.Sleep(time.Second)
				var due []journaledLog
				due, owed = s.takeDue(j, owed, time.Second, j.Mark())
				most = max(most, len(due))
			}
			if took := time.Since(began); (took-want).Abs() > time.Second || most > logs/int(want.Seconds())+2 {
				t.Errorf("%d logs are synced in %s, up to %d a second; want %s", logs, took, most, want)
			}
		})
	}
}

// A log whose commits succeed while its flushes fail has one place in the sweeper's queue.
func TestSweepOfLogThatCannotBeFlushed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := loaded(t, DirOptions{FS: newMem(t), Path: journalDirs[0]})
		defer closeClean(t, d)
		l := created(t, d, "t", topicID, testConfig())
		l.flushing <- struct{}{} // each try of the sweeper times out
		defer func() { <-l.flushing }()
		j, err := d.committer.open()
		if err != nil {
			t.Fatal(err)
		}
		s := &d.committer.sweeper
		for range 50 {
			s.add([]*Log{l}, j.Mark())
			time.Sleep(sweepTime/10 + sweepStep/3)
		}
		for queued := 0; queued == 0; time.Sleep(sweepStep / 3) {
			s.mu.Lock()
			queued = len(s.mu.queue)
			s.mu.Unlock()
			if queued > 1 {
				t.Errorf("the log is queued %d times", queued)
			}
		}
	})
}
