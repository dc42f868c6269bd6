package quorum

import (
	"encoding/binary"
	"slices"

	pb "go.etcd.io/raft/v3/raftpb"

	"ottla/internal/base/uuid"
)

// A member is a controller as the raft group knows it.
type member struct {
	nodeID    int32
	directory uuid.UUID
}

// raftID identifies the member in raft: the first 8 bytes of its random directory id. So an emptied
// disk is another member. A node id would not do: 0 is a valid one, and means "nobody" in raft.
func (m member) raftID() uint64 { return raftID(m.directory) }

func raftID(directory uuid.UUID) uint64 { return binary.BigEndian.Uint64(directory[:8]) }

// A membership says who belongs to the raft group. Raft's entries change it, one member at a time.
// On each controller it only goes forward: what a newer one says is not undone by older entries
// that come later.
type membership struct {
	// voters decide. There are none until the group is bootstrapped.
	voters []member
	// learners get the entries, and have no vote: they have just joined, or were removed from the
	// voters.
	learners []member
	// joining are the learners that vote as soon as they have caught up.
	joining []member
	// changed is the raft entry that made it so; 0 if it is as it was bootstrapped.
	changed uint64
}

func (g *membership) bootstrapped() bool { return len(g.voters) > 0 }

func (g *membership) contains(m member) bool {
	return slices.Contains(g.voters, m) || slices.Contains(g.learners, m)
}

// isAlone reports whether m decides alone, and nobody else gets the entries.
func (g *membership) isAlone(m member) bool {
	return len(g.voters) == 1 && g.voters[0] == m && len(g.learners) == 0
}

// voterOn returns the voter on a node.
func (g *membership) voterOn(node int32) (member, bool) {
	i := slices.IndexFunc(g.voters, func(m member) bool { return m.nodeID == node })
	if i < 0 {
		return member{}, false
	}
	return g.voters[i], true
}

// find returns the member with a raft id.
func (g *membership) find(id uint64) (member, bool) {
	for _, m := range slices.Concat(g.voters, g.learners) {
		if m.raftID() == id {
			return m, true
		}
	}
	return member{}, false
}

// after returns the membership after the raft entry index has changed what m is. A learner may be
// one that joins the voters.
func (g *membership) after(index uint64, kind pb.ConfChangeType, m member, joins bool) membership {
	without := func(list []member) []member {
		return slices.DeleteFunc(slices.Clone(list), func(o member) bool { return o == m })
	}
	next := membership{voters: without(g.voters), learners: without(g.learners), joining: without(g.joining), changed: index}
	switch kind {
	case pb.ConfChangeAddNode:
		next.voters = append(next.voters, m)
	case pb.ConfChangeAddLearnerNode:
		next.learners = append(next.learners, m)
		if joins {
			next.joining = append(next.joining, m)
		}
	}
	return next
}

// confState returns the membership in raft's own type.
func (g *membership) confState() *pb.ConfState {
	cs := new(pb.ConfState)
	for _, m := range g.voters {
		cs.Voters = append(cs.Voters, m.raftID())
	}
	for _, m := range g.learners {
		cs.Learners = append(cs.Learners, m.raftID())
	}
	return cs
}

// Encoded, a membership is the voters, the learners, those that join, and changed. The bytes are
// drawn in docs/reference/format/raft.md.
const (
	memberSize = 4 + 16 // node id, directory id
	// maxMembers bounds what is allocated for a damaged count. Kafka's quorums have 3 or 5 voters.
	maxMembers = 1000
)

func appendMember(b []byte, m member) []byte {
	return append(binary.BigEndian.AppendUint32(b, uint32(m.nodeID)), m.directory[:]...)
}

// takeMember reads what appendMember wrote; b must be long enough.
func takeMember(b []byte) (member, []byte) {
	return member{nodeID: int32(binary.BigEndian.Uint32(b)), directory: uuid.UUID(b[4:memberSize])}, b[memberSize:]
}

func appendMembers(b []byte, members []member) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(len(members)))
	for _, m := range members {
		b = appendMember(b, m)
	}
	return b
}

func takeMembers(b []byte) (members []member, rest []byte, ok bool) {
	if len(b) < 4 {
		return nil, nil, false
	}
	count := int(binary.BigEndian.Uint32(b))
	if b = b[4:]; count > maxMembers || len(b) < count*memberSize {
		return nil, nil, false
	}
	for ; count > 0; count-- {
		var m member
		m, b = takeMember(b)
		members = append(members, m)
	}
	return members, b, true
}

func (g *membership) append(b []byte) []byte {
	for _, list := range [][]member{g.voters, g.learners, g.joining} {
		b = appendMembers(b, list)
	}
	return binary.BigEndian.AppendUint64(b, g.changed)
}

// takeMembership reads what append wrote, and returns what follows it. It returns false if b does
// not begin so.
func takeMembership(b []byte) (g membership, rest []byte, ok bool) {
	for _, list := range []*[]member{&g.voters, &g.learners, &g.joining} {
		if *list, b, ok = takeMembers(b); !ok {
			return g, nil, false
		}
	}
	if len(b) < 8 {
		return g, nil, false
	}
	g.changed = binary.BigEndian.Uint64(b)
	return g, b[8:], true
}
