package group

import (
	"slices"
	"strings"

	"ottla/internal/base/uuid"
)

// assignorName returns the assignor that most members prefer, or the default.
func (g *consumerGroup) assignorName() string {
	best := g.tally.assignor()
	if best == "" && len(g.m.settings.ConsumerAssignors) > 0 {
		best = g.m.settings.ConsumerAssignors[0]
	}
	return best
}

// computeTarget assigns the partitions anew if that is due.
func (g *consumerGroup) computeTarget() {
	if !g.targetIsDue() {
		return
	}
	in := g.assignorInput()
	target := in.assign(g.assignorName())
	for i := range in.members {
		id := in.members[i].id
		if old, ok := g.target[id]; !ok || !old.equal(target[i]) {
			g.writeTarget(id, target[i])
		}
	}
	g.writeTargetEpoch(g.epoch, g.m.nowMs())
}

// assignorInput returns what an assignor sees of the group. Static members come first, by instance
// id, so that they keep their place when they restart. The others follow by id. Source:
// RangeAssignor.
func (g *consumerGroup) assignorInput() *assignorInput {
	in := &assignorInput{topics: map[uuid.UUID]int32{}}
	ids := g.sorted()
	slices.SortStableFunc(ids, func(a, b string) int { return g.members[a].compareInstance(g.members[b]) })
	// The topics of the member before, by name and by id. Mostly all members subscribe to the
	// same.
	var names []string
	var topics []uuid.UUID
	for _, id := range ids {
		mem := g.members[id]
		if mine := g.topicsOf(mem); topics == nil || !slices.Equal(mine, names) {
			names, topics = mine, []uuid.UUID{}
			for _, name := range mine {
				if t := g.m.image.TopicByName(name); t != nil {
					topics = append(topics, t.ID)
					in.topics[t.ID] = int32(t.PartitionCount())
				}
			}
			slices.SortFunc(topics, compareIDs)
		}
		one := assignee{id: id, topics: topics, previous: g.target[id]}
		if mem.rackID != nil {
			one.rack, in.racks = *mem.rackID, g.m.partitionRacks
		}
		in.members = append(in.members, one)
	}
	return in
}

// partitionRacks returns the rack of each replica's broker, for the replicas of a partition.
func (m *Machine) partitionRacks(topic uuid.UUID, partition int32) (racks []string) {
	p := m.image.Partition(topic, partition)
	if p == nil {
		return nil
	}
	for _, broker := range p.Replicas {
		if rack, ok := m.racks[broker]; ok {
			racks = append(racks, rack)
		}
	}
	return racks
}

// compareInstance orders members by instance id, and those without one last.
func (mem *consumerMember) compareInstance(o *consumerMember) int {
	switch {
	case mem.instanceID != nil && o.instanceID != nil:
		return strings.Compare(*mem.instanceID, *o.instanceID)
	case mem.instanceID != nil:
		return -1
	case o.instanceID != nil:
		return 1
	}
	return 0
}
