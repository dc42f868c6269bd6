package replica

import (
	"errors"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
	"ottla/internal/record"
	"ottla/internal/replica/state"
)

// A stuckDisk does not come back from syncing segments until it is released.
type stuckDisk struct {
	*vfs.Mem
	released chan struct{}
	syncs    atomic.Int32 // begun
	fail     atomic.Bool  // once released
}

// syncsRecords reports whether op makes records durable, in a segment or in the journal.
func syncsRecords(op vfs.Op) bool {
	return op.Kind == vfs.OpSync && (filepath.Ext(op.Path) == ".log" || filepath.Base(op.Path) == "ottla-journal")
}

func newStuckDisk() *stuckDisk {
	d := &stuckDisk{Mem: vfs.NewMem(), released: make(chan struct{})}
	d.Inject(func(op vfs.Op) error {
		if !syncsRecords(op) {
			return nil
		}
		d.syncs.Add(1)
		<-d.released
		if d.fail.Load() {
			return errors.New("bad sector")
		}
		return nil
	})
	return d
}

// newDurableFixture is newFixture with ottla.acks.durable.
func newDurableFixture(t *testing.T, disk vfs.FS, change func(*Options)) *fixture {
	f := newFixture(t, disk, change, "/d")
	f.config.DurableAcks = true
	return f
}

// await waits for the durable offset, and returns a channel that is closed when it is there.
func (f *fixture) await(p *Partition, w *Waiter, offset int64) <-chan struct{} {
	f.t.Helper()
	woken := make(chan struct{})
	if p.Await(w, 0, offset, func() { close(woken) }) {
		_, err := w.Done()
		f.t.Fatalf("no need to wait for offset %d (%v)", offset, err)
	}
	return woken
}

// TestAcksAllWaitsForTheDisk: so do consumers.
func TestAcksAllWaitsForTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := newStuckDisk()
		f := newDurableFixture(t, disk, nil)
		defer f.close(false)
		p := f.lead([]int32{1}, []int32{1})
		f.append(p, "x")
		f.sees(p, ReadUncommitted)
		var w Waiter
		woken := f.await(p, &w, 1)
		synctest.Wait()
		if disk.syncs.Load() != 1 {
			t.Errorf("%d syncs have begun at once, want 1", disk.syncs.Load())
		}
		close(disk.released)
		<-woken
		if done, err := w.Done(); !done || err != nil {
			t.Errorf("done %v, %v", done, err)
		}
	})
}

// TestRetriedBatchWaitsForTheDisk: a producer that sends a batch again, which the log has, must not
// hear of it before it is on the disk. This one sent it with acks=1 first.
func TestRetriedBatchWaitsForTheDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := newStuckDisk()
		f := newDurableFixture(t, disk, nil)
		defer f.close(false)
		p := f.lead([]int32{1}, []int32{1})
		send := func(acks int16) Appended {
			b := record.NewBuilder(nil, record.BatchOptions{Producer: &record.ProducerState{ID: 7}})
			b.Append(record.Record{Value: []byte("x")})
			bytes := b.Bytes()
			h, err := record.ParseHeader(bytes)
			f.ok(err)
			a, err := p.Append(bytes, h, AppendOptions{LeaderEpoch: -1, Acks: acks})
			f.ok(err)
			return a
		}
		send(1)
		synctest.Wait()
		if disk.syncs.Load() != 0 {
			t.Error("acks=1 has the disk hurry")
		}
		if a := send(-1); !a.Duplicate || a.LastOffset != 0 {
			t.Fatalf("the same batch was appended again: %+v", a)
		}
		var w Waiter
		woken := f.await(p, &w, 1)
		close(disk.released)
		began := time.Now()
		<-woken
		if took := time.Since(began); took > 0 {
			t.Errorf("the disk was asked %v later", took)
		}
	})
}

// TestAcksAllOnAFailedDisk: who waits for a disk that fails gets an error.
func TestAcksAllOnAFailedDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := newStuckDisk()
		f := newDurableFixture(t, disk, nil)
		defer f.close(false)
		p := f.lead([]int32{1}, []int32{1})
		f.append(p, "x")
		var w Waiter
		woken := f.await(p, &w, 1)
		disk.fail.Store(true)
		close(disk.released)
		<-woken
		var offline *OfflineError
		if _, err := w.Done(); !errors.As(err, &offline) {
			t.Errorf("acknowledged by a disk that failed: %v", err)
		}
	})
}

// TestAcksAllWaitsForAllDisks: the leader asks its followers to sync, and waits for those in sync.
func TestAcksAllWaitsForAllDisks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newDurableFixture(t, vfs.NewMem(), nil)
		defer f.close(false)
		p := f.lead([]int32{1, 2}, []int32{1, 2})
		fetch := func(offset, synced int64) ReadResult {
			r, err := p.ReadAsReplica(ReadOptions{Offset: offset, MaxBytes: 1 << 20, LeaderEpoch: -1, LastFetchedEpoch: -1},
				state.Fetch{Replica: 2, SyncedOffset: synced, BrokerEpoch: -1})
			f.ok(err)
			r.Slice.Release()
			return r
		}
		news := 0
		var s Subscription
		p.Subscribe(&s, Committed|LogEnd, func() { news++ })
		defer s.Close()
		a := f.append(p, "x")
		if to := fetch(0, 0).SyncTo; to != 1 {
			t.Errorf("the follower that gets the record is asked to sync up to %d, want 1", to)
		}
		var w Waiter
		woken := f.await(p, &w, a.LastOffset+1)
		fetch(1, 0)
		f.sees(p, ReadUncommitted)
		synctest.Wait()
		select {
		case <-woken:
			t.Error("acknowledged before the follower's disk has it")
		default:
		}
		if to := fetch(1, 1).SyncTo; to != 0 {
			t.Errorf("the follower is asked to sync up to %d again", to)
		}
		<-woken

		// The producer sends again what it sent with acks=1.
		b, h := batch(1, "y")
		_, err := p.Append(b, h, AppendOptions{LeaderEpoch: -1, Acks: 1})
		f.ok(err)
		if to := fetch(2, 1).SyncTo; to != 0 {
			t.Errorf("for acks=1 the follower is asked to sync up to %d", to)
		}
		s.Arm()
		news = 0
		f.await(p, &w, 2)
		if to := fetch(2, 1).SyncTo; to != 2 || news != 1 {
			t.Errorf("woken %d times, the follower is asked to sync up to %d, want 2", news, to)
		}
		w.Cancel()
	})
}

// A follower whose disk is quick reports it for all partitions in its next fetch, and needs no
// request to end a fetch.
func TestFollowerReportsItsDiskOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &scriptedLeader{asked: make(chan kmsg.Request), answers: make(chan kmsg.Response), ended: make(chan struct{}, 10)}
		disk := vfs.NewMem()
		f := newFixture(t, disk, func(o *Options) { o.Fetch.Call = l.call }, "/d")
		defer f.close(false)
		topicB := uuid.UUID{0: 8, 15: 1}
		f.apply(topic(topicA, "a"), partition(topicA, 2, 0, []int32{1, 2}, []int32{1, 2}), topic(topicB, "b"), partition(topicB, 2, 0, []int32{1, 2}, []int32{1, 2}))
		synctest.Wait()
		if first := (<-l.asked).(*kmsg.FetchRequest); len(first.Topics) == 1 { // the other partition came meanwhile
			l.answer(5)
			<-l.asked
		}
		for len(l.ended) > 0 {
			<-l.ended
		}
		disk.Inject(func(op vfs.Op) error {
			if syncsRecords(op) {
				time.Sleep(syncWait / 4)
			}
			return nil
		})
		l.syncTo = []int64{2, 2}
		l.answer(5, sends(0, "x", "y"), func(p *kmsg.FetchResponseTopicPartition) uuid.UUID { sends(0, "x", "y")(p); return topicB })
		req := (<-l.asked).(*kmsg.FetchRequest)
		if synced := protocol.Synced(req); len(req.Topics) != 2 || synced.At(0, -1) != 2 || synced.At(1, -1) != 2 {
			t.Errorf("the next fetch has %d topics, synced up to %d and %d; want both up to 2", len(req.Topics), synced.At(0, -1), synced.At(1, -1))
		}
	})
}

// The appends of a group start no sync and wake no fetch before its release.
func TestAppendGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newDurableFixture(t, vfs.NewMem(), nil)
		defer f.close(false)
		p := f.lead([]int32{1, 2}, []int32{1, 2})
		var s Subscription
		wakes := 0
		p.Subscribe(&s, LogEnd, func() { wakes++ })
		defer s.Close()
		var group AppendGroup
		b, h := batch(1, "x")
		_, err := p.Append(b, h, AppendOptions{LeaderEpoch: -1, Acks: -1, Group: &group})
		f.ok(err)
		expect := func(when string, want int) {
			synctest.Wait()
			if durable := p.view.Load().log.DurableOffset(); durable != int64(want) || wakes != want {
				t.Errorf("%s: durable up to %d and %d wakes, want %d", when, durable, wakes, want)
			}
		}
		expect("before the release", 0)
		group.Release()
		expect("after it", 1)

		s.Arm()
		_, err = p.Append(b, h, AppendOptions{LeaderEpoch: -1, Acks: -1, Group: &group})
		f.ok(err)
		f.append(p, "y") // a request that is stuck must not hold back that of another producer
		if wakes != 2 {
			t.Errorf("%d wakes after an append outside the group, want 2", wakes)
		}
		group.Release()

		s.Arm()
		_, err = p.Append(b, h, AppendOptions{LeaderEpoch: -1, Acks: -1, Group: &group})
		f.ok(err)
		group.enter(new(directory))
		if synctest.Wait(); wakes != 3 || p.view.Load().log.DurableOffset() != 4 {
			t.Errorf("before an append to another disk: %d wakes, durable up to %d; want 3 and 4", wakes, p.view.Load().log.DurableOffset())
		}
	})
}

// TestFollowerSyncsWhenAsked: it syncs at once, fetches on if that takes long, and tells as soon as
// it is done, although its fetch waits for records.
func TestFollowerSyncsWhenAsked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &scriptedLeader{asked: make(chan kmsg.Request), answers: make(chan kmsg.Response), ended: make(chan struct{}, 10)}
		disk := newStuckDisk()
		f := newFixture(t, disk, func(o *Options) { o.Fetch.Call = l.call }, "/d")
		defer f.close(false)
		f.apply(topic(topicA, "a"), partition(topicA, 2, 0, []int32{1, 2}, []int32{1, 2}))
		expect := func(offset, synced int64) {
			t.Helper()
			req := (<-l.asked).(*kmsg.FetchRequest)
			if len(req.Topics) != 1 || req.Topics[0].Partitions[0].FetchOffset != offset || protocol.Synced(req).At(0, -1) != synced {
				t.Fatalf("fetch %+v, synced up to %d; want offset %d, synced %d", req.Topics, protocol.Synced(req).At(0, -1), offset, synced)
			}
		}
		expect(0, 0)
		l.syncTo = []int64{2}
		l.answer(5, sends(0, "x", "y"))
		expect(2, 0)
		began := time.Now()
		close(disk.released)
		<-l.ended
		l.answer(5)
		expect(2, 2)
		if took := time.Since(began); took > 0 {
			t.Errorf("the leader hears of it after %v", took)
		}
	})
}

// TestJoinsTheISRWithItsDisk: a follower whose disk lacks what was acknowledged is asked to sync,
// and joins the ISR then.
func TestJoinsTheISRWithItsDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var changes []ISRChange
		f := newDurableFixture(t, vfs.NewMem(), func(o *Options) { o.AlterPartition = func(c ISRChange) { changes = append(changes, c) } })
		defer f.close(false)
		f.apply(&records.RegisterBrokerRecord{BrokerID: 2, BrokerEpoch: 40})
		p := f.lead([]int32{1, 2}, []int32{1})
		f.append(p, "x")
		synctest.Wait()
		for synced := range int64(2) {
			r, err := p.ReadAsReplica(ReadOptions{Offset: 1, LeaderEpoch: -1, LastFetchedEpoch: 0},
				state.Fetch{Replica: 2, SyncedOffset: synced, BrokerEpoch: 40})
			f.ok(err)
			if int64(len(changes)) != synced || r.SyncTo != 1-synced {
				t.Errorf("on the disk up to %d: %d proposals, asked to sync up to %d", synced, len(changes), r.SyncTo)
			}
		}
	})
}

// TestJoinsTheISROfAQuietPartition: a follower has all records when they are on no disk yet, and
// may not join then. Once they are on the leader's disk it must be asked to sync: it has no other
// reason to tell how far it is, and would never join.
func TestJoinsTheISROfAQuietPartition(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newDurableFixture(t, vfs.NewMem(), nil)
		defer f.close(false)
		p := f.lead([]int32{1, 2}, []int32{1})
		fetch := func() int64 {
			r, err := p.ReadAsReplica(ReadOptions{Offset: 1, LeaderEpoch: -1, LastFetchedEpoch: 0}, state.Fetch{Replica: 2, BrokerEpoch: 40})
			f.ok(err)
			return r.SyncTo
		}
		b, h := batch(1, "x")
		_, err := p.Append(b, h, AppendOptions{LeaderEpoch: -1, Acks: 1})
		f.ok(err)
		fetch()
		news := make(chan struct{}, 1)
		var s Subscription
		p.Subscribe(&s, Committed|LogEnd, func() { news <- struct{}{} }) // as a follower's session does
		defer s.Close()
		f.ok(p.mu.log.Flush(1))
		select {
		case <-news:
		default:
			t.Error("the follower's fetch waits on")
		}
		if to := fetch(); to != 1 {
			t.Errorf("the follower is asked to sync up to %d, want 1", to)
		}
	})
}

// TestDurableAcksSwitchedOn: who waits for a follower when acks=all begins to mean the disks gets
// an answer all the same.
func TestDurableAcksSwitchedOn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, vfs.NewMem(), nil, "/d")
		defer f.close(false)
		p := f.lead([]int32{1, 2}, []int32{1, 2})
		f.append(p, "x")
		var w Waiter
		f.await(p, &w, 1)
		defer w.Cancel()
		c := f.config
		c.DurableAcks = true
		p.configure(&c)
		r, err := p.ReadAsReplica(ReadOptions{Offset: 1, LeaderEpoch: -1, LastFetchedEpoch: -1}, state.Fetch{Replica: 2, BrokerEpoch: -1})
		f.ok(err)
		if r.SyncTo != 1 {
			t.Errorf("the follower is asked to sync up to %d, want 1", r.SyncTo)
		}
	})
}

// TestFlushMessagesOfTheLeader: with flush.messages=1 consumers wait for the disks. So a follower
// that does not have the setting must be asked to sync, also for acks=1.
func TestFlushMessagesOfTheLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, vfs.NewMem(), nil, "/d")
		defer f.close(false)
		f.config.Log.FlushMessages = 1
		p := f.lead([]int32{1, 2}, []int32{1, 2})
		b, h := batch(1, "x")
		_, err := p.Append(b, h, AppendOptions{LeaderEpoch: -1, Acks: 1})
		f.ok(err)
		r, err := p.ReadAsReplica(ReadOptions{Offset: 1, LeaderEpoch: -1, LastFetchedEpoch: -1}, state.Fetch{Replica: 2, BrokerEpoch: -1})
		f.ok(err)
		if r.SyncTo != 1 {
			t.Errorf("the follower is asked to sync up to %d, want 1", r.SyncTo)
		}
	})
}

// TestNobodyWaitsForTheDisks: without ottla.acks.durable no follower is asked to sync.
func TestNobodyWaitsForTheDisks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t, vfs.NewMem(), nil, "/d")
		defer f.close(false)
		p := f.lead([]int32{1, 2}, []int32{1, 2})
		f.append(p, "x")
		for offset := range int64(2) {
			r, err := p.ReadAsReplica(ReadOptions{Offset: offset, LeaderEpoch: -1, LastFetchedEpoch: -1}, state.Fetch{Replica: 2, BrokerEpoch: -1})
			f.ok(err)
			r.Slice.Release()
			if r.SyncTo != 0 {
				t.Errorf("at offset %d the follower is asked to sync up to %d", offset, r.SyncTo)
			}
		}
	})
}

// TestFollowsAnEmptyLog: all records of the leader were deleted. A new follower begins where the
// leader's log ends, and has nothing to sync. The leader must hear so, or it keeps the follower out
// of the ISR.
func TestFollowsAnEmptyLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &scriptedLeader{asked: make(chan kmsg.Request), answers: make(chan kmsg.Response)}
		f := newFixture(t, vfs.NewMem(), func(o *Options) { o.Fetch.Call = l.call }, "/d")
		defer f.close(false)
		f.apply(topic(topicA, "a"), partition(topicA, 2, 0, []int32{1, 2}, []int32{2}))
		l.next()
		l.answer(5, fails(kerr.OffsetOutOfRange))
		for range 2 { // the end and the start
			l.next()
			l.answerOffset(30)
		}
		if synced := protocol.Synced((<-l.asked).(*kmsg.FetchRequest)).At(0, -1); synced != 30 {
			t.Errorf("the leader hears that all up to %d is on the disk, want 30", synced)
		}
	})
}

// TestFetchOfAnOlderLeadership: a fetch that is still being handled when the leadership has gone
// and come back says nothing of the follower's log, which another leader may have had cut. The
// metadata may bring both changes at once.
func TestFetchOfAnOlderLeadership(t *testing.T) {
	leader := func(id int32) records.Message {
		return change(topicA, func(r *records.PartitionChangeRecord) { r.Leader = id })
	}
	for name, deltas := range map[string][][]records.Message{
		"one by one": {{leader(2)}, {leader(1)}},
		"at once":    {{leader(2), leader(1)}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newDurableFixture(t, vfs.NewMem(), nil)
				defer f.close(false)
				p := f.lead([]int32{1, 2}, []int32{1, 2})
				f.append(p, "x")
				for _, messages := range deltas {
					f.apply(messages...)
					f.ready(topicA)
				}
				if _, err := p.progress.fetched(0, state.Fetch{Replica: 2, Offset: 1, SyncedOffset: 1, BrokerEpoch: -1}, true); err == nil {
					t.Error("the fetch counts")
				}
				synctest.Wait()
				if durable := p.DurableOffset(); durable != 0 {
					t.Errorf("acknowledged up to %d by a follower that has not fetched", durable)
				}
			})
		})
	}
}
