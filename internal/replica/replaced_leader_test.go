package replica

import (
	"bytes"
	"fmt"
	"testing"

	"ottla/internal/base/vfs"
	"ottla/internal/protocol/records"
	"ottla/internal/record"
	"ottla/internal/replica/state"
)

// TestAnswerOfReplacedLeader: a leader is replaced while it sends a follower its records. It cuts
// them off its log, and writes those of the next leader in their place. So the answer begins with
// the former and ends with the latter. The follower must not take both: its log would end as the
// next leader's does, and nobody would notice that it differs before.
func TestAnswerOfReplacedLeader(t *testing.T) {
	for _, epoch := range []int32{0, 2} { // of the next leader's records: from before, and its own
		t.Run(fmt.Sprintf("epoch %d", epoch), func(t *testing.T) {
			sent := sendWhileReplaced(t, epoch)
			follower := newFixture(t, vfs.NewMem(), nil, "/d")
			follower.apply(topic(topicA, "a"), partition(topicA, 2, 1, []int32{1, 2}, []int32{1, 2}))
			p := follower.ready(topicA)
			follower.ok(p.follower.appendAsFollower(nil, 1, sent, 0, 0))
			if end := p.LogEndOffset(); end != 1 {
				t.Errorf("the follower's log ends at %d, want 1: what comes next is of another leader", end)
			}
		})
	}
}

// sendWhileReplaced returns the records that the leader of epoch 1 sends to a follower. Halfway it
// becomes a follower itself, of a leader whose records are of the given epoch.
func sendWhileReplaced(t *testing.T, epoch int32) []byte {
	f := newFixture(t, vfs.NewMem(), nil, "/d")
	f.apply(topic(topicA, "a"), partition(topicA, 1, 1, []int32{1, 2, 3}, []int32{1, 2, 3}))
	p := f.ready(topicA)
	f.append(p, "old 0")
	f.append(p, "old 1")
	answer, err := p.ReadAsReplica(ReadOptions{MaxBytes: 1 << 20, LeaderEpoch: 1, LastFetchedEpoch: -1}, state.Fetch{Replica: 3, BrokerEpoch: -1})
	f.ok(err)
	defer answer.Slice.Release()
	var sent bytes.Buffer
	half := answer.Slice.Size() / 2
	_, err = answer.Slice.SendRange(&sent, 0, half)
	f.ok(err)

	f.apply(change(topicA, func(r *records.PartitionChangeRecord) { r.Leader = 2 }))
	f.ready(topicA)
	told, _ := p.follower.position(2, true)
	f.ok(p.follower.truncate(2, told, state.EpochEnd{Epoch: 0, Offset: 0}, 0))
	for offset, value := range []string{"new 0", "new 1"} {
		b, _ := batch(1000, value)
		record.SetBaseOffset(b, int64(offset))
		record.SetLeaderEpoch(b, epoch)
		f.ok(p.follower.appendAsFollower(nil, 2, b, 0, 0))
	}
	_, err = answer.Slice.SendRange(&sent, half, half)
	f.ok(err)
	return sent.Bytes()
}
