package group

import (
	"maps"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
)

// reconcile brings a member nearer to its target, as far as partitions allow that it or other
// members have not given back yet. owns is what the member says that it owns; nil: it does not
// say. changed says that its subscription is new. Source: CurrentAssignmentBuilder.
func (g *consumerGroup) reconcile(id string, owns *assignment, changed bool) {
	mem := g.members[id]
	if mem.reconciled(g.assignmentEpoch) && !changed {
		return
	}
	var next *consumerMember
	switch {
	case mem.state == memberUnrevoked && mayOwn(owns, mem.revoking):
		if !changed {
			return
		}
		next = g.unsubscribe(mem, owns)
	case mem.state == memberStable && mem.epoch == g.assignmentEpoch:
		next = g.unsubscribe(mem, owns)
	default:
		next = g.advance(mem, owns)
	}
	if next.epoch == mem.epoch && next.state == mem.state && next.assigned.equal(mem.assigned) && next.revoking.equal(mem.revoking) {
		return
	}
	g.writeCurrent(next)
	if next.classic != nil {
		return
	}
	if next.state == memberUnrevoked {
		g.setTimer(rebalanceTimer, id, ms(next.rebalanceTimeoutMs))
	} else {
		g.stopTimer(rebalanceTimer, id)
	}
}

// mayOwn reports whether a member may own a partition of a set, by what it says that it owns.
func mayOwn(owns *assignment, set owned) bool {
	if owns == nil {
		return len(set) > 0
	}
	for tp := range set {
		if owns.has(tp.TopicID, tp.Partition) {
			return true
		}
	}
	return false
}

// unsubscribe takes from a member the topics that it no longer subscribes to. This does not wait
// for a new target.
func (g *consumerGroup) unsubscribe(mem *consumerMember, owns *assignment) *consumerMember {
	wanted := g.m.topicIDs(g.topicsOf(mem))
	next := *mem
	next.assigned, next.revoking = owned{}, maps.Clone(mem.revoking)
	if next.revoking == nil {
		next.revoking = owned{}
	}
	for tp, epoch := range mem.assigned {
		if wanted[tp.TopicID] {
			next.assigned[tp] = epoch
		} else {
			next.revoking[tp] = epoch
		}
	}
	if len(next.assigned) < len(mem.assigned) {
		next.setEpoch(mem.epoch)
	}
	if mayOwn(owns, next.revoking) {
		next.state = memberUnrevoked
	} else {
		next.revoking = owned{}
	}
	return &next
}

// advance gives a member its target. A member that has something to give back does that first, and
// stays in its epoch.
func (g *consumerGroup) advance(mem *consumerMember, owns *assignment) *consumerMember {
	wanted := g.m.topicIDs(g.topicsOf(mem))
	target := g.target[mem.id]
	next := *mem
	next.assigned, next.revoking = owned{}, owned{}
	for tp, since := range mem.assigned {
		if wanted[tp.TopicID] && target.has(tp.TopicID, tp.Partition) {
			next.assigned[tp] = since
		} else {
			next.revoking[tp] = since
		}
	}
	if mayOwn(owns, next.revoking) {
		next.setEpoch(mem.epoch)
		next.state = memberUnrevoked
		return &next
	}
	next.revoking = owned{}
	next.state = memberStable
	for t, partitions := range target {
		if !wanted[t] {
			continue
		}
		for _, p := range partitions {
			tp := topicpartition.ByID{TopicID: t, Partition: p}
			if _, has := next.assigned[tp]; has {
				continue
			}
			// The member may keep a partition that it was to give back itself.
			if owner, taken := g.owner[tp]; taken && owner != mem.id {
				next.state = memberUnreleased
				continue
			}
			next.assigned[tp] = g.assignmentEpoch
		}
	}
	next.setEpoch(g.assignmentEpoch)
	return &next
}

// setEpoch moves a member to an epoch. It remembers the one before, in case the answer gets lost.
func (mem *consumerMember) setEpoch(epoch int32) {
	mem.previousEpoch, mem.epoch = mem.epoch, epoch
}

// topicIDs returns the ids of the topics that exist.
func (m *Machine) topicIDs(names []string) map[uuid.UUID]bool {
	out := make(map[uuid.UUID]bool, len(names))
	for _, n := range names {
		if t := m.image.TopicByName(n); t != nil {
			out[t.ID] = true
		}
	}
	return out
}
