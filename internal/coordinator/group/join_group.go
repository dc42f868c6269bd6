package group

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/observe/rebalance"
)

// joinGroup lets a member with the classic protocol into a group. Most answers wait until the next
// generation begins.
func (m *Machine) joinGroup(op Op, req *kmsg.JoinGroupRequest) {
	req.Protocols = distinctProtocols(req.Protocols)
	session := ms(req.SessionTimeoutMillis)
	if req.Group == "" {
		m.refuseJoin(req, kerr.InvalidGroupID, req.MemberID)
		return
	}
	if err := m.checkJoinSize(op, req); err != nil {
		m.refuseJoin(req, err, "")
		return
	}
	if session < m.settings.MinSessionTimeout || session > m.settings.MaxSessionTimeout {
		m.refuseJoin(req, kerr.InvalidSessionTimeout, req.MemberID)
		return
	}
	if err := m.admitJoin(req); err != nil {
		m.refuseJoin(req, err.code, req.MemberID)
		return
	}
	g := m.group(req.Group)
	if _, classic := g.(*classicGroup); !classic && !isShare(g) && (g == nil || !g.hasMembers()) {
		if req.MemberID != "" {
			m.refuseJoin(req, kerr.UnknownMemberID, req.MemberID)
			return
		}
		g = m.makeClassic(req.Group)
	}
	g.join(op, req)
}

// refuseJoin answers a JoinGroup with an error. member is the member id in the answer.
func (m *Machine) refuseJoin(req *kmsg.JoinGroupRequest, err *kerr.Error, member string) {
	m.reply(joinAnswer{code: err.Code, member: member}.response(req.Version))
}

// distinctProtocols drops protocols that a member lists again.
func distinctProtocols(all []kmsg.JoinGroupRequestProtocol) []kmsg.JoinGroupRequestProtocol {
	seen := make(map[string]bool, len(all))
	return slices.DeleteFunc(all, func(p kmsg.JoinGroupRequestProtocol) bool {
		again := seen[p.Name]
		seen[p.Name] = true
		return again
	})
}

// checkJoinSize refuses what no record could hold. Strings of a request are never longer than
// maxString, but a member id is longer than the string that it begins with. (Apache accepts such a
// member, and fails when it writes the group.)
func (m *Machine) checkJoinSize(op Op, req *kmsg.JoinGroupRequest) *kerr.Error {
	prefix := op.ClientID
	if req.InstanceID != nil {
		prefix = *req.InstanceID
	}
	if len(prefix)+len("-")+uuidLength > maxString {
		return kerr.InvalidRequest
	}
	size := 0
	for i := range req.Protocols {
		size += len(req.Protocols[i].Name) + len(req.Protocols[i].Metadata) + 8
	}
	if size > m.settings.MaxRecordBytes {
		return kerr.UnknownServerError
	}
	return nil
}

// makeClassic makes a classic group. An empty group of another type gives way to it.
func (m *Machine) makeClassic(id string) *classicGroup {
	if g := m.group(id); g != nil {
		g.delete()
	}
	g := m.newClassicGroup(id, m.nowMs())
	m.active[id] = g
	g.write()
	return g
}

func (g *classicGroup) join(op Op, req *kmsg.JoinGroupRequest) {
	switch {
	case !g.accepts(req.MemberID):
		g.expel(req.MemberID)
		g.m.refuseJoin(req, kerr.GroupMaxSizeReached, "")
	case !g.supports(req.ProtocolType, req.Protocols):
		g.m.refuseJoin(req, kerr.InconsistentGroupProtocol, req.MemberID)
	case req.MemberID != "":
		g.joinKnown(op, req)
	case req.InstanceID != nil:
		g.joinStatic(op, req)
	case req.Version >= 4:
		id := g.m.newMemberID(op.ClientID)
		g.addPending(id, req.SessionTimeoutMillis)
		g.m.refuseJoin(req, kerr.MemberIDRequired, id)
	default:
		g.joinNew(op, req, g.m.newMemberID(op.ClientID))
	}
}

// accepts reports whether group.max.size leaves room for a member. During a rebalance only members
// that have joined again count. So a group that is too large turns away those that come last.
func (g *classicGroup) accepts(member string) bool {
	mem := g.members[member]
	switch g.state {
	case statePreparingRebalance:
		return mem != nil && mem.join != nil || g.awaiting < g.m.settings.MaxSize
	case stateCompletingRebalance, stateStable:
		return mem != nil || len(g.members) < g.m.settings.MaxSize
	}
	return true
}

// expel removes a member that was not accepted. If the rebalance waited for nobody else it goes
// on. (Apache waits for the timeout.)
func (g *classicGroup) expel(id string) {
	if id == "" {
		return
	}
	g.removePending(id)
	g.stopTimer(sessionTimer, id)
	g.remove(id)
	g.maybeCompleteJoin()
}

// joinKnown lets a member join that has an id.
func (g *classicGroup) joinKnown(op Op, req *kmsg.JoinGroupRequest) {
	// Static members never have a pending id. (Apache fails if one claims to.)
	if g.isPending(req.MemberID) && req.InstanceID == nil {
		g.removePending(req.MemberID)
		g.joinNew(op, req, req.MemberID)
		return
	}
	mem, err := g.validate(req.MemberID, req.InstanceID)
	if err != nil {
		g.m.refuseJoin(req, err, req.MemberID)
		return
	}
	// A member of a generation that says nothing new did not get its answer, or wants its
	// assignment again. The leader of a stable group wants a rebalance, for example because a
	// topic has more partitions.
	inGeneration := g.state == stateCompletingRebalance || g.state == stateStable && !g.isLeader(mem.id)
	if inGeneration && slices.Equal(mem.protocols, protocolsOf(req)) {
		g.m.reply(g.joined(mem).response(req.Version))
		return
	}
	if g.state == stateEmpty {
		g.m.refuseJoin(req, kerr.UnknownMemberID, req.MemberID)
		return
	}
	// An earlier JoinGroup that still waits came over a connection that the client has given up.
	g.answerJoin(mem, joinAnswer{code: kerr.RebalanceInProgress.Code, member: mem.id})
	topics := mem.protocols[0].topics
	g.update(mem, req, &parked{g.m.ticket, req.Version})
	g.noteRejoin(mem, topics, req.Reason)
	delete(g.pendingSync, mem.id)
	g.rebalanceOrCompleteJoin()
}

// noteRejoin notes why a member has joined again that had subscribed to these topics before. During
// a rebalance all do, and that is no cause of it.
func (g *classicGroup) noteRejoin(mem *classicMember, before topicList, reason *string) {
	switch {
	case g.usesConsumerProtocol() && mem.protocols[0].topics != before:
		g.noteCause(rebalance.Subscription, g.asCause(mem), reason)
	case g.state == statePreparingRebalance:
	case g.subscribed != nil && g.countPartitions() != g.partitions:
		g.noteTopicsChanged()
	default:
		g.noteCause(rebalance.Requested, g.asCause(mem), reason)
	}
}

// joinNew adds a member.
func (g *classicGroup) joinNew(op Op, req *kmsg.JoinGroupRequest, id string) {
	mem := &classicMember{
		id: id, instanceID: req.InstanceID, clientID: op.ClientID, clientHost: op.ClientHost,
		rebalanceTimeoutMs: rebalanceTimeoutMs(req), sessionTimeoutMs: req.SessionTimeoutMillis, protocols: protocolsOf(req),
		join: &parked{g.m.ticket, req.Version}, fresh: true,
	}
	if g.initial != nil {
		g.initial.joined = true
	}
	if len(g.members) == 0 {
		g.protocolType = new(req.ProtocolType)
	}
	g.add(mem)
	g.noteCause(rebalance.Joined, g.asCause(mem), req.Reason)
	g.setTimer(sessionTimer, id, newMemberJoinTimeout)
	g.rebalanceOrCompleteJoin()
}

// joinStatic lets a static member join that has no id: it is new, or it restarted.
func (g *classicGroup) joinStatic(op Op, req *kmsg.JoinGroupRequest) {
	id := *req.InstanceID + "-" + formatUUID(g.m.newID())
	if old, ok := g.static[*req.InstanceID]; ok {
		g.joinStaticAgain(req, g.members[old], id)
		return
	}
	g.joinNew(op, req, id)
}

// joinStaticAgain gives a static member that restarted its place back, under a new id. There is no
// rebalance if nothing changes for the others (KIP-345, KIP-814).
func (g *classicGroup) joinStaticAgain(req *kmsg.JoinGroupRequest, old *classicMember, id string) {
	leader := g.leader
	g.stopTimer(sessionTimer, old.id)
	delete(g.pendingSync, old.id) // no client has that id now; Apache waits for it, and rebalances
	mem := g.replaceStatic(old, id)
	g.update(mem, req, &parked{g.m.ticket, req.Version})
	g.hear(mem)
	switch g.state {
	case statePreparingRebalance:
		g.maybeCompleteJoin()
	case stateCompletingRebalance:
		g.noteCause(rebalance.Joined, g.asCause(mem), req.Reason)
		g.prepareRebalance() // the leader may be assigning partitions to the old id
	case stateStable:
		if g.selectProtocol() != *g.protocol {
			g.noteCause(rebalance.Joined, g.asCause(mem), req.Reason)
			g.prepareRebalance()
			return
		}
		if !g.persist(kept) {
			g.answerJoin(mem, joinAnswer{code: kerr.UnknownServerError.Code})
			g.stopTimer(sessionTimer, id)
			g.swap(mem, old)
			g.hear(old)
			return
		}
		g.answerStaticAgain(req, mem, leader)
	}
}

// answerStaticAgain answers a static member that is back in a stable group. oldLeader is the
// leader as it was before. The member must not assign partitions: those of the generation stay.
func (g *classicGroup) answerStaticAgain(req *kmsg.JoinGroupRequest, mem *classicMember, oldLeader *string) {
	a := g.joined(mem)
	if req.Version >= 9 {
		a.skipAssignment = a.leads
	} else {
		a.leads = false
	}
	resp := a.response(req.Version)
	if req.Version < 9 && oldLeader != nil {
		resp.LeaderID = *oldLeader // a client of these versions that reads its own id assigns anew
	}
	g.m.reply(resp)
	mem.join = nil
	g.awaiting--
}
