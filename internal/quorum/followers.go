package quorum

import (
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/tracker"
)

// replaceTicks is how long a voter must not have responded to the leader before a controller with
// the same node id may take its vote. A short pause or a quick restart takes less.
const replaceTicks = 5 * ticksPerElection

// followers is what a leader has observed of the other members: which respond, and which learners
// have caught up. Only the driver uses it. It proposes nothing itself.
//
// Its rule: a member counts as unresponsive only for the ticks in which this voter has led. So a
// new leader removes or replaces no member before it has waited the whole time itself.
type followers struct {
	members *membership
	// unresponsive has, for each member that does not respond, the ticks since it last did.
	unresponsive map[member]int
	// responded has, for each voter, when it last responded to this one as its leader.
	responded map[member]time.Time
	// goals has, for each learner that joins the voters, the entry that it must have for that.
	goals map[member]uint64
}

// tick counts a tick for each member that does not respond.
func (f *followers) tick(node *raft.RawNode, leads bool) {
	if !leads {
		clear(f.unresponsive)
		return
	}
	node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		if m, ok := f.members.find(id); !ok || p.RecentActive {
			delete(f.unresponsive, m)
		} else {
			f.unresponsive[m]++
		}
	})
}

// forget drops the counts of a member whose role has changed.
func (f *followers) forget(m member) {
	delete(f.unresponsive, m)
	delete(f.goals, m)
}

// isMissing reports whether a member has not responded for longer than an election timeout. A
// shorter time says little, because raft marks all members as inactive once in each.
func (f *followers) isMissing(m member) bool { return f.unresponsive[m] > ticksPerElection }

// missingVoters returns the node ids of the voters that are missing, in a new slice.
func (f *followers) missingVoters() (missing []int32) {
	for _, m := range f.members.voters {
		if f.isMissing(m) {
			missing = append(missing, m.nodeID)
		}
	}
	return missing
}

// isGone reports whether a learner is to be removed: it has not responded for as long as an
// observer is listed, or its node responds with another disk. A mistake costs little. A learner has
// no vote, and if it returns, it says hello and is added again.
func (f *followers) isGone(m member, electionTimeout time.Duration) bool {
	isSuccessor := func(o member) bool { return o.nodeID == m.nodeID && f.unresponsive[o] == 0 }
	isReplaced := f.isMissing(m) && slices.ContainsFunc(slices.Concat(f.members.voters, f.members.learners), isSuccessor)
	return isReplaced || f.unresponsive[m] > int(observerSession/(electionTimeout/ticksPerElection))
}

// mayPromote reports whether a learner that joins may get a vote now. It has the entries up to
// match, and the leader has applied those up to applied. It is called once a tick.
func (f *followers) mayPromote(m member, match, applied uint64) bool {
	// While a voter with the same node id responds, the learner waits. Otherwise two processes with
	// one id would take the vote from each other for ever. After any wait the learner has to catch
	// up again, since its goal is outdated.
	old, taken := f.members.voterOn(m.nodeID)
	voterResponds := taken && f.unresponsive[old] <= replaceTicks
	if f.isMissing(m) || voterResponds {
		delete(f.goals, m)
		return false
	}
	// A new voter raises the majority, so one that lags could delay commits. Its goal is what was
	// applied at the previous tick: under steady load it may never have the very last entry.
	if goal, hasGoal := f.goals[m]; hasGoal && match >= goal {
		return true
	}
	f.goals[m] = applied
	return false
}

// matchIndex returns the last raft entry that the leader, node, knows a member to have.
func matchIndex(node *raft.RawNode, m member) (match uint64) {
	node.WithProgress(func(id uint64, _ raft.ProgressType, p tracker.Progress) {
		if id == m.raftID() {
			match = p.Match
		}
	})
	return match
}
