package storage

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/topicpartition"
)

// Retain is a pass of retention over one log whose settings are current.
func (l *Log) Retain(now time.Time, hw int64) (deleted int, err error) {
	if deleted, err = l.maintain(now); err != nil {
		return 0, err
	}
	e, err := l.chooseExpired(now, hw)
	if err != nil {
		return 0, err
	}
	n, err := l.deleteExpired(e)
	return deleted + n, err
}

// A fakeQuorum stands for the controllers. Each barrier waits for its result from the test.
type fakeQuorum struct {
	results chan error
	calls   atomic.Int32
	epoch   atomic.Int32 // of all logs; -1: they do not follow the metadata
}

func (q *fakeQuorum) confirmer() *Confirmer {
	q.results = make(chan error)
	return &Confirmer{
		LeaderEpoch: func(*Log) (int32, bool) { return q.epoch.Load(), q.epoch.Load() >= 0 },
		Barrier: func(ctx context.Context) error {
			q.calls.Add(1)
			select {
			case err := <-q.results:
				return err
			case <-ctx.Done():
				return ctx.Err()
			}
		},
	}
}

// end ends the barrier that is being waited for, and lets its pass finish.
func (q *fakeQuorum) end(err error) {
	q.results <- err
	synctest.Wait()
}

// A deleter is one of the ways in which a Dir deletes by its settings.
type deleter struct {
	name      string
	configure func(*DirOptions, *LogConfig)
}

var deleters = []deleter{
	{"retention by time", func(_ *DirOptions, c *LogConfig) { c.Retention = time.Second }},
	{"retention by size", func(_ *DirOptions, c *LogConfig) { c.RetentionBytes = 1 }},
	{"local retention", func(_ *DirOptions, c *LogConfig) { c.Remote, c.LocalRetention, c.LocalRetentionBytes = true, -1, 1 }},
	{"compaction", func(o *DirOptions, c *LogConfig) {
		c.CleanupDelete, c.CleanupCompact = false, true
		o.Compaction = func() CompactionConfig { return CompactionConfig{Backoff: time.Minute, Memory: 1 << 20} }
	}},
	{"emergency retention", func(o *DirOptions, _ *LogConfig) {
		began := time.Now()
		o.Space = func() SpaceConfig {
			if time.Since(began) < time.Minute {
				return SpaceConfig{}
			}
			return SpaceConfig{Reserve: 1 << 60, Emergency: true}
		}
	}},
}

// start returns two logs of which the deleter has chosen something, unless q.epoch is -1.
func (x deleter) start(t *testing.T, q *fakeQuorum) (a, b *Log) {
	o := DirOptions{FS: newMem(t), Path: root, NodeID: 1, RetentionInterval: time.Minute, Confirmer: q.confirmer()}
	c := testConfig()
	c.SegmentBytes, c.Retention = 300, -1
	x.configure(&o, &c)
	d := loaded(t, o)
	t.Cleanup(func() { _ = d.Close(context.Background(), 1, false) })
	synctest.Wait()
	a, b = created(t, d, "a", topicID, c), created(t, d, "b", topicID, c)
	d.SetHighWatermarks(func() map[topicpartition.ByName]int64 { return map[topicpartition.ByName]int64{a.tp: 1000, b.tp: 1000} })
	grow(t, a)
	grow(t, b)
	time.Sleep(time.Minute + time.Millisecond)
	return a, b
}

// grow appends some segments of records that have one key.
func grow(t *testing.T, l *Log) {
	for range 20 {
		(&keyedLog{Log: l}).put(t, "key")
	}
	if err := l.Flush(l.End().Offset); err != nil {
		t.Fatal(err)
	}
	l.Remote().SetLimits(l.Config(), RemoteLimits{CopiedTo: l.End().Offset})
}

// TestDeletionsAreConfirmed changes the basis of a log while its pass waits for the controllers.
func TestDeletionsAreConfirmed(t *testing.T) {
	other := func(l *Log) LogConfig {
		c := *l.Config()
		c.FileDeleteDelay++
		return c
	}
	for _, x := range deleters {
		for _, y := range []struct {
			name         string
			meanwhile    func(*fakeQuorum, *Log)
			result       error
			keepA, keepB bool
		}{
			{"same settings again", func(_ *fakeQuorum, a *Log) { a.SetConfig(*a.Config()) }, nil, false, false},
			{"other settings", func(_ *fakeQuorum, a *Log) { a.SetConfig(other(a)) }, nil, true, false},
			{"settings taken back", func(_ *fakeQuorum, a *Log) { was := *a.Config(); a.SetConfig(other(a)); a.SetConfig(was) }, nil, true, false},
			{"other leader epoch", func(q *fakeQuorum, _ *Log) { q.epoch.Add(1) }, nil, true, true},
			{"no quorum", func(*fakeQuorum, *Log) {}, errors.New("no quorum"), true, true},
		} {
			t.Run(x.name+"/"+y.name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					var q fakeQuorum
					a, b := x.start(t, &q)
					size := a.Size()
					if q.calls.Load() != 1 || a.LocalStart() != 0 || len(offsets(t, a)) != 20 {
						t.Fatalf("before the confirmation: %d calls, offsets %v", q.calls.Load(), offsets(t, a))
					}
					y.meanwhile(&q, a)
					q.end(y.result)
					if keptA, keptB := a.Size() == size, b.Size() == size; keptA != y.keepA || keptB != y.keepB {
						t.Errorf("the logs kept their records: %t and %t, want %t and %t", keptA, keptB, y.keepA, y.keepB)
					}
				})
			})
		}
	}
}

// TestOnlyChosenRecordsAreDeleted: a confirmation does not cover what became due after the choice.
func TestOnlyChosenRecordsAreDeleted(t *testing.T) {
	for _, x := range deleters {
		t.Run(x.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var q fakeQuorum
				a, _ := x.start(t, &q)
				a.space.bound(0, 0, false)
				grow(t, a)
				time.Sleep(30 * time.Second)
				q.end(nil)
				if start := a.LocalStart(); start > 20 {
					t.Fatalf("the disk has records from %d on, and those from 20 on were not chosen", start)
				}
				if a.Config().CleanupCompact && a.Compaction().CompactedTo() > 20 {
					t.Errorf("the log is compacted up to %d, and the records from 20 on were not chosen", a.Compaction().CompactedTo())
				}
			})
		})
	}
}

// TestNoBarrierWithoutDeletion: a pass makes no call if nothing is due, or if the logs do not
// follow the metadata, as after a start.
func TestNoBarrierWithoutDeletion(t *testing.T) {
	for _, x := range append(deleters, deleter{"nothing due", func(*DirOptions, *LogConfig) {}}) {
		synctest.Test(t, func(t *testing.T) {
			var q fakeQuorum
			if x.name != "nothing due" {
				q.epoch.Store(-1)
			}
			a, _ := x.start(t, &q)
			if q.calls.Load() != 0 || len(offsets(t, a)) != 20 {
				t.Errorf("%s: %d calls, offsets %v", x.name, q.calls.Load(), offsets(t, a))
			}
		})
	}
}

// TestLogStartNeedsNoBarrier: segments below the log start are unlinked without the controllers.
func TestLogStartNeedsNoBarrier(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var q fakeQuorum
		a, _ := deleter{configure: func(*DirOptions, *LogConfig) {}}.start(t, &q)
		a.start.Store(15) // as after a deletion that a full disk has interrupted
		time.Sleep(time.Minute)
		if first := a.Segments()[0].BaseOffset; q.calls.Load() != 0 || first == 0 {
			t.Errorf("%d calls, and the first segment begins at %d", q.calls.Load(), first)
		}
	})
}
