package group

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/observe/rebalance"
	"ottla/internal/protocol/records"
)

// A shareGroup is a group whose members read partitions together (KIP-932). So no member has to
// give a partition back before another gets it. The group commits no offsets: share coordinators
// keep how far it is, see share_state.go. All of it is durable but changing.
type shareGroup struct {
	modern
	members       map[string]*shareMember
	subscribers   map[string]int        // how many members subscribe to a topic, by name; never 0
	target        map[string]assignment // what each member is to have
	topics        sharedTopics
	subscriptions subscriptions     // as they were at first; see share_subscriptions.go
	changing      *ChangeShareState // the task that is under way, or nil
}

// A shareMember is a member of a share group.
type shareMember struct {
	records.ShareGroupMemberMetadataValue // what it says of itself; the topics are sorted

	epoch, previousEpoch int32
	assigned             assignment
}

var shareTiming = timingKeys{"share.", "group.share.min.", "group.share.max."}

// makeShare returns the share group with an id. If there is none it makes one, in place of a group
// of another type.
func (m *Machine) makeShare(id string) *shareGroup {
	if g, ok := m.group(id).(*shareGroup); ok {
		return g
	}
	m.forget(id)
	g := &shareGroup{
		modern: m.newModern(id, shareTiming), members: map[string]*shareMember{}, subscribers: map[string]int{},
		target: map[string]assignment{}, topics: sharedTopics{},
	}
	m.active[id] = g
	return g
}

// findShare returns a share group, or why there is none. With create it makes one if the id is
// free; the caller then has to write its epoch.
func (m *Machine) findShare(id string, create bool) (*shareGroup, *refusalError) {
	switch g := m.group(id).(type) {
	case *shareGroup:
		return g, nil
	case nil:
		if create {
			return m.makeShare(id), nil
		}
		return nil, refuse(kerr.GroupIDNotFound, "Group %s not found.", id)
	}
	return nil, refuse(kerr.GroupIDNotFound, "Group %s is not a share group.", id)
}

// isShare reports whether g is a share group. Such a group never gives way to one of another type,
// not even when it is empty, as its progress would be lost.
func isShare(g group) bool {
	_, ok := g.(*shareGroup)
	return ok
}

func (g *shareGroup) status() Status {
	s := Status{Type: "share", ProtocolType: "share", State: "Empty", Members: len(g.members), Rebalances: g.epoch}
	if g.hasMembers() {
		s.State = "Stable"
	}
	return s
}

func (g *shareGroup) hasMembers() bool { return len(g.members) > 0 }

// isUnused implements group. A share group does not expire.
func (g *shareGroup) isUnused() bool { return false }

func (g *shareGroup) retentionStart() (sinceMs int64, ok bool) { return -1, false }

func (g *shareGroup) isSubscribed(topic string) bool { return g.subscribers[topic] > 0 }

func (g *shareGroup) checkOffsetCommit(*kmsg.OffsetCommitRequest) *kerr.Error {
	return kerr.GroupIDNotFound
}

func (g *shareGroup) checkOffsetFetch(*kmsg.OffsetFetchRequestGroup) *kerr.Error {
	return kerr.GroupIDNotFound
}

func (g *shareGroup) checkOffsetDelete() *kerr.Error { return kerr.GroupIDNotFound }

// sorted returns the ids of the members in order.
func (g *shareGroup) sorted() []string { return slices.Sorted(maps.Keys(g.members)) }

// subscribed returns the names of the topics to which members subscribe, in order.
func (g *shareGroup) subscribed() []string { return slices.Sorted(maps.Keys(g.subscribers)) }

// hear notes a sign of life of a member: its session starts again.
func (g *shareGroup) hear(member string) {
	g.setTimer(sessionTimer, member, g.timing().sessionTimeout)
}

func (g *shareGroup) startTimers() {
	for _, id := range g.sorted() {
		g.hear(id)
	}
}

func (g *shareGroup) stopTimers() {
	for id := range g.members {
		g.stopTimer(sessionTimer, id)
	}
}

// fire implements group: the session of a member is over.
func (g *shareGroup) fire(t timer) { g.fence(t.member, rebalance.SessionTimeout) }

// fence takes a member out. Apache's replay insists on this order of tombstones.
func (g *shareGroup) fence(member string, why rebalance.Kind) {
	g.noteCause(why, g.asCause(member), nil)
	g.stopTimer(sessionTimer, member)
	g.m.tombstone(&records.ShareGroupCurrentMemberAssignmentKey{GroupID: g.id, MemberID: member})
	g.m.tombstone(&records.ShareGroupTargetAssignmentMemberKey{GroupID: g.id, MemberID: member})
	g.m.tombstone(&records.ShareGroupMemberMetadataKey{GroupID: g.id, MemberID: member})
	g.nextEpoch()
	if !g.hasMembers() { // the next member need not wait for share.assignment.interval.ms
		g.writeTargetEpoch(0)
	}
}

// delete implements group. The group has no members, and its share-partitions are deleted.
func (g *shareGroup) delete() {
	g.m.tombstone(&records.ShareGroupTargetAssignmentMetadataKey{GroupID: g.id})
	g.m.tombstone(&records.ShareGroupStatePartitionMetadataKey{GroupID: g.id})
	g.writeTombstone()
}
