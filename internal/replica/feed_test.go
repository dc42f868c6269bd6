package replica

import (
	"bytes"
	"cmp"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/protocol/records"
	"ottla/internal/storage"
)

// A fedFollower is broker 2 as its leader's fetch session knows it.
type fedFollower struct {
	f     *fixture
	feed  *Feed
	fetch FeedFetch
	round Round
	now   time.Time // of each round; zero for the present
}

// feedFollower has broker 2 fetch the first record of a new partition by the general path.
func feedFollower(f *fixture) (*Partition, *fedFollower) {
	f.t.Helper()
	f.config.DurableAcks = true
	p := f.lead([]int32{1, 2}, []int32{1, 2})
	f.append(p, "first")
	r := f.fetch(p, 2, 0, -1)
	if r.Feed == nil {
		f.t.Fatal("a follower that has all records gets no feed")
	}
	return p, &fedFollower{f: f, feed: r.Feed, fetch: FeedFetch{From: r.End, SyncedOffset: 1, MaxBytes: 1 << 20}}
}

func (d *fedFollower) next(dst []byte) ([]byte, FeedResult, bool) {
	d.round.Begin(d.f.set, 2, -1, cmp.Or(d.now, time.Now()))
	defer d.round.End()
	return d.feed.Continue(dst, &d.round, &d.fetch)
}

func TestFeedContinues(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, vfs.NewMem(), nil, "/d")
		defer f.close(false)
		p, d := feedFollower(f)
		f.append(p, "second")
		f.append(p, "third", "fourth")
		synctest.Wait()
		got, r, ok := d.next(nil)
		general, err := p.ReadAsReplica(ReadOptions{Offset: 1, MaxBytes: 1 << 20}, FollowerFetch{Replica: 2, SyncedOffset: 1, BrokerEpoch: -1})
		f.ok(err)
		defer general.Slice.Release()
		want := make([]byte, general.Slice.Size())
		_, err = general.Slice.ReadInto(want)
		f.ok(err)
		if !ok || !bytes.Equal(got, want) || r != (FeedResult{HighWatermark: 1, SyncTo: 4, End: general.End}) {
			t.Fatalf("the feed returns %t, %+v and %d bytes; the general path %+v", ok, r, len(got), general)
		}
		d.fetch.From = r.End
		for _, synced := range []int64{1, 2, 4} {
			d.fetch.SyncedOffset = synced
			if got, r, ok = d.next(nil); !ok || len(got) > 0 || r.HighWatermark != synced {
				t.Errorf("with the follower synced up to %d: %t, %+v and %d bytes", synced, ok, r, len(got))
			}
		}
	})
}

func TestChangeEndsFeed(t *testing.T) {
	for name, event := range map[string]func(*fixture, *Partition, *fedFollower){
		"ISR": func(f *fixture, _ *Partition, _ *fedFollower) {
			f.apply(change(topicA, func(r *records.PartitionChangeRecord) { r.ISR = []int32{1} }))
		},
		"leader": func(f *fixture, _ *Partition, _ *fedFollower) {
			f.apply(change(topicA, func(r *records.PartitionChangeRecord) { r.Leader = 2 }))
		},
		"settings": func(_ *fixture, p *Partition, _ *fedFollower) { p.configure(ptr(*p.Config())) },
		"log start": func(f *fixture, p *Partition, _ *fedFollower) {
			_, err := p.view.Load().log.DeleteRecordsBefore(1)
			f.ok(err)
		},
		"follower's log start": func(_ *fixture, _ *Partition, d *fedFollower) { d.fetch.LogStartOffset = 1 },
		"follower's epoch":     func(_ *fixture, _ *Partition, d *fedFollower) { d.fetch.LeaderEpoch = 1 },
		"last fetched epoch":   func(_ *fixture, _ *Partition, d *fedFollower) { d.fetch.LastFetchedEpoch = -1 },
		"too many bytes":       func(_ *fixture, _ *Partition, d *fedFollower) { d.fetch.MaxBytes = 10 },
		"old records":          func(*fixture, *Partition, *fedFollower) { time.Sleep(time.Second) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFixture(t, vfs.NewMem(), nil, "/d")
				defer f.close(false)
				p, d := feedFollower(f)
				f.append(p, "second")
				if _, _, ok := d.next(nil); !ok {
					t.Fatal("the feed has ended before the change")
				}
				event(f, p, d)
				if got, _, ok := d.next(nil); ok || len(got) > 0 {
					t.Errorf("the feed returns %t and %d bytes", ok, len(got))
				}
			})
		})
	}
}

// A throttle needs the general path for each fetch, although nothing changes.
func TestThrottledFollowerGetsNoFeed(t *testing.T) {
	f := newFixture(t, vfs.NewMem(), nil, "/d")
	f.config.LeaderThrottled = func(_, _ int32) bool { return true }
	p := f.lead([]int32{1, 2, 3}, []int32{1, 2})
	f.append(p, "first")
	if f.fetch(p, 2, 0, -1).Feed == nil || f.fetch(p, 3, 0, -1).Feed != nil {
		t.Error("want a feed for the follower in the ISR, and none for the other")
	}
}

// In steady state a batch allocates nothing: not in its append, its feed, the follower's append or
// its acknowledgement. The commits of the journal are left out, since they do not grow with the
// batches.
func TestSteadyBatchAllocatesNothing(t *testing.T) {
	leader, follower := newFixture(t, vfs.OS, nil, t.TempDir()+"/d"), newFixture(t, vfs.OS, nil, t.TempDir()+"/d")
	p, d := feedFollower(leader)
	follower.apply(topic(topicA, "a"), partition(topicA, 2, 0, []int32{1, 2}, []int32{1, 2}))
	replica := follower.ready(topicA)

	var appends AppendGroup
	var commits storage.CommitGroup
	var waiter Waiter
	b, h := batch(1000, "value")
	sent, woken := make([]byte, 0, 1024), func() {}
	round := func() {
		a, err := p.Append(b, h, AppendOptions{LeaderEpoch: -1, Acks: -1, Group: &appends})
		leader.ok(err)
		p.Await(&waiter, a.LeaderEpoch, a.LastOffset+1, woken)
		records, r, ok := d.next(sent)
		if !ok {
			t.Fatal("the feed has ended")
		}
		follower.ok(replica.follower.appendAsFollower(&commits, 0, records, r.HighWatermark, r.LogStartOffset))
		d.fetch.From, d.fetch.SyncedOffset = r.End, r.End.Offset
		waiter.Cancel()
	}
	d.now = time.Now() // so the records are recent, however slow the machine is
	if n := testing.AllocsPerRun(200, round); n > 0 {
		t.Errorf("%v allocations for a batch", n)
	}
	appends.Release()
	commits.Start()
}

// A fetcher may register a sync for its former leader after the replica was elected.
func TestLeaderWantsNoSyncOfItsFormerLeader(t *testing.T) {
	f := newFixture(t, vfs.NewMem(), nil, "/d")
	p, _ := feedFollower(f)
	p.follower.want(100)
	if got := f.fetch(p, 2, 0, -1).SyncTo; got != 1 {
		t.Errorf("the follower is asked to sync up to %d, and the log ends at 1", got)
	}
}
