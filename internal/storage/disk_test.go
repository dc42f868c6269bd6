package storage

import (
	"io"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/storage/iosched"
	"ottla/internal/storage/journal"
	"ottla/internal/storage/segment"
)

// The tests of this file give the disk a latency.

// withLatency has each sync and each write-back take a millisecond. observe may be nil.
func withLatency(fsys *vfs.Mem, observe func(vfs.Op)) {
	fsys.Inject(func(op vfs.Op) error {
		if observe != nil {
			observe(op)
		}
		if op.Kind == vfs.OpSync || op.Kind == vfs.OpWriteback {
			time.Sleep(time.Millisecond)
		}
		return nil
	})
}

// awaitDurable appends a small record, and returns how long it takes to become durable.
func awaitDurable(t *testing.T, l *Log) time.Duration {
	t.Helper()
	began, end := time.Now(), mustAppend(t, l, 1, 10, 1).End.Offset
	for l.SyncTo(end); l.DurableOffset() < end; {
		time.Sleep(10 * time.Microsecond)
	}
	return time.Since(began)
}

// An append that arrives during a commit waits for one sync.
func TestAcknowledgementWaitsForOneSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const want = time.Millisecond
		fsys := newMem(t)
		d := loaded(t, DirOptions{FS: fsys, Path: "/data"})
		defer kill(t, d)
		l := created(t, d, "t", topicID, DefaultLogConfig())
		withLatency(fsys, nil)
		for range 3 { // the scheduler learns the latency, and the journal grows
			awaitDurable(t, l)
			time.Sleep(10 * time.Millisecond)
		}
		l.SyncTo(mustAppend(t, l, 1, 10, 1).End.Offset)
		time.Sleep(100 * time.Microsecond)
		if took := awaitDurable(t, l); took < want || took > want+20*time.Microsecond {
			t.Errorf("the second append is durable after %v, want %v", took, want)
		}
	})
}

// A checkpoint of a log does not hold up its commits.
func TestCommitBesideFlush(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newJournalScript(t)
		defer kill(t, s.dirs...)
		s.create("t", topicID)
		s.write(10, "t")
		release := make(chan struct{})
		s.fsys.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpSync && filepath.Ext(op.Path) == segment.LogSuffix {
				<-release
			}
			return nil
		})
		l, flushed := s.logs["t"], make(chan error)
		go func() { flushed <- l.Flush(1) }()
		synctest.Wait()
		s.write(10, "t")
		close(release)
		if s.must(<-flushed); l.RecoveryPoint() != 1 || l.DurableOffset() != 2 {
			t.Errorf("the recovery point is %d, and the durable offset %d", l.RecoveryPoint(), l.DurableOffset())
		}
	})
}

// TestOverlappingPowerCuts cuts the power at every change to the disk, while commits overlap and
// end in any order, beside checkpoints, rolls and truncations.
func TestOverlappingPowerCuts(t *testing.T) {
	t.Parallel()
	if most, _ := cutPowerOfSlowDisk(t, 120, 20, DirOptions{JournalBytes: journal.MinBytes}); most < 3 {
		t.Errorf("at most %d commits have overlapped", most)
	}
}

// TestCompressedPowerCuts is the same with commits that are compressed, once that is allowed.
func TestCompressedPowerCuts(t *testing.T) {
	t.Parallel()
	for _, allowed := range []bool{false, true} {
		_, last := cutPowerOfSlowDisk(t, 32, 17<<10, DirOptions{JournalBytes: 2 << 20, CompressJournal: func() bool { return allowed }})
		if compressed := last < leastCompressed; compressed != allowed {
			t.Errorf("with compression allowed: %t, the last commit has %d bytes", allowed, last)
		}
	}
}

// cutPowerOfSlowDisk appends records of a size, and checks the disk after a power cut at each
// change. It returns how many commits have overlapped at most, and the bytes of the last.
func cutPowerOfSlowDisk(t *testing.T, appends, size int, o DirOptions) (most, lastBytes int) {
	synctest.Test(t, func(t *testing.T) {
		s, topics := newJournalScriptAs(t, o), []string{"plain", "other"}
		for _, topic := range topics {
			s.create(topic, topicID)
			s.logs[topic].OnDurable(func() { s.acknowledge(topic) })
		}
		var cuts []powerCut
		var commits int
		rng := rand.New(rand.NewPCG(1, 0))
		s.fsys.Inject(func(op vfs.Op) error {
			if op.Kind != vfs.OpSync && op.Kind != vfs.OpRename && op.Kind != vfs.OpTruncate {
				return nil
			}
			isCommit := op.Kind == vfs.OpSync && op.Bytes > 0
			s.mu.Lock()
			cuts = append(cuts, powerCut{op, s.fsys.Crash([]float64{0, 0.5, 0.95}[rng.IntN(3)], rng), maps.Clone(s.promises)})
			delay := time.Duration(600+rng.IntN(1500)) * time.Microsecond
			if isCommit {
				commits++
				most, lastBytes = max(most, commits), op.Bytes
			}
			s.mu.Unlock()
			time.Sleep(delay)
			s.mu.Lock()
			defer s.mu.Unlock()
			if isCommit {
				commits--
			}
			return nil
		})
		for i := range appends {
			topic := topics[i/3%2]
			s.append(topic, size)
			s.logs[topic].SyncTo(s.logs[topic].End().Offset)
			switch time.Sleep(400 * time.Microsecond); i % 30 {
			case 9:
				s.logs[topic].OnDurable(nil) // a commit in flight promises nothing that is being removed
				synctest.Wait()
				s.truncate(topic, 2)
				s.logs[topic].OnDurable(func() { s.acknowledge(topic) })
			case 19:
				s.roll(topic)
			case 29:
				time.Sleep(2 * sweepStep)
			}
		}
		kill(t, s.dirs...)
		for _, c := range cuts {
			c.check(t, c.disk)
		}
	})
	return most, lastBytes
}

// Thousands of small appends a second, as of offset commits, take a commit at a time.
func TestSmallCommitsArePaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newJournalScriptAs(t, DirOptions{})
		defer kill(t, s.dirs...)
		s.create("t", topicID)
		s.fsys.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpSync {
				time.Sleep(1200 * time.Microsecond)
			}
			return nil
		})
		commits := func() int64 { return s.dirs[0].Disk().Stats().Classes[iosched.Commit].Operations }
		l, before := s.logs["t"], int64(0)
		for i := range 6000 {
			if i == 2000 { // the scheduler knows the disk by now
				before = commits()
			}
			mustAppend(t, l, 1, 20, 1)
			l.SyncTo(l.End().Offset)
			if i < 10 {
				time.Sleep(50 * time.Millisecond)
			}
			time.Sleep(250 * time.Microsecond)
		}
		if n, waiting := commits()-before, l.End().Offset-l.DurableOffset(); n > 900 || waiting > 12 {
			t.Errorf("4,000 appends in a second take %d commits, and %d of them wait", n, waiting)
		}
	})
}

// An appender that is faster than the disk waits. No write-back and no sync takes more than a few
// pieces, and a small log's commits are not delayed.
func TestBackPressure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := newMem(t)
		d := loaded(t, DirOptions{FS: fsys, Path: "/data", FlushInterval: 5 * time.Millisecond})
		defer kill(t, d)
		bulk, small := created(t, d, "bulk", topicID, DefaultLogConfig()), created(t, d, "small", topicID, DefaultLogConfig())
		var largest atomic.Int64
		withLatency(fsys, func(op vfs.Op) {
			if op.Kind == vfs.OpWriteback && int64(op.Bytes) > largest.Load() {
				largest.Store(int64(op.Bytes))
			}
		})
		awaitDurable(t, small)
		var appending sync.WaitGroup
		appending.Go(func() {
			for range 60 {
				mustAppend(t, bulk, 1, 512<<10, 1)
				if bulk.AwaitWriteback(); bulk.segments.active().Unwritten() > writebackBacklog/writebackWorkers {
					t.Errorf("%d bytes are not written", bulk.segments.active().Unwritten())
				}
			}
		})
		for range 10 {
			if took := awaitDurable(t, small); took > 4*time.Millisecond { // it may wait for the journal to grow
				t.Errorf("a commit takes %v", took)
			}
		}
		appending.Wait()
		if time.Sleep(time.Second); bulk.DurableOffset() != 60 {
			t.Errorf("%d batches are durable", bulk.DurableOffset())
		}
		classes := d.Disk().Stats().Classes
		if written := classes[iosched.Append].Bytes + classes[iosched.Checkpoint].Bytes; written < bulk.Size() || largest.Load() > 1<<20 {
			t.Errorf("%d of %d bytes were written with permits, up to %d at once", written, bulk.Size(), largest.Load())
		}
	})
}

// A reader of old records loads them with permits, and keeps only so much of them in the page
// cache.
func TestColdRead(t *testing.T) {
	const batches, kept = 40, 1 << 20
	fsys := newMem(t)
	d := loaded(t, DirOptions{FS: fsys, Path: "/data"})
	defer kill(t, d)
	d.cache.SetReadCache(kept)
	l := created(t, d, "t", topicID, DefaultLogConfig())
	for range batches {
		mustAppend(t, l, 1, 200<<10, 1)
	}
	fsys.DropCaches()
	for offset := range int64(batches) {
		read := l.Read
		if offset >= batches/2 {
			read = func(from int64, maxBytes int, upTo Position, minOne bool) (Slice, error) {
				return l.Plan(iosched.Replication, from, maxBytes, upTo, minOne)
			}
		}
		s, err := read(offset, 0, l.End(), true)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := s.SendRange(io.Discard, 0, s.Size()); err != nil {
			t.Fatal(err)
		}
		s.Release()
	}
	classes := d.Disk().Stats().Classes
	read, replicated := classes[iosched.Read].Bytes, classes[iosched.Replication].Bytes
	if total := read + replicated; total < l.Size()*9/10 || total > l.Size()*13/10 || replicated == 0 {
		t.Errorf("of %d bytes, %d were loaded for clients and %d for followers", l.Size(), read, replicated)
	}
	file, err := fsys.Open(l.segments.active().Path(segment.LogSuffix))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	if old, recent := file.Cached(l.Size()-2*kept, 1), file.Cached(l.Size()-kept/2, 1); old || !recent {
		t.Errorf("what was read long ago is cached: %v; what was read last: %v", old, recent)
	}
}

// largeKeyedLog returns a log with a sealed segment of 12 MiB, which is not in the page cache.
// Compaction keeps all of it.
func largeKeyedLog(t *testing.T, fsys *vfs.Mem, d *Dir) *keyedLog {
	t.Helper()
	c := compactConfig()
	c.SegmentBytes = 12<<20 + 64<<10
	l := &keyedLog{Log: created(t, d, "t", topicID, c)}
	for i := range 49 {
		l.append(t, strconv.Itoa(i), make([]byte, 256<<10))
	}
	if err := l.Flush(l.End().Offset); err != nil {
		t.Fatal(err)
	}
	fsys.DropCaches()
	return l
}

// Compaction reads and writes each byte once, with permits.
func TestCompactionTakesPermits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := newMem(t)
		d := loaded(t, DirOptions{FS: fsys, Path: "/data"})
		defer kill(t, d)
		l := largeKeyedLog(t, fsys, d)
		l.compact(t)
		if n := d.Disk().Stats().Classes[iosched.Compaction].Bytes; n < 22<<20 || n > 25<<20 {
			t.Errorf("%d bytes were moved with permits", n)
		}
		if !slices.Equal(contents(t, l.Log), l.all) {
			t.Error("the records have changed")
		}
	})
}

func TestFailedWritebackOfCompaction(t *testing.T) {
	fsys := newMem(t)
	d := loaded(t, DirOptions{FS: fsys, Path: "/data"})
	defer kill(t, d)
	l := largeKeyedLog(t, fsys, d)
	old := (*l.segments.Load())[0]
	var failed atomic.Bool
	fsys.Inject(func(op vfs.Op) error {
		if op.Kind == vfs.OpWriteback && filepath.Ext(op.Path) == cleanedSuffix && !failed.Swap(true) {
			return syscall.EIO
		}
		return nil
	})
	err := compactNow(l.Log, 1<<20)
	if kept := (*l.segments.Load())[0] == old; err == nil || l.health.err() == nil || !kept {
		t.Errorf("error %v; the directory's error %v; the old segment is kept: %v", err, l.health.err(), kept)
	}
}

// The journal and the first readers take a small batch from memory. Later ones read the file.
func TestFreshBatchIsNotReadBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newJournalScript(t)
		defer kill(t, s.dirs...)
		s.create("t", topicID)
		var reads atomic.Int64
		s.fsys.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpRead {
				reads.Add(1)
			}
			return nil
		})
		s.write(100, "t")
		for want := range int64(2) {
			if _, err := s.logs["t"].Batch(0, nil); err != nil || reads.Load() != want {
				t.Errorf("%d reads of files, want %d; error %v", reads.Load(), want, err)
			}
			time.Sleep(time.Second)
		}
	})
}

// Of two exports that begin together, one can be uploaded while the other is read.
func TestExportsTakePermits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, topics := newJournalScript(t), []string{"a", "b"}
		defer kill(t, s.dirs...)
		for _, topic := range topics {
			s.create(topic, topicID)
			s.write(10, topic)
			s.roll(topic)
			s.write(10, topic)
			s.must(s.logs[topic].Flush(2))
		}
		s.fsys.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpRead && filepath.Ext(op.Path) == segment.LogSuffix {
				time.Sleep(time.Millisecond)
			}
			return nil
		})
		ready := make(chan time.Time)
		for _, topic := range topics {
			go func() {
				if e, err := s.logs[topic].Export(0, 2); e == nil {
					t.Errorf("no export of %s: %v", topic, err)
				} else {
					e.Release()
				}
				ready <- time.Now()
			}()
		}
		if first, second := <-ready, <-ready; !second.After(first) {
			t.Error("both exports are ready at the same time")
		}
	})
}
