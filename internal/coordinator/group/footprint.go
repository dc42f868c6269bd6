package group

import (
	"encoding/binary"

	"ottla/internal/capacity"
	"ottla/internal/protocol/records"
)

// Kinds are the kinds of memory that groups take.
//
// The state of a share group is charged here, although share coordinators hold it: only the group
// knows its owner, and can refuse a member. Both internal topics spread evenly over the brokers.
var Kinds = [...]capacity.Kind{capacity.Groups, capacity.Members, capacity.ShareState}

// A footprint is an estimate of the live heap that a group takes, in bytes.
type footprint struct{ group, members, shareState int64 }

// byKind returns the bytes in the order of Kinds.
func (f footprint) byKind() [len(Kinds)]int64 { return [...]int64{f.group, f.members, f.shareState} }

// Bytes of heap, without strings. TestFootprint compares the estimates with the heap.
const (
	idBytes            = 250  // the entries of a group id in the machine's maps
	simpleGroupBytes   = 550  // a group that only has offsets
	joinedGroupBytes   = 2000 // a group whose maps have had members
	classicMemberBytes = 600  // with its timer
	modernMemberBytes  = 1500 // with its timer, and the maps of its assignments
	nameBytes          = 64   // a name in a member's list, and in the group's count of such names
	ownedBytes         = 130  // a partition of a member, and its entry in the group's index
	taskBytes          = 200  // a task of a member, or of its target
	pendingOffsetBytes = 400  // what an offset takes more until its transaction ends
	decodedFactor      = 6    // heap for each byte of an encoded topology
)

func topicBytes(name string) int64 { return 160 + int64(len(name)) }

func offsetBytes(metadata string) int64 {
	const stored, details = 48, 56
	if metadata == "" {
		return stored
	}
	return stored + details + int64(len(metadata))
}

func sharePartitionBytes(group string) int64 { return 256 + int64(len(group)) }

// footprint returns what a group id takes now. Its time does not grow with members or offsets.
func (m *Machine) footprint(id string) footprint {
	f := footprint{group: m.offsets.committed[id].bytes + m.offsets.pendingBytes[id]}
	g := m.groups[id]
	if _, deleted := m.deletedShares[id]; deleted || g != nil {
		f.group += idBytes + 3*int64(len(id))
	}
	if g == nil {
		return f
	}
	f.members = *g.membersBytes()
	fixed := int64(joinedGroupBytes)
	switch g := g.(type) {
	case *classicGroup:
		if g.protocolType == nil && len(g.pendingJoin) == 0 {
			fixed = simpleGroupBytes
		}
		f.group += textBytes(g.protocolType)
		f.members += g.assignedBytes
	case *streamsGroup:
		f.group += g.topologyBytes + g.description.bytes
	case *shareGroup:
		for _, t := range g.topics {
			f.group += topicBytes(t.name)
			f.shareState += int64(len(t.initializing)+len(t.initialized)) * sharePartitionBytes(id)
		}
	}
	f.group += fixed
	return f
}

func textBytes(texts ...*string) (n int64) {
	for _, s := range texts {
		if s != nil {
			n += int64(len(*s))
		}
	}
	return n
}

func namesBytes(names []string) (n int64) {
	for _, name := range names {
		n += nameBytes + int64(len(name))
	}
	return n
}

// A protocolsSize adds up the protocols of a member of the classic protocol.
type protocolsSize struct{ held, topics int64 }

// add counts the metadata twice, because the group also keeps the topics in it.
func (s *protocolsSize) add(name string, metadata []byte) {
	s.held += nameBytes + int64(len(name)+2*len(metadata))
	s.topics = max(s.topics, subscribedBytes(metadata))
}

// bytes includes room for three assignors and a little user data. A group's record has only the
// chosen assignor, so a consumer would otherwise grow when it rejoins after a failover. The room
// follows from the topics alone, so using it does not earn a member more.
func (s *protocolsSize) bytes() int64 {
	const assignors = 3
	return max(s.held, (2*assignors+1)*s.topics)
}

// subscribedBytes returns the encoded size of the topics in a consumer's subscription, or 0 if the
// metadata is not one. Source: Kafka's ConsumerProtocolSubscription.
func subscribedBytes(metadata []byte) int64 {
	const countAt, topicsAt = 2, 6
	if len(metadata) < topicsAt {
		return 0
	}
	left, end := binary.BigEndian.Uint32(metadata[countAt:]), topicsAt
	for ; left > 0 && end+2 <= len(metadata); left-- {
		end += 2 + int(binary.BigEndian.Uint16(metadata[end:]))
	}
	if left > 0 || end > len(metadata) {
		return 0
	}
	return int64(end - topicsAt)
}

func topologyBytes(v *records.StreamsGroupTopologyValue) int64 {
	const maps = 1500
	return maps + decodedFactor*int64(len(records.Append(nil, v, 0)))
}

func (a assignment) bytes() (n int64) {
	for _, partitions := range a {
		n += nameBytes + 4*int64(len(partitions))
	}
	return n
}

// The bytes methods of members count what the client has said of itself, without the assignment.
// They return 0 for nil.

func (mem *classicMember) bytes() int64 {
	if mem == nil {
		return 0
	}
	n := classicMemberBytes + textBytes(&mem.id, mem.instanceID, &mem.clientID)
	var protocols protocolsSize
	for _, p := range mem.protocols {
		protocols.add(p.name, p.metadata)
	}
	return n + protocols.bytes()
}

func (mem *consumerMember) bytes() int64 {
	if mem == nil {
		return 0
	}
	n := modernMemberBytes + textBytes(&mem.id, mem.instanceID, mem.rackID, &mem.clientID, &mem.regex) + namesBytes(mem.topics)
	if mem.classic != nil {
		var protocols protocolsSize
		for _, p := range mem.classic.protocols {
			protocols.add(p.Name, p.Metadata)
		}
		n += protocols.bytes()
	}
	return n
}

func (mem *shareMember) bytes() int64 {
	if mem == nil {
		return 0
	}
	return modernMemberBytes + textBytes(mem.RackID, &mem.ClientID) + namesBytes(mem.SubscribedTopicNames)
}

func (mem *streamsMember) bytes() int64 {
	if mem == nil {
		return 0
	}
	n := modernMemberBytes + textBytes(&mem.id, mem.InstanceID, mem.RackID, &mem.ClientID, &mem.ProcessID)
	if mem.UserEndpoint != nil {
		n += int64(len(mem.UserEndpoint.Host))
	}
	for _, tag := range mem.ClientTags {
		n += nameBytes + int64(len(tag.Key)+len(tag.Value))
	}
	return n
}

// partBytes returns what a modern group keeps under the name of a member or a regular expression.
func partBytes(g group, name string) (n int64) {
	switch g := g.(type) {
	case *consumerGroup:
		if mem := g.members[name]; mem != nil {
			n = mem.bytes() + ownedBytes*int64(len(mem.assigned)+len(mem.revoking))
		}
		if match := g.regexes[name]; match != nil {
			n += namesBytes(match.topics)
		}
		return n + g.target[name].bytes()
	case *shareGroup:
		if mem := g.members[name]; mem != nil {
			n = mem.bytes() + mem.assigned.bytes()
		}
		return n + g.target[name].bytes()
	case *streamsGroup:
		if mem := g.members[name]; mem != nil {
			n = mem.bytes() + taskBytes*int64(len(mem.assigned)+len(mem.revoking))
		}
		return n + taskBytes*int64(len(g.target[name]))
	}
	return 0
}

// subjectOf returns the group of a record, and the member or the regular expression if the record
// is about one.
func subjectOf(key records.Message) (group, part string) {
	switch k := key.(type) {
	case *records.OffsetCommitKey:
		return k.Group, ""
	case *records.LegacyOffsetCommitKey:
		return k.Group, ""
	case *records.GroupMetadataKey:
		return k.Group, ""
	case *records.ConsumerGroupMetadataKey:
		return k.GroupID, ""
	case *records.ConsumerGroupTargetAssignmentMetadataKey:
		return k.GroupID, ""
	case *records.ConsumerGroupPartitionMetadataKey:
		return k.GroupID, ""
	case *records.ConsumerGroupMemberMetadataKey:
		return k.GroupID, k.MemberID
	case *records.ConsumerGroupTargetAssignmentMemberKey:
		return k.GroupID, k.MemberID
	case *records.ConsumerGroupCurrentMemberAssignmentKey:
		return k.GroupID, k.MemberID
	case *records.ConsumerGroupRegularExpressionKey:
		return k.GroupID, k.RegularExpression
	case *records.ShareGroupMetadataKey:
		return k.GroupID, ""
	case *records.ShareGroupTargetAssignmentMetadataKey:
		return k.GroupID, ""
	case *records.ShareGroupStatePartitionMetadataKey:
		return k.GroupID, ""
	case *records.ShareGroupMemberMetadataKey:
		return k.GroupID, k.MemberID
	case *records.ShareGroupTargetAssignmentMemberKey:
		return k.GroupID, k.MemberID
	case *records.ShareGroupCurrentMemberAssignmentKey:
		return k.GroupID, k.MemberID
	case *records.StreamsGroupMetadataKey:
		return k.GroupID, ""
	case *records.StreamsGroupTargetAssignmentMetadataKey:
		return k.GroupID, ""
	case *records.StreamsGroupTopologyKey:
		return k.GroupID, ""
	case *records.StreamsGroupMemberMetadataKey:
		return k.GroupID, k.MemberID
	case *records.StreamsGroupTargetAssignmentMemberKey:
		return k.GroupID, k.MemberID
	case *records.StreamsGroupCurrentMemberAssignmentKey:
		return k.GroupID, k.MemberID
	}
	return "", ""
}
