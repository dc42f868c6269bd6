package group

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/observe/rebalance"
)

// The life of a classic group's generation: prepareRebalance, until all members have joined or the
// timeout ends; completeJoin; the leader's SyncGroup; stable. Source: the classicGroup… methods of
// GroupMetadataManager.

// hear notes a sign of life of a member: its session starts again.
func (g *classicGroup) hear(mem *classicMember) {
	g.setTimer(sessionTimer, mem.id, ms(mem.sessionTimeoutMs))
}

// fire implements group.
func (g *classicGroup) fire(t timer) {
	switch t.kind {
	case sessionTimer:
		g.sessionExpired(t.member)
	case rebalanceTimer:
		if g.initial != nil {
			g.extendInitialRebalance()
		} else {
			g.completeJoin()
		}
	case syncTimer:
		g.syncExpired()
	}
}

func (g *classicGroup) sessionExpired(id string) {
	if g.isPending(id) {
		g.pendingExpired(id)
		return
	}
	if mem, ok := g.members[id]; ok && !mem.waits() {
		g.noteCause(rebalance.SessionTimeout, g.asCause(mem), nil)
		g.removeMember(mem)
		g.afterRemoval()
	}
}

// removeMember takes a member out. Its requests that wait are answered, so that a client that is
// still alive joins again.
func (g *classicGroup) removeMember(mem *classicMember) {
	g.answerJoin(mem, joinAnswer{code: kerr.UnknownMemberID.Code})
	g.answerSync(mem, syncAnswer{code: kerr.UnknownMemberID.Code})
	g.stopTimer(sessionTimer, mem.id)
	g.remove(mem.id)
}

// afterRemoval lets the group go on after members were removed.
func (g *classicGroup) afterRemoval() {
	switch g.state {
	case stateStable, stateCompletingRebalance:
		g.prepareRebalance()
	case statePreparingRebalance:
		g.maybeCompleteJoin()
	}
}

// rebalanceOrCompleteJoin lets the group go on after a member's JoinGroup.
func (g *classicGroup) rebalanceOrCompleteJoin() {
	if g.state == statePreparingRebalance {
		g.maybeCompleteJoin()
		return
	}
	g.prepareRebalance()
}

// prepareRebalance asks all members to join again. Their heartbeats tell them.
func (g *classicGroup) prepareRebalance() {
	if g.state == stateCompletingRebalance {
		for _, mem := range g.order {
			mem.assignment = nil
		}
		g.answerSyncs(func(*classicMember) syncAnswer { return syncAnswer{code: kerr.RebalanceInProgress.Code} })
		clear(g.pendingSync)
	}
	g.stopTimer(syncTimer, "")
	first := g.state == stateEmpty
	g.becomes(statePreparingRebalance, g.m.nowMs())
	if first {
		delay := g.m.settings.InitialRebalanceDelay
		g.initial = &initialRebalance{delay: delay, remaining: max(g.rebalanceTimeout()-delay, 0)}
		g.setTimer(rebalanceTimer, "", delay)
		return
	}
	if g.allJoined() {
		g.completeJoin()
		return
	}
	g.setTimer(rebalanceTimer, "", g.rebalanceTimeout())
}

// maybeCompleteJoin begins the next generation if the rebalance waits for nobody.
func (g *classicGroup) maybeCompleteJoin() {
	if g.state == statePreparingRebalance && g.initial == nil && g.allJoined() {
		g.completeJoin()
	}
}

// extendInitialRebalance waits once more if members came during the last delay and the rebalance
// timeout allows it.
func (g *classicGroup) extendInitialRebalance() {
	i := g.initial
	if !i.joined || i.remaining == 0 {
		g.completeJoin()
		return
	}
	delay := min(g.m.settings.InitialRebalanceDelay, i.remaining)
	*i = initialRebalance{delay: delay, remaining: max(i.remaining-i.delay, 0)}
	g.setTimer(rebalanceTimer, "", delay)
}

// completeJoin begins the next generation with the members that joined. Static members that did
// not join stay until their session ends, the others are out.
func (g *classicGroup) completeJoin() {
	if g.state != statePreparingRebalance {
		return
	}
	g.stopTimer(rebalanceTimer, "")
	for _, mem := range slices.Clone(g.order) {
		if mem.join == nil && mem.instanceID == nil {
			g.noteLate(mem)
			g.stopTimer(sessionTimer, mem.id)
			g.remove(mem.id)
		}
	}
	if !g.electLeader() {
		// Only static members are left and none of them joined: wait for them, or for their
		// sessions to end. Without a least pause, members with a rebalance timeout of 0 would keep
		// the machine busy until then.
		g.initial = nil
		g.setTimer(rebalanceTimer, "", max(g.rebalanceTimeout(), time.Second))
		return
	}
	g.initial = nil
	g.generation++
	clear(g.pendingSync)
	if len(g.members) == 0 {
		g.becomeEmpty()
		return
	}
	g.protocol = new(g.selectProtocol())
	g.findSubscribed()
	g.becomes(stateCompletingRebalance, g.m.nowMs())
	for _, mem := range g.order {
		g.answerJoin(mem, g.joined(mem))
		g.hear(mem)
		mem.fresh = false
		g.pendingSync[mem.id] = struct{}{}
	}
	g.setTimer(syncTimer, "", g.rebalanceTimeout())
}

// noteLate notes that a member is removed because it has let the rebalance timeout pass. Its
// session is alive, so it sends heartbeats and does not poll.
func (g *classicGroup) noteLate(mem *classicMember) {
	g.noteCause(rebalance.PollTimeout, g.asCause(mem), nil)
}

// electLeader keeps the leader if it joined. Else it makes the first member that joined the
// leader. It returns false if there are members and none joined.
func (g *classicGroup) electLeader() bool {
	if len(g.order) == 0 {
		return true
	}
	if g.leader != nil {
		if mem := g.members[*g.leader]; mem != nil && mem.join != nil {
			return true
		}
	}
	i := slices.IndexFunc(g.order, func(mem *classicMember) bool { return mem.join != nil })
	if i < 0 {
		return false
	}
	g.leader = &g.order[i].id
	return true
}

// becomeEmpty begins a generation without members.
func (g *classicGroup) becomeEmpty() {
	g.protocol, g.leader = nil, nil
	g.becomes(stateEmpty, g.m.nowMs())
	g.write()
}

// syncExpired removes the members that did not fetch their assignment in time.
func (g *classicGroup) syncExpired() {
	if len(g.pendingSync) == 0 || g.state != stateCompletingRebalance && g.state != stateStable {
		return
	}
	for _, mem := range slices.Clone(g.order) {
		if _, ok := g.pendingSync[mem.id]; ok {
			g.noteLate(mem)
			g.removeMember(mem)
		}
	}
	g.prepareRebalance()
}

// A joinAnswer is the answer to a JoinGroup.
type joinAnswer struct {
	code           int16
	member         string
	group          *classicGroup // whose generation the answer describes; nil if code is an error
	leads          bool          // the answer lists the members
	skipAssignment bool
}

// joined returns the answer for a member of the generation.
func (g *classicGroup) joined(mem *classicMember) joinAnswer {
	return joinAnswer{member: mem.id, group: g, leads: g.isLeader(mem.id)}
}

// answerJoin answers a member's JoinGroup, if one waits.
func (g *classicGroup) answerJoin(mem *classicMember, a joinAnswer) {
	if mem.join == nil {
		return
	}
	g.m.answer(mem.join.ticket, a.response(mem.join.version))
	mem.join = nil
	g.awaiting--
}

func (a joinAnswer) response(version int16) *kmsg.JoinGroupResponse {
	resp := kmsg.NewPtrJoinGroupResponse()
	resp.Version, resp.ErrorCode, resp.MemberID, resp.SkipAssignment = version, a.code, a.member, a.skipAssignment
	resp.Members = []kmsg.JoinGroupResponseMember{}
	g := a.group
	if g == nil {
		return resp
	}
	resp.Generation, resp.ProtocolType, resp.Protocol = g.generation, g.protocolType, g.protocol
	if g.leader != nil {
		resp.LeaderID = *g.leader
	}
	if a.leads {
		for _, mem := range g.order {
			resp.Members = append(resp.Members, kmsg.JoinGroupResponseMember{
				MemberID: mem.id, InstanceID: mem.instanceID, ProtocolMetadata: mem.metadata(*g.protocol),
			})
		}
	}
	return resp
}

// A syncAnswer is the answer to a SyncGroup.
type syncAnswer struct {
	code                   int16
	protocolType, protocol *string
	assignment             []byte
}

// assigned returns the answer for a member of the generation.
func (g *classicGroup) assigned(mem *classicMember) syncAnswer {
	return syncAnswer{protocolType: g.protocolType, protocol: g.protocol, assignment: mem.assignment}
}

// answerSync answers a member's SyncGroup, and reports whether one waited.
func (g *classicGroup) answerSync(mem *classicMember, a syncAnswer) bool {
	if mem.sync == nil {
		return false
	}
	g.m.answer(mem.sync.ticket, a.response(mem.sync.version))
	mem.sync = nil
	return true
}

// answerSyncs answers all SyncGroups that wait. The sessions of their members start again, because
// they were not watched meanwhile. Source: propagateAssignment.
func (g *classicGroup) answerSyncs(answer func(*classicMember) syncAnswer) {
	for _, mem := range g.order {
		if g.answerSync(mem, answer(mem)) {
			g.hear(mem)
		}
	}
}

// abandon answers all requests that wait with an error.
func (g *classicGroup) abandon(code int16) {
	for _, mem := range g.order {
		g.answerJoin(mem, joinAnswer{code: code, member: mem.id})
		g.answerSync(mem, syncAnswer{code: code})
	}
}

func (a syncAnswer) response(version int16) *kmsg.SyncGroupResponse {
	resp := kmsg.NewPtrSyncGroupResponse()
	resp.Version, resp.ErrorCode, resp.ProtocolType, resp.Protocol, resp.MemberAssignment = version, a.code, a.protocolType, a.protocol, a.assignment
	return resp
}
