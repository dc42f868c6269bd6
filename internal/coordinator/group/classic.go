package group

import (
	"container/list"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/coordinator/runner"
	"ottla/internal/protocol/records"
)

// A classicState is the state of a classic group. Dead, Kafka's fifth, is a group that is not
// there.
type classicState int8

const (
	stateEmpty classicState = iota
	statePreparingRebalance
	stateCompletingRebalance
	stateStable
)

// String returns the state as ListGroups and DescribeGroups print it.
func (s classicState) String() string {
	return [...]string{"Empty", "PreparingRebalance", "CompletingRebalance", "Stable"}[s]
}

// consumerProtocol is the protocol type of consumers. Kafka Connect's is "connect", schema
// registries' "sr".
const consumerProtocol = "consumer"

// A classicGroup is a group whose members assign the partitions: JoinGroup, then SyncGroup.
//
// Generation, protocol type, protocol, leader, members and assignments are durable as of the last
// GroupMetadata record. A rebalance changes them, and its end writes them.
type classicGroup struct {
	base
	state        classicState
	stateSince   int64   // ms; -1 in old records
	protocolType *string // nil: a simple group, which only has offsets
	protocol     *string // nil unless in a generation
	leader       *string // member id
	generation   int32
	// partitions is how many the subscribed topics had when the generation began or was loaded.
	partitions int32

	members map[string]*classicMember
	order   []*classicMember  // the same members, in the order in which they came
	static  map[string]string // member id by instance id
	// supported counts the members that support each protocol.
	supported map[string]int
	// lists counts the protocols of members by their topics.
	lists    map[topicList]int
	awaiting int // members whose JoinGroup waits for an answer
	// assignedBytes is the size of the assignments in the last record.
	assignedBytes int64

	// pendingJoin are the group's pending ids, each with its place in Machine.pending.
	pendingJoin map[string]*list.Element
	// pendingSync are members that know of this generation and have not sent SyncGroup. In
	// PreparingRebalance it holds only members that have an assignment and have not joined again.
	pendingSync map[string]struct{}

	// initial is set while the first rebalance of an empty group waits for more members.
	initial *initialRebalance
	// subscribed are the topics of all members. It is nil if they are no consumers, or if the
	// subscription of one cannot be read.
	subscribed map[string]struct{}
}

// An initialRebalance is the wait before the first generation of an empty group. It lasts
// group.initial.rebalance.delay.ms, and again as long as members come, up to the longest rebalance
// timeout.
type initialRebalance struct {
	delay, remaining time.Duration
	joined           bool // a member came since the last delay began
}

// A classicMember is a member of a classic group.
type classicMember struct {
	id                   string
	instanceID           *string
	clientID, clientHost string
	rebalanceTimeoutMs   int32
	sessionTimeoutMs     int32
	protocols            []classicProtocol // in its order of preference
	assignment           []byte

	join, sync *parked // its request that waits for an answer, or nil
	// fresh: the member has never been in a generation. It has no id to send heartbeats with, so
	// its session may end while its JoinGroup waits.
	fresh bool
}

// A parked request waits for its answer.
type parked struct {
	ticket  runner.Ticket
	version int16
}

// newMemberJoinTimeout is the session timeout of a new member while its JoinGroup waits. Nothing
// else tells that its client is gone. Source:
// GroupCoordinatorConfig.CLASSIC_GROUP_NEW_MEMBER_JOIN_TIMEOUT_MS.
const newMemberJoinTimeout = 5 * time.Minute

func (m *Machine) newClassicGroup(id string, sinceMs int64) *classicGroup {
	return &classicGroup{
		base: base{m: m, id: id}, stateSince: sinceMs, members: map[string]*classicMember{}, static: map[string]string{}, supported: map[string]int{},
		lists: map[topicList]int{}, pendingJoin: map[string]*list.Element{}, pendingSync: map[string]struct{}{},
	}
}

// classic returns a classic group, or nil.
func (m *Machine) classic(id string) *classicGroup {
	g, _ := m.group(id).(*classicGroup)
	return g
}

func (g *classicGroup) status() Status {
	s := Status{Type: "classic", State: g.state.String(), Members: len(g.members), Rebalances: g.generation}
	if g.protocolType != nil {
		s.ProtocolType = *g.protocolType
	}
	return s
}

func (g *classicGroup) hasMembers() bool { return g.state != stateEmpty }

func (g *classicGroup) isUnused() bool { return g.state == stateEmpty && len(g.pendingJoin) == 0 }

// delete implements group.
func (g *classicGroup) delete() { g.m.tombstone(&records.GroupMetadataKey{Group: g.id}) }

func (g *classicGroup) retentionStart() (sinceMs int64, ok bool) {
	switch {
	case g.protocolType == nil: // a simple group
		return -1, true
	case g.state == stateEmpty:
		return g.stateSince, true
	case g.state == stateStable && g.subscribed != nil:
		return -1, true
	}
	return 0, false
}

// startTimers implements group. A group that has become too large for group.max.size rebalances,
// so that the surplus leaves. So does a group without leader, which downgrade leaves behind: what
// the members of the new protocol had is still to be assigned.
func (g *classicGroup) startTimers() {
	for _, mem := range g.order {
		g.hear(mem)
	}
	if len(g.members) > g.m.settings.MaxSize || len(g.members) > 0 && g.leader == nil {
		g.noteOwnCause("it exceeds group.max.size, or has no leader after it became a classic group")
		g.prepareRebalance()
	}
}

func (g *classicGroup) stopTimers() {
	g.stopTimer(rebalanceTimer, "")
	g.stopTimer(syncTimer, "")
	for id := range g.members {
		g.stopTimer(sessionTimer, id)
	}
	for id := range g.pendingJoin {
		g.removePending(id)
	}
}

func (g *classicGroup) usesConsumerProtocol() bool {
	return g.protocolType != nil && *g.protocolType == consumerProtocol
}

func (g *classicGroup) isLeader(member string) bool { return g.leader != nil && *g.leader == member }

// allJoined reports whether the rebalance waits for nobody.
func (g *classicGroup) allJoined() bool {
	return len(g.members) == g.awaiting && len(g.pendingJoin) == 0
}

// rebalanceTimeout returns the longest of the members' timeouts.
func (g *classicGroup) rebalanceTimeout() time.Duration {
	var longest int32
	for _, mem := range g.order {
		longest = max(longest, mem.rebalanceTimeoutMs)
	}
	return ms(longest)
}

func (g *classicGroup) add(mem *classicMember) {
	if mem.instanceID != nil {
		g.static[*mem.instanceID] = mem.id
	}
	if g.leader == nil {
		g.leader = &mem.id
	}
	g.members[mem.id] = mem
	g.order = append(g.order, mem)
	g.count(mem, 1)
	if mem.join != nil {
		g.awaiting++
	}
}

// count adds n to the count of each protocol that a member supports, and its bytes n times.
func (g *classicGroup) count(mem *classicMember, n int) {
	g.m.touch(g.id)
	g.bytes += int64(n) * mem.bytes()
	for _, p := range mem.protocols {
		count(g.supported, p.name, n)
		had := g.lists[p.topics] > 0
		if count(g.lists, p.topics, n); had != (g.lists[p.topics] > 0) {
			g.bytes += int64(n) * p.topics.indexBytes()
		}
	}
}

// remove takes a member out of the group, if it is in it. Its requests and timers stay.
func (g *classicGroup) remove(id string) {
	if mem, ok := g.members[id]; ok {
		delete(g.members, id)
		g.order = slices.DeleteFunc(g.order, func(o *classicMember) bool { return o == mem })
		g.count(mem, -1)
		if mem.join != nil {
			g.awaiting--
		}
		if mem.instanceID != nil && g.static[*mem.instanceID] == id {
			delete(g.static, *mem.instanceID)
		}
	}
	if g.isLeader(id) {
		g.leader = nil
		if len(g.order) > 0 {
			g.leader = &g.order[0].id
		}
	}
	delete(g.pendingSync, id)
}

// replaceStatic gives the static member of an instance a new id and keeps all else. Requests that
// wait under the old id are fenced.
func (g *classicGroup) replaceStatic(old *classicMember, newID string) *classicMember {
	g.answerJoin(old, joinAnswer{code: kerr.FencedInstanceID.Code, member: old.id})
	g.answerSync(old, syncAnswer{code: kerr.FencedInstanceID.Code})
	mem := *old
	mem.id, mem.fresh = newID, false
	g.swap(old, &mem)
	return &mem
}

// swap puts a member in the place of another of the same instance. The JoinGroup of neither waits.
func (g *classicGroup) swap(old, mem *classicMember) {
	g.count(old, -1)
	g.count(mem, 1)
	delete(g.members, old.id)
	g.members[mem.id] = mem
	g.order[slices.Index(g.order, old)] = mem
	g.static[*mem.instanceID] = mem.id
	if g.isLeader(old.id) {
		g.leader = &mem.id
	}
}

// update takes over what a JoinGroup says of a member. The request waits for its answer as p.
func (g *classicGroup) update(mem *classicMember, req *kmsg.JoinGroupRequest, p *parked) {
	g.count(mem, -1)
	mem.protocols = protocolsOf(req)
	g.count(mem, 1)
	mem.rebalanceTimeoutMs, mem.sessionTimeoutMs = rebalanceTimeoutMs(req), req.SessionTimeoutMillis
	if mem.join == nil {
		g.awaiting++
	}
	mem.join = p
}

// validate returns the member that a request speaks for, or why there is none (KIP-345).
func (g *classicGroup) validate(member string, instance *string) (*classicMember, *kerr.Error) {
	if instance != nil {
		switch id, ok := g.static[*instance]; {
		case !ok:
			return nil, kerr.UnknownMemberID
		case id != member:
			return nil, kerr.FencedInstanceID
		}
	}
	mem, ok := g.members[member]
	if !ok {
		return nil, kerr.UnknownMemberID
	}
	return mem, nil
}

// supports reports whether a member with these protocols can be in the group with the others.
func (g *classicGroup) supports(protocolType string, protocols []kmsg.JoinGroupRequestProtocol) bool {
	if g.state == stateEmpty {
		return protocolType != "" && len(protocols) > 0
	}
	return g.protocolType != nil && *g.protocolType == protocolType &&
		slices.ContainsFunc(protocols, func(p kmsg.JoinGroupRequestProtocol) bool { return g.supported[p.Name] == len(g.members) })
}

// selectProtocol returns the protocol with the most votes. Each member votes for the first of its
// protocols that all members support. Of two with equal votes the one that had them first wins.
// There must be members.
func (g *classicGroup) selectProtocol() string {
	votes := map[string]int{}
	best := ""
	for _, mem := range g.order {
		for _, p := range mem.protocols {
			if g.supported[p.name] == len(g.members) {
				if votes[p.name]++; votes[p.name] > votes[best] {
					best = p.name
				}
				break
			}
		}
	}
	return best
}

// protocol returns one of the member's protocols, and whether the member has it.
func (mem *classicMember) protocol(name string) (classicProtocol, bool) {
	for _, p := range mem.protocols {
		if p.name == name {
			return p, true
		}
	}
	return classicProtocol{}, false
}

// metadata returns a copy of the member's metadata for a protocol, or nil.
func (mem *classicMember) metadata(protocol string) []byte {
	if p, ok := mem.protocol(protocol); ok {
		return p.metadata()
	}
	return nil
}

// waits reports whether the member is silent because the group has not answered it. A fresh member
// must answer in time all the same.
func (mem *classicMember) waits() bool { return !mem.fresh && (mem.join != nil || mem.sync != nil) }

// rebalanceTimeoutMs returns a member's rebalance timeout. Version 0 has only the session timeout.
func rebalanceTimeoutMs(req *kmsg.JoinGroupRequest) int32 {
	if req.Version == 0 {
		return req.SessionTimeoutMillis
	}
	return req.RebalanceTimeoutMillis
}

// becomes moves the group to another state.
func (g *classicGroup) becomes(s classicState, nowMs int64) { g.state, g.stateSince = s, nowMs }

// findSubscribed sets subscribed from the metadata of the members.
func (g *classicGroup) findSubscribed() {
	g.subscribed = nil
	if !g.usesConsumerProtocol() {
		return
	}
	topics, seen := map[string]struct{}{}, map[topicList]bool{}
	for _, mem := range g.order {
		if g.protocol == nil {
			return
		}
		p, ok := mem.protocol(*g.protocol)
		if !ok || p.topics.encoded() == "" {
			return
		}
		if !seen[p.topics] {
			seen[p.topics] = true
			for name := range p.topics.names() {
				topics[name] = struct{}{}
			}
		}
	}
	g.subscribed = topics
	g.partitions = g.countPartitions()
}

// countPartitions returns how many partitions the subscribed topics have now.
func (g *classicGroup) countPartitions() (n int32) {
	for topic := range g.subscribed {
		n += g.m.partitionCount(topic)
	}
	return n
}

// isSubscribed implements group. If the topics are unknown, a consumer may be reading any.
func (g *classicGroup) isSubscribed(topic string) bool {
	if g.subscribed == nil {
		return g.usesConsumerProtocol()
	}
	_, ok := g.subscribed[topic]
	return ok
}
