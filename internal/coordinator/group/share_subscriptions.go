package group

import (
	"maps"

	"ottla/internal/base/uuid"
	"ottla/internal/coordinator/share"
	"ottla/internal/metadata"
)

// A share group that began at the end of a partition which is newer than its subscription would
// skip the jobs that were produced before a member fetched. So the group stores what each topic was
// like when it first subscribed, and begins at the start of any partition that has come since.

// A subscribedTopic is a topic as it was when a share group first subscribed to its name. It is
// zero if there was no such topic.
type subscribedTopic struct {
	id         uuid.UUID
	partitions int32
}

// subscriptions are those of a share group, by the name of the topic.
type subscriptions map[string]subscribedTopic

// maxSubscriptions is from how many on a group notes no further name that has no topic. Members can
// make up any number of those, and all are in one record.
const maxSubscriptions = 1000

// noteSubscriptions adds the names that are new to the group. It forgets those that no member
// subscribes to, unless the group has offsets in the topic.
func (g *shareGroup) noteSubscriptions(names []string) {
	next := subscriptions{}
	keep := func(name string) {
		if s, ok := g.subscriptions[name]; ok {
			next[name] = s
		}
	}
	for _, t := range g.topics {
		keep(t.name)
	}
	for _, name := range names {
		keep(name)
	}
	var more footprint
	for _, name := range names {
		if _, known := next[name]; known {
			continue
		}
		if t := g.m.image.TopicByName(name); t != nil {
			next[name] = subscribedTopic{t.ID, int32(t.PartitionCount())}
		} else if len(next) < maxSubscriptions && metadata.CheckTopicName(name) == nil {
			next[name] = subscribedTopic{}
		} else {
			continue
		}
		more.group += topicBytes(name)
	}
	if !maps.Equal(next, g.subscriptions) && g.m.admit(g.id, more) == nil {
		g.writeStatePartitions(g.topics, next)
	}
}

// beginsAtStart reports whether a partition is newer than the group's subscription, and the group
// has not set where it begins. Apache's share coordinator may refuse the write of startFromZero.
func (g *shareGroup) beginsAtStart(k share.Key) bool {
	img := g.m.image
	_, isSet := img.Config(metadata.Resource{Type: metadata.GroupConfig, Name: g.id})["share.auto.offset.reset"]
	s, known := g.subscriptions[g.topics[k.TopicID].name]
	isNewer := known && (s.id != k.TopicID || k.Partition >= s.partitions)
	return isNewer && !isSet && !img.HasApacheBroker()
}

// startFromZero gives the start offset 0 to those partitions that ops have initialised, and that
// begin at their start. A failure replaces the partition's result, so that it is initialised again.
//
// This is a write of its own, because a write never takes the start offset back. A late copy of an
// initialisation with the offset 0 would, and the group would get finished records again.
func (g *shareGroup) startFromZero(ops []share.Op, results []share.Result, then func()) {
	var writes []share.Op
	var resultOf []*share.Result
	for i, op := range ops {
		if results[i].Code == 0 && g.beginsAtStart(op.Key) {
			writes = append(writes, share.Op{Kind: share.Write, Key: op.Key, State: share.State{StateEpoch: op.State.StateEpoch, LeaderEpoch: share.Unknown}})
			resultOf = append(resultOf, &results[i])
		}
	}
	g.change(writes, func(written []share.Result) {
		for i, r := range written {
			*resultOf[i] = r
		}
		then()
	})
}
