package status

import (
	"context"
	"maps"
	"slices"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/broker/lag"
	"ottla/internal/coordinator"
	"ottla/internal/observe/health"
)

// groupsShare is the most of the time that looks at the groups may take. With very many groups they
// come more rarely.
const groupsShare = 0.02

// WatchGroups finds the groups that are late, of those that this broker coordinates, until ctx
// ends.
func (r *Reporter) WatchGroups(ctx context.Context) error {
	var readers health.Readers
	delays := delaysSeen{}
	for next := time.Second; sleep.For(ctx, next) == nil; { // soon after the start: a restart lets no group catch up
		began := time.Now()
		r.late.Store(new(readers.Look(began, r.readings(ctx, delays))))
		next = max(lookInterval, time.Duration(float64(time.Since(began))/groupsShare))
	}
	return ctx.Err()
}

// readings yields how far groups have read the partitions that they are reading. It leaves out
// those for which nothing was committed. Many clients commit nothing before they have read a
// record, and a group that began at the end of a partition does not miss what is before. It also
// leaves out the offsets that a mirror commits: their consumers run at the source. And it leaves
// out the progress of replays, which no consumer is to advance.
func (r *Reporter) readings(ctx context.Context, delays delaysSeen) func(yield func(health.Reading) bool) {
	ctx, cancel := context.WithTimeout(ctx, groupsWait)
	defer cancel()
	groups := slices.DeleteFunc(r.Groups.Survey(ctx), func(g coordinator.GroupStatus) bool { return len(g.Reads) == 0 })
	r.addShareOffsets(ctx, groups)
	var lags []map[string][]lag.Partition
	for batch, ofBatch := range r.lagBatches(ctx, groups) {
		r.noteDelays(ctx, batch, ofBatch, delays)
		dropUncommitted(ofBatch)
		lags = append(lags, ofBatch...)
	}
	img := r.view.Image()
	return func(yield func(health.Reading) bool) {
		for i, g := range groups {
			if _, ofReplays := img.ReplayedGroup(g.Group); ofReplays && g.Members == 0 {
				continue
			}
			for topic := range g.Reads {
				for _, p := range lags[i][topic] {
					reading := health.Reading{Group: g.Group, Topic: topic, Partition: p.ID, Committed: p.Committed, Unread: p.Records, Age: max(p.Age, 0)}
					_, delayed := delays[groupPartition{g.Group, topic, p.ID}]
					mirror := copyingMirror(img, topic, p.ID)
					copied := g.Members == 0 && mirror != nil && mirror.Offsets
					if !delayed && !copied && !yield(reading) {
						return
					}
				}
			}
		}
	}
}

// dropUncommitted removes the partitions without a committed offset, and frees their memory.
func dropUncommitted(lags []map[string][]lag.Partition) {
	for _, topics := range lags {
		for topic, all := range topics {
			if rest := slices.DeleteFunc(all, func(p lag.Partition) bool { return p.Committed < 0 }); len(rest) < len(all) {
				topics[topic] = slices.Clone(rest)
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
func (r *Reporter) noteDelays(ctx context.Context, groups []coordinator.GroupStatus, lags []map[string][]lag.Partition, delays delaysSeen) {
	img, now := r.view.Image(), time.Now()
	maps.DeleteFunc(delays, func(_ groupPartition, seen time.Time) bool { return now.Sub(seen) > health.BehindAfter })
	for _, s := range r.Queues.Statuses() {
		if s.Delayed > 0 {
			delays[groupPartition{s.Group, s.Topic, s.Partition}] = now
		}
	}
	for i, g := range groups {
		asked := map[int32]bool{r.view.NodeID: true, -1: true}
		for _, k := range g.SharePartitions {
			p := img.Partition(k.TopicID, k.Partition)
			if p == nil || asked[p.Leader] {
				continue
			}
			if of := lags[i][img.Topic(k.TopicID).Name]; int(k.Partition) < len(of) && of[k.Partition].Records > 0 {
				asked[p.Leader] = true
				for _, d := range r.Lags.Delayed(ctx, p.Leader, g.Group) {
					delays[groupPartition{g.Group, d.Topic, d.Partition}] = time.Now()
				}
			}
		}
	}
}
