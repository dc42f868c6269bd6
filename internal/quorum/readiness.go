package quorum

import (
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
)

// An orchestrator stops the next controller as soon as this one is ready. The quorum must survive
// that without a delay, whichever controller it is. So a voter's start is complete only when
//
//   - its roll call is over,
//   - it and each other voter that runs have reached each other; see contacts.go,
//   - it knows the leader, and has applied all that the leader had when they last greeted.
//
// A voter that does not run holds up no start beyond the roll call. Nothing in this package waits
// for readiness, so it cannot keep a quorum from forming.

// A Status says whether the quorum can rely on a controller.
type Status struct {
	// Pending is a sentence that says what the controller waits for; empty if there is nothing.
	// After its start it only waits for a leader, if it has known none for longer than an election.
	Pending string
	// PeersRespond says that the controller knows a leader, or that other voters respond and cannot
	// reach it. So its own view is no evidence that the quorum is lost.
	PeersRespond bool
	// NoVote says that the controller is a member of the quorum and not a voter.
	NoVote bool
	// OtherDirectory says that a voter has this controller's node id and another directory id.
	OtherDirectory bool
	// Joins says that the controller asks the leader for a vote; see [VoterOptions.Join].
	Joins bool
}

// greetTicks is the interval at which a voter that starts says hello to the voters that lack one
// direction of contact with it.
const greetTicks = 2

// A readiness is how far a voter has come since its start. Only the driver uses it.
type readiness struct {
	started bool // the start is complete
	voted   bool // it has had a vote while it was caught up, so not just by an old membership
	ticks   int  // that the start has taken
	// leaderless is since when this voter has known no leader; zero if it knows one.
	leaderless time.Time
}

// Status returns the status after the driver's last turn. It never waits for the disk.
func (v *Voter) Status() Status {
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.mu.status
}

// updateStatus computes the result of [Voter.Status]. The driver calls it after each turn.
func (v *Voter) updateStatus() {
	r, votes := &v.readiness, slices.Contains(v.members.voters, v.self)
	if v.leader != raft.None {
		r.leaderless = time.Time{}
	} else if r.leaderless.IsZero() {
		r.leaderless = time.Now()
	}
	s := Status{PeersRespond: v.leader != raft.None, NoVote: v.members.bootstrapped() && !votes}
	if !r.started {
		s.Pending = v.pendingStart()
		s.PeersRespond = s.PeersRespond || len(v.contacts.onlyOutbound(v.peers.otherVoters())) > 0
		r.started = s.Pending == ""
	} else if v.leader == raft.None && time.Since(r.leaderless) > v.leaseTime() {
		s.Pending = noLeaderKnown
	}
	r.voted = r.voted || votes && v.hasCaughtUp()
	_, idVotes := v.members.voterOn(v.self.nodeID)
	s.OtherDirectory, s.Joins = idVotes && !votes, v.joins()
	v.mu.Lock()
	defer v.mu.Unlock()
	v.mu.status = s
}

const noLeaderKnown = "it knows no active controller"

// pendingStart returns what this voter's start waits for; empty if it is complete.
func (v *Voter) pendingStart() string {
	if !v.members.bootstrapped() {
		return "it is not a member of the metadata quorum yet, which takes an active controller, or all controllers of a new cluster"
	}
	others := v.peers.otherVoters()
	if nodes := v.contacts.onlyOutbound(others); len(nodes) > 0 {
		return v.unreachableFrom(nodes)
	}
	if nodes := v.contacts.onlyInbound(others); len(nodes) > 0 {
		return fmt.Sprintf("controllers %v reach this one, and it cannot reach them: %s", nodes, addressAdvice)
	}
	if v.node == nil {
		return fmt.Sprintf("it waits for controllers %v before it votes, as they may have entries that it lacks", v.rollCall.awaited(v.self, v.peers.newestVoters()))
	}
	if v.leader == raft.None {
		return noLeaderKnown
	}
	if !v.hasCaughtUp() {
		return "it has not caught up with the metadata log"
	}
	return ""
}

// hasCaughtUp reports whether this voter has applied an entry of the current leader, and all that
// the leader's log had at its latest hello or welcome.
func (v *Voter) hasCaughtUp() bool {
	leader, known := v.members.find(v.leader)
	applied := logEnd{v.store.applied.term, v.store.applied.index}
	return known && applied.term == v.store.state.term && (leader == v.self || applied.compare(v.contacts.get(leader.nodeID).last) >= 0)
}

const addressAdvice = "after a change of address, DNS caches have to expire. If it lasts, check advertised.listeners and the network"

// unreachableFrom says that some voters respond to this one and do not reach it.
func (v *Voter) unreachableFrom(nodes []int32) string {
	return fmt.Sprintf("controllers %v respond, and have not reached this one at %s: %s", nodes, v.o.Endpoints[0], addressAdvice)
}

// probeContacts says hello to the voters that lack one direction of contact with this one, until
// its start is complete. Followers send each other nothing else. It is called once a tick.
func (v *Voter) probeContacts() {
	if v.readiness.started {
		return
	}
	if v.readiness.ticks++; v.readiness.ticks%greetTicks != 0 {
		return
	}
	for _, m := range v.peers.newestVoters() {
		if m.nodeID != v.self.nodeID && !v.contacts.isMutual(m.nodeID) {
			v.peers.send(m, helloKind, v.introduction().encode())
		}
	}
}
