package storage

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"ottla/internal/base/sleep"
	"ottla/internal/base/vfs"
	"ottla/internal/storage/segment"
)

// No record waits longer for its flush than it may, and for that the disk is not asked much more
// often than that.
func TestFlushInterval(t *testing.T) {
	const most = math.MaxInt64
	for _, x := range []struct {
		name          string
		broker, topic time.Duration // of the Dir, and flush.ms
		first, every  time.Duration // when records are appended
		others        int           // after so many records somebody else flushes them; 0 nobody does
		interval      time.Duration
	}{
		{"the default", 0, most, 0, 100 * time.Millisecond, 0, time.Second},
		{"between two looks", time.Second, most, 30 * time.Millisecond, 100 * time.Millisecond, 0, time.Second},
		{"in odd steps", time.Second, most, time.Millisecond, 77 * time.Millisecond, 0, time.Second},
		{"flushed by others meanwhile", time.Second, most, 0, 100 * time.Millisecond, 13, time.Second},
		{"flush.ms alone", -1, time.Second, 0, 100 * time.Millisecond, 0, time.Second},
		{"flush.ms is shorter", 10 * time.Second, time.Second, 0, 100 * time.Millisecond, 0, time.Second},
		{"flush.ms is longer", time.Second, time.Minute, 0, 100 * time.Millisecond, 0, time.Second},
		{"short", 100 * time.Millisecond, most, time.Millisecond, 9 * time.Millisecond, 13, 100 * time.Millisecond},
		{"long", 20 * time.Second, most, 0, 700 * time.Millisecond, 40, 20 * time.Second},
		{"now and then", time.Second, most, 30 * time.Millisecond, 2900 * time.Millisecond, 0, time.Second},
		{"now and then, flush.ms alone", -1, time.Second, 30 * time.Millisecond, 2900 * time.Millisecond, 0, time.Second},
	} {
		t.Run(x.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fsys := newMem(t)
				d := loaded(t, DirOptions{FS: fsys, FlushInterval: x.broker})
				c := testConfig()
				c.FlushInterval = x.topic
				l := created(t, d, "t", topicID, c)
				time.Sleep(x.first)
				var syncs, journalSyncs, advances atomic.Int64
				l.OnDurable(func() { advances.Add(1) })
				fsys.Inject(func(op vfs.Op) error {
					if op.Kind == vfs.OpSync && strings.HasSuffix(op.Path, segment.LogSuffix) {
						syncs.Add(1)
					}
					if op.Kind == vfs.OpSync && strings.HasSuffix(op.Path, journalFile) {
						journalSyncs.Add(1)
					}
					return nil
				})
				var appended []time.Time // of each offset
				// late returns the first offset that should be durable, and is not.
				late := func() (int64, bool) {
					synctest.Wait() // who has something to do at this moment has done it
					durable := l.DurableOffset()
					return durable, durable < l.End().Offset && time.Since(appended[durable]) >= x.interval
				}
				const intervals = 6
				for begin := time.Now(); time.Since(begin) < intervals*x.interval; time.Sleep(x.every) {
					mustAppend(t, l, 1, 10, 1)
					appended = append(appended, time.Now())
					if offset, is := late(); is {
						t.Fatalf("offset %d waits for %s", offset, time.Since(appended[offset]))
					}
					if x.others > 0 && len(appended)%x.others == 0 {
						if err := l.Flush(l.End().Offset); err != nil {
							t.Fatal(err)
						}
					}
				}
				// A flush comes up to a quarter of the interval before it is needed, and
				// syncTime.
				most := int(intervals*x.interval/(x.interval*3/4-syncTime)) + 2
				if x.others > 0 {
					most += len(appended) / x.others
				}
				if n := int(syncs.Load()); n > most {
					t.Errorf("%d flushes in %d intervals, want at most %d", n, intervals, most)
				}
				if n, sweeps := int(advances.Load()), int(intervals*x.interval/sweepTime); n > most+sweeps {
					t.Errorf("the durable offset moved %d times in %d intervals, want at most %d", n, intervals, most+sweeps)
				}
				last := appended[len(appended)-1]
				time.Sleep(time.Until(last.Add(x.interval)))
				if offset, is := late(); is || l.DurableOffset() != l.End().Offset {
					t.Errorf("offset %d waits at the end", offset)
				}
				time.Sleep(2*sweepTime + time.Second) // what the journal has made durable reaches the segment
				syncs.Store(0)
				journalSyncs.Store(0)
				time.Sleep(5 * x.interval)
				if n := syncs.Load() + journalSyncs.Load(); n > 0 {
					t.Errorf("%d flushes of nothing", n)
				}
				closeClean(t, d)
			})
		})
	}
}

// TestClockIsSetBack: records are synced in time also if the system's clock is set back meanwhile.
func TestClockIsSetBack(t *testing.T) {
	f := &flusher{began: time.Now(), changed: make(chan struct{}, 1)}
	f.scheduleAfter(new(Log), time.Second)
	later := time.Now().Add(time.Second)
	(*struct{ wall uint64 })(unsafe.Pointer(&later)).wall -= 3600 << 30 // the seconds of the wall clock
	if _, due, wait := f.take(later); len(due) != 1 {
		t.Errorf("records that were to be synced within a second wait for %v more", wait)
	}
}

// A flusherTest is a directory whose disk waits in each sync of data of a topic "due…" until it is
// thawed, with the error given then.
type flusherTest struct {
	*Dir
	t       *testing.T
	fsys    *vfs.Mem
	thaw    chan error
	waiting atomic.Int64 // syncs
	failed  chan error   // of the directory
}

func newFlusherTest(t *testing.T) *flusherTest {
	x := &flusherTest{t: t, fsys: newMem(t), thaw: make(chan error), failed: make(chan error, 1)}
	x.Dir = loaded(t, DirOptions{FS: x.fsys, OnFailure: func(err error) { x.failed <- err }})
	return x
}

// create makes logs that need no more than their data synced once it was flushed.
func (x *flusherTest) create(topic string, n int, flushMessages int64) (logs []*Log) {
	x.t.Helper()
	c := testConfig()
	c.FlushMessages = flushMessages
	for i := range n {
		l, err := x.Create(topic, int32(i), topicID, c)
		if err != nil {
			x.t.Fatal(err)
		}
		mustAppend(x.t, l, 1, 10, 1)
		logs = append(logs, l)
	}
	return logs
}

// freeze has the disk wait from now on.
func (x *flusherTest) freeze() {
	x.fsys.Inject(func(op vfs.Op) error {
		if op.Kind == vfs.OpSync && strings.Contains(op.Path, "/due") && strings.HasSuffix(op.Path, segment.LogSuffix) {
			x.waiting.Add(1)
			defer x.waiting.Add(-1)
			return <-x.thaw
		}
		return nil
	})
}

// durable is how many records of the logs are, once nothing moves.
func (x *flusherTest) durable(logs []*Log) (n int64) {
	synctest.Wait()
	for _, l := range logs {
		n += l.DurableOffset()
	}
	return n
}

// close ends the test of a directory that need not be well.
func (x *flusherTest) close() {
	x.fsys.Inject(nil)
	_ = x.Close(context.Background(), 1, true)
}

// While the disk takes its time over logs that are synced in the background, others in the
// background wait for it, but none that an acknowledgement waits for. A failure takes the directory
// offline.
func TestFlusherIsPatient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newFlusherTest(t)
		const n = 20
		due, awaited := x.create("due", n, math.MaxInt64), x.create("urgent", 1, 1)
		time.Sleep(3 * sweepTime) // what a new log needs is done
		synctest.Wait()
		x.freeze()
		for _, l := range due {
			mustAppend(t, l, 1, bypassBytes, 1)
		}
		time.Sleep(2 * time.Second)
		synctest.Wait()
		if got := x.waiting.Load(); got < 1 || got > int64(x.o.FlushThreads) {
			t.Errorf("%d syncs wait for the disk, want 1 to %d", got, x.o.FlushThreads)
		}
		mustAppend(t, awaited[0], 1, 10, 1)
		if x.durable(awaited) != 2 { // no time passes
			t.Error("a flush for which somebody waits waits for one for which nobody does")
		}
		if got := x.durable(due); got != n {
			t.Errorf("%d records are durable before the disk answers, want %d", got, n)
		}
		x.thaw <- errDead
		if err := <-x.failed; !errors.Is(err, errDead) {
			t.Errorf("the directory failed with %v", err)
		}
		for synctest.Wait(); x.waiting.Load() > 0; synctest.Wait() {
			x.thaw <- errDead
		}
		if got := x.durable(due); got != n {
			t.Errorf("%d records are durable after the failure, want %d", got, n)
		}
		x.close()
	})
}

// Many logs that are appended to at the same time are not synced at the same time, and none of them
// late.
func TestFlusherSpreads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newFlusherTest(t)
		defer x.close()
		const n = 1000
		logs := x.create("t", n, math.MaxInt64)
		time.Sleep(3 * time.Second)
		synctest.Wait()
		for _, l := range logs {
			mustAppend(t, l, 1, 10, 1)
		}
		begun, before, most := time.Now(), int64(n), int64(0)
		const step = 10 * time.Millisecond
		for time.Since(begun) < time.Second {
			time.Sleep(step)
			now := x.durable(logs)
			most, before = max(most, now-before), now
		}
		if before != 2*n {
			t.Errorf("%d records are durable after a second, want %d", before, 2*n)
		}
		even := int64(n * step / (time.Second / 4)) // in the last quarter of the second
		if most > 2*even {
			t.Errorf("up to %d logs were synced in %s, want about %d", most, step, even)
		}
	})
}

// The flusher has nothing in its queue once all is durable, and does not look at logs to which
// nothing happens.
func TestFlusherRests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newFlusherTest(t)
		defer x.close()
		logs := x.create("t", 100, math.MaxInt64)
		check := func(want int) {
			t.Helper()
			synctest.Wait()
			x.flusher.mu.Lock()
			defer x.flusher.mu.Unlock()
			if got := len(x.flusher.mu.queue); got != want {
				t.Errorf("%d logs are in the queue, want %d", got, want)
			}
		}
		check(100)
		time.Sleep(2 * time.Second)
		check(0)
		mustAppend(t, logs[3], 1, 10, 1)
		mustAppend(t, logs[3], 1, 10, 1)
		check(1)
		time.Sleep(time.Second)
		check(0)
		if got := x.durable(logs); got != 102 {
			t.Errorf("%d records are durable, want 102", got)
		}
		mustAppend(t, logs[4], 1, 10, 1)
		if err := x.Delete(logs[4]); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		check(0)
	})
}

// However appends and syncs meet, each record with a waiting acknowledgement is synced without any
// other's help: the flusher misses none.
func TestFlusherMissesNoAppend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newFlusherTest(t)
		defer x.close()
		l := x.create("t", 1, 1)[0]
		x.fsys.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpSync {
				time.Sleep(time.Millisecond)
			}
			return nil
		})
		var producers sync.WaitGroup
		for range 4 {
			producers.Go(func() {
				for i := range 500 {
					end, begun := mustAppend(t, l, 1, 10, 1).End.Offset, time.Now()
					for l.DurableOffset() < end {
						time.Sleep(50 * time.Microsecond)
					}
					if waited := time.Since(begun); waited > 10*time.Millisecond {
						t.Errorf("offset %d waited %s for syncs of a millisecond", end-1, waited)
						return
					}
					time.Sleep(time.Duration(i%37) * 40 * time.Microsecond)
				}
			})
		}
		producers.Wait()
	})
}

// Records that have waited for longer than settings allow which came after them are flushed soon,
// also by a flusher that looks but seldom.
func TestFlusherMeetsShorterInterval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := loaded(t, DirOptions{FS: newMem(t), FlushInterval: -1})
		c := testConfig()
		c.FlushInterval = math.MaxInt64
		l := created(t, d, "t", topicID, c)
		mustAppend(t, l, 1, 10, 1)
		time.Sleep(time.Hour)
		mustAppend(t, l, 1, 10, 1)
		time.Sleep(time.Hour)
		if l.DurableOffset() == 2 {
			t.Fatal("a record is durable that nobody asked for")
		}
		c.FlushInterval = 100 * time.Millisecond
		l.SetConfig(c)
		time.Sleep(100 * time.Millisecond)
		synctest.Wait()
		if l.DurableOffset() != 2 {
			t.Error("the records wait for longer than the new flush.ms")
		}
		closeClean(t, d)
	})
}

// The background flusher gets on with a log that is deleted, or flushed by somebody else, while it
// stands in the queue.
func TestFlusherMeetsOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newFlusherTest(t)
		defer x.close()
		const n = 10
		logs := x.create("due", n, math.MaxInt64)
		time.Sleep(2 * time.Second)
		synctest.Wait()
		for _, l := range logs {
			mustAppend(t, l, 1, 10, 1)
		}
		if err := x.Delete(logs[0]); err != nil {
			t.Fatal(err)
		}
		if err := logs[1].Flush(2); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if got := x.durable(logs[1:]); got != 2*(n-1) {
			t.Errorf("%d records are durable, want %d", got, 2*(n-1))
		}
		select {
		case err := <-x.failed:
			t.Errorf("the directory failed: %v", err)
		default:
		}
	})
}

// A segment that is rolled in the middle of a flush is synced before its records count as durable.
func TestRollDuringFlush(t *testing.T) {
	c := testConfig()
	c.SegmentBytes = 500
	for stop := 1; ; stop++ {
		fsys := newMem(t)
		l := open(t, fsys, LogOptions{Config: c})
		mustAppend(t, l, 1, 300, 1)
		if err := l.Flush(1); err != nil {
			t.Fatal(err)
		}
		mustAppend(t, l, 1, 300, 1)
		mustAppend(t, l, 1, 10, 1)
		ops, inside := 0, false
		fsys.Inject(func(vfs.Op) error {
			if inside {
				return nil
			}
			if ops++; ops == stop {
				inside = true
				mustAppend(t, l, 1, 300, 1) // rolls
				inside = false
			}
			return nil
		})
		if err := l.Flush(3); err != nil {
			t.Fatal(err)
		}
		fsys.Inject(nil)
		if ops < stop {
			return
		}
		durable := l.DurableOffset()
		l = open(t, fsys.Crash(0, rand.New(rand.NewPCG(1, 1))), LogOptions{Config: c, RecoveryPoint: durable})
		if end := l.End().Offset; end < durable || durable < 3 || len(l.Integrity().Ranges) > 0 {
			t.Errorf("rolled before operation %d: %d records were durable, %d are there, damage %+v", stop, durable, end, l.Integrity().Ranges)
		}
	}
}

// Logs with a waiting acknowledgement are synced in turn, however many there are, and the others
// beside them.
func TestAcknowledgementsInTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		x := newFlusherTest(t)
		background := x.create("background", 1, math.MaxInt64)[0]
		logs := x.create("t", 32, 1)
		time.Sleep(2 * time.Second)
		x.fsys.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpSync && (strings.HasSuffix(op.Path, segment.LogSuffix) || strings.HasSuffix(op.Path, journalFile)) {
				time.Sleep(time.Millisecond)
			}
			return nil
		})
		mustAppend(t, background, 1, 10, 1)
		stop, acknowledged := time.Now().Add(2*time.Second), make([]int, len(logs))
		var producers sync.WaitGroup
		for i, l := range logs {
			durable := make(chan struct{}, 1)
			l.OnDurable(func() { sleep.Wake(durable) })
			producers.Go(func() {
				for time.Now().Before(stop) {
					for end := mustAppend(t, l, 1, 10, 1).End.Offset; l.DurableOffset() < end; {
						select {
						case <-durable:
						case <-time.After(time.Until(stop)):
							return
						}
					}
					acknowledged[i]++
				}
			})
		}
		producers.Wait()
		if least := slices.Min(acknowledged); least < 100 {
			t.Errorf("acknowledgements are not given in turn: %v", acknowledged)
		}
		if background.DurableOffset() != 2 {
			t.Error("a log that nobody waits for was not synced in 2 s")
		}
		x.close()
	})
}

// Whoever cuts a log may need the room that others' unsynced segments take. They are synced
// meanwhile.
func TestCutWhileCrowded(t *testing.T) {
	for name, cut := range map[string]func(l *Log) error{
		"truncate": func(l *Log) error { return l.TruncateTo(600) },
		"retain": func(l *Log) error {
			_, err := l.Retain(time.Now(), l.End().Offset)
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				d := loaded(t, DirOptions{FS: newMem(t), Segments: segment.NewCache(4, slog.New(slog.DiscardHandler))})
				c := testConfig()
				c.IndexInterval = 1
				var logs []*Log
				for i := range 4 {
					l, err := d.Create("t", int32(i), topicID, c)
					if err != nil {
						t.Fatal(err)
					}
					logs = append(logs, l)
				}
				for range 600 {
					mustAppend(t, logs[0], 1, 10, 1)
				}
				if err := logs[0].Flush(600); err != nil {
					t.Fatal(err)
				}
				for range 4 {
					time.Sleep(3 * time.Second)
					for _, l := range logs {
						mustAppend(t, l, 1, 10, 1)
					}
				}
				if err := cut(logs[0]); err != nil {
					t.Error(err)
				}
				closeClean(t, d)
			})
		})
	}
}

// A sizedFS calls asked after each time that somebody has asked for the size of a file.
type sizedFS struct {
	vfs.FS
	asked func()
}

type sizedFile struct {
	vfs.File
	fs *sizedFS
}

func (s *sizedFS) Open(name string) (vfs.File, error) {
	f, err := s.FS.Open(name)
	return sizedFile{f, s}, err
}

func (f sizedFile) Size() (int64, error) {
	defer f.fs.asked()
	return f.File.Size()
}

// After a start, the flusher opens a segment while somebody appends to it. That it grows meanwhile
// is no damage, and the directory stays online.
func TestSegmentGrowsWhileItIsOpened(t *testing.T) {
	fsys := &sizedFS{newMem(t), func() {}}
	l := open(t, fsys, LogOptions{})
	mustAppend(t, l, 1, 10, 1)
	l.abandon()
	l = open(t, fsys, LogOptions{})
	fsys.asked = func() {
		fsys.asked = func() {}
		mustAppend(t, l, 1, 10, 1)
	}
	if err := l.Flush(1); err != nil || l.End().Offset != 2 {
		t.Errorf("the flush ends with %v, the log at %d", err, l.End().Offset)
	}
}
