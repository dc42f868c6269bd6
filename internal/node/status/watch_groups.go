package status

import (
	"context"
	"iter"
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

// maxWorkPerPartition is more than a look at one group or partition can take. Any further time is
// the wait for a broker that does not respond, which must not put off the next look.
const maxWorkPerPartition = 200 * time.Microsecond

// restAfter returns the least pause after a look at so many groups and partitions, which ends now.
func restAfter(began time.Time, size int) time.Duration {
	return time.Duration(float64(min(time.Since(began), time.Duration(size)*maxWorkPerPartition)) / groupsShare)
}

// waitingInterval is the time between looks while a group waits for a transaction, so that the
// problem begins and ends within seconds of the wait.
const waitingInterval = 2 * time.Second

// WatchGroups finds the groups that are late, of those that this broker coordinates, until ctx
// ends.
func (r *Reporter) WatchGroups(ctx context.Context) error {
	var readers health.Readers
	delays := delaysSeen{}
	for next := time.Second; sleep.For(ctx, next) == nil; { // soon after the start: a restart lets no group catch up
		began := time.Now()
		readings, size := r.readings(ctx, delays)
		late := readers.Look(began, readings)
		rest := restAfter(began, size)
		r.nameTransactions(ctx, late)
		r.late.Store(&late)
		if next = lookInterval; readers.HasWaits() {
			next = waitingInterval
		}
		r.LookSoon()
		next = max(next, rest)
	}
	return ctx.Err()
}

// nameTransactions sets the ids of the transactions for which groups wait. A coordinator has to go
// through all its ids to find one, so those of the last look are not asked for again.
func (r *Reporter) nameTransactions(ctx context.Context, late []health.LateGroup) {
	ids := map[int64]string{}
	if before := r.late.Load(); before != nil {
		for _, g := range *before {
			if g.Wait != nil {
				ids[g.Wait.ProducerID] = g.Wait.TransactionalID
			}
		}
	}
	var unknown []int64
	for _, g := range late {
		if g.Wait != nil && g.Wait.ProducerID >= 0 && ids[g.Wait.ProducerID] == "" {
			unknown = append(unknown, g.Wait.ProducerID)
		}
	}
	if len(unknown) > 0 {
		ctx, cancel := context.WithTimeout(ctx, groupsWait)
		defer cancel()
		maps.Copy(ids, r.Lags.TransactionalIDs(ctx, unknown))
	}
	for _, g := range late {
		if g.Wait != nil {
			g.Wait.TransactionalID = ids[g.Wait.ProducerID]
		}
	}
}

// readings yields how far groups have read the partitions that they are reading. It leaves out
// those for which nothing was committed. Many clients commit nothing before they have read a
// record, and a group that began at the end of a partition does not miss what is before. It also
// leaves out the offsets that a mirror commits: their consumers run at the source. And it leaves
// out the progress of replays, which no consumer is to advance. size is how many groups and
// partitions it has looked at.
func (r *Reporter) readings(ctx context.Context, delays delaysSeen) (_ iter.Seq[health.Reading], size int) {
	ctx, cancel := context.WithTimeout(ctx, groupsWait)
	defer cancel()
	groups := r.Groups.Survey(ctx)
	size = len(groups)
	groups = slices.DeleteFunc(groups, func(g coordinator.GroupStatus) bool { return len(g.Reads) == 0 })
	r.addShareOffsets(ctx, groups)
	var lags []map[string][]lag.Partition
	for batch, ofBatch := range r.lagBatches(ctx, groups) {
		r.noteDelays(ctx, batch, ofBatch, delays)
		size += dropUncommitted(ofBatch)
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
					reading := health.Reading{Group: g.Group, Topic: topic, Partition: p.ID, Committed: p.Committed, Lag: p.Lag}
					_, delayed := delays[groupPartition{g.Group, topic, p.ID}]
					mirror := copyingMirror(img, topic, p.ID)
					copied := g.Members == 0 && mirror != nil && mirror.Offsets
					if !delayed && !copied && !yield(reading) {
						return
					}
				}
			}
		}
	}, size
}

// dropUncommitted removes the partitions without a committed offset, and frees their memory. It
// returns how many partitions there were.
func dropUncommitted(lags []map[string][]lag.Partition) (before int) {
	for _, topics := range lags {
		for topic, all := range topics {
			before += len(all)
			if rest := slices.DeleteFunc(all, func(p lag.Partition) bool { return p.Committed < 0 }); len(rest) < len(all) {
				topics[topic] = slices.Clone(rest)
			}
		}
	}
	return before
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
