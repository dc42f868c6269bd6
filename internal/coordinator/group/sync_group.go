package group

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// syncGroup gives a member with the classic protocol its assignment. The leader of a classic group
// brings the assignments of all.
func (m *Machine) syncGroup(req *kmsg.SyncGroupRequest) {
	switch g := m.group(req.Group); {
	case req.Group == "":
		m.refuseSync(req, kerr.InvalidGroupID)
	case g == nil:
		m.refuseSync(req, kerr.UnknownMemberID)
	default:
		g.sync(req)
	}
}

// refuseSync answers a SyncGroup with an error.
func (m *Machine) refuseSync(req *kmsg.SyncGroupRequest, err *kerr.Error) {
	m.reply(syncAnswer{code: err.Code}.response(req.Version))
}

func (g *classicGroup) sync(req *kmsg.SyncGroupRequest) {
	mem, err := g.validateSync(req)
	if err != nil {
		g.m.refuseSync(req, err)
		return
	}
	switch g.state {
	case statePreparingRebalance:
		if !g.acceptsLateSync(mem) {
			g.m.refuseSync(req, kerr.RebalanceInProgress)
			return
		}
		g.synced(mem)
		g.m.reply(g.assigned(mem).response(req.Version))
	case stateCompletingRebalance:
		// If an earlier SyncGroup of the member still waits, this one replaces it.
		g.answerSync(mem, syncAnswer{code: kerr.RebalanceInProgress.Code})
		mem.sync = &parked{g.m.ticket, req.Version}
		g.synced(mem)
		if g.isLeader(mem.id) {
			g.assign(req.GroupAssignment)
		}
	case stateStable:
		g.synced(mem)
		g.m.reply(g.assigned(mem).response(req.Version))
	}
}

// acceptsLateSync reports whether a member still gets its assignment although the next rebalance
// has begun. (Apache always responds with REBALANCE_IN_PROGRESS.)
//
// In a large group, the first members to get their assignments can leave or join again before the
// last have sent SyncGroup. If those are refused, their new partitions have no owner until the next
// generation, where the same can happen again. Accepting is safe: the assignment is written, and
// the member cannot tell a late request from a timely one with a delayed response.
//
// An accepted member learns of the rebalance only from its next heartbeat. So it is refused, and
// joins at once, unless the rebalance also waits for a member that has its assignment already.
func (g *classicGroup) acceptsLateSync(mem *classicMember) bool {
	_, pending := g.pendingSync[mem.id]
	return pending && g.awaiting+len(g.pendingSync) < len(g.members)
}

// validateSync returns the member that a SyncGroup speaks for, or why it is refused.
func (g *classicGroup) validateSync(req *kmsg.SyncGroupRequest) (*classicMember, *kerr.Error) {
	if g.state == stateEmpty {
		return nil, kerr.UnknownMemberID
	}
	mem, err := g.validate(req.MemberID, req.InstanceID)
	if err != nil {
		return nil, err
	}
	differ := func(a, b *string) bool { return a != nil && b != nil && *a != *b }
	switch {
	case req.Generation != g.generation:
		return nil, kerr.IllegalGeneration
	case differ(req.ProtocolType, g.protocolType) || differ(req.Protocol, g.protocol):
		return nil, kerr.InconsistentGroupProtocol
	}
	return mem, nil
}

// synced notes that a member asked for its assignment.
func (g *classicGroup) synced(mem *classicMember) {
	delete(g.pendingSync, mem.id)
	if len(g.pendingSync) == 0 {
		g.stopTimer(syncTimer, "")
	}
}

// assign ends the rebalance: it writes the assignments, and sends them to all members that wait.
func (g *classicGroup) assign(assignments []kmsg.SyncGroupRequestGroupAssignment) {
	of := make(map[string][]byte, len(assignments))
	for _, a := range assignments {
		of[a.MemberID] = a.MemberAssignment
	}
	code, _ := g.admitAssignments(of).wire()
	if code == 0 && !g.persist(func(mem *classicMember) []byte { return of[mem.id] }) {
		code = kerr.UnknownServerError.Code
	}
	if code != 0 {
		g.noteOwnCause("the assignment of its leader is too large to be stored")
		g.answerSyncs(func(*classicMember) syncAnswer { return syncAnswer{code: code} })
		g.prepareRebalance()
		return
	}
	g.answerSyncs(g.assigned)
}
