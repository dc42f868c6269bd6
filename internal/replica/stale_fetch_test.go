package replica

import (
	"errors"
	"testing"

	"ottla/internal/base/vfs"
	"ottla/internal/protocol/records"
	"ottla/internal/replica/state"
)

// TestFetchOfEarlierEpoch: a follower withdraws while its fetch is between the leader's check of
// the epoch and the partition's mutex. It truncates its log in the new epoch, so that fetch must
// not bring it back into the ISR.
func TestFetchOfEarlierEpoch(t *testing.T) {
	f := newFixture(t, vfs.NewMem(), func(o *Options) {
		o.AlterPartition = func(c ISRChange) { t.Errorf("the leader proposes the ISR %v", c.ISR) }
	}, "/data")
	f.apply(&records.RegisterBrokerRecord{BrokerID: 2, BrokerEpoch: 40})
	p := f.lead([]int32{1, 2}, []int32{1, 2})
	f.append(p, "a")
	f.apply(change(topicA, func(r *records.PartitionChangeRecord) { r.Leader, r.ISR = 1, []int32{1} }))
	f.ready(topicA)
	_, err := p.progress.fetched(0, state.Fetch{Replica: 2, Offset: 1, SyncedOffset: 1, BrokerEpoch: 40}, true)
	if epoch, ok := errors.AsType[*LeaderEpochError](err); !ok || !epoch.Fenced() {
		t.Errorf("the fetch gets error %v, want a fenced leader epoch", err)
	}
}

// TestFetchOutlastsLeadership: a fetch stands still at each point where it can, until another
// broker leads. Whatever the log has by then must not reach the follower as this leader's.
func TestFetchOutlastsLeadership(t *testing.T) {
	for _, point := range []int{1, 2} {
		preempt := func() {}
		f := newFixture(t, vfs.NewMem(), func(o *Options) { o.Preempt = func() { preempt() } }, "/data")
		p := f.lead([]int32{1, 2, 3}, []int32{1, 2, 3})
		f.append(p, "a")
		passed := 0
		preempt = func() {
			if passed++; passed == point {
				f.apply(change(topicA, func(r *records.PartitionChangeRecord) { r.Leader = 3 }))
				f.ready(topicA)
			}
		}
		_, err := p.ReadAsReplica(ReadOptions{MaxBytes: 1 << 20, LastFetchedEpoch: -1}, state.Fetch{Replica: 2, BrokerEpoch: -1})
		if _, ok := errors.AsType[*NotLeaderError](err); !ok {
			t.Errorf("point %d: the fetch gets error %v, want that this broker does not lead", point, err)
		}
	}
}
