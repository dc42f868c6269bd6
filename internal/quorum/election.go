package quorum

import (
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

const (
	// earlyCampaigns is how often a voter campaigns after the leader's connection broke. After that
	// raft's own timer decides.
	earlyCampaigns = 3
	// splitVoteTicks is how long a candidate with a rival waits for the votes of the others.
	splitVoteTicks = 2
	// maxHoldTicks bounds the wait of a voter whose disk has hung for long.
	maxHoldTicks = 10 * ticksPerElection
)

// An electionTimer passes ticks to raft, and makes it campaign earlier or later than its own
// randomized timeout would. Only the driver uses it. The zero value leaves all to raft.
//
// Its rule: it decides only when this voter campaigns, never who wins. So it affects how long an
// election takes, and cannot make one unsafe.
type electionTimer struct {
	campaigns int // early ones that are left
	next      int // ticks until the next one
	pause     int // ticks between two
	// yielded is the last term whose split vote this voter has left to another candidate.
	yielded uint64
	// hold is for how many ticks without a leader raft's clock stands still.
	hold int
}

// campaignEarly schedules campaigns for the voter with that rank among the candidates. Two voters
// that campaign at the same moment split the votes, and neither is elected. Each rank has its own
// pause, so that this is not repeated.
func (e *electionTimer) campaignEarly(rank int) {
	e.campaigns, e.next, e.pause = earlyCampaigns, 1+rank, 2+rank
}

// noteTermSaved takes how long this voter needed to save a new term, and the election timeout.
func (e *electionTimer) noteTermSaved(took, timeout time.Duration) {
	e.hold = min(int(took*ticksPerElection/timeout), maxHoldTicks)
}

// resolveSplitVote handles another voter's request for a vote. own is the status of this voter.
//
// If both are candidates in the same term, each has refused the other, and raft would leave them to
// a new election timeout. Instead the candidate with the lowest raft id soon campaigns again, and
// the others wait for it. It has passed the pre-vote, so its log is recent enough to win.
func (e *electionTimer) resolveSplitVote(own raft.BasicStatus, request *pb.Message) {
	term := request.GetTerm()
	isSplit := own.RaftState == raft.StateCandidate && own.GetTerm() == term
	switch {
	case !isSplit || e.yielded == term:
		// With three candidates, the one in the middle may hear from the lowest first. The request
		// of the highest must not make it campaign after all, or the vote would split again.
	case request.GetFrom() < own.ID:
		e.campaigns, e.yielded = 0, term
	default:
		e.campaigns, e.next = 1, splitVoteTicks
	}
}

// tick tells raft that a tick has passed, and campaigns if that is due.
func (e *electionTimer) tick(node *raft.RawNode, hasLeader bool) {
	// A voter syncs its vote before it sends it, and the others may need as long for that as this
	// one did. If that exceeds the election timeout, each election would be replaced by the next
	// before its votes arrive, and none would ever complete.
	if !hasLeader && e.hold > 0 {
		e.hold--
		return
	}
	node.Tick()
	if hasLeader || e.campaigns == 0 {
		e.campaigns = 0
	} else if e.next--; e.next <= 0 {
		e.campaigns, e.next = e.campaigns-1, e.pause
		_ = node.Campaign() // if it cannot now, the next one may
	}
}
