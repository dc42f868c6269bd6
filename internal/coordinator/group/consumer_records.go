package group

import (
	"slices"

	"ottla/internal/protocol/records"
)

// replayConsumer applies a record of a consumer group. Of a group that is not there it passes over
// tombstones.
func (m *Machine) replayConsumer(key, value records.Message) {
	switch k := key.(type) {
	case *records.ConsumerGroupMetadataKey:
		if v := as[records.ConsumerGroupMetadataValue](value); v != nil {
			g := m.consumerOf(k.GroupID, value)
			g.epoch, g.epochMs, g.metadataHash = v.Epoch, m.nowMs(), v.MetadataHash
		} else if m.consumer(k.GroupID) != nil {
			m.forget(k.GroupID)
		}
	case *records.ConsumerGroupPartitionMetadataKey:
		if g := m.consumerOf(k.GroupID, value); g != nil {
			g.old = value != nil
		}
	case *records.ConsumerGroupMemberMetadataKey:
		if g := m.consumerOf(k.GroupID, value); g != nil {
			g.replayMember(k.MemberID, as[records.ConsumerGroupMemberMetadataValue](value))
		}
	case *records.ConsumerGroupTargetAssignmentMetadataKey:
		if g := m.consumerOf(k.GroupID, value); g != nil {
			g.assignmentEpoch, g.assignmentMs = -1, 0
			if v := as[records.ConsumerGroupTargetAssignmentMetadataValue](value); v != nil {
				g.assignmentEpoch, g.assignmentMs = v.AssignmentEpoch, v.AssignmentTimestamp
			}
		}
	case *records.ConsumerGroupTargetAssignmentMemberKey:
		if g := m.consumerOf(k.GroupID, value); g != nil {
			g.replayTarget(k.MemberID, as[records.ConsumerGroupTargetAssignmentMemberValue](value))
		}
	case *records.ConsumerGroupCurrentMemberAssignmentKey:
		if g := m.consumerOf(k.GroupID, value); g != nil {
			g.replayCurrent(k.MemberID, as[records.ConsumerGroupCurrentMemberAssignmentValue](value))
		}
	case *records.ConsumerGroupRegularExpressionKey:
		if g := m.consumerOf(k.GroupID, value); g != nil {
			delete(g.regexes, k.RegularExpression)
			if v := as[records.ConsumerGroupRegularExpressionValue](value); v != nil {
				slices.Sort(v.Topics)
				g.regexes[k.RegularExpression] = &regexMatch{v.Topics, v.Timestamp, v.Version}
			}
		}
	}
}

// consumerOf returns the group that a record belongs to. If the record has a value the group is
// made: one of another type gives way, because its tombstone may have been compacted away.
func (m *Machine) consumerOf(id string, value records.Message) *consumerGroup {
	if g := m.consumer(id); g != nil || value == nil {
		return g
	}
	return m.makeConsumer(id)
}

func (g *consumerGroup) replayMember(id string, v *records.ConsumerGroupMemberMetadataValue) {
	old := g.members[id]
	if old != nil {
		g.tally.add(old, -1)
		if old.instanceID != nil && g.static[*old.instanceID] == id {
			delete(g.static, *old.instanceID)
		}
	}
	if v == nil {
		delete(g.members, id)
		return
	}
	mem := &consumerMember{id: id, previousEpoch: -1}
	if old != nil {
		*mem = *old
	}
	mem.instanceID, mem.rackID, mem.clientID, mem.clientHost = v.InstanceID, v.RackID, v.ClientID, v.ClientHost
	mem.topics, mem.regex, mem.rebalanceTimeoutMs, mem.assignor, mem.classic = v.SubscribedTopicNames, "", v.RebalanceTimeoutMs, v.ServerAssignor, nil
	if v.SubscribedTopicRegex != nil {
		mem.regex = *v.SubscribedTopicRegex
	}
	if c := v.ClassicMemberMetadata; c != nil && len(c.SupportedProtocols) > 0 {
		mem.classic = &classicSide{sessionTimeoutMs: c.SessionTimeoutMs}
		for _, p := range c.SupportedProtocols {
			mem.classic.protocols = append(mem.classic.protocols, newClassicProtocol(p.Name, p.Metadata))
		}
	}
	slices.Sort(mem.topics)
	g.members[id] = mem
	g.tally.add(mem, 1)
	if mem.instanceID != nil {
		g.static[*mem.instanceID] = id
	}
}

func (g *consumerGroup) replayTarget(id string, v *records.ConsumerGroupTargetAssignmentMemberValue) {
	delete(g.target, id)
	if v != nil {
		g.target[id] = assignmentOf(v.TopicPartitions)
	}
}

func (g *consumerGroup) replayCurrent(id string, v *records.ConsumerGroupCurrentMemberAssignmentValue) {
	old := g.members[id]
	if old == nil {
		if v == nil {
			return
		}
		old = &consumerMember{id: id}
	}
	for _, o := range []owned{old.assigned, old.revoking} {
		for tp := range o {
			if g.owner[tp] == id {
				delete(g.owner, tp)
			}
		}
	}
	mem := *old
	mem.epoch, mem.previousEpoch, mem.state, mem.assigned, mem.revoking = 0, -1, memberStable, nil, nil
	if v != nil {
		mem.epoch, mem.previousEpoch, mem.state = v.MemberEpoch, v.PreviousMemberEpoch, memberState(v.State)
		mem.assigned, mem.revoking = ownedOf(v.AssignedPartitions, v.MemberEpoch), ownedOf(v.PartitionsPendingRevocation, v.MemberEpoch)
	}
	g.members[id] = &mem
	for _, o := range []owned{mem.assigned, mem.revoking} {
		for tp := range o {
			g.owner[tp] = id
		}
	}
}

// writeEpoch writes the epoch of the group, and the digest of the topics that it subscribes to.
func (g *consumerGroup) writeEpoch(epoch int32) {
	g.m.write(&records.ConsumerGroupMetadataKey{GroupID: g.id}, &records.ConsumerGroupMetadataValue{Epoch: epoch, MetadataHash: g.m.hashTopics(g.topics())}, 0)
}

// writeMember writes what a member says of itself.
func (g *consumerGroup) writeMember(mem *consumerMember) {
	v := records.NewConsumerGroupMemberMetadataValue()
	v.InstanceID, v.RackID, v.ClientID, v.ClientHost = mem.instanceID, mem.rackID, mem.clientID, mem.clientHost
	v.SubscribedTopicNames, v.RebalanceTimeoutMs, v.ServerAssignor = slices.Clone(mem.topics), mem.rebalanceTimeoutMs, mem.assignor
	v.SubscribedTopicRegex = &mem.regex // Apache's records have "" rather than null
	v.ClassicMemberMetadata = nil
	if c := mem.classic; c != nil {
		v.ClassicMemberMetadata = &records.ClassicMemberMetadata{SessionTimeoutMs: c.sessionTimeoutMs}
		for _, p := range c.protocols {
			v.ClassicMemberMetadata.SupportedProtocols = append(v.ClassicMemberMetadata.SupportedProtocols, records.ClassicProtocol{Name: p.name, Metadata: p.metadata()})
		}
	}
	g.m.write(&records.ConsumerGroupMemberMetadataKey{GroupID: g.id, MemberID: mem.id}, v, 0)
}

// writeCurrent writes the epoch of a member and the partitions that it has.
func (g *consumerGroup) writeCurrent(mem *consumerMember) {
	g.m.write(&records.ConsumerGroupCurrentMemberAssignmentKey{GroupID: g.id, MemberID: mem.id}, &records.ConsumerGroupCurrentMemberAssignmentValue{
		MemberEpoch: mem.epoch, PreviousMemberEpoch: mem.previousEpoch, State: int8(mem.state),
		AssignedPartitions: mem.assigned.records(), PartitionsPendingRevocation: mem.revoking.records(),
	}, 0)
}

// writeTarget writes the partitions that a member is to have.
func (g *consumerGroup) writeTarget(id string, a assignment) {
	v := &records.ConsumerGroupTargetAssignmentMemberValue{TopicPartitions: recordsOf[records.ConsumerGroupTargetAssignmentMemberTopicPartition](a)}
	g.m.write(&records.ConsumerGroupTargetAssignmentMemberKey{GroupID: g.id, MemberID: id}, v, 0)
}

// writeTargetEpoch writes the epoch that the target is for, and when it was computed.
func (g *consumerGroup) writeTargetEpoch(epoch int32, atMs int64) {
	g.m.write(&records.ConsumerGroupTargetAssignmentMetadataKey{GroupID: g.id},
		&records.ConsumerGroupTargetAssignmentMetadataValue{AssignmentEpoch: epoch, AssignmentTimestamp: atMs}, 0)
}

// deleteMember writes the tombstones of a member.
func (g *consumerGroup) deleteMember(id string) {
	g.m.tombstone(&records.ConsumerGroupCurrentMemberAssignmentKey{GroupID: g.id, MemberID: id})
	g.m.tombstone(&records.ConsumerGroupTargetAssignmentMemberKey{GroupID: g.id, MemberID: id})
	g.m.tombstone(&records.ConsumerGroupMemberMetadataKey{GroupID: g.id, MemberID: id})
}
