package quorum

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"go.etcd.io/raft/v3"
	pb "go.etcd.io/raft/v3/raftpb"
)

// Raft assumes that a voter never forgets a vote or an entry that it has acknowledged. A disk that
// was restored from a snapshot has forgotten both, and looks intact. Together with a voter that
// lags, it could elect a leader that lacks committed entries.
//
// So a voter that starts does not trust its disk. It takes no part in raft until it has heard from
// a member of every majority that it may have been part of. It then acts as if it had voted in the
// highest of their terms, and supports no candidate whose log is behind the best of theirs. This is
// the recovery protocol of Viewstamped Replication (Liskov and Cowling, 2012, section 4.3), with a
// timeout, so that a voter that never returns does not stop the others.
//
// While the others have a majority without this voter, its wait costs nothing. Their raft positions
// come back over this voter's own connections (see [Voter.Step]), so the roll call does not depend
// on their reaching its address.

// A raftPosition is how far a voter is in raft. It travels in hellos and welcomes.
type raftPosition struct {
	term uint64
	last logEnd
}

// A logEnd is the last entry of a raft log.
type logEnd struct{ term, index uint64 }

// compare orders logs as raft does in an election.
func (e logEnd) compare(o logEnd) int {
	return cmp.Or(cmp.Compare(e.term, o.term), cmp.Compare(e.index, o.index))
}

const positionSize = 24

func (s raftPosition) append(b []byte) []byte {
	for _, n := range []uint64{s.term, s.last.term, s.last.index} {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	return b
}

// decodeRaftPosition reads what append wrote. b must have positionSize bytes.
func decodeRaftPosition(b []byte) raftPosition {
	return raftPosition{binary.BigEndian.Uint64(b), logEnd{binary.BigEndian.Uint64(b[8:]), binary.BigEndian.Uint64(b[16:])}}
}

// A rollCall is what a voter has heard of the others since its start. Only the driver uses it.
type rollCall struct {
	began, deadline time.Time
	heard           map[member]raftPosition // the first raft position of each controller
	best            logEnd                  // of the voters' logs; set when raft starts
	logged          bool                    // that the voter waits
}

func newRollCall(timeout time.Duration) *rollCall {
	now := time.Now()
	return &rollCall{began: now, deadline: now.Add(timeout), heard: make(map[member]raftPosition)}
}

func (c *rollCall) expired() bool { return !time.Now().Before(c.deadline) }

// note records the raft position of another controller.
func (c *rollCall) note(m member, s raftPosition) {
	if _, known := c.heard[m]; !known && len(c.heard) < maxMembers {
		c.heard[m] = s
	}
}

// awaited returns the node ids of the voters that have not been heard, if these and self form a
// majority. Otherwise it returns none.
func (c *rollCall) awaited(self member, voters []member) (nodes []int32) {
	unheard := 0
	for _, m := range voters {
		if m == self {
			unheard++
		} else if !c.heardNode(m.nodeID) {
			unheard, nodes = unheard+1, append(nodes, m.nodeID)
		}
	}
	// What this voter has forgotten was acknowledged by a majority. If the unheard voters and this
	// one are not a majority, a voter that was heard is part of each, and has reported it.
	if 2*unheard <= len(voters) {
		return nil
	}
	return nodes
}

// heardNode reports whether a controller with this node id has been heard. If it has another
// directory id than the voter, the voter's disk was replaced, and will not be heard.
func (c *rollCall) heardNode(id int32) bool {
	for m := range c.heard {
		if m.nodeID == id {
			return true
		}
	}
	return false
}

// highest returns the highest term and the best log among the voters that have been heard.
func (c *rollCall) highest(voters []member) (s raftPosition) {
	for _, m := range voters {
		s.term = max(s.term, c.heard[m].term)
		s.last = slices.MaxFunc([]logEnd{s.last, c.heard[m].last}, logEnd.compare)
	}
	return s
}

// forbids reports whether m asks for a vote for a log that may lack entries which this voter has
// acknowledged and forgotten. The candidate may be this voter.
func (c *rollCall) forbids(m *pb.Message) bool {
	asks := m.GetType() == pb.MsgVote || m.GetType() == pb.MsgPreVote
	return asks && (logEnd{m.GetLogTerm(), m.GetIndex()}).compare(c.best) < 0 && !c.expired()
}

// tryStartRaft starts raft if this voter has a group and its roll call is over. Otherwise it does
// nothing: the driver calls it again after each message and tick.
func (v *Voter) tryStartRaft() error {
	if v.node != nil || !v.members.bootstrapped() {
		return nil
	}
	c, voters := v.rollCall, v.peers.newestVoters()
	awaited := c.awaited(v.self, voters)
	switch {
	case len(awaited) == 0:
	case c.expired():
		v.o.Logger.Warn("voting without the controllers that do not respond, so nothing confirms that this controller's disk is not an old copy", "absent", awaited)
	default:
		if !c.logged && time.Since(c.began) >= v.o.ElectionTimeout {
			c.logged = true
			v.o.Logger.Warn("waiting for other controllers before voting, as they may have entries that this one lacks (ottla.leader.recovery.timeout.ms)",
				"absent", awaited, "atMost", time.Until(c.deadline).Round(time.Second))
		}
		return nil
	}
	others := c.highest(voters)
	c.best = others.last
	if err := v.store.assumeVoted(others.term); err != nil {
		return err
	}
	return v.startRaft()
}

// assumeVoted makes this voter's state say that it has no vote left in term or before it.
func (vs *voterStore) assumeVoted(term uint64) error {
	hasVoted := term < vs.state.term || term == vs.state.term && vs.state.vote != raft.None
	if term == 0 || hasVoted {
		return nil
	}
	// An old copy of the disk does not say for which candidate this voter has voted in that term.
	// A vote for itself makes raft refuse all of them, so that no term gets two leaders.
	vs.state.term, vs.state.vote = term, vs.self.raftID()
	if err := vs.saveState(); err != nil {
		return err
	}
	return errors.Join(vs.saveQuorumState(), vs.guard.writeVote(vs.state))
}

// checkCommitted returns the error that ends this voter if a leader sends another entry in the
// place of one that is applied here. That leader was elected after a roll call had timed out. Raft
// never replaces a committed entry, so the two would send and reject it without end.
func (vs *voterStore) checkCommitted(leader member, m *pb.Message) error {
	if m.GetType() != pb.MsgApp || m.GetTerm() < vs.state.term || m.GetIndex() > vs.applied.index {
		return nil
	}
	last := logEnd{m.GetLogTerm(), m.GetIndex()}
	for _, e := range m.GetEntries() {
		if e.GetIndex() <= vs.applied.index {
			last = logEnd{e.GetTerm(), e.GetIndex()}
		}
	}
	// If the entry is compacted here, raft asks for those after the commit index.
	if own, err := vs.raft.Term(last.index); err == nil && own != last.term {
		return fmt.Errorf("controller %d leads without metadata changes that are committed here: it was elected while this controller was away, "+
			"by one whose disk is an old copy. To give these changes up and follow it: %s, and run: ottla quorum remove %d && ottla quorum add %[3]d",
			leader.nodeID, vs.guard.startAsNew(), vs.self.nodeID)
	}
	return nil
}
