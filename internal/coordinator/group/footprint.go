package group

import (
	"ottla/internal/capacity"
	"ottla/internal/protocol/records"
)

// Kinds are the kinds of memory that groups take.
//
// The state of a share group is charged here, although share coordinators hold it: only the group
// knows its owner, and can refuse a member. Both internal topics spread evenly over the brokers.
var Kinds = [...]capacity.Kind{capacity.Groups, capacity.Members, capacity.ShareState}

// A footprint is an estimate of the live heap that a group takes, in bytes.
type footprint struct {
	group, members, shareState int64
	inTxns                     int64 // the part of group that is offsets of open transactions
}

// byKind returns the bytes in the order of Kinds.
func (f footprint) byKind() [len(Kinds)]int64 { return [...]int64{f.group, f.members, f.shareState} }

// Bytes of heap, without strings. TestFootprint compares the estimates with the heap.
const (
	idBytes            = 250  // the entries of a group id in the machine's maps
	simpleGroupBytes   = 550  // a group that only has offsets
	firstMemberBytes   = 1450 // what a group takes more once its maps have had members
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

// roundedLength returns the length up to which a commit may always replace metadata.
func roundedLength(metadata string) int64 {
	const step = 16
	return int64(len(metadata)+step-1) / step * step
}

// reserveBytes returns the charge for metadata that takes no memory, since it equals that of the
// neighbouring offset. The next commit may make it differ, and cannot be refused. With the reserve,
// that about doubles the charge of an offset at most.
func reserveBytes(metadata string) int64 { return roundedLength(metadata) / 2 }

func sharePartitionBytes(group string) int64 { return 256 + int64(len(group)) }

// footprint returns what a group id takes while it is not packed. Its time does not grow with
// members or offsets.
func (m *Machine) footprint(id string) footprint {
	inTxns := m.offsets.pendingBytes[id]
	f := footprint{group: m.offsets.committed[id].bytes + inTxns, inTxns: inTxns}
	g := m.active[id]
	if _, deleted := m.deletedShares[id]; deleted || g != nil {
		f.group += idBytes + 3*int64(len(id))
	}
	if g == nil {
		return f
	}
	f.members = *g.membersBytes()
	joined := true
	switch g := g.(type) {
	case *classicGroup:
		joined = g.protocolType != nil || len(g.pendingJoin) > 0
		f.group += textBytes(g.protocolType)
		f.members += g.assignedBytes
	case *streamsGroup:
		f.group += g.topologyBytes + g.description.bytes
	case *shareGroup:
		for _, t := range g.topics {
			f.group += topicBytes(t.name)
			f.shareState += int64(len(t.initializing)+len(t.initialized)) * sharePartitionBytes(id)
		}
		for name := range g.subscriptions {
			f.group += topicBytes(name)
		}
	}
	f.group += simpleGroupBytes
	if g.hasMembers() { // so a packed group can get members, however full the tracker of groups is
		f.members += firstMemberBytes
	} else if joined {
		f.group += firstMemberBytes
	}
	return f
}

// packedBytes returns the charge of a packed group. A survey or a listing has all groups unpacked,
// and nothing else bounds its memory. So the charge is at least a part of what that takes.
func packedBytes(id string, p packedGroup, offsets groupOffsets) int64 {
	const entry, listedGroup, listedTopic, listedOffset = 96, 256, 32, 24
	listed := listedGroup
	for _, t := range offsets.topics {
		listed += listedTopic
		for _, s := range t.partitions {
			listed += listedOffset + int(reserveBytes(s.metadata))
		}
	}
	size := len(id) + len(p.data)
	return int64(max(listed, entry+size+size/8)) // the eighth is for the allocator's size classes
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

// protocolsBytes returns the charge for the protocols of a member. Its topics count once, however
// many assignors it has. They do count for each member, although members share them, because the
// leader's JoinGroup response, the group's record and DescribeGroups have a copy for each.
func protocolsBytes(protocols []classicProtocol) int64 {
	n := firstTopicsBytes(protocols)
	for _, p := range protocols {
		n += nameBytes + int64(len(p.name)+len(p.rest))
		if p.topics != protocols[0].topics {
			n += int64(len(p.topics.encoded()))
		}
	}
	return n
}

func firstTopicsBytes(protocols []classicProtocol) int64 {
	if len(protocols) == 0 {
		return 0
	}
	return int64(len(protocols[0].topics.encoded()))
}

// indexBytes returns what the topics take in classicGroup.subscribed.
func (l topicList) indexBytes() (n int64) {
	const entry = 40
	for range l.names() {
		n += entry
	}
	return n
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
	return classicMemberBytes + textBytes(&mem.id, mem.instanceID, &mem.clientID) + protocolsBytes(mem.protocols)
}

func (mem *consumerMember) bytes() int64 {
	if mem == nil {
		return 0
	}
	n := modernMemberBytes + textBytes(&mem.id, mem.instanceID, mem.rackID, &mem.clientID, &mem.regex) + namesBytes(mem.topics)
	if mem.classic != nil {
		n += protocolsBytes(mem.classic.protocols)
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
