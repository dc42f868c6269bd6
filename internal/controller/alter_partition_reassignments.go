package controller

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/lists"
	"ottla/internal/base/topicpartition"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// alterPartitionReassignments begins, replaces or cancels reassignments (KIP-455). Source: Kafka's
// ReplicationControlManager.alterPartitionReassignments.
func (t *turn) alterPartitionReassignments(req *kmsg.AlterPartitionAssignmentsRequest) answer {
	resp := req.ResponseKind().(*kmsg.AlterPartitionAssignmentsResponse)
	resp.Topics = []kmsg.AlterPartitionAssignmentsResponseTopic{}
	resp.AllowReplicationFactorChange = req.AllowReplicationFactorChange
	named := map[topicpartition.ByName]bool{}
	for _, topic := range req.Topics {
		rt := kmsg.NewAlterPartitionAssignmentsResponseTopic()
		rt.Topic = topic.Topic
		for _, p := range topic.Partitions {
			rp := kmsg.NewAlterPartitionAssignmentsResponseTopicPartition()
			rp.Partition = p.Partition
			err := refuse(kerr.InvalidRequest, "The partition is named twice.")
			if one := (topicpartition.ByName{Topic: topic.Topic, Partition: p.Partition}); !named[one] { // or a request could bring any number of records
				named[one] = true
				if err = t.unlessMoving(req, topic.Topic, p.Partition); err == nil {
					err = t.reassignOnRequest(topic.Topic, p.Partition, p.Replicas, req.AllowReplicationFactorChange)
				}
			}
			rp.ErrorCode, rp.ErrorMessage = codeOf(err)
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return reply(resp)
}

// unlessMoving returns an error if the request is not to replace other reassignments, and there is
// one of the partition.
func (t *turn) unlessMoving(req *kmsg.AlterPartitionAssignmentsRequest, topic string, id int32) error {
	if p := t.image().PartitionByName(topic, id); p != nil && p.Reassigning() && protocol.UnlessMoving(req) {
		return refuse(kerr.ReassignmentInProgress, "Another reassignment of %s-%d is under way.", topic, id)
	}
	return nil
}

// reassignOnRequest is reassign for a client. One that changes the replication factor has chosen
// it, and so the topic stops growing by itself.
func (t *turn) reassignOnRequest(name string, id int32, replicas []int32, anyFactor bool) error {
	was := t.image().PartitionByName(name, id)
	if err := t.reassign(name, id, replicas, anyFactor); err != nil {
		return err
	}
	if topic := t.image().TopicByName(name); targetFactor(topic.Partition(id)) != targetFactor(was) {
		t.endGrowth(topic)
	}
	return nil
}

// reassign begins to move a partition to replicas, or cancels the reassignment if replicas is nil.
func (t *turn) reassign(name string, id int32, replicas []int32, anyFactor bool) error {
	topic, err := t.topicFor(name)
	if err != nil {
		return err
	}
	p := topic.Partition(id)
	if p == nil {
		return refuse(kerr.UnknownTopicOrPartition, "Unable to find partition %s:%d.", name, id)
	}
	c := t.change(topic, id)
	if replicas == nil {
		err = cancelReassignment(c, p)
	} else if err = t.beginReassignment(c, p, replicas, anyFactor); err == nil && !records.IsClusterTopic(name) {
		err = cmp.Or(t.policies().checkReassignment(name, p, len(replicas)), t.checkRoomForReplica(without(replicas, p.Replicas...)))
	}
	if err != nil {
		return err
	}
	if r := c.record(); r != nil {
		t.emit(r)
	}
	// The replicas no longer show their former order if the target reorders those that stay.
	former, now := without(p.Replicas, p.Adding...), t.image().PartitionByName(name, id)
	if now.Reassigning() && now.FormerOrder == nil && !slices.Equal(within(now.Replicas, former), former) && t.image().AtLatestLevel() {
		t.emit(metadata.FormerOrderRecord(topic.ID, id, former))
	}
	return nil
}

func cancelReassignment(c *change, p *metadata.Partition) error {
	if !p.Reassigning() {
		return refuse(kerr.NoReassignmentInProgress, "No partition reassignment is in progress.")
	}
	isr := without(p.ISR, p.Adding...)
	if len(isr) == 0 && c.mode != electUnclean {
		return refuse(kerr.InvalidReplicaAssignment, "Unable to revert partition assignment, because the ISR would become empty: all its members are being added.")
	}
	old := without(p.Replicas, p.Adding...)
	old = append(within(p.FormerOrder, old), without(old, p.FormerOrder...)...)
	if c.needs(p.Adding) && c.mode != electUnclean {
		return refuse(kerr.InvalidReplicaAssignment, "Unable to revert partition assignment, because fewer than min.insync.replicas replicas would have all acknowledged records. "+
			"Reassign the partition to its old replicas %v instead: the added ones are removed once enough of those are in sync.", old)
	}
	c.replicas, c.isr, c.adding, c.removing = old, isr, nil, nil
	return nil
}

func (t *turn) beginReassignment(c *change, p *metadata.Partition, target []int32, anyFactor bool) error {
	factor := 0
	if !anyFactor {
		factor = len(without(p.Replicas, p.Removing...))
	}
	if err := t.checkAssignment(target, factor, p.Replicas...); err != nil {
		if factor > 0 && len(target) != factor {
			return refuse(kerr.InvalidReplicationFactor, "The replication factor is changed from %d to %d", factor, len(target))
		}
		return err
	}
	// An earlier reassignment may be adding replicas that this one does not want. They go at once,
	// unless they may lead: the others may lack acknowledged records.
	stay := slices.Concat(target, p.ISR, p.ELR, p.LastKnownELR)
	current := without(p.Replicas, without(p.Adding, stay...)...)
	c.removing = without(current, target...)
	c.adding = without(target, without(p.Replicas, p.Adding...)...)
	c.replicas = interleave(target, current, c.removing)
	return nil
}

// interleave returns the replicas during a reassignment. Without the removed ones they are the
// target. Each removed one precedes the replicas that stay and came after it, so that a
// cancellation restores the order. Only a target that reorders those that stay then needs a
// [metadata.FormerOrderRecord]. Kafka appends the removed ones, and so a cancellation changes the
// preferred leader.
func interleave(target, current, removing []int32) []int32 {
	replicas := slices.Clone(target)
	for i, id := range current {
		if !slices.Contains(removing, id) {
			continue
		}
		at := slices.IndexFunc(replicas, func(r int32) bool { return slices.Contains(current[i+1:], r) })
		if at < 0 {
			at = len(replicas)
		}
		replicas = slices.Insert(replicas, at, id)
	}
	return replicas
}

// listPartitionReassignments lists the reassignments in progress.
func (t *turn) listPartitionReassignments(req *kmsg.ListPartitionReassignmentsRequest) answer {
	resp := req.ResponseKind().(*kmsg.ListPartitionReassignmentsResponse)
	resp.Topics = []kmsg.ListPartitionReassignmentsResponseTopic{}
	if req.Topics == nil {
		for topic := range t.image().Topics() {
			var ids []int32
			for id := range topic.Partitions() {
				ids = append(ids, id)
			}
			listReassignments(resp, topic, ids)
		}
		return reply(resp)
	}
	for _, rt := range req.Topics {
		if topic := t.image().TopicByName(rt.Topic); topic != nil {
			listReassignments(resp, topic, rt.Partitions)
		}
	}
	return reply(resp)
}

func listReassignments(resp *kmsg.ListPartitionReassignmentsResponse, topic *metadata.Topic, ids []int32) {
	rt := kmsg.NewListPartitionReassignmentsResponseTopic()
	rt.Topic = topic.Name
	for _, id := range ids {
		p := topic.Partition(id)
		if p == nil || !p.Reassigning() {
			continue
		}
		rp := kmsg.NewListPartitionReassignmentsResponseTopicPartition()
		rp.Partition, rp.Replicas, rp.AddingReplicas, rp.RemovingReplicas = id, p.Replicas, lists.NonNil(p.Adding), lists.NonNil(p.Removing)
		rt.Partitions = append(rt.Partitions, rp)
	}
	if len(rt.Partitions) > 0 {
		resp.Topics = append(resp.Topics, rt)
	}
}
