package broker

import (
	"context"
	"maps"
	"slices"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/coordinator"
	"ottla/internal/observe/health"
	"ottla/internal/protocol"
)

// groupsShare is the most of the time that looks at the groups may take. With very many groups they
// come more rarely.
const groupsShare = 0.02

// watchGroups finds the groups that are late, of those that this broker coordinates, until ctx
// ends.
func (n *Node) watchGroups(ctx context.Context) error {
	var readers health.Readers
	delays := delaysSeen{}
	for next := time.Second; sleep.For(ctx, next) == nil; { // soon after the start: a restart lets no group catch up
		began := time.Now()
		late := readers.Look(began, n.readings(ctx, delays))
		n.wellness.late.Store(&late)
		next = max(lookInterval, time.Duration(float64(time.Since(began))/groupsShare))
	}
	return ctx.Err()
}

// readings yields how far groups have read the partitions that they are reading. It leaves out
// those for which nothing was committed. Many clients commit nothing before they have read a
// record, and a group that began at the end of a partition does not miss what is before.
func (n *Node) readings(ctx context.Context, delays delaysSeen) func(yield func(health.Reading) bool) {
	ctx, cancel := context.WithTimeout(ctx, groupsWait)
	defer cancel()
	groups := slices.DeleteFunc(n.groups.Survey(ctx), func(g coordinator.GroupStatus) bool { return len(g.Reads) == 0 })
	groupMetrics{n}.addShareOffsets(ctx, groups)
	lags := n.groupLags(ctx, groups)
	n.noteDelays(ctx, groups, lags, delays)
	return func(yield func(health.Reading) bool) {
		for i, g := range groups {
			for topic := range g.Reads {
				for _, p := range lags[i][topic] {
					r := health.Reading{Group: g.Group, Topic: topic, Partition: p.partition, Committed: p.committed, Unread: p.records, Age: max(p.age, 0)}
					_, delayed := delays[groupPartition{g.Group, r.Topic, r.Partition}]
					if p.committed >= 0 && !delayed && !yield(r) {
						return
					}
				}
			}
		}
	}
}

type groupPartition struct {
	group, topic string
	partition    int32
}

// delaysSeen says when a share group last had delayed records in a partition. Such a record holds
// the start offset back, so the group does not count as late there, nor for a while afterwards.
type delaysSeen map[groupPartition]time.Time

// noteDelays brings delays up to date, for the partitions in which share groups have records left.
func (n *Node) noteDelays(ctx context.Context, groups []coordinator.GroupStatus, lags []map[string][]partitionLag, delays delaysSeen) {
	img, now := n.image(), time.Now()
	maps.DeleteFunc(delays, func(_ groupPartition, seen time.Time) bool { return now.Sub(seen) > health.BehindAfter })
	for _, s := range n.queues.Standings() {
		if s.Delayed > 0 {
			delays[groupPartition{s.Group, s.Topic, s.Partition}] = now
		}
	}
	for i, g := range groups {
		asked := map[int32]bool{n.nodeID: true, -1: true}
		for _, k := range g.SharePartitions {
			p := img.Partition(k.TopicID, k.Partition)
			if p == nil || asked[p.Leader] {
				continue
			}
			if of := lags[i][img.Topic(k.TopicID).Name]; int(k.Partition) < len(of) && of[k.Partition].records > 0 {
				asked[p.Leader] = true
				n.askDelays(ctx, p.Leader, g.Group, delays)
			}
		}
	}
}

// askDelays adds the partitions of another leader. One of Apache Kafka delays no records.
func (n *Node) askDelays(ctx context.Context, leader int32, group string, delays delaysSeen) {
	if l := (leaderLags{Node: n, leader: leader}); !l.isOttla(ctx) {
		return
	}
	answer, err := n.askBroker(ctx, leader, forLags, &protocol.DescribeQueuesRequest{Group: group})
	if err != nil {
		return
	}
	for _, p := range answer.(*protocol.DescribeQueuesResponse).Partitions {
		if p.Delayed > 0 {
			delays[groupPartition{group, p.Topic, p.Partition}] = time.Now()
		}
	}
}
