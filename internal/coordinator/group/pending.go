package group

import (
	"fmt"
	"strings"

	"ottla/internal/capacity"
	"ottla/internal/coordinator/runner"
)

// A client that joins a classic group without a member id is given one and told to come back with
// it (KIP-394). Until it does, the id is pending: a rebalance waits for it, and it is forgotten
// after the session timeout that the client asked for, and the group with it if nobody else has
// used that. Many clients may never come back, so what they cost is bounded.

const (
	// The pending ids of a machine may take one part in pendingShare of the memory for members, and
	// at least minPendingBytes. With more the oldest is forgotten. If its client does come back, it
	// is told UNKNOWN_MEMBER_ID and joins again.
	pendingShare, minPendingBytes = 16, 2 << 20
	// pendingBytes is what an id takes with a group of its own, apart from their strings.
	pendingBytes = 1 << 10
	// maxIDPrefix is how many bytes of its client id a member id begins with.
	maxIDPrefix = 255
)

// A pendingMember is an id that a client was given and has not come back with.
type pendingMember struct {
	group *classicGroup
	id    string
}

func (p pendingMember) bytes() int { return pendingBytes + len(p.id) + len(p.group.id) }

// clientID returns the client id with which the member id begins.
func (p pendingMember) clientID() string { return p.id[:len(p.id)-len("-")-uuidLength] }

var errTooManyPending = fmt.Errorf("too many clients have got a member id and not joined with it, so the oldest has to start again; "+
	"stop the clients that do not come back, or raise %s", capacity.Members.Key())

// newMemberID makes the id of a dynamic member as Apache does: client id, dash, uuid.
func (m *Machine) newMemberID(clientID string) string {
	if len(clientID) > maxIDPrefix {
		clientID = strings.ToValidUTF8(clientID[:maxIDPrefix], "") // the cut may be inside a character
	}
	return clientID + "-" + formatUUID(m.newID())
}

// addPending remembers an id that a client was given.
func (g *classicGroup) addPending(id string, sessionTimeoutMs int32) {
	p := pendingMember{g, id}
	g.pendingJoin[id] = g.m.pending.PushBack(p)
	g.m.pendingBytes += p.bytes()
	g.setTimer(sessionTimer, id, ms(sessionTimeoutMs))
	limit := max(g.m.charges.account.Limit(capacity.Members)/pendingShare, minPendingBytes)
	for int64(g.m.pendingBytes) > limit {
		oldest := g.m.pending.Front().Value.(pendingMember)
		g.m.out.Tasks = append(g.m.out.Tasks, runner.Refusal{Err: errTooManyPending, ID: oldest.group.id, ClientID: oldest.clientID()})
		oldest.group.pendingExpired(oldest.id)
	}
}

// removePending forgets an id, if it is pending.
func (g *classicGroup) removePending(id string) {
	e, ok := g.pendingJoin[id]
	if !ok {
		return
	}
	delete(g.pendingJoin, id)
	g.m.touch(g.id)
	g.m.pendingBytes -= g.m.pending.Remove(e).(pendingMember).bytes()
	g.stopTimer(sessionTimer, id)
}

// pendingExpired stops waiting for an id. If the rebalance waited for nobody else it goes on.
// (Apache also ends the wait of an empty group for its first members then.) A group that is left
// with nothing goes at once. (Apache keeps it for up to offsets.retention.check.interval.ms.)
func (g *classicGroup) pendingExpired(id string) {
	g.removePending(id)
	g.maybeCompleteJoin()
	if len(g.m.offsets.keys(g.id)) == 0 && g.isUnused() {
		g.delete()
	}
}

func (g *classicGroup) isPending(id string) bool { return g.pendingJoin[id] != nil }
