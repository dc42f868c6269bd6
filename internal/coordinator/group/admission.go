package group

import (
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/capacity"
	"ottla/internal/coordinator/runner"
	"ottla/internal/coordinator/share"
)

// A request that makes a group larger is admitted before it changes anything. What exists may vary
// within its ordinary size without asking, so that it keeps working beyond a limit: clients put
// their member id into the metadata of offsets, and their partitions into subscriptions.
const (
	ordinaryOffsetBytes = 256
	ordinaryMemberBytes = 8 << 10
)

// growth returns the bytes to claim for a change of size. before is 0 for what is new.
func growth(before, after, ordinary int64) int64 {
	if before == 0 {
		return after
	}
	return max(after-max(before, ordinary), 0)
}

// A sender is the client of a request.
type sender struct{ principal, id, host string }

// admit returns why a group, which may be new, cannot grow by so many bytes, or nil. If it can, and
// has no owner, the client of the running step becomes that.
func (m *Machine) admit(id string, more footprint) *refusalError {
	of, g := m.touch(id), m.group(id)
	exists := g != nil
	if !exists {
		more.group += idBytes + simpleGroupBytes
	}
	if more.members > 0 && (!exists || !g.hasMembers()) {
		more.members += firstMemberBytes
	}
	if more.members > 0 {
		more.members -= max(of.members-m.footprint(id).members, 0) // the places of those who have left
	}
	owner := m.sender.principal
	if exists {
		owner = cmp.Or(of.owner, owner)
	}
	for i, bytes := range more.byKind() {
		if err := m.charges.account.Admit(Kinds[i], capacity.Claim{Principal: owner, Bytes: bytes, Existing: exists}); err != nil {
			m.out.Tasks = append(m.out.Tasks, runner.Refusal{Err: err, ID: id, ClientID: m.sender.id, ClientHost: m.sender.host})
			return &refusalError{kerr.PolicyViolation, err.Error()}
		}
	}
	m.charges.transfer(of, owner)
	return nil
}

// An allowance says how a request may enlarge existing offsets without a claim.
type allowance struct {
	inTxn    bool // by a copy in its transaction, which takes up to twenty times the memory
	metadata bool // by longer metadata, up to ordinaryOffsetBytes
}

// An owner's allowances are these parts of the memory for groups, and at least minAllowanceBytes.
// That for transactions is for each machine. It counts what they take now, so they go on however
// much is stored. That for metadata counts what the owner holds beyond its share on the node, since
// metadata stays, and a failover must not renew it.
const (
	txnShare, metadataShare = 64, 8
	minAllowanceBytes       = 1 << 20
)

// allowanceOf returns what is left of its owner's allowances for all offsets of a request.
func (m *Machine) allowanceOf(req *kmsg.OffsetCommitRequest) allowance {
	var offsets int64
	for i := range req.Topics {
		offsets += int64(len(req.Topics[i].Partitions))
	}
	account, owner := m.charges.account, cmp.Or(m.touch(req.Group).owner, m.sender.principal)
	limit := account.Limit(capacity.Groups)
	inTxns := m.charges.inTxns[owner] + offsets*(pendingOffsetBytes+offsetBytes(""))
	excess := account.Excess(capacity.Groups, capacity.Claim{Principal: owner, Bytes: offsets * ordinaryOffsetBytes, Existing: true})
	return allowance{
		inTxn:    inTxns <= max(limit/txnShare, minAllowanceBytes),
		metadata: excess <= max(limit/metadataShare, minAllowanceBytes),
	}
}

// admitCommit reports whether there is memory for all offsets of a request.
func (m *Machine) admitCommit(req *kmsg.OffsetCommitRequest, txn *runner.Txn, may allowance) bool {
	var more footprint
	for i := range req.Topics {
		t := &req.Topics[i]
		stored := m.offsets.committed[req.Group].topic(t.Topic)
		if len(stored.partitions) == 0 {
			more.group += topicBytes(t.Topic)
		}
		for j := range t.Partitions {
			more.group += m.offsetGrowth(req.Group, stored, &t.Partitions[j], txn, may)
		}
	}
	return m.admit(req.Group, more) == nil
}

// offsetGrowth returns the bytes to claim for the commit of one partition. stored are the group's
// offsets of its topic. One transaction at a time may change an existing offset without a claim,
// within the allowance. Metadata that keeps its rounded length never needs one.
func (m *Machine) offsetGrowth(group string, stored topicOffsets, p *kmsg.OffsetCommitRequestTopicPartition, txn *runner.Txn, may allowance) int64 {
	metadata := ""
	if p.Metadata != nil {
		metadata = *p.Metadata
	}
	after := offsetBytes(metadata)
	i, exists := stored.find(p.Partition)
	if txn != nil {
		producers := m.offsets.open[group][offsetKey{group, stored.name, p.Partition}]
		if _, own := producers[txn.ProducerID]; !exists || !own && (len(producers) > 0 || !may.inTxn) {
			return after + pendingOffsetBytes
		}
	}
	if !exists {
		return after
	}
	old := stored.partitions[i].metadata
	if roundedLength(metadata) <= roundedLength(old) || may.metadata && after <= ordinaryOffsetBytes {
		return 0
	}
	return after - offsetBytes(old)
}

// knownAs returns the id under which a group knows the sender of a request, who may take the place
// of a static member.
func knownAs(member string, instance *string, static map[string]string) string {
	if instance == nil {
		return member
	}
	return cmp.Or(static[*instance], member)
}

// memberGrowth returns the bytes to claim for a member that will have a size. It may be new.
func (m *Machine) memberGrowth(group, member string, instance *string, after int64) int64 {
	var before int64
	switch g := m.group(group).(type) {
	case *classicGroup:
		before = g.members[knownAs(member, instance, g.static)].bytes()
	case *consumerGroup:
		before = g.members[knownAs(member, instance, g.static)].bytes()
	case *streamsGroup:
		before = g.members[knownAs(member, instance, g.static)].bytes()
	case *shareGroup:
		before = g.members[member].bytes()
	}
	return growth(before, after, ordinaryMemberBytes)
}

// admitJoin admits a member with the classic protocol. If it has no more topics than before, they
// do not count towards its ordinary size. A group's record has only the chosen assignor, so a
// consumer grows by the others when it rejoins after a failover.
func (m *Machine) admitJoin(req *kmsg.JoinGroupRequest) *refusalError {
	var old *classicMember
	switch g := m.group(req.Group).(type) {
	case *classicGroup:
		old = g.members[knownAs(req.MemberID, req.InstanceID, g.static)]
	case *consumerGroup:
		if mem := g.members[knownAs(req.MemberID, req.InstanceID, g.static)]; mem != nil {
			old = &classicMember{id: mem.id, instanceID: mem.instanceID, clientID: mem.clientID}
			if mem.classic != nil {
				old.protocols = mem.classic.protocols
			}
		}
	}
	mem := classicMember{id: req.MemberID, instanceID: req.InstanceID, clientID: m.sender.id, protocols: protocolsOf(req)}
	ordinary := int64(ordinaryMemberBytes)
	if topics := firstTopicsBytes(mem.protocols); old != nil && topics <= firstTopicsBytes(old.protocols) {
		ordinary += topics
	}
	return m.admit(req.Group, footprint{members: growth(old.bytes(), mem.bytes(), ordinary)})
}

func (g *classicGroup) admitAssignments(of map[string][]byte) *refusalError {
	var after int64
	for id := range g.members {
		after += int64(len(of[id]))
	}
	return g.m.admit(g.id, footprint{members: after - max(g.assignedBytes, ordinaryMemberBytes*int64(len(g.members)))})
}

func (m *Machine) admitConsumer(req *kmsg.ConsumerGroupHeartbeatRequest) *refusalError {
	if req.MemberEpoch > 0 && req.SubscribedTopicNames == nil && req.SubscribedTopicRegex == nil && req.RackID == nil {
		return nil
	}
	mem := consumerMember{id: req.MemberID, clientID: m.sender.id}
	mem.takeOver(req)
	return m.admit(req.Group, footprint{members: m.memberGrowth(req.Group, req.MemberID, req.InstanceID, mem.bytes())})
}

// admitStreams admits a member, and the topology that it brings, which has so many bytes.
func (m *Machine) admitStreams(b *streamsBeat, topology int64) *refusalError {
	mem := streamsMember{id: b.MemberID}
	mem.StreamsGroupMemberMetadataValue = mem.updated(b)
	if g, ok := m.group(b.Group).(*streamsGroup); ok {
		topology -= g.topologyBytes
	}
	return m.admit(b.Group, footprint{group: topology, members: m.memberGrowth(b.Group, b.MemberID, b.InstanceID, mem.bytes())})
}

// admitShare admits a member, and the state of the topics that are new to its group.
func (m *Machine) admitShare(req *kmsg.ShareGroupHeartbeatRequest) *refusalError {
	g, _ := m.group(req.GroupID).(*shareGroup)
	changes := req.MemberEpoch > 0 && g != nil && g.members[req.MemberID] != nil && (req.SubscribedTopicNames != nil || req.RackID != nil)
	if req.MemberEpoch != 0 && !changes {
		return nil
	}
	var mem shareMember
	mem.RackID, mem.ClientID, mem.SubscribedTopicNames = req.RackID, m.sender.id, distinct(req.SubscribedTopicNames)
	more := footprint{members: m.memberGrowth(req.GroupID, req.MemberID, nil, mem.bytes())}
	for _, name := range mem.SubscribedTopicNames {
		if t := m.image.TopicByName(name); t != nil && (g == nil || g.topics[t.ID].name == "") {
			more.shareState += int64(t.PartitionCount()) * sharePartitionBytes(req.GroupID)
		}
	}
	return m.admit(req.GroupID, more)
}

func (m *Machine) admitShareOffsets(req *kmsg.AlterShareGroupOffsetsRequest) *refusalError {
	var more footprint
	g, _ := m.group(req.GroupID).(*shareGroup)
	for _, t := range req.Topics {
		topic := m.image.TopicByName(t.Topic)
		for _, p := range t.Partitions {
			if topic != nil && (g == nil || !g.topics[topic.ID].has(p.Partition)) {
				more.shareState += sharePartitionBytes(req.GroupID)
			}
		}
	}
	return m.admit(req.GroupID, more)
}

// admitPartitions admits the initialisation of partitions, which a topic may have got after the
// members were admitted.
func (g *shareGroup) admitPartitions(ops []share.Op) *refusalError {
	var more footprint
	for _, op := range ops {
		if !g.topics[op.Key.TopicID].has(op.Key.Partition) {
			more.shareState += sharePartitionBytes(g.id)
		}
	}
	return g.m.admit(g.id, more)
}

// has reports whether a partition has a state, or is about to get one.
func (t sharedTopic) has(partition int32) bool {
	_, initializing := slices.BinarySearch(t.initializing, partition)
	_, initialized := slices.BinarySearch(t.initialized, partition)
	return initializing || initialized
}
