package quorum

import (
	"cmp"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
)

// handleDisconnect reacts to a broken connection to a node, without waiting for a timeout.
func (v *Voter) handleDisconnect(node int32) {
	lost, isVoter := v.members.voterOn(node)
	if v.node == nil || !isVoter {
		return
	}
	// Raft drops all proposals while it transfers the leadership, for up to an election timeout. If
	// the successor is gone, that time would be lost, and a leader that stops would leave none. A
	// transfer to the leader itself aborts the one that is under way.
	if v.leading != 0 && v.node.BasicStatus().LeadTransferee == lost.raftID() {
		v.node.TransferLeader(v.self.raftID())
		v.transferLeadership(lost.raftID())
	}
	if v.leading != 0 || v.leader != lost.raftID() {
		return
	}
	// A follower refuses its vote for an election timeout after it has last heard from its leader.
	// Forgetting the leader ends that, here and on the other voters that noticed. If the leader is
	// alive and has a majority, that refuses the pre-vote, and no term is wasted.
	_ = v.node.ForgetLeader()
	rank := 0 // among the other voters
	for _, m := range v.members.voters {
		if m == v.self {
			break
		}
		if m.nodeID != node {
			rank++
		}
	}
	v.election.campaignEarly(rank)
}

// transferLeadership asks raft to make a follower the leader, but not the one with the raft id
// gone. It returns false if this voter does not lead, or no follower responds.
func (v *Voter) transferLeadership(gone uint64) bool {
	if v.leading == 0 {
		return false
	}
	candidates := slices.DeleteFunc(slices.Clone(v.members.voters), func(m member) bool {
		return m == v.self || m.raftID() == gone || time.Since(v.followers.responded[m]) > v.o.ElectionTimeout
	})
	if len(candidates) == 0 {
		return false
	}
	// Raft first brings the successor up to date, so the longest log takes over soonest. In an idle
	// quorum all logs are equal, also that of a voter which has just stopped. The voter that
	// responded last is the likeliest to run.
	best := slices.MaxFunc(candidates, func(a, b member) int {
		return cmp.Or(cmp.Compare(matchIndex(v.node, a), matchIndex(v.node, b)), v.followers.responded[a].Compare(v.followers.responded[b]))
	})
	v.node.TransferLeader(best.raftID())
	return true
}

// leaseTime is how long the driver may take for a turn. After that the other voters have elected
// another leader: a follower waits between one and two election timeouts.
func (v *Voter) leaseTime() time.Duration { return 2 * v.o.ElectionTimeout }

// lapse ends this voter's leadership for everybody who asks who leads, and wakes the readers that
// wait. A timer calls it when the driver has been waiting for its disk for leaseTime. Until the
// disk answers, the driver does not hear that another voter leads.
func (v *Voter) lapse() {
	v.log.update(func(view *view) {
		if view.leader.id == v.self.nodeID {
			view.leader.id = NoLeader
		}
	})
	v.mu.Lock()
	defer v.mu.Unlock()
	v.signal()
}

// stepDownIfLapsed starts raft again, as a follower, if it still leads in an epoch that has lapsed.
// Readers have seen that epoch end, so the voter must not lead in it again.
func (v *Voter) stepDownIfLapsed() error {
	if !v.hasBegunEpoch() || v.log.view().leader.id != NoLeader {
		return nil
	}
	v.leading, v.leader, v.metrics.proposed = 0, raft.None, nil
	clear(v.transfers.outgoing)
	if err := v.startRaft(); err != nil {
		return err
	}
	// The start may have begun a campaign. Its writes and messages must not wait for the next tick.
	return v.drainReady()
}
