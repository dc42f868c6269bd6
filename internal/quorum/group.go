package quorum

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"ottla/internal/protocol/records"
)

// How controllers find each other. The configuration names some by node id and address, or by
// address only. Raft knows them by their directory ids. So a voter says hello to the others, and is
// told what they know of the raft group.
//
// If there is none yet, and this voter is among the configured ones, it learns the directory ids of
// all of them this way, and bootstraps the group. All of them bootstrap the same one. Some of the
// ids may be in the configuration, or in the checkpoint that formatting left.
//
// If there is a group without this voter, the leader adds it as a learner. So it goes with a new
// controller, and with one whose disk was emptied, which has another directory id. It votes when an
// administrator says so ([Voter.AddVoter]), or when its configuration or the log of Apache Kafka
// that it gave up did.
//
// A voter also says hello when it starts, and when it has heard of no leader for a while: the
// others may not know where it listens, no longer know it at all, or be of a later generation.

// bootstrap creates the raft group and starts raft, if the directory ids of all voters are known.
func (v *Voter) bootstrap() error {
	// A metadata log of other controllers shows that there is a group, or was. So do partitions. A
	// new group with an empty log would lose the cluster's metadata. Only the best of the logs that
	// Apache Kafka left may begin one.
	if v.store.copied {
		known, index, isBest := v.store.inheritance.decide()
		if !isBest {
			return nil
		}
		if err := v.store.inherit(known, index); err != nil {
			return err
		}
		return v.startRaft()
	}
	var group []member
	for _, r := range v.o.Voters {
		directory, ok := v.known[r.NodeID]
		if !ok || r.NodeID < 0 {
			return nil
		}
		group = append(group, member{r.NodeID, directory})
	}
	// If the group lacks this voter, it is not configured as one, or its disk replaces the one that
	// formatting named. It waits until the leader adds it.
	if v.o.Belongs || !slices.Contains(group, v.self) {
		return nil
	}
	for i, m := range group { // raft would take two members with one raft id for one
		if slices.ContainsFunc(group[:i], func(o member) bool { return o.raftID() == m.raftID() }) {
			return fmt.Errorf("controller %d has the directory id %s, which another has as well: one directory was copied to two nodes", m.nodeID, m.directory)
		}
	}
	return v.joinGroup(membership{voters: group}, "bootstrapped the metadata quorum")
}

// joinGroup makes this voter, which has no group yet, a member of one.
func (v *Voter) joinGroup(group membership, how string) error {
	v.store.state.membership = group
	if err := v.store.saveState(); err != nil {
		return err
	}
	v.o.Logger.Info(how, "voters", len(group.voters), "votes", slices.Contains(group.voters, v.self))
	v.store.inheritance.end()
	return v.tryStartRaft()
}

// An introduction is the body of a hello and of its answer. Its bytes are drawn in
// docs/reference/format/raft.md.
type introduction struct {
	group membership // as the sender knows it
	joins bool       // the sender wants to vote
	// copied says that the sender has a metadata log of others, or partitions. So there is or was a
	// group, and none may be bootstrapped with the sender.
	copied bool
	offer  *offer // nil: the sender has no log to inherit
	// who has the sender, and then those of the group, with their addresses.
	who      []Replica
	position raftPosition
}

// positionField is the tagged fields of an introduction's VotersRecord, up to the value: one field,
// with tag 0. Controllers that do not know it skip it.
const positionField = "\x01\x00" + string(rune(positionSize))

func (i introduction) encode() []byte {
	b := appendBool(appendBool(i.group.append(nil), i.joins), i.copied)
	if b = appendBool(b, i.offer != nil); i.offer != nil {
		b = i.offer.append(b)
	}
	return i.position.append(append(appendUntagged(b, i.who), positionField...))
}

// appendUntagged appends a VotersRecord up to its tagged fields.
func appendUntagged(b []byte, who []Replica) []byte {
	b = records.Append(b, votersRecord(who), 0)
	return b[:len(b)-1] // the count of tagged fields, which is 0
}

func decodeIntroduction(b []byte) (i introduction, err error) {
	var ok bool
	if i.group, b, ok = takeMembership(b); !ok || len(b) < 3 {
		return i, errMessageSize
	}
	i.joins, i.copied = b[0] != 0, b[1] != 0
	offers := b[2] != 0
	if b = b[3:]; offers {
		if i.offer, b, ok = takeOffer(b); !ok {
			return i, errMessageSize
		}
	}
	if i.who, err = parseVoters(b); err != nil {
		return i, err
	}
	if len(i.who) == 0 || len(i.who[0].Endpoints) == 0 {
		return i, errors.New("the sender does not say where it listens")
	}
	if value, ok := bytes.CutPrefix(b, append(appendUntagged(nil, i.who), positionField...)); ok {
		i.position = decodeRaftPosition(value)
	}
	return i, nil
}

func appendBool(b []byte, yes bool) []byte {
	if yes {
		return append(b, 1)
	}
	return append(b, 0)
}

// introduction returns what this voter tells of itself and the group. The driver changes nothing
// that it refers to.
func (v *Voter) introduction() introduction {
	return introduction{
		group: *v.members, joins: v.joins(), copied: v.store.copied || v.o.Belongs, offer: v.store.inheritance.own(),
		who: v.peers.replicas(append([]member{v.self}, v.members.voters...)), position: v.store.position(),
	}
}

// publishIntroduction updates the introduction that [Voter.Step] replies with.
func (v *Voter) publishIntroduction() {
	i := v.introduction()
	v.mu.Lock()
	defer v.mu.Unlock()
	v.mu.introduction = i
}

// joins reports whether this voter wants to vote, and does not yet.
func (v *Voter) joins() bool {
	wantsVote := v.o.Join || v.store.inheritance.own() != nil
	if !wantsVote || slices.Contains(v.members.voters, v.self) {
		return false
	}
	// If it has lost its vote while it ran, an administrator has removed it. Asking again would
	// undo that at once. The exception is a vote that goes to another directory with its node id:
	// then the leader has replaced this voter, which waits for the vote like any new disk.
	hasOwnID := func(m member) bool { return m.nodeID == v.self.nodeID }
	return !v.readiness.voted || slices.ContainsFunc(slices.Concat(v.members.voters, v.members.joining), hasOwnID)
}

// sayHello tells the others who this voter is, where it listens, and what it knows of the group.
func (v *Voter) sayHello() { v.peers.broadcastHello(v.introduction().encode()) }

// readIntroduction passes the body of a hello or welcome to the parts that need it. It returns
// false if the body is invalid.
func (v *Voter) readIntroduction(m *message) (i introduction, ok bool) {
	i, err := decodeIntroduction(m.body)
	if err != nil {
		v.logInvalid(m, err)
		return i, false
	}
	v.peers.note(m.from, &i)
	v.rollCall.note(m.from, i.position)
	v.contacts.update(m.from.nodeID, func(c *contact) { c.last = i.position.last })
	v.store.inheritance.note(m.from.nodeID, i.offer)
	return i, true
}

// hello answers the hello of another voter. If this voter leads, it makes the other a learner if it
// is no member, and lets the log name its address if that has changed.
func (v *Voter) hello(m *message) error {
	i, ok := v.readIntroduction(m)
	if !ok {
		return nil
	}
	// The reply of Step does not replace this welcome, which proves that the other is reachable.
	v.peers.send(m.from, welcomeKind, v.introduction().encode())
	if outdated, err := v.checkGeneration(m.from, &i.group); outdated || err != nil {
		return err
	}
	if v.mayChangeMembers() {
		return v.admit(m.from, i.joins)
	}
	return nil
}

// logInvalid logs that a message was dropped.
func (v *Voter) logInvalid(m *message, err error) {
	v.o.Logger.Warn("dropped an invalid message from another controller", "node", m.from.nodeID, "kind", m.kind, "error", err)
}

// welcome takes the answer to a hello: who the other voter is, and what it knows of the group.
func (v *Voter) welcome(m *message) error {
	i, ok := v.readIntroduction(m)
	if !ok {
		return nil
	}
	group := i.group
	if outdated, err := v.checkGeneration(m.from, &group); outdated || err != nil {
		return err
	}
	switch {
	case !group.bootstrapped() && !v.members.bootstrapped():
		// Neither has a group. If the other has metadata or partitions, there was one. Its
		// directory id then stays unknown, which keeps this voter from bootstrapping an empty group
		// with it.
		if !i.copied {
			v.known[m.from.nodeID] = m.from.directory
		}
		return v.bootstrap()
	case !group.bootstrapped() || group.changed < v.members.changed:
		return nil // the other is behind
	case group.contains(v.self):
		// A voter that has a group changes its members only through raft. A voter with a copied
		// log does not join a group whose members have never changed. Such a group was bootstrapped
		// with an empty log, and its first entry would delete what may be the last copy.
		if v.members.bootstrapped() || v.store.copied && group.changed == 0 {
			return nil
		}
		return v.joinGroup(group, "joined the metadata quorum")
	}
	if other, ok := group.find(v.self.raftID()); ok {
		return fmt.Errorf("controller %d has the directory id %s as well: one directory was copied to two nodes. To join as a new controller: %s",
			other.nodeID, other.directory, v.store.guard.startAsNew())
	}
	if !v.loggedUnknown {
		v.loggedUnknown = true
		v.o.Logger.Info("the metadata quorum does not know this controller, which asks to follow it", "nodeId", v.self.nodeID, "directory", v.self.directory)
	}
	if v.members.bootstrapped() && v.members.changed == 0 && v.store.raft.last == 0 {
		// The disk was emptied, and formatted with the directory ids of all controllers. So this
		// voter has bootstrapped a group to which no other belongs. It has no entry of that group,
		// so leaving loses nothing, and lets it join the real one.
		v.node, v.store.state.membership = nil, membership{}
		return v.store.saveState()
	}
	return nil
}
