package group

import (
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/topicpartition"
	"ottla/internal/protocol/records"
)

// A consumerGroup is a group whose partitions the coordinator assigns (KIP-848). All of it is
// durable but matching and later.
type consumerGroup struct {
	modern
	epochMs int64 // when the epoch began
	members map[string]*consumerMember
	tally   tally                  // of members
	static  map[string]string      // member id by instance id
	target  map[string]assignment  // what each member is to have
	regexes map[string]*regexMatch // by regular expression
	// owner is the member that has a partition or has not given it back yet. No other may get it.
	owner map[topicpartition.ByID]string

	matching *MatchTopics // the task to match regexes that is under way, or nil
	later    Matched      // see resolveRegexes
	// old: the log has a ConsumerGroupPartitionMetadata record of a coordinator before Kafka 4.1.
	// It is to be deleted.
	old bool
}

// A regexMatch is what a regular expression of some members matches.
type regexMatch struct {
	topics []string // sorted
	atMs   int64
	offset int64 // of the metadata that it was matched against
}

// A consumerMember is a member of a consumer group. It never changes: a record makes another.
type consumerMember struct {
	id                   string
	instanceID, rackID   *string
	clientID, clientHost string
	topics               []string // subscribed to by name, sorted
	regex                string   // empty: none
	rebalanceTimeoutMs   int32
	assignor             *string
	classic              *classicSide // nil unless the member speaks the classic protocol

	epoch, previousEpoch int32
	state                memberState
	assigned             owned
	revoking             owned // what it is to give back
}

// A classicSide is what more is known of a member that speaks the classic protocol.
type classicSide struct {
	sessionTimeoutMs int32
	protocols        []classicProtocol
}

// A memberState says how far a member is on its way to its target. Records hold the number.
// Source: Kafka's MemberState.
type memberState int8

const (
	memberStable     memberState = 0
	memberUnrevoked  memberState = 1 // it has to give partitions back first
	memberUnreleased memberState = 2 // it waits for partitions that other members have
)

// The member epochs with which a member leaves.
const (
	leaveEpoch       int32 = -1
	leaveStaticEpoch int32 = -2 // it will be back
)

var consumerTiming = timingKeys{"consumer.", "group.consumer.min.", "group.consumer.max."}

// makeConsumer makes a consumer group in place of the group with that id, if there is one.
func (m *Machine) makeConsumer(id string) *consumerGroup {
	m.forget(id)
	g := m.newConsumerGroup(id)
	m.active[id] = g
	return g
}

func (m *Machine) newConsumerGroup(id string) *consumerGroup {
	return &consumerGroup{
		modern: m.newModern(id, consumerTiming), members: map[string]*consumerMember{}, tally: newTally(),
		static: map[string]string{}, target: map[string]assignment{}, regexes: map[string]*regexMatch{}, owner: map[topicpartition.ByID]string{},
	}
}

// consumer returns a consumer group, or nil.
func (m *Machine) consumer(id string) *consumerGroup {
	g, _ := m.group(id).(*consumerGroup)
	return g
}

func (g *consumerGroup) status() Status {
	return Status{Type: "consumer", ProtocolType: consumerProtocol, State: g.state(), Members: len(g.members), Rebalances: g.epoch}
}

// state returns the group's state as ListGroups prints it.
func (g *consumerGroup) state() string {
	switch {
	case len(g.members) == 0:
		return "Empty"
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

func (g *consumerGroup) hasMembers() bool { return len(g.members) > 0 }

func (g *consumerGroup) isUnused() bool { return len(g.members) == 0 }

// retentionStart implements group. An empty group is in the epoch that began when its last member
// left. (Apache counts from each commit. So a group that has read all there was for a week loses
// its offsets when its members restart.)
func (g *consumerGroup) retentionStart() (sinceMs int64, ok bool) {
	if len(g.members) > 0 {
		return -1, true
	}
	return g.epochMs, true
}

// reconciled reports whether a member has its target of an epoch.
func (mem *consumerMember) reconciled(epoch int32) bool {
	return mem.state == memberStable && mem.epoch == epoch
}

// sorted returns the ids of the members in order.
func (g *consumerGroup) sorted() []string { return slices.Sorted(maps.Keys(g.members)) }

// topicsOf returns the topics that a member subscribes to, by name or by its expression, sorted.
func (g *consumerGroup) topicsOf(mem *consumerMember) []string {
	r := g.regexes[mem.regex]
	switch {
	case r == nil:
		return mem.topics
	case len(mem.topics) == 0:
		return r.topics
	}
	all := slices.Concat(mem.topics, r.topics)
	slices.Sort(all)
	return slices.Compact(all)
}

// stale returns the error for a request with an old epoch, in the protocol that the member speaks.
func (mem *consumerMember) stale() *kerr.Error {
	if mem.classic != nil {
		return kerr.IllegalGeneration
	}
	return kerr.StaleMemberEpoch
}

// hear notes a sign of life of a member: its session starts again.
func (g *consumerGroup) hear(mem *consumerMember) {
	g.setTimer(sessionTimer, mem.id, g.sessionTimeoutOf(mem))
}

func (g *consumerGroup) sessionTimeoutOf(mem *consumerMember) time.Duration {
	if mem.classic != nil {
		return ms(mem.classic.sessionTimeoutMs)
	}
	return g.timing().sessionTimeout
}

// fire implements group: a member let a timeout pass, and is out.
func (g *consumerGroup) fire(t timer) {
	if mem := g.members[t.member]; mem != nil {
		g.noteCause(timeoutKind(t), g.asCause(mem), nil)
		g.fence(mem)
	}
}

// startTimers implements group. A member with the classic protocol keeps its own session timeout.
// (Apache gives it the group's until its next sign of life.)
func (g *consumerGroup) startTimers() {
	for _, id := range g.sorted() {
		mem := g.members[id]
		g.hear(mem)
		if mem.classic == nil && mem.state == memberUnrevoked {
			g.setTimer(rebalanceTimer, id, ms(mem.rebalanceTimeoutMs))
		}
	}
}

func (g *consumerGroup) stopTimers() {
	for id := range g.members {
		g.stopTimersOf(id)
	}
}

func (g *consumerGroup) stopTimersOf(member string) {
	for _, kind := range []timerKind{sessionTimer, rebalanceTimer, joinTimer, syncTimer} {
		g.stopTimer(kind, member)
	}
}

// fence takes members out. If only members with the classic protocol are left, the group may
// become classic.
func (g *consumerGroup) fence(members ...*consumerMember) {
	for _, mem := range members {
		g.removeMember(mem)
	}
	if g.downgrades() {
		g.downgrade()
		return
	}
	g.nextEpoch()
	if len(g.members) == 0 { // the next member need not wait for consumer.assignment.interval.ms
		g.writeTargetEpoch(g.epoch, 0)
	}
}

// removeMember deletes a member, and its regular expression if no other member has it.
func (g *consumerGroup) removeMember(mem *consumerMember) {
	g.stopTimersOf(mem.id)
	g.deleteMember(mem.id)
	g.forgetRegex(mem.regex)
}

// nextEpoch begins a new epoch of the group. Its target is computed later.
func (g *consumerGroup) nextEpoch() {
	g.seen = g.m.imageSeq
	g.writeEpoch(g.epoch + 1)
	g.forgetOld()
}

// forgetOld deletes the record of the subscribed topics that old coordinators wrote. A broker that
// reads it makes a group of it.
func (g *consumerGroup) forgetOld() {
	if g.old {
		g.m.tombstone(&records.ConsumerGroupPartitionMetadataKey{GroupID: g.id})
	}
}

// delete implements group. The group's own record goes last.
func (g *consumerGroup) delete() {
	for _, id := range g.sorted() {
		g.removeMember(g.members[id])
	}
	for _, re := range slices.Sorted(maps.Keys(g.regexes)) {
		g.m.tombstone(&records.ConsumerGroupRegularExpressionKey{GroupID: g.id, RegularExpression: re})
	}
	g.m.tombstone(&records.ConsumerGroupTargetAssignmentMetadataKey{GroupID: g.id})
	g.forgetOld()
	g.m.tombstone(&records.ConsumerGroupMetadataKey{GroupID: g.id})
}
