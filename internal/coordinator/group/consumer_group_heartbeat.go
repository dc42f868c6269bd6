package group

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/topicpartition"
	"ottla/internal/coordinator/pattern"
	"ottla/internal/observe/rebalance"
)

// A refusalError is an error code with a message for the client.
type refusalError struct {
	code    *kerr.Error
	message string
}

func refuse(code *kerr.Error, format string, args ...any) *refusalError {
	return &refusalError{code, fmt.Sprintf(format, args...)}
}

// wire returns the code and the message for an answer: 0 and nil if e is nil.
func (e *refusalError) wire() (code int16, message *string) {
	if e == nil {
		return 0, nil
	}
	return e.code.Code, &e.message
}

// consumerGroupHeartbeat is the only request of a member with the new protocol (KIP-848). It
// joins, changes its subscription, says what it owns, and leaves. The answer says what it should
// own.
func (m *Machine) consumerGroupHeartbeat(op Op, req *kmsg.ConsumerGroupHeartbeatRequest) *kmsg.ConsumerGroupHeartbeatResponse {
	resp := req.ResponseKind().(*kmsg.ConsumerGroupHeartbeatResponse)
	err := m.checkConsumerHeartbeat(req)
	if err == nil && req.MemberEpoch < 0 {
		err = m.leaveConsumer(req, resp)
	} else if err == nil {
		err = m.heartbeatConsumer(op, req, resp)
	}
	if err != nil {
		*resp = *req.ResponseKind().(*kmsg.ConsumerGroupHeartbeatResponse)
		resp.ErrorCode, resp.ErrorMessage = err.wire()
	}
	return resp
}

// checkConsumerHeartbeat refuses requests that are wrong for any group, and what no record could
// hold. Source: throwIfConsumerGroupHeartbeatRequestIsInvalid.
//
// A member at epoch 0 without rebalance timeout is told that it is no member, and joins. (Apache
// answers INVALID_REQUEST, which ends a client for good. librdkafka sends this if it unsubscribes
// and subscribes while it looks up the topics of an assignment.)
func (m *Machine) checkConsumerHeartbeat(req *kmsg.ConsumerGroupHeartbeatRequest) *refusalError {
	member := &req.MemberID
	if req.Version == 0 && req.MemberEpoch == 0 {
		member = nil // the coordinator makes an id
	}
	if err := checkIDs(req.Group, member, req.InstanceID, req.RackID); err != nil {
		return err
	}
	switch {
	case req.MemberEpoch < leaveStaticEpoch:
		return invalidRequest("MemberEpoch is invalid.")
	case req.MemberEpoch == leaveStaticEpoch && req.InstanceID == nil:
		return invalidRequest("InstanceId can't be null.")
	}
	if req.MemberEpoch == 0 {
		switch {
		case req.RebalanceTimeoutMillis == -1:
			return refuse(kerr.UnknownMemberID, "RebalanceTimeoutMs must be provided in first request.")
		case req.Topics == nil || len(req.Topics) > 0:
			return invalidRequest("TopicPartitions must be empty when (re-)joining.")
		case req.SubscribedTopicNames == nil && req.SubscribedTopicRegex == nil:
			return invalidRequest("Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when (re-)joining.")
		}
	}
	if a := req.ServerAssignor; a != nil && !slices.Contains(m.settings.ConsumerAssignors, *a) {
		return refuse(kerr.UnsupportedAssignor, "ServerAssignor %s is not supported. Supported assignors: %s.", *a, strings.Join(m.settings.ConsumerAssignors, ", "))
	}
	return m.checkSubscriptionSize(req.SubscribedTopicNames, req.SubscribedTopicRegex)
}

// checkRegex refuses a regular expression that is invalid or too large. It does not try one that a
// member has already.
func (m *Machine) checkRegex(req *kmsg.ConsumerGroupHeartbeatRequest) *refusalError {
	re := req.SubscribedTopicRegex
	if re == nil || *re == "" {
		return nil
	}
	if g := m.consumer(req.Group); g != nil && g.tally.regexes[*re] > 0 {
		return nil
	}
	if _, err := pattern.Compile(*re, m.settings.RegexMaxSteps); err != nil {
		return refuse(kerr.InvalidRegularExpression, "SubscribedTopicRegex `%s` is not a valid regular expression: %v.", *re, err)
	}
	return nil
}

// checkSubscriptionSize refuses a subscription that no record could hold. (Apache accepts it, and
// fails when it writes the member.)
func (m *Machine) checkSubscriptionSize(topics []string, regex *string) *refusalError {
	size := 0
	for _, s := range topics {
		size += len(s) + 3
	}
	if regex != nil {
		size += len(*regex)
	}
	if size > m.settings.MaxRecordBytes {
		return refuse(kerr.InvalidRequest, "The subscription takes %d bytes, and a record of __consumer_offsets holds %d; subscribe to fewer topics or by a regular expression.", size, m.settings.MaxRecordBytes)
	}
	return nil
}

func (m *Machine) heartbeatConsumer(op Op, req *kmsg.ConsumerGroupHeartbeatRequest, resp *kmsg.ConsumerGroupHeartbeatResponse) *refusalError {
	if err := m.checkConsumerMember(req); err != nil {
		return err
	}
	if !m.writable {
		return m.consumer(req.Group).keepAlive(req, resp)
	}
	if err := m.checkRegex(req); err != nil {
		return err
	}
	if err := m.admitConsumer(req); err != nil {
		return err
	}
	g := m.consumerToJoin(req.Group)
	id := req.MemberID
	if id == "" {
		id = m.newID().String()
	}
	owns := ownedBy(req.Topics)
	before := g.memberFor(id, req.InstanceID)
	next := *before
	next.clientID, next.clientHost, next.classic = op.ClientID, op.ClientHost, nil
	next.takeOver(req)
	changed := g.updateMember(before, &next, op, nil)
	g.computeTarget()
	g.reconcile(id, owns, changed)
	now := g.members[id]
	g.stopTimer(joinTimer, id)
	g.stopTimer(syncTimer, id)
	g.hear(now)

	resp.MemberID, resp.MemberEpoch = &id, now.epoch
	resp.HeartbeatIntervalMillis = int32(g.timing().heartbeatInterval.Milliseconds())
	full := req.MemberEpoch == 0 || req.RebalanceTimeoutMillis != -1 && (req.SubscribedTopicNames != nil || req.SubscribedTopicRegex != nil) && req.Topics != nil
	if full || !now.assigned.samePartitions(before.assigned) {
		resp.Assignment = responseAssignment(now.assigned.assignment())
	}
	return nil
}

// keepAlive answers a member while the log takes no records. If it says something new, it is to say
// that again.
func (g *consumerGroup) keepAlive(req *kmsg.ConsumerGroupHeartbeatRequest, resp *kmsg.ConsumerGroupHeartbeatResponse) *refusalError {
	mem := g.members[req.MemberID]
	g.hear(mem)
	if req.MemberEpoch != mem.epoch || req.Topics != nil || req.SubscribedTopicNames != nil || req.SubscribedTopicRegex != nil {
		return unwritable()
	}
	resp.MemberID, resp.MemberEpoch = &mem.id, mem.epoch
	resp.HeartbeatIntervalMillis = int32(g.timing().heartbeatInterval.Milliseconds())
	return nil
}

// takeOver changes what a heartbeat says of the member. What it leaves out stays.
func (mem *consumerMember) takeOver(req *kmsg.ConsumerGroupHeartbeatRequest) {
	if req.InstanceID != nil {
		mem.instanceID = req.InstanceID
	}
	if req.RackID != nil {
		mem.rackID = req.RackID
	}
	if req.RebalanceTimeoutMillis != -1 {
		mem.rebalanceTimeoutMs = req.RebalanceTimeoutMillis
	}
	if req.ServerAssignor != nil {
		mem.assignor = req.ServerAssignor
	}
	if req.SubscribedTopicNames != nil {
		mem.topics = distinct(req.SubscribedTopicNames)
	}
	if req.SubscribedTopicRegex != nil {
		mem.regex = *req.SubscribedTopicRegex
	}
}

// distinct returns a copy of the values in order, each once.
func distinct[T cmp.Ordered](values []T) []T {
	values = slices.Clone(values)
	slices.Sort(values)
	return slices.Compact(values)
}

// checkConsumerMember refuses a member that the group does not take as it is. It changes nothing.
func (m *Machine) checkConsumerMember(req *kmsg.ConsumerGroupHeartbeatRequest) *refusalError {
	joins := req.MemberEpoch == 0
	switch g := m.group(req.Group).(type) {
	case *consumerGroup:
		return g.checkMember(req, joins)
	case *classicGroup:
		return g.checkUpgrade(req, joins)
	case nil:
		if joins {
			return nil
		}
		return refuse(kerr.GroupIDNotFound, "Consumer group %s not found.", req.Group)
	}
	return refuse(kerr.GroupIDNotFound, "Group %s is not a consumer group.", req.Group)
}

func (g *consumerGroup) checkMember(req *kmsg.ConsumerGroupHeartbeatRequest, joins bool) *refusalError {
	if g.isFull(req.MemberID, req.InstanceID) {
		return g.m.tooManyMembers()
	}
	if req.InstanceID != nil {
		return g.checkStaticMember(req, joins)
	}
	mem := g.members[req.MemberID]
	switch {
	case mem != nil:
		return mem.checkEpoch(req)
	case joins:
		return nil
	}
	return unknownMember(req.Group, req.MemberID)
}

// checkStaticMember checks a member with an instance id. One that joins again under its own member
// id did not get the answer. (Apache takes it for another member, and refuses it for good.)
func (g *consumerGroup) checkStaticMember(req *kmsg.ConsumerGroupHeartbeatRequest, joins bool) *refusalError {
	holder := g.members[g.static[*req.InstanceID]]
	switch {
	case joins && (holder == nil || holder.id == req.MemberID || holder.classic != nil || holder.epoch == leaveStaticEpoch):
		return nil
	case joins:
		return unreleasedInstance(req.MemberID, *req.InstanceID, holder.id)
	}
	if err := checkInstance(req.MemberID, *req.InstanceID, g.static[*req.InstanceID]); err != nil {
		return err
	}
	return holder.checkEpoch(req)
}

// isFull reports whether group.consumer.max.size leaves no room for a member. One that is in the
// group already, or takes over from another, needs none.
func (g *consumerGroup) isFull(id string, instance *string) bool {
	if instance != nil {
		if _, ok := g.static[*instance]; ok {
			return false
		}
	}
	return g.members[id] == nil && len(g.members) >= g.m.settings.ConsumerMaxSize
}

func (m *Machine) tooManyMembers() *refusalError {
	return refuse(kerr.GroupMaxSizeReached, "The consumer group has reached its maximum capacity of %d members.", m.settings.ConsumerMaxSize)
}

// checkEpoch fences a member that is not in the epoch that the coordinator knows. A member that
// did not get the last answer passes, if it owns nothing but what is assigned to it.
func (mem *consumerMember) checkEpoch(req *kmsg.ConsumerGroupHeartbeatRequest) *refusalError {
	switch {
	case (mem.state < memberStable || mem.state > memberUnreleased) && (req.Topics == nil || len(req.Topics) > 0):
		return refuse(kerr.FencedMemberEpoch, "The consumer group member is in a state (%d) that this coordinator does not know. "+
			"The member must abandon all its partitions and rejoin.", mem.state)
	case req.MemberEpoch == 0, req.MemberEpoch == mem.epoch:
		return nil
	case req.MemberEpoch < mem.epoch && req.MemberEpoch == mem.previousEpoch && mem.ownsAll(req.Topics):
		return nil
	}
	return fencedEpoch("consumer", req.MemberEpoch, mem.epoch)
}

// ownsAll reports whether all partitions are assigned to the member that it says it owns. It is
// false if the member does not say.
func (mem *consumerMember) ownsAll(topics []kmsg.ConsumerGroupHeartbeatRequestTopic) bool {
	for _, t := range topics {
		for _, p := range t.Partitions {
			if _, ok := mem.assigned[topicpartition.ByID{TopicID: t.TopicID, Partition: p}]; !ok {
				return false
			}
		}
	}
	return topics != nil
}

// ownedBy returns what a member says that it owns; nil if it does not say.
func ownedBy(topics []kmsg.ConsumerGroupHeartbeatRequestTopic) *assignment {
	if topics == nil {
		return nil
	}
	a := assignment{}
	for _, t := range topics {
		a[t.TopicID] = append(a[t.TopicID], t.Partitions...)
	}
	for _, partitions := range a {
		slices.Sort(partitions)
	}
	return &a
}

// memberFor returns the member with an id, or a new one that is not in the group yet. A static
// member that comes with a new id takes over from the old one.
func (g *consumerGroup) memberFor(id string, instance *string) *consumerMember {
	if mem := g.members[id]; mem != nil {
		return mem
	}
	if instance != nil {
		if old := g.members[g.static[*instance]]; old != nil {
			return g.replaceStatic(old, id)
		}
	}
	return &consumerMember{id: id, previousEpoch: -1}
}

// replaceStatic moves all that a static member has to its new id.
func (g *consumerGroup) replaceStatic(old *consumerMember, id string) *consumerMember {
	target := g.target[old.id]
	next := *old
	next.id, next.epoch, next.previousEpoch = id, 0, 0
	g.stopTimersOf(old.id)
	g.deleteMember(old.id)
	g.writeMember(&next)
	g.writeTarget(id, target)
	g.writeCurrent(&next)
	return g.members[id]
}

// updateMember writes what is new about a member. It begins a new epoch of the group if the
// subscription or the topics call for a new target. It reports whether the subscription changed.
// reason is that of a member with the classic protocol.
func (g *consumerGroup) updateMember(before, next *consumerMember, op Op, reason *string) (changed bool) {
	assignor, isNew := g.assignorName(), g.members[next.id] == nil
	if isNew || !next.sameSubscription(before) {
		g.writeMember(next)
	}
	changed = !slices.Equal(before.topics, next.topics)
	newEpoch := changed || g.assignorName() != assignor
	if before.regex != next.regex {
		changed, newEpoch = true, newEpoch || next.regex == "" || g.regexes[next.regex] != nil
		g.forgetRegex(before.regex)
	}
	later := ""
	if len(next.topics) > 0 && !slices.Equal(before.topics, next.topics) {
		later = next.regex
	}
	if g.resolveRegexes(op, later) {
		newEpoch = true
	}
	if !newEpoch && (changed || g.seen != g.m.imageSeq) {
		g.seen = g.m.imageSeq
		newEpoch = g.m.hashTopics(g.topics()) != g.metadataHash
	}
	switch {
	case changed || isNew && newEpoch: // also if the epoch waits for the match of an expression
		g.noteCause(joinOrChange(isNew), g.asCause(next), reason)
	case g.assignorName() != assignor:
		g.noteOwnCause("most of its members prefer another assignor")
	case newEpoch:
		g.noteTopicsChanged()
	}
	if newEpoch {
		g.nextEpoch()
	}
	return changed
}

// sameSubscription reports whether the records of two members say the same, apart from the member
// id.
func (mem *consumerMember) sameSubscription(o *consumerMember) bool {
	classic := func(a, b *classicSide) bool {
		return a == b || a != nil && b != nil && a.sessionTimeoutMs == b.sessionTimeoutMs && slices.Equal(a.protocols, b.protocols)
	}
	return same(mem.instanceID, o.instanceID) && same(mem.rackID, o.rackID) && mem.clientID == o.clientID && mem.clientHost == o.clientHost &&
		slices.Equal(mem.topics, o.topics) && mem.regex == o.regex && mem.rebalanceTimeoutMs == o.rebalanceTimeoutMs &&
		same(mem.assignor, o.assignor) && classic(mem.classic, o.classic)
}

// leaveConsumer takes a member out. It keeps the place of a static member that will be back.
func (m *Machine) leaveConsumer(req *kmsg.ConsumerGroupHeartbeatRequest, resp *kmsg.ConsumerGroupHeartbeatResponse) *refusalError {
	g := m.consumer(req.Group)
	if g == nil {
		return refuse(kerr.GroupIDNotFound, "Group %s not found.", req.Group)
	}
	mem := g.members[req.MemberID]
	if req.InstanceID != nil {
		if err := checkInstance(req.MemberID, *req.InstanceID, g.static[*req.InstanceID]); err != nil {
			return err
		}
	}
	if mem == nil {
		return unknownMember(req.Group, req.MemberID)
	}
	resp.MemberID, resp.MemberEpoch = &mem.id, req.MemberEpoch
	if req.MemberEpoch == leaveEpoch {
		g.noteCause(rebalance.Left, g.asCause(mem), nil)
		g.fence(mem)
		return nil
	}
	next := *mem
	next.epoch, next.assigned, next.revoking = leaveStaticEpoch, mem.assigned.as(0), nil
	g.stopTimer(rebalanceTimer, mem.id)
	g.writeCurrent(&next)
	return nil
}

func responseAssignment(a assignment) *kmsg.ConsumerGroupHeartbeatResponseAssignment {
	out := kmsg.NewConsumerGroupHeartbeatResponseAssignment()
	out.Topics = []kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{}
	for _, t := range a.topics() {
		out.Topics = append(out.Topics, kmsg.ConsumerGroupHeartbeatResponseAssignmentTopic{TopicID: t, Partitions: a[t]})
	}
	return &out
}
