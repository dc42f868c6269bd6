package group

import (
	"encoding/binary"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/topicpartition"
	"ottla/internal/observe/rebalance"
)

// Members with the classic protocol take part in a consumer group. JoinGroup gives them their
// epoch as generation, SyncGroup their assignment, and a heartbeat says when to join again.

// join implements group. The member fetches its assignment with SyncGroup.
func (g *consumerGroup) join(op Op, req *kmsg.JoinGroupRequest) {
	id := req.MemberID
	if id == "" {
		id = g.m.newID().String()
	}
	err := g.checkClassicJoin(req, id)
	if err == nil && req.MemberID == "" && req.InstanceID == nil && req.Version >= 4 {
		g.m.refuseJoin(req, kerr.MemberIDRequired, id)
		return
	}
	s := kmsg.NewConsumerMemberMetadata()
	if err == nil && s.ReadFrom(req.Protocols[0].Metadata) != nil {
		err = kerr.InconsistentGroupProtocol
	}
	if err != nil {
		g.m.refuseJoin(req, err, "")
		return
	}
	before := g.memberFor(id, req.InstanceID)
	next := *before
	next.clientID, next.clientHost = op.ClientID, op.ClientHost
	next.takeOverClassic(req, &s)
	changed := g.updateMember(before, &next, op, req.Reason)
	g.computeTarget()
	g.reconcile(id, g.m.ownedClassically(&s), changed)
	now := g.members[id]
	resp := joinAnswer{member: id}.response(req.Version)
	resp.Generation, resp.ProtocolType, resp.Protocol = now.epoch, new(consumerProtocol), &req.Protocols[0].Name
	g.m.reply(resp)
	g.stopTimer(joinTimer, id)
	if g.downgrades() {
		g.downgrade()
		return
	}
	g.hear(now)
	g.setTimer(syncTimer, id, ms(now.rebalanceTimeoutMs))
}

// takeOverClassic changes what a JoinGroup says of the member. s is the metadata of its first
// protocol.
func (mem *consumerMember) takeOverClassic(req *kmsg.JoinGroupRequest, s *kmsg.ConsumerMemberMetadata) {
	mem.topics, mem.regex = distinct(s.Topics), ""
	mem.rebalanceTimeoutMs = rebalanceTimeoutMs(req)
	mem.classic = &classicSide{req.SessionTimeoutMillis, protocolsOf(req)}
	if req.InstanceID != nil {
		mem.instanceID = req.InstanceID
	}
	if s.Rack != nil {
		mem.rackID = s.Rack
	}
}

// ownedClassically returns what a classic member says that it owns.
func (m *Machine) ownedClassically(s *kmsg.ConsumerMemberMetadata) *assignment {
	a := assignment{}
	for _, o := range s.OwnedPartitions {
		if t := m.image.TopicByName(o.Topic); t != nil {
			a[t.ID] = slices.Sorted(slices.Values(o.Partitions))
		}
	}
	return &a
}

// checkClassicJoin returns why a classic member may not join, or nil.
func (g *consumerGroup) checkClassicJoin(req *kmsg.JoinGroupRequest, id string) *kerr.Error {
	if g.m.settings.MigrationPolicy == (MigrationPolicy{}) {
		return kerr.InconsistentGroupProtocol
	}
	if g.isFull(id, req.InstanceID) {
		return kerr.GroupMaxSizeReached
	}
	if req.ProtocolType != consumerProtocol || !g.supportsClassic(req.Protocols) {
		return kerr.InconsistentGroupProtocol
	}
	if req.InstanceID == nil || req.MemberID == "" {
		return nil
	}
	return g.checkInstance(*req.InstanceID, req.MemberID)
}

// checkInstance returns why a member does not speak for an instance, or nil.
func (g *consumerGroup) checkInstance(instance, member string) *kerr.Error {
	switch holder, ok := g.static[instance]; {
	case !ok:
		return kerr.UnknownMemberID
	case holder != member:
		return kerr.FencedInstanceID
	}
	return nil
}

// supportsClassic reports whether all classic members support one of these protocols.
func (g *consumerGroup) supportsClassic(protocols []kmsg.JoinGroupRequestProtocol) bool {
	return slices.ContainsFunc(protocols, func(p kmsg.JoinGroupRequestProtocol) bool { return g.tally.protocols[p.Name] == g.tally.classic })
}

// classicMember returns the member that a classic request speaks for, or why there is none.
func (g *consumerGroup) classicMember(id string, instance *string) (*consumerMember, *kerr.Error) {
	if instance != nil {
		if err := g.checkInstance(*instance, id); err != nil {
			return nil, err
		}
	}
	mem := g.members[id]
	if mem == nil || mem.classic == nil {
		return nil, kerr.UnknownMemberID
	}
	return mem, nil
}

func (g *consumerGroup) sync(req *kmsg.SyncGroupRequest) {
	mem, err := g.classicMember(req.MemberID, req.InstanceID)
	switch {
	case err != nil:
	case mem.epoch != req.Generation:
		err = kerr.IllegalGeneration
	case req.ProtocolType != nil && *req.ProtocolType != consumerProtocol, req.Protocol != nil && *req.Protocol != mem.classic.protocols[0].name:
		err = kerr.InconsistentGroupProtocol
	case g.assignmentEpoch > mem.epoch && mem.state != memberUnrevoked:
		g.expectJoin(mem)
		err = kerr.RebalanceInProgress
	}
	if err != nil {
		g.m.refuseSync(req, err)
		return
	}
	g.stopTimer(syncTimer, mem.id)
	g.hear(mem)
	a := syncAnswer{protocolType: req.ProtocolType, protocol: req.Protocol, assignment: g.m.classicAssignment(mem.assigned.assignment(), mem.classic)}
	g.m.reply(a.response(req.Version))
}

// classicAssignment returns an assignment as a classic member reads it, in the version of its
// metadata.
func (m *Machine) classicAssignment(a assignment, c *classicSide) []byte {
	out := kmsg.NewConsumerMemberAssignment()
	if metadata := c.protocols[0].metadata(); len(metadata) >= 2 {
		out.Version = int16(binary.BigEndian.Uint16(metadata))
	}
	for _, id := range a.topics() {
		if t := m.image.Topic(id); t != nil {
			out.Topics = append(out.Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: t.Name, Partitions: a[id]})
		}
	}
	slices.SortFunc(out.Topics, func(a, b kmsg.ConsumerMemberAssignmentTopic) int { return strings.Compare(a.Topic, b.Topic) })
	return out.AppendTo(nil)
}

// expectJoin gives a member its rebalance timeout to join again. The time runs from the first
// answer that asks for it.
func (g *consumerGroup) expectJoin(mem *consumerMember) {
	if !g.m.timers.Running(timer{joinTimer, g.id, mem.id}) {
		g.setTimer(joinTimer, mem.id, ms(mem.rebalanceTimeoutMs))
	}
}

// heartbeat implements group. It asks a member to join again if it is to get or to give back
// something, or if a new target is due. (Apache leaves the target to members with the new
// protocol. There may be none, where the downgrade is forbidden.)
func (g *consumerGroup) heartbeat(req *kmsg.HeartbeatRequest) *kerr.Error {
	mem, err := g.classicMember(req.MemberID, req.InstanceID)
	if err != nil {
		return err
	}
	if mem.epoch != req.Generation {
		return kerr.IllegalGeneration
	}
	g.hear(mem)
	if mem.epoch < g.assignmentEpoch || g.targetIsDue() || mem.state == memberUnrevoked || mem.state == memberUnreleased && !g.waitsForOthers(mem) {
		g.expectJoin(mem)
		return kerr.RebalanceInProgress
	}
	return nil
}

// waitsForOthers reports whether another member still has a partition of a member's target.
func (g *consumerGroup) waitsForOthers(mem *consumerMember) bool {
	for t, partitions := range g.target[mem.id] {
		for _, p := range partitions {
			if holder, ok := g.owner[topicpartition.ByID{TopicID: t, Partition: p}]; ok && holder != mem.id {
				return true
			}
		}
	}
	return false
}

// leave implements group. An administrator may name members with the new protocol too.
func (g *consumerGroup) leave(members []kmsg.LeaveGroupRequestMember) []int16 {
	codes := make([]int16, len(members))
	var leaving []*consumerMember
	for i, named := range members {
		mem, err := g.memberToLeave(named)
		if codes[i] = codeOf(err); err == nil && !slices.Contains(leaving, mem) {
			g.noteCause(rebalance.Left, g.asCause(mem), named.Reason)
			leaving = append(leaving, mem)
		}
	}
	if len(leaving) > 0 {
		g.fence(leaving...)
	}
	return codes
}

// memberToLeave returns the member that a LeaveGroup names, or why there is none.
func (g *consumerGroup) memberToLeave(named kmsg.LeaveGroupRequestMember) (*consumerMember, *kerr.Error) {
	id := named.MemberID
	if named.InstanceID != nil {
		if id == "" {
			id = g.static[*named.InstanceID]
		} else if err := g.checkInstance(*named.InstanceID, id); err != nil {
			return nil, err
		}
	}
	if mem := g.members[id]; mem != nil {
		return mem, nil
	}
	return nil, kerr.UnknownMemberID
}
