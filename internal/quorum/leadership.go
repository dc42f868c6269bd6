package quorum

import (
	"cmp"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// leaderLost begins an election if the voter on that node leads. If it was to take the leadership
// over from this voter, another one is.
func (v *Voter) leaderLost(node int32) {
	if v.leading != 0 {
		if lost := v.raftIDOf(node); lost != raft.None && v.node.BasicStatus().LeadTransferee == lost {
			v.node.TransferLeader(v.self.raftID()) // raft gives it up, and takes proposals again
			v.transferLeadership(lost)
		}
		return
	}
	if v.node == nil || v.leader == raft.None || v.leader != v.raftIDOf(node) {
		return
	}
	// From now on this voter votes for another leader, and so do the others that noticed.
	_ = v.node.ForgetLeader()
	rank := 0 // among the others
	for _, m := range v.members.voters {
		if m == v.self {
			break
		}
		if m.nodeID != node {
			rank++
		}
	}
	v.hurry = newHurry(rank)
}

// A hurry is in which ticks a voter tries to get elected. The zero value is in none.
type hurry struct {
	tries int // that are left
	next  int // ticks until the next one
	pause int // ticks between two
}

// newHurry returns the hurry of the voter with that rank. Two that try at the same moment split the
// votes, and none is elected. Each rank has its own pause, so that this does not go on.
func newHurry(rank int) hurry { return hurry{tries: hurryTries, next: 1 + rank, pause: 2 + rank} }

// tick reports whether to try now.
func (h *hurry) tick() bool {
	if h.tries == 0 {
		return false
	}
	if h.next--; h.next > 0 {
		return false
	}
	h.tries--
	h.next = h.pause
	return true
}

// resolveSplitVote handles another voter's request for a vote. If this voter is a candidate in the
// same term, each has refused the other, and raft would leave both to a new election timeout.
// Instead the candidate with the lowest raft id soon tries again, and the others wait for it. It
// has passed the pre-vote, so its log is recent enough to win.
func (v *Voter) resolveSplitVote(request *pb.Message) {
	status, term := v.node.BasicStatus(), request.GetTerm()
	switch {
	case status.RaftState != raft.StateCandidate || status.GetTerm() != term || v.yielded == term:
	case request.GetFrom() < v.self.raftID():
		v.hurry, v.yielded = hurry{}, term
	default:
		v.hurry = hurry{tries: 1, next: splitVoteTicks}
	}
}

// tickRaft tells raft that a tick has passed, and tries to get elected if this voter is in a hurry.
// It does neither while the others may still be writing their votes.
func (v *Voter) tickRaft() {
	if v.leader == raft.None && v.patience > 0 {
		v.patience--
		return
	}
	v.node.Tick()
	if v.leader != raft.None {
		v.hurry = hurry{}
	} else if v.hurry.tick() {
		_ = v.node.Campaign() // if it cannot now, the next try may
	}
}

// transferLeadership asks raft to make a follower the leader, but not the one that is gone. Of the
// voters that have responded within an election timeout it takes the one with the longest log, and
// then the one that responded last. It returns false if this voter does not lead or there is none.
func (v *Voter) transferLeadership(gone uint64) bool {
	if v.leading == 0 {
		return false
	}
	followers := slices.DeleteFunc(slices.Clone(v.members.voters), func(m member) bool {
		return m == v.self || m.raftID() == gone || time.Since(v.responded[m]) > v.o.ElectionTimeout
	})
	if len(followers) == 0 {
		return false
	}
	best := slices.MaxFunc(followers, func(a, b member) int {
		return cmp.Or(cmp.Compare(v.progress(a), v.progress(b)), v.responded[a].Compare(v.responded[b]))
	})
	v.node.TransferLeader(best.raftID())
	return true
}

// raftIDOf returns the raft id of the voter on a node; 0 if that is no voter.
func (v *Voter) raftIDOf(node int32) uint64 {
	if m, ok := v.members.voterOn(node); ok {
		return m.raftID()
	}
	return raft.None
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

// giveUpLapsed has raft begin anew, as a follower, if it still leads in an epoch that has lapsed.
// Readers were told that this epoch is over, so the voter must not lead in it again.
func (v *Voter) giveUpLapsed() error {
	if !v.hasBegunEpoch() || v.log.view().leader.id != NoLeader {
		return nil
	}
	v.leading, v.leader, v.metrics.proposed = 0, raft.None, nil
	clear(v.transfers.outgoing)
	if err := v.startRaft(); err != nil {
		return err
	}
	return v.settle()
}
