package group

import (
	"maps"
	"slices"

	"ottla/internal/protocol/records"
)

// replayShare applies a record of a share group, and passes over others.
func (m *Machine) replayShare(key, value records.Message) {
	switch k := key.(type) {
	case *records.ShareGroupMetadataKey:
		if v := as[records.ShareGroupMetadataValue](value); v != nil {
			g := m.makeShare(k.GroupID)
			g.epoch, g.metadataHash = v.Epoch, v.MetadataHash
		} else if isShare(m.group(k.GroupID)) {
			m.forget(k.GroupID)
		}
	case *records.ShareGroupMemberMetadataKey:
		if g := m.shareOf(k.GroupID, value); g != nil {
			g.replayMember(k.MemberID, as[records.ShareGroupMemberMetadataValue](value))
		}
	case *records.ShareGroupTargetAssignmentMetadataKey:
		if g := m.shareOf(k.GroupID, value); g != nil {
			g.assignmentEpoch, g.assignmentMs = -1, 0
			if v := as[records.ShareGroupTargetAssignmentMetadataValue](value); v != nil {
				g.assignmentEpoch, g.assignmentMs = v.AssignmentEpoch, v.AssignmentTimestamp
			}
		}
	case *records.ShareGroupTargetAssignmentMemberKey:
		if g := m.shareOf(k.GroupID, value); g != nil {
			delete(g.target, k.MemberID)
			if v := as[records.ShareGroupTargetAssignmentMemberValue](value); v != nil {
				g.target[k.MemberID] = assignmentOf(v.TopicPartitions)
			}
		}
	case *records.ShareGroupCurrentMemberAssignmentKey: // a tombstone comes with that of the member
		if v := as[records.ShareGroupCurrentMemberAssignmentValue](value); v != nil {
			mem := m.makeShare(k.GroupID).makeMember(k.MemberID)
			mem.epoch, mem.previousEpoch, mem.assigned = v.MemberEpoch, v.PreviousMemberEpoch, assignmentOf(v.AssignedPartitions)
		}
	case *records.ShareGroupStatePartitionMetadataKey:
		if g := m.shareOf(k.GroupID, value); g != nil {
			v := as[records.ShareGroupStatePartitionMetadataValue](value)
			g.topics, g.subscriptions = sharedTopicsOf(v), subscriptionsOf(v)
		}
	}
}

// shareOf returns the group that a record belongs to, as consumerOf does.
func (m *Machine) shareOf(id string, value records.Message) *shareGroup {
	if value == nil && !isShare(m.group(id)) {
		return nil
	}
	return m.makeShare(id)
}

// makeMember returns a member, and makes it if there is none. In a compacted log any of its records
// may be the first.
func (g *shareGroup) makeMember(id string) *shareMember {
	if g.members[id] == nil {
		g.members[id] = &shareMember{previousEpoch: -1}
	}
	return g.members[id]
}

func (g *shareGroup) replayMember(id string, v *records.ShareGroupMemberMetadataValue) {
	mem := g.makeMember(id)
	for _, name := range mem.SubscribedTopicNames {
		count(g.subscribers, name, -1)
	}
	if v == nil {
		delete(g.members, id)
		return
	}
	mem.ShareGroupMemberMetadataValue = *v
	mem.SubscribedTopicNames = distinct(v.SubscribedTopicNames)
	for _, name := range mem.SubscribedTopicNames {
		count(g.subscribers, name, 1)
	}
}

// sharedTopicsOf reads a record, or a tombstone.
func sharedTopicsOf(v *records.ShareGroupStatePartitionMetadataValue) sharedTopics {
	topics := sharedTopics{}
	if v == nil {
		return topics
	}
	for _, t := range v.DeletingTopics {
		topics[t.TopicID] = sharedTopic{name: t.TopicName}
	}
	for _, t := range v.InitializingTopics {
		topics[t.TopicID] = sharedTopic{name: t.TopicName, initializing: distinct(t.Partitions)}
	}
	for _, t := range v.InitializedTopics {
		topics[t.TopicID] = sharedTopic{name: t.TopicName, initializing: topics[t.TopicID].initializing, initialized: distinct(t.Partitions)}
	}
	return topics
}

// subscriptionsOf reads a record, or a tombstone.
func subscriptionsOf(v *records.ShareGroupStatePartitionMetadataValue) subscriptions {
	if v == nil {
		return nil
	}
	all := subscriptions{}
	for _, s := range v.OttlaSubscriptions {
		all[s.TopicName] = subscribedTopic{s.TopicID, s.Partitions}
	}
	return all
}

// writeTopics replaces g.topics, unless nothing has changed.
func (g *shareGroup) writeTopics(topics sharedTopics) {
	g.writeStatePartitions(topics, g.subscriptions)
}

// writeStatePartitions replaces g.topics and g.subscriptions, unless nothing has changed.
func (g *shareGroup) writeStatePartitions(topics sharedTopics, subscribed subscriptions) {
	if topics.equal(g.topics) && maps.Equal(subscribed, g.subscriptions) {
		return
	}
	v := new(records.ShareGroupStatePartitionMetadataValue)
	for _, name := range slices.Sorted(maps.Keys(subscribed)) {
		s := subscribed[name]
		v.OttlaSubscriptions = append(v.OttlaSubscriptions, records.ShareSubscription{TopicName: name, TopicID: s.id, Partitions: s.partitions})
	}
	for _, id := range sortedTopics(topics) {
		t := topics[id]
		if len(t.initializing) > 0 {
			v.InitializingTopics = append(v.InitializingTopics, records.TopicPartitionsInfo{TopicID: id, TopicName: t.name, Partitions: t.initializing})
		}
		if len(t.initialized) > 0 {
			v.InitializedTopics = append(v.InitializedTopics, records.TopicPartitionsInfo{TopicID: id, TopicName: t.name, Partitions: t.initialized})
		}
		if len(t.initializing)+len(t.initialized) == 0 {
			v.DeletingTopics = append(v.DeletingTopics, records.ShareGroupStatePartitionMetadataTopicInfo{TopicID: id, TopicName: t.name})
		}
	}
	g.m.write(&records.ShareGroupStatePartitionMetadataKey{GroupID: g.id}, v, 0)
}

// nextEpoch begins a new epoch of the group. Its target is computed later.
func (g *shareGroup) nextEpoch() {
	epoch := max(g.epoch, g.m.deletedShares[g.id].epoch) + 1
	g.m.write(&records.ShareGroupMetadataKey{GroupID: g.id},
		&records.ShareGroupMetadataValue{Epoch: epoch, MetadataHash: g.m.hashTopics(g.subscribed())}, 0)
}

// writeTargetEpoch writes that the target is for the group's epoch, and when it was computed.
func (g *shareGroup) writeTargetEpoch(atMs int64) {
	g.m.write(&records.ShareGroupTargetAssignmentMetadataKey{GroupID: g.id},
		&records.ShareGroupTargetAssignmentMetadataValue{AssignmentEpoch: g.epoch, AssignmentTimestamp: atMs}, 0)
}

// writeTarget writes the partitions that a member is to have.
func (g *shareGroup) writeTarget(id string, a assignment) {
	g.m.write(&records.ShareGroupTargetAssignmentMemberKey{GroupID: g.id, MemberID: id},
		&records.ShareGroupTargetAssignmentMemberValue{TopicPartitions: recordsOf[records.ShareGroupTargetAssignmentMemberTopicPartition](a)}, 0)
}

// writeCurrent writes that a member has reached the epoch of the target, and its partitions.
func (g *shareGroup) writeCurrent(id string, a assignment) {
	mem := g.members[id]
	previous := mem.epoch
	if previous == g.assignmentEpoch {
		previous = mem.previousEpoch
	}
	g.m.write(&records.ShareGroupCurrentMemberAssignmentKey{GroupID: g.id, MemberID: id}, &records.ShareGroupCurrentMemberAssignmentValue{
		MemberEpoch: g.assignmentEpoch, PreviousMemberEpoch: previous, State: int8(memberStable),
		AssignedPartitions: recordsOf[records.ShareGroupCurrentMemberAssignmentTopicPartitions](a),
	}, 0)
}
