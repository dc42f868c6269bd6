package group

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/topicpartition"
)

// A group can change its type while members are in it (KIP-848). The first member with the new
// protocol makes it a consumer group. Members with the classic protocol stay in it, see
// consumer_classic.go. When the last member with the new protocol has gone, the group becomes
// classic again. An empty group gives way to a new one of either type.

// checkUpgrade returns why a member with the new protocol may not join a classic group, or nil.
func (g *classicGroup) checkUpgrade(req *kmsg.ConsumerGroupHeartbeatRequest, joins bool) *refusalError {
	if joins && len(g.members) == 0 {
		return nil
	}
	if !joins {
		return refuse(kerr.GroupIDNotFound, "Group %s is not a consumer group.", req.Group)
	}
	if why := g.hindersUpgrade(); why != "" {
		return refuse(kerr.GroupIDNotFound, "Cannot upgrade classic group %s to consumer group because %s.", req.Group, why)
	}
	if g.members[req.MemberID] == nil && len(g.members) >= g.m.settings.ConsumerMaxSize && (req.InstanceID == nil || g.static[*req.InstanceID] == "") {
		return g.m.tooManyMembers()
	}
	return nil
}

// hindersUpgrade returns why a group has to stay classic. It is empty if nothing hinders it.
func (g *classicGroup) hindersUpgrade() string {
	switch {
	case !g.m.settings.MigrationPolicy.Upgrade:
		return "group.consumer.migration.policy does not allow it"
	case !g.usesConsumerProtocol():
		return "its members are not consumers"
	case len(g.members) > g.m.settings.ConsumerMaxSize:
		return "it has more members than group.consumer.max.size"
	}
	for _, mem := range g.order {
		if _, err := mem.subscription(g.protocol); err != nil {
			return "a member's subscription cannot be read"
		}
		if len(mem.assignment) == 0 {
			continue
		}
		a := kmsg.NewConsumerMemberAssignment()
		if a.ReadFrom(mem.assignment) != nil {
			return "a member's assignment cannot be read"
		}
		if len(a.UserData) > 0 { // the server-side assignors would lose it
			return "an unsupported custom assignor is in use. Please refer to the documentation or switch to a default assignor before re-attempting the upgrade"
		}
	}
	return ""
}

// subscription reads what a consumer says with the chosen protocol, or with its first if none is
// chosen.
func (mem *classicMember) subscription(protocol *string) (*kmsg.ConsumerMemberMetadata, error) {
	metadata := mem.protocols[0].metadata()
	if protocol != nil {
		metadata = mem.metadata(*protocol)
	}
	s := kmsg.NewConsumerMemberMetadata()
	return &s, s.ReadFrom(metadata)
}

// consumerToJoin returns the group that a member with the new protocol joins. It makes the group
// if there is none, and converts a classic one.
func (m *Machine) consumerToJoin(id string) *consumerGroup {
	switch g := m.group(id).(type) {
	case *consumerGroup:
		return g
	case *classicGroup:
		if len(g.members) > 0 {
			return g.upgrade()
		}
		g.delete()
	}
	return m.makeConsumer(id)
}

// upgrade makes a consumer group of a classic one. Its epoch is the generation, and its members
// keep their assignments.
func (g *classicGroup) upgrade() *consumerGroup {
	g.abandon(kerr.RebalanceInProgress.Code)
	g.delete()
	next := g.m.makeConsumer(g.id)
	taken := owned{}
	var members []*consumerMember
	for _, old := range g.order {
		mem := g.upgraded(old, taken)
		members = append(members, mem)
		next.writeMember(mem)
	}
	next.writeEpoch(g.generation)
	for _, mem := range members {
		next.writeTarget(mem.id, mem.assigned.assignment())
	}
	next.writeTargetEpoch(g.generation, 0)
	for _, mem := range members {
		next.writeCurrent(mem)
		next.hear(next.members[mem.id])
	}
	return next
}

// upgraded returns a classic member as a member of a consumer group. taken are the partitions that
// other members have. It adds the member's: a classic leader may have assigned a partition twice.
func (c *classicGroup) upgraded(old *classicMember, taken owned) *consumerMember {
	s, err := old.subscription(c.protocol)
	if err != nil {
		s = &kmsg.ConsumerMemberMetadata{} // never: checkUpgrade has read it
	}
	mem := &consumerMember{
		id: old.id, instanceID: old.instanceID, rackID: s.Rack, clientID: old.clientID, clientHost: old.clientHost, topics: distinct(s.Topics),
		rebalanceTimeoutMs: old.rebalanceTimeoutMs, classic: &classicSide{old.sessionTimeoutMs, old.protocols},
		epoch: c.generation, previousEpoch: c.generation, assigned: owned{},
	}
	a := kmsg.NewConsumerMemberAssignment()
	if a.ReadFrom(old.assignment) != nil {
		return mem
	}
	for _, at := range a.Topics {
		t := c.m.image.TopicByName(at.Topic)
		if t == nil {
			continue
		}
		for _, p := range at.Partitions {
			tp := topicpartition.ByID{TopicID: t.ID, Partition: p}
			if _, ok := taken[tp]; !ok && t.Partition(p) != nil {
				taken[tp], mem.assigned[tp] = 0, c.generation
			}
		}
	}
	return mem
}

// downgrades reports whether a group is to become classic, because all its members are.
func (g *consumerGroup) downgrades() bool {
	return len(g.members) > 0 && g.tally.classic == len(g.members) && g.m.settings.MigrationPolicy.Downgrade && len(g.members) <= g.m.settings.MaxSize
}

// downgrade makes a classic group of a consumer group whose members all speak the classic
// protocol. Each member gets its target as assignment, and all are asked to join again. Otherwise
// none of them would know that it leads, and none would notice that a topic changed. (Apache
// leaves the rebalance out if the reason is a static member that went back to the classic
// protocol.)
func (g *consumerGroup) downgrade() {
	next := g.m.newClassicGroup(g.id, g.m.nowMs())
	next.state, next.generation = stateStable, g.epoch
	next.protocolType = new(consumerProtocol)
	for _, id := range g.sorted() {
		mem := g.members[id]
		old := &classicMember{id: id, instanceID: mem.instanceID, clientID: mem.clientID, clientHost: mem.clientHost,
			rebalanceTimeoutMs: mem.rebalanceTimeoutMs, sessionTimeoutMs: mem.classic.sessionTimeoutMs, protocols: mem.classic.protocols}
		old.assignment = g.m.classicAssignment(g.target[id], mem.classic)
		next.add(old)
	}
	protocol := next.selectProtocol()
	// A machine that loads the group knows by the missing leader that the rebalance is still to
	// come.
	next.protocol, next.leader = &protocol, nil
	g.delete()
	g.m.active[g.id] = next // it knows all protocols of its members, which a record does not
	next.write()
	for _, mem := range next.order {
		next.hear(mem)
	}
	next.noteOwnCause("it has become a classic group, since all its members use that protocol")
	next.prepareRebalance()
}
