package group

import (
	"fmt"
	"slices"

	"ottla/internal/base/topicpartition"
)

// simpleAssignor is the name of the only assignor of share groups.
const simpleAssignor = "simple"

// ready returns the partitions that can be assigned: the initialised ones of existing topics to
// which a member subscribes.
func (g *shareGroup) ready() assignment {
	a := assignment{}
	for id, t := range g.topics {
		if len(t.initialized) > 0 && g.isSubscribed(t.name) && g.m.image.Topic(id) != nil {
			a[id] = t.initialized
		}
	}
	return a
}

// hasUnassigned reports whether the target lacks a partition that is ready.
func (g *shareGroup) hasUnassigned() bool {
	assigned := map[topicpartition.ByID]bool{}
	for _, a := range g.target {
		for _, tp := range a.list() {
			assigned[tp] = true
		}
	}
	return slices.ContainsFunc(g.ready().list(), func(tp topicpartition.ByID) bool { return !assigned[tp] })
}

// computeTarget assigns the partitions anew if that is due. Topics with the same subscribers are
// divided together. So each member has work, and each partition a member.
func (g *shareGroup) computeTarget() {
	if !g.targetIsDue() {
		return
	}
	ids := g.sorted()
	before, target := make([]assignment, len(ids)), make([]assignment, len(ids))
	for i, id := range ids {
		before[i], target[i] = g.target[id], assignment{}
	}
	for _, p := range g.pools(ids) {
		p.divide(before, target)
	}
	for i, id := range ids {
		if before[i] == nil || !before[i].equal(target[i]) {
			g.writeTarget(id, target[i])
		}
	}
	g.writeTargetEpoch(g.m.nowMs())
}

// A pool is the partitions of those topics that have the same subscribers.
type pool struct {
	members []int // indexes of the subscribers; at least one
	topics  assignment
}

// pools returns the pools of all partitions that are ready. No topic is in two of them.
func (g *shareGroup) pools(ids []string) map[string]pool {
	subscribers := map[string][]int{}
	for i, id := range ids {
		for _, name := range g.members[id].SubscribedTopicNames {
			subscribers[name] = append(subscribers[name], i)
		}
	}
	pools := map[string]pool{}
	for topic, partitions := range g.ready() {
		members := subscribers[g.topics[topic].name]
		key := fmt.Sprint(members)
		if pools[key].topics == nil {
			pools[key] = pool{members, assignment{}}
		}
		pools[key].topics[topic] = partitions
	}
	return pools
}

// divide adds the pool's partitions to the targets of its members. It deals the partitions to the
// members, or the members to the partitions if they are more. Either way few of them move.
func (p pool) divide(before, target []assignment) {
	partitions := p.topics.list()
	index := make(map[topicpartition.ByID]int, len(partitions))
	for i, tp := range partitions {
		index[tp] = i
	}
	partitionsOf, membersOf := make([][]int, len(p.members)), make([][]int, len(partitions))
	for m, member := range p.members {
		for _, tp := range before[member].list() {
			if i, ok := index[tp]; ok {
				partitionsOf[m], membersOf[i] = append(partitionsOf[m], i), append(membersOf[i], m)
			}
		}
	}
	give := func(m, i int) {
		a, tp := target[p.members[m]], partitions[i]
		a[tp.TopicID] = append(a[tp.TopicID], tp.Partition)
	}
	if len(partitions) >= len(p.members) {
		redeal(len(partitions), partitionsOf, give)
	} else {
		redeal(len(p.members), membersOf, func(i, m int) { give(m, i) })
	}
}

// redeal divides n items among holders, of which had says what they had before.
func redeal(n int, had [][]int, give func(holder, item int)) {
	d := division{n: n, members: len(had), before: func(holder int) []int { return had[holder] }}
	for holder, items := range d.deal() {
		for _, item := range items {
			give(holder, item)
		}
	}
}
