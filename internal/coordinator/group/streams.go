package group

import (
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/coordinator/streams"
	"ottla/internal/observe/rebalance"
	"ottla/internal/protocol/records"
)

// A streamsGroup is an application of Kafka Streams whose tasks the coordinator assigns (KIP-1071).
type streamsGroup struct {
	modern
	record   records.StreamsGroupMetadataValue // the one that began the epoch
	epochMs  int64                             // when the epoch began
	topology *streams.Topology                 // nil until its record is there
	members  map[string]*streamsMember
	static   map[string]string        // member id by instance id
	target   map[string]streams.Tasks // what each member is to have
	// holders are the members that have a task in some role, or have not given it back yet.
	holders       map[streams.Task][]string
	topologyBytes int64 // see footprint.go

	// The rest is soft state.
	view          *streamsView                // see look
	progress      map[string]streams.Progress // by member
	toldWithEpoch map[string]bool             // by member; see mayHaveMissed
	endpoints     *endpoints                  // nil: to be found anew
	shutdownBy    string                      // the member that asked all to stop
	description   description
	creation      struct {
		task    *CreateTopics // under way, or nil
		failure string        // of the last one
		next    time.Time     // no other starts before
	}
}

// A streamsMember is a thread of an application. It never changes: a record makes another.
type streamsMember struct {
	id string
	records.StreamsGroupMemberMetadataValue
	holding
}

// A holding is how far a member is on its way to its target.
type holding struct {
	epoch, previousEpoch int32
	state                memberState
	assigned             streams.Tasks
	// revoking is what it is to give back. A task that it is to keep as a standby is in both.
	revoking streams.Tasks
	since    map[streams.Task]int32 // the epoch in which it got each of its active tasks
}

func newStreamsMember(id string) *streamsMember {
	return &streamsMember{id: id, holding: holding{previousEpoch: -1}}
}

// makeStreams makes a streams group in place of the group with that id, if there is one.
func (m *Machine) makeStreams(id string) *streamsGroup {
	m.forget(id)
	g := &streamsGroup{
		modern: m.newModern(id, timingKeys{"streams.", "group.streams.min.", "group.streams.max."}), record: *records.NewStreamsGroupMetadataValue(),
		members: map[string]*streamsMember{}, static: map[string]string{}, target: map[string]streams.Tasks{},
		holders: map[streams.Task][]string{}, progress: map[string]streams.Progress{}, toldWithEpoch: map[string]bool{},
	}
	m.active[id] = g
	return g
}

// findStreams returns a streams group, or says why there is none.
func (m *Machine) findStreams(id string) (*streamsGroup, *refusalError) {
	switch g := m.group(id).(type) {
	case *streamsGroup:
		return g, nil
	case nil:
		return nil, refuse(kerr.GroupIDNotFound, "Streams group %s not found.", id)
	}
	return nil, refuse(kerr.GroupIDNotFound, "Group %s is not a streams group.", id)
}

func (g *streamsGroup) status() Status {
	return Status{Type: "streams", ProtocolType: "streams", State: g.state(), Members: len(g.members), Rebalances: g.epoch}
}

// state returns the group's state as ListGroups prints it.
func (g *streamsGroup) state() string {
	switch {
	case len(g.members) == 0:
		return "Empty"
	case g.topology == nil || g.topology.Record.Epoch != g.record.ValidatedTopologyEpoch:
		return "NotReady"
	case g.epoch > g.assignmentEpoch:
		return "Assigning"
	}
	for _, mem := range g.members {
		if !mem.reconciled(g.assignmentEpoch) {
			return "Reconciling"
		}
	}
	return "Stable"
}

// sorted returns the ids of the members in order.
func (g *streamsGroup) sorted() []string { return slices.Sorted(maps.Keys(g.members)) }

func (g *streamsGroup) hasMembers() bool { return len(g.members) > 0 }

func (g *streamsGroup) isUnused() bool { return len(g.members) == 0 }

// retentionStart implements group, as for a consumer group.
func (g *streamsGroup) retentionStart() (sinceMs int64, ok bool) {
	if len(g.members) > 0 {
		return -1, true
	}
	return g.epochMs, true
}

func (g *streamsGroup) isSubscribed(topic string) bool {
	if len(g.members) == 0 || g.topology == nil {
		return len(g.members) > 0
	}
	_, ok := g.topology.Reader(topic)
	return ok
}

// checkOffsetCommit implements group. A member with an old epoch may commit for tasks that it has
// had since that epoch.
func (g *streamsGroup) checkOffsetCommit(req *kmsg.OffsetCommitRequest) *kerr.Error {
	mem := g.members[req.MemberID]
	switch {
	case req.Generation < 0 && len(g.members) == 0:
		return nil
	case mem == nil:
		return kerr.UnknownMemberID
	case req.Version < 9:
		return kerr.UnsupportedVersion
	case req.Generation == mem.epoch:
		return nil
	case req.Generation > mem.epoch || g.topology == nil:
		return kerr.StaleMemberEpoch
	}
	for _, t := range req.Topics {
		subtopology, read := g.topology.Reader(t.Topic)
		for _, p := range t.Partitions {
			since, active := mem.since[streams.Task{Subtopology: subtopology, Partition: p.Partition}]
			if !read || !active || req.Generation < since {
				return kerr.StaleMemberEpoch
			}
		}
	}
	return nil
}

func (g *streamsGroup) checkOffsetFetch(req *kmsg.OffsetFetchRequestGroup) *kerr.Error {
	switch {
	case req.MemberID == nil && req.MemberEpoch < 0:
		return nil
	case req.MemberID == nil || g.members[*req.MemberID] == nil:
		return kerr.UnknownMemberID
	case g.members[*req.MemberID].epoch != req.MemberEpoch:
		return kerr.StaleMemberEpoch
	}
	return nil
}

func (*streamsGroup) checkOffsetDelete() *kerr.Error { return nil }

// fire implements group: the wait for more members is over, or a member let a timeout pass.
func (g *streamsGroup) fire(t timer) {
	if t.kind == gatherTimer {
		g.updateEpoch(false)
		g.computeTarget()
	} else if g.members[t.member] != nil {
		g.fence(t.member, timeoutKind(t))
	}
}

func (g *streamsGroup) startTimers() {
	for _, id := range g.sorted() {
		g.setTimer(sessionTimer, id, g.timing().sessionTimeout)
		if mem := g.members[id]; len(mem.revoking) > 0 {
			g.setTimer(rebalanceTimer, id, ms(mem.RebalanceTimeoutMs))
		}
	}
}

func (g *streamsGroup) stopTimers() {
	g.stopTimer(gatherTimer, "")
	for id := range g.members {
		g.stopTimersOf(id)
	}
}

func (g *streamsGroup) stopTimersOf(member string) {
	g.stopTimer(sessionTimer, member)
	g.stopTimer(rebalanceTimer, member)
}

// fence takes a member out.
func (g *streamsGroup) fence(id string, why rebalance.Kind) {
	g.noteCause(why, g.asCause(g.members[id]), nil)
	g.deleteMember(id)
	g.nextEpoch(g.record)
	g.endShutdown()
	if len(g.members) == 0 {
		g.stopTimer(gatherTimer, "")
		g.writeTargetEpoch(0) // the next member need not wait for streams.assignment.interval.ms
	}
}

// endShutdown forgets the request to shut down once all members have left. Static members that are
// away count as gone: otherwise each would be told to stop as soon as it is back.
func (g *streamsGroup) endShutdown() {
	for _, mem := range g.members {
		if mem.epoch != leaveStaticEpoch {
			return
		}
	}
	g.shutdownBy = ""
}

// delete implements group. The internal topics stay: they hold the application's state.
func (g *streamsGroup) delete() {
	for _, id := range g.sorted() {
		g.deleteMember(id)
	}
	g.m.tombstone(&records.StreamsGroupTargetAssignmentMetadataKey{GroupID: g.id})
	g.m.tombstone(&records.StreamsGroupMetadataKey{GroupID: g.id})
	g.m.tombstone(&records.StreamsGroupTopologyKey{GroupID: g.id})
}
