package replica

import (
	"errors"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/protocol/records"
	"ottla/internal/record"
	"ottla/internal/replica/state"
)

func (f *fixture) appendAcks1(p *Partition, value string) {
	f.t.Helper()
	b, h := batch(1000, value)
	_, err := p.Append(b, h, AppendOptions{LeaderEpoch: -1, Acks: 1})
	f.ok(err)
	synctest.Wait()
}

// fetchSynced fetches as broker 2, whose disk has the log up to synced.
func (f *fixture) fetchSynced(p *Partition, offset, synced int64) ReadResult {
	f.t.Helper()
	r, err := p.ReadAsReplica(ReadOptions{Offset: offset, MaxBytes: 1 << 20, LeaderEpoch: -1, LastFetchedEpoch: -1},
		state.Fetch{Replica: 2, SyncedOffset: synced, BrokerEpoch: -1})
	f.ok(err)
	r.Slice.Release()
	return r
}

// Followers get records of acks=1 at once. They are asked to sync them when a reader may wait, or
// after the leader's background sync. Only then do they hear of a higher high watermark.
func TestWhatStartsTheSyncOfAcks1(t *testing.T) {
	read := func(f *fixture, p *Partition) { f.sees(p, ReadUncommitted) }
	for name, test := range map[string]struct {
		before, after    func(*fixture, *Partition)
		readsAtFollowers bool
		want             int64
	}{
		"no reader":             {},
		"a reader that waits":   {before: read, want: 1},
		"a reader that arrives": {after: read, want: 1},
		"the check of the ISR":  {after: func(f *fixture, _ *Partition) { f.set.checkISRs() }, want: 1},
		"readers at followers":  {readsAtFollowers: true, want: 1},
		"the background sync":   {after: func(f *fixture, p *Partition) { f.ok(p.view.Load().log.Flush(1)) }, want: 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newDurableFixture(t, vfs.NewMem(), func(o *Options) { o.ReadsAtFollowers = test.readsAtFollowers })
			defer f.close(false)
			p := f.lead([]int32{1, 2}, []int32{1, 2})
			if test.before != nil {
				test.before(f, p)
			}
			f.appendAcks1(p, "x")
			if test.after != nil {
				test.after(f, p)
			}
			synctest.Wait()
			f.sees(p, ReadReplica, "x")
			if r := f.fetchSynced(p, 1, 0); r.SyncTo != test.want || r.HighWatermark != 0 {
				t.Errorf("%s: the follower is to sync up to %d, and gets the high watermark %d; want %d and 0", name, r.SyncTo, r.HighWatermark, test.want)
			}
			if hw := f.fetchSynced(p, 1, 1).HighWatermark; hw != test.want {
				t.Errorf("%s: after the follower's sync the high watermark is %d, want %d", name, hw, test.want)
			}
		})
	}
}

// In a mixed cluster consumers wait for no disk, and acks=all still does.
func TestReadersBesideAnApacheBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := newStuckDisk()
		f := newDurableFixture(t, disk, nil)
		defer f.close(false)
		f.apply(&records.RegisterBrokerRecord{BrokerID: 2})
		p := f.lead([]int32{1}, []int32{1})
		f.append(p, "x")
		f.sees(p, ReadUncommitted, "x")
		woken := f.await(p, new(Waiter), 1)
		close(disk.released)
		<-woken
	})
}

// A new leader's high watermark may be lower than its predecessor's, until its followers report.
func TestNewLeaderTellsNoLowerEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newDurableFixture(t, vfs.NewMem(), nil)
		defer f.close(false)
		f.apply(topic(topicA, "a"), partition(topicA, 2, 0, []int32{1, 2}, []int32{1, 2}))
		b, _ := batch(1000, "x")
		f.ok(f.ready(topicA).follower.appendAsFollower(nil, 0, b, 0, 0))
		f.apply(change(topicA, func(r *records.PartitionChangeRecord) { r.Leader = 1 }))
		p, latest := f.ready(topicA), ListOffsetsOptions{Timestamp: LatestTimestamp, LeaderEpoch: -1}
		f.fetchSynced(p, 1, 0)
		if found, err := p.ListOffsets(t.Context(), latest); !errors.Is(err, ErrOffsetNotAvailable) {
			t.Fatalf("ListOffsets returns %d, %v", found.Offset, err) // DeleteRecords would wait for ever
		}
		if offset, _, err := p.DeleteRecords(t.Context(), -1); !errors.Is(err, ErrOffsetNotAvailable) {
			t.Errorf("DeleteRecords trims to %d, %v", offset, err)
		}
		time.AfterFunc(time.Minute, func() { f.fetchSynced(p, 1, 1) })
		if offset, _, err := p.DeleteRecords(t.Context(), 1); offset != 1 || err != nil {
			t.Errorf("DeleteRecords with the log end trims to %d, %v", offset, err)
		}
		if found, err := p.ListOffsets(t.Context(), latest); found.Offset != 1 || err != nil {
			t.Errorf("ListOffsets returns %d, %v; want 1", found.Offset, err)
		}
	})
}

// After a crash, only the recovery point is known to be durable. The records after it come into
// view although there is no space to save the leader epochs.
func TestFullDiskHidesNothingDurable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		f := newDurableFixture(t, disk, nil)
		f.append(f.lead([]int32{1}, []int32{1}), "x", "y")
		synctest.Wait()
		disk = disk.Kill()
		f.close(false)

		disk.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpWrite && strings.Contains(op.Path, "leader-epoch") {
				return syscall.ENOSPC
			}
			return nil
		})
		f = newDurableFixture(t, disk, nil)
		defer f.close(false)
		defer disk.Inject(nil)
		f.apply(topic(topicA, "a"), partition(topicA, 1, 1, []int32{1}, []int32{1}))
		p := f.ready(topicA)
		p.PendingSync().Await(t.Context())
		f.sees(p, ReadCommitted, "x", "y")
		if point := p.view.Load().log.RecoveryPoint(); point != 0 {
			t.Errorf("the recovery point is %d: a flush has succeeded", point)
		}
	})
}

// A program that has committed a transaction on a single node finds its marker.
func TestNewReaderWaitsForAMarker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := newStuckDisk()
		f := newDurableFixture(t, disk, nil)
		defer f.close(false)
		p := f.lead([]int32{1}, []int32{1})
		b := record.AppendEndTxnBatch(nil, 7, 0, record.EndTxnMarker{}, 1000)
		h, err := record.ParseHeader(b)
		f.ok(err)
		_, err = p.Append(b, h, AppendOptions{LeaderEpoch: -1, Acks: -1})
		f.ok(err)
		time.AfterFunc(time.Millisecond, func() { close(disk.released) })
		if p.PendingSync().Await(t.Context()); p.LastStableOffset() != 1 {
			t.Errorf("the last stable offset is %d, want 1", p.LastStableOffset())
		}
	})
}
