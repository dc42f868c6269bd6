package controller

import (
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/uuid"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// maxPartitionsPerRequest is how many partitions one request may create, so that one entry of the
// metadata log stays small. Source: ReplicationControlManager.MAX_PARTITIONS_PER_BATCH.
const maxPartitionsPerRequest = 10_000

// place chooses replicas for count partitions, see placer.
func (t *turn) place(count int, factor int) ([][]int32, error) {
	p := t.placer()
	switch {
	case len(p.leaders) == 0:
		return nil, refuse(kerr.InvalidReplicationFactor,
			"Unable to replicate the partition %d time(s): All brokers are currently fenced, or have all their log directories cordoned.", factor)
	case factor > p.brokers:
		return nil, refuse(kerr.InvalidReplicationFactor,
			"Unable to replicate the partition %d time(s): The target replication factor of %d cannot be reached because only %d broker(s) are registered or some brokers have all their log directories cordoned.",
			factor, factor, p.brokers)
	}
	out := make([][]int32, count)
	for i := range out {
		out[i] = p.replicas(t.spread, factor)
		t.spread++
	}
	return out, nil
}

// A placer chooses the brokers of new partitions. What it aims at, the most important first:
//
//   - The replicas of a partition are in different racks, even if a rack only has brokers that are
//     fenced.
//   - Within a rack, and in a cluster without racks, active brokers come before others. A leader is
//     always active, and if possible one that other brokers have reached.
//   - All active brokers lead about as many partitions, and those with the same leader have
//     different followers.
//
// Source: Kafka's StripedReplicaPlacer. That one draws lots; this one goes round, so that a
// controller's turn depends on nothing but its input.
type placer struct {
	racks   []rack
	leaders []position // of the active brokers; racks take turns
	spare   []int32    // the brokers that are not active, if no broker has a rack
	brokers int        // in all racks, and spare
}

// A rack has the brokers of one rack that take new replicas.
type rack struct{ active, others []int32 }

// A position is that of an active broker.
type position struct{ rack, nth int }

// placer returns a placer for the brokers as they are now. If no broker has a rack, each active one
// counts as a rack of its own.
func (t *turn) placer() *placer {
	p := &placer{}
	racked := false
	for b := range t.image().Brokers() {
		racked = racked || b.Rack != nil
	}
	at := map[string]int{} // indexes in racks
	for b := range t.image().Brokers() {
		if b.Cordoned() {
			continue
		}
		p.brokers++
		name := strconv.Itoa(int(b.ID))
		if racked {
			name = b.RackName()
		} else if !t.active(b.ID) {
			p.spare = append(p.spare, b.ID)
			continue
		}
		i, known := at[name]
		if !known {
			i, at[name] = len(p.racks), len(p.racks)
			p.racks = append(p.racks, rack{})
		}
		if r := &p.racks[i]; t.active(b.ID) {
			r.active = append(r.active, b.ID)
		} else {
			r.others = append(r.others, b.ID)
		}
	}
	for nth, more := 0, true; more; nth++ {
		more = false
		for i := range p.racks {
			if nth < len(p.racks[i].active) {
				p.leaders, more = append(p.leaders, position{i, nth}), true
			}
		}
	}
	isUnreached := func(at position) bool { return t.readiness(p.racks[at.rack].active[at.nth]) == protocol.Unreached }
	if reached := slices.DeleteFunc(slices.Clone(p.leaders), isUnreached); len(reached) > 0 {
		p.leaders = reached
	}
	return p
}

// replicas returns the replicas of a partition, the leader first. The leader goes round with turn.
// After each round the leaders get other followers.
func (p *placer) replicas(turn, factor int) []int32 {
	leader, round := p.leaders[turn%len(p.leaders)], turn/len(p.leaders)
	out := append(make([]int32, 0, factor), p.racks[leader.rack].active[leader.nth])
	for i := 0; len(out) < min(factor, p.brokers-len(p.spare)); i++ {
		if id, ok := p.racks[p.follower(leader.rack, round, i)].next(leader.nth+1+round, out); ok {
			out = append(out, id)
		}
	}
	for i := turn; len(out) < factor; i++ {
		out = append(out, p.spare[i%len(p.spare)])
	}
	return out
}

// follower returns the rack in which to look for the follower with number i. The leader's own rack
// comes after all others. Then they begin again.
func (p *placer) follower(leader, round, i int) int {
	n, others := len(p.racks), len(p.racks)-1
	if i %= n; i == others {
		return leader
	}
	return (leader + 1 + (round+i)%others) % n
}

// next returns a broker that is not among those taken, if there is one. The search begins with the
// active broker at start.
func (r *rack) next(start int, taken []int32) (id int32, ok bool) {
	for _, brokers := range [][]int32{r.active, r.others} {
		for i := range brokers {
			if id := brokers[(start+i)%len(brokers)]; !slices.Contains(taken, id) {
				return id, true
			}
		}
	}
	return 0, false
}

// checkAssignment checks the replicas that an administrator chose. factor is how many there must
// be; 0 for any number. Of the brokers that have the partition already, some may have been removed.
func (t *turn) checkAssignment(replicas []int32, factor int, have ...int32) error {
	if len(replicas) == 0 {
		return refuse(kerr.InvalidReplicaAssignment, "The manual partition assignment includes an empty replica list.")
	}
	for i, id := range replicas { // it ends after as many as there are brokers, however many are named
		if t.image().Broker(id) == nil && !slices.Contains(have, id) {
			return refuse(kerr.InvalidReplicaAssignment, "The manual partition assignment includes broker %d, but no such broker is registered.", id)
		}
		if slices.Contains(replicas[:i], id) {
			return refuse(kerr.InvalidReplicaAssignment, "The manual partition assignment includes the broker %d more than once.", id)
		}
	}
	if factor > 0 && len(replicas) != factor {
		return refuse(kerr.InvalidReplicaAssignment, "The manual partition assignment includes a partition with %d replica(s), "+
			"but this is not consistent with previous partitions, which have %d replica(s).",
			len(replicas), factor)
	}
	return nil
}

// newPartition returns the record of a new partition. Its ISR are the active replicas, and the
// first of them that is ready leads.
func (t *turn) newPartition(topicID uuid.UUID, id int32, replicas []int32) (*records.PartitionRecord, error) {
	r := records.NewPartitionRecord()
	r.TopicID, r.PartitionID, r.Replicas = topicID, id, replicas
	for _, broker := range replicas {
		r.Directories = append(r.Directories, t.directory(broker))
		if t.active(broker) {
			r.ISR = append(r.ISR, broker)
		}
	}
	if len(r.ISR) == 0 {
		return nil, refuse(kerr.InvalidReplicaAssignment,
			"All brokers specified in the manual partition assignment for partition %d are fenced or in controlled shutdown.", id)
	}
	r.Leader, r.LeaderEpoch, r.PartitionEpoch = t.firstLeader(r.ISR), 0, 0
	return r, nil
}

// admitAbsent puts the replicas of new partitions that are not active into the ELR, where the ISR
// is smaller than min.insync.replicas. Nothing is committed before the ISR has grown, so their
// empty logs lack nothing. Otherwise the loss of the leader's disk would leave no candidate. The
// topic's settings have been emitted.
func (t *turn) admitAbsent(topic string, partitions []*records.PartitionRecord) {
	for _, r := range partitions {
		if len(r.ISR) < len(r.Replicas) && t.elr() && len(r.ISR) < t.minISR(topic).of(len(r.Replicas)) {
			r.EligibleLeaderReplicas = without(r.Replicas, r.ISR...)
		}
	}
}
