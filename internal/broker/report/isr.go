package report

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
	"ottla/internal/controller/client"
	"ottla/internal/metadata"
	"ottla/internal/replica"
	"ottla/internal/replica/state"
)

// ISRChanges sends the AlterPartition requests of all leaders on this broker. They propose another
// ISR, or say that the log of a leader is in order again after an unclean election.
type ISRChanges struct {
	o       Options
	changes *outbox[partitionChange]
}

// NewISRChanges returns a queue that is sent once Run is called.
func NewISRChanges(o Options) *ISRChanges {
	r := &ISRChanges{o: o}
	r.changes = newOutbox(r.sendChanges)
	return r
}

// Run sends the changes until ctx ends.
func (r *ISRChanges) Run(ctx context.Context) error { return r.changes.run(ctx) }

// A partitionChange is one partition of an AlterPartition request.
type partitionChange struct {
	topicID                     uuid.UUID
	partition                   int32
	leaderEpoch, partitionEpoch int32
	isr                         []int32
	change                      proposal // nil for the end of a recovery
}

func (c *partitionChange) key() topicpartition.ByID {
	return topicpartition.ByID{TopicID: c.topicID, Partition: c.partition}
}

// A proposal is an ISR that a leader has proposed, see [replica.ISRChange].
type proposal interface {
	BrokerEpoch(broker int32) int64
	Committed(now *metadata.Partition)
	Refused()
}

// Propose queues an ISR that a leader proposes.
func (r *ISRChanges) Propose(c replica.ISRChange) {
	r.changes.add(partitionChange{
		topicID: c.Partition.TopicID(), partition: c.Partition.ID(), leaderEpoch: c.LeaderEpoch, partitionEpoch: c.PartitionEpoch,
		isr: c.ISR, change: c,
	})
}

// EndRecoveries queues the end of the recovery for each partition that this broker leads after an
// unclean election, or that is restored from remote storage. A replica repairs its log before it
// leads. Where that takes longer, the replica tells when it is done.
func (r *ISRChanges) EndRecoveries(delta *metadata.Delta, replicas *replica.Set) {
	for topic := range delta.Topics() {
		for p := range topic.Partitions() {
			if p.New == nil || p.New.Leader != r.o.View.NodeID || p.New.LeaderRecoveryState != metadata.Recovering {
				continue
			}
			if own, err := replicas.Get(topic.ID(), p.ID); err == nil && own.IsLeader() {
				r.EndRecovery(topic.ID(), p.ID, p.New)
			}
		}
	}
}

// EndRecovery queues the end of the recovery of a partition that this broker leads.
func (r *ISRChanges) EndRecovery(topicID uuid.UUID, partition int32, m *metadata.Partition) {
	r.changes.add(partitionChange{topicID: topicID, partition: partition, leaderEpoch: m.LeaderEpoch, partitionEpoch: m.PartitionEpoch, isr: m.ISR})
}

// sendChanges sends changes, one of each partition, and returns those that are to be sent again.
func (r *ISRChanges) sendChanges(ctx context.Context, queued []partitionChange) []partitionChange {
	changes, later := onePerPartition(withoutSuperseded(queued))
	r.changes.add(later...)
	ctx, cancel := context.WithTimeout(ctx, client.AttemptTimeout)
	defer cancel()
	answer, err := r.o.Controllers.Urgent(forPartitions)(ctx, r.alterPartitionRequest(changes))
	if err == nil {
		err = kerr.ErrorForCode(answer.(*kmsg.AlterPartitionResponse).ErrorCode)
	}
	again := changes
	if err == nil {
		again = r.tellLeaders(changes, answer.(*kmsg.AlterPartitionResponse))
	}
	if len(again) > 0 {
		r.o.Logger.Debug("partition changes will be sent again", "count", len(again), "error", err)
	}
	return again
}

// withoutSuperseded removes the changes that rest on an older state of their partition than another
// change does. The controller would refuse them, and their leader waits for no response. Each would
// hold up the newer one for a round trip.
func withoutSuperseded(changes []partitionChange) []partitionChange {
	newest := make(map[topicpartition.ByID]int32, len(changes)) // partition epochs
	for _, c := range changes {
		key := c.key()
		newest[key] = max(newest[key], c.partitionEpoch)
	}
	return slices.DeleteFunc(changes, func(c partitionChange) bool {
		return c.partitionEpoch < newest[c.key()]
	})
}

// onePerPartition returns the first change of each partition, and those that have to wait for the
// next request. An answer names the partition, and not the change that it is about.
func onePerPartition(changes []partitionChange) (now, later []partitionChange) {
	seen := make(map[topicpartition.ByID]bool, len(changes))
	for _, c := range changes {
		if key := c.key(); seen[key] {
			later = append(later, c)
		} else {
			seen[key] = true
			now = append(now, c)
		}
	}
	return now, later
}

func (r *ISRChanges) alterPartitionRequest(changes []partitionChange) *kmsg.AlterPartitionRequest {
	req := kmsg.NewPtrAlterPartitionRequest()
	req.SetVersion(req.MaxVersion())
	req.BrokerID, req.BrokerEpoch = r.o.View.NodeID, r.o.Lifecycle.Epoch()
	at := map[uuid.UUID]int{}
	for i := range changes {
		c := &changes[i]
		j, ok := at[c.topicID]
		if !ok {
			j, at[c.topicID] = len(req.Topics), len(req.Topics)
			t := kmsg.NewAlterPartitionRequestTopic()
			t.TopicID = c.topicID
			req.Topics = append(req.Topics, t)
		}
		p := kmsg.NewAlterPartitionRequestTopicPartition()
		p.Partition, p.LeaderEpoch, p.PartitionEpoch = c.partition, c.leaderEpoch, c.partitionEpoch
		for _, id := range c.isr {
			m := kmsg.NewAlterPartitionRequestTopicPartitionNewEpochISR()
			m.BrokerID, m.BrokerEpoch = id, r.epochOf(c, id)
			p.NewEpochISR = append(p.NewEpochISR, m)
		}
		req.Topics[j].Partitions = append(req.Topics[j].Partitions, p)
	}
	return req
}

// epochOf returns the broker epoch of a member of the ISR. The controller does not check -1.
func (r *ISRChanges) epochOf(c *partitionChange, broker int32) int64 {
	switch {
	case broker == r.o.View.NodeID:
		return r.o.Lifecycle.Epoch()
	case c.change == nil:
		return -1
	}
	return c.change.BrokerEpoch(broker)
}

// tellLeaders tells the leaders what the controller decided, and returns the changes to send again.
func (r *ISRChanges) tellLeaders(changes []partitionChange, resp *kmsg.AlterPartitionResponse) (again []partitionChange) {
	answers := map[topicpartition.ByID]*kmsg.AlterPartitionResponseTopicPartition{}
	for i := range resp.Topics {
		for j := range resp.Topics[i].Partitions {
			p := &resp.Topics[i].Partitions[j]
			answers[topicpartition.ByID{TopicID: resp.Topics[i].TopidID, Partition: p.Partition}] = p
		}
	}
	for i := range changes {
		c := &changes[i]
		answer := answers[c.key()]
		if answer == nil {
			again = append(again, *c)
			continue
		}
		switch state.VerdictOf(kerr.ErrorForCode(answer.ErrorCode)) {
		case state.Accepted:
			r.commitChange(c, answer)
		case state.Declined:
			if c.change != nil {
				c.change.Refused()
			}
		case state.Unanswered:
			again = append(again, *c)
		}
	}
	return again
}

// commitChange gives a leader the partition's new state from the controller's answer.
func (r *ISRChanges) commitChange(c *partitionChange, answer *kmsg.AlterPartitionResponseTopicPartition) {
	known := r.o.View.Image().Partition(c.topicID, c.partition)
	if c.change == nil || known == nil {
		return // the metadata log brings the new state too
	}
	now := *known
	now.Leader, now.LeaderEpoch, now.PartitionEpoch, now.ISR = answer.LeaderID, answer.LeaderEpoch, answer.PartitionEpoch, answer.ISR
	c.change.Committed(&now)
}
