package group

import (
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/uuid"
	"ottla/internal/coordinator/runner"
	"ottla/internal/coordinator/share"
)

// A share group has its share-partitions initialised and deleted by share coordinators. It writes
// down what it is about to ask, asks, and writes down what was done. So after any failure:
//
//   - A partition that the group calls initialised has a state. Only those are assigned.
//   - The group knows each topic of which it may have a state, and can delete that.

// sharedTopics are the topics of which a share group may have share-partitions.
type sharedTopics map[uuid.UUID]sharedTopic

// A sharedTopic has sorted partitions, which never change. If it has none, its share-partitions are
// being deleted.
type sharedTopic struct {
	name                      string
	initializing, initialized []int32
}

func (s sharedTopics) equal(o sharedTopics) bool {
	return maps.EqualFunc(s, o, func(a, b sharedTopic) bool {
		return slices.Equal(a.initializing, b.initializing) && slices.Equal(a.initialized, b.initialized)
	})
}

// names returns those of the topics that are not being deleted, in the order of their ids.
func (s sharedTopics) names() (names []string) {
	for _, id := range sortedTopics(s) {
		if t := s[id]; len(t.initializing)+len(t.initialized) > 0 {
			names = append(names, t.name)
		}
	}
	return names
}

// ChangeShareState is the task to have share coordinators perform operations. [ShareStateChanged]
// must follow, also if they fail. A group has one such task at a time.
type ChangeShareState struct {
	Ops []share.Op

	group *shareGroup
	then  func(results []share.Result)
}

// ShareStateChanged is the operation that ends a task. Its answer is nil.
type ShareStateChanged struct {
	Task    *ChangeShareState
	Results []share.Result // in the order of Task.Ops
}

// change has operations performed, and calls then with their results: in a later step, or at once
// if there are none.
func (g *shareGroup) change(ops []share.Op, then func(results []share.Result)) {
	if len(ops) == 0 {
		then(nil)
		return
	}
	g.changing = &ChangeShareState{Ops: ops, group: g, then: then}
	g.m.out.Tasks = append(g.m.out.Tasks, g.changing)
}

func (m *Machine) shareStateChanged(c ShareStateChanged) {
	g := c.Task.group
	if g.m != m { // the log was loaded again meanwhile
		return
	}
	if !m.writable { // a success could not be written down
		for i := range c.Results {
			c.Results[i].Code, c.Results[i].Message = unwritable().wire()
		}
	}
	g.changing, g.seen = nil, 0 // the next heartbeat assigns what is ready, and asks again for the rest
	c.Task.then(c.Results)
}

// busy refuses a request that has to wait for the end of g.changing. Clients try again.
func (g *shareGroup) busy() *refusalError {
	return refuse(kerr.CoordinatorLoadInProgress, "The offsets of share group %s are being changed; try again.", g.id)
}

// checkIdle returns why an administrator cannot change the group's offsets now, or nil.
func (g *shareGroup) checkIdle() *refusalError {
	switch {
	case g.hasMembers():
		return refuse(kerr.NonEmptyGroup, "Share group %s has members; stop them first.", g.id)
	case g.changing != nil:
		return g.busy()
	}
	return nil
}

func (g *shareGroup) key(topic uuid.UUID, partition int32) share.Key {
	return share.Key{Group: g.id, TopicID: topic, Partition: partition}
}

// startAt returns the operation that initialises a partition in the group's present epoch.
func (g *shareGroup) startAt(topic uuid.UUID, partition int32, offset int64) share.Op {
	return share.Op{Kind: share.Initialize, Key: g.key(topic, partition), State: share.State{StateEpoch: g.epoch, StartOffset: offset}}
}

// initializeSubscribed has those partitions of subscribed topics initialised that are not yet.
func (g *shareGroup) initializeSubscribed() {
	if g.changing != nil {
		return
	}
	var ops []share.Op
	for _, name := range g.subscribed() {
		t := g.m.image.TopicByName(name)
		if t == nil || len(g.topics[t.ID].initialized) == t.PartitionCount() {
			continue
		}
		for p := range t.Partitions() {
			if _, ok := slices.BinarySearch(g.topics[t.ID].initialized, p); !ok {
				ops = append(ops, g.startAt(t.ID, p, share.Unknown))
			}
		}
	}
	if g.admitPartitions(ops) != nil {
		g.seen = 0 // the members keep the other partitions, and the next heartbeat asks again
		return
	}
	g.initialize(ops, func(results []share.Result) {
		g.startFromZero(ops, results, func() { g.markInitialized(ops, results) })
	})
}

// initialize performs operations of startAt on partitions that exist. markInitialized must follow.
func (g *shareGroup) initialize(ops []share.Op, then func(results []share.Result)) {
	topics := maps.Clone(g.topics)
	for id, partitions := range partitionsOf(ops, func(int) bool { return true }) {
		t := topics[id]
		t.name, t.initializing = g.m.image.Topic(id).Name, distinct(slices.Concat(t.initializing, partitions))
		topics[id] = t
	}
	g.writeTopics(topics)
	g.change(ops, then)
}

func (g *shareGroup) markInitialized(ops []share.Op, results []share.Result) {
	done := partitionsOf(ops, func(i int) bool { return results[i].Code == 0 })
	topics := maps.Clone(g.topics)
	for id, partitions := range done {
		if t, ok := topics[id]; ok { // or the topic was deleted meanwhile
			t.initializing = slices.DeleteFunc(slices.Clone(t.initializing), func(p int32) bool { return done.has(id, p) })
			t.initialized = distinct(slices.Concat(t.initialized, partitions))
			topics[id] = t
		}
	}
	g.writeTopics(topics)
}

// partitionsOf returns the partitions of those operations whose index passes.
func partitionsOf(ops []share.Op, passes func(i int) bool) assignment {
	a := assignment{}
	for i, op := range ops {
		if passes(i) {
			a[op.Key.TopicID] = append(a[op.Key.TopicID], op.Key.Partition)
		}
	}
	for id := range a {
		a[id] = distinct(a[id])
	}
	return a
}

// deleteState deletes the share-partitions of some of g.topics. then gets a result for each topic
// of which one may be left. Such a topic stays in g.topics, so that it can be deleted again.
func (g *shareGroup) deleteState(ids []uuid.UUID, then func(failed map[uuid.UUID]share.Result)) {
	topics, subscribed := maps.Clone(g.topics), maps.Clone(g.subscriptions)
	var ops []share.Op
	for _, id := range ids {
		delete(subscribed, topics[id].name)
		topics[id] = sharedTopic{name: topics[id].name}
		t := g.m.image.Topic(id)
		if t == nil { // the share coordinators follow the deletion of a topic by themselves
			delete(topics, id)
			continue
		}
		for p := range t.Partitions() {
			ops = append(ops, share.Op{Kind: share.Delete, Key: g.key(id, p), State: share.State{StateEpoch: g.epoch}})
		}
	}
	g.writeStatePartitions(topics, subscribed)
	g.change(ops, func(results []share.Result) {
		failed := map[uuid.UUID]share.Result{}
		for i, r := range results {
			if r.Code != 0 {
				failed[ops[i].Key.TopicID] = r
			}
		}
		g.dropTopics(slices.DeleteFunc(ids, func(id uuid.UUID) bool { return failed[id].Code != 0 }))
		then(failed)
	})
}

func (g *shareGroup) dropTopics(ids []uuid.UUID) {
	topics := maps.Clone(g.topics)
	for _, id := range ids {
		delete(topics, id)
	}
	g.writeTopics(topics)
}

// dropSharedTopics takes deleted topics out of all share groups.
func (m *Machine) dropSharedTopics(deleted []runner.DeletedTopic) {
	if len(deleted) == 0 {
		return
	}
	ids := make([]uuid.UUID, len(deleted))
	for i, t := range deleted {
		ids[i] = t.ID
	}
	for _, g := range m.sorted() {
		if g, ok := g.(*shareGroup); ok {
			g.dropTopics(ids)
		}
	}
}

// SharePartitions asks for the initialised share-partitions of a group. The answer is a
// []share.Key, sorted by topic id and partition. It is empty unless the group is a share group.
type SharePartitions struct{ Group string }

func (m *Machine) sharePartitions(id string) (keys []share.Key) {
	g, ok := m.group(id).(*shareGroup)
	if !ok {
		return nil
	}
	for _, topic := range sortedTopics(g.topics) {
		for _, p := range g.topics[topic].initialized {
			keys = append(keys, g.key(topic, p))
		}
	}
	return keys
}
