package status

import (
	"context"
	"time"

	"ottla/internal/base/sleep"
	"ottla/internal/broker/charts"
	"ottla/internal/broker/lag"
	"ottla/internal/observe/history"
)

// Levels returns the state of the partitions and the disks, for the charts.
func (r *Reporter) Levels() (l charts.Levels) {
	for _, p := range r.illPartitions(r.view.Image()) {
		if !p.Led {
			l.Offline++
		}
		if p.ISR < p.Replicas {
			l.UnderReplicated++
		}
	}
	if r.o.Contact.Unheard() > 0 {
		l.Offline, l.UnderReplicated = history.Unknown, history.Unknown
	}
	for _, d := range r.dirs.All() {
		if total, free := r.disks[d].total.Load(), r.disks[d].free.Load(); total > 0 && d.Err() == nil {
			s := history.Sample{Subject: history.Subject{Name: d.Path()}}
			s.Values[history.Used], s.Values[history.Size] = float32(total-free), float32(total)
			l.Disks = append(l.Disks, s)
		}
	}
	return l
}

// RecordLags adds the lag of the groups that this broker coordinates to the charts, until ctx ends.
// Unlike health it includes the groups that have stopped reading.
func (r *Reporter) RecordLags(ctx context.Context) error {
	step := history.Hour.Step()
	// It looks in the middle of each step, so that a look that is a little late misses none.
	for sleep.For(ctx, step-time.Since(time.Now().Add(-step/2).Truncate(step).Add(step/2))) == nil {
		began := time.Now()
		size := r.recordLags(ctx)
		_ = sleep.For(ctx, restAfter(began, size)) // if ctx ends, so does the loop
	}
	return ctx.Err()
}

// recordLags returns how many groups and partitions it has looked at.
func (r *Reporter) recordLags(running context.Context) (size int) {
	ctx, cancel := context.WithTimeout(running, groupsWait)
	defer cancel()
	groups, img := r.Groups.Survey(ctx), r.view.Image()
	r.addShareOffsets(ctx, groups)
	for batch, lags := range r.lagBatches(ctx, groups) {
		if running.Err() != nil {
			break
		}
		var ofTopics, ofPartitions []history.Sample
		for i, g := range batch {
			if _, ofReplays := img.ReplayedGroup(g.Group); ofReplays && g.Members == 0 {
				continue
			}
			for topic, partitions := range lags[i] {
				size += len(partitions)
				total, each := lagSamples(history.Subject{Name: g.Group, Topic: topic}, partitions)
				ofTopics, ofPartitions = append(ofTopics, total), append(ofPartitions, each...)
			}
		}
		r.Charts.Store.Add(time.Now(), history.Group, ofTopics...)
		r.Charts.Store.Add(time.Now(), history.Partition, ofPartitions...)
	}
	return size + len(groups)
}

// lagSamples returns the lag of a group in a topic, and in each partition where its age is known.
func lagSamples(of history.Subject, partitions []lag.Partition) (total history.Sample, each []history.Sample) {
	all := sum(partitions)
	total.Subject, total.Values[history.LagSeconds], total.Values[history.LagRecords] = of, history.Unknown, float32(all.Records)
	if all.Age >= 0 {
		total.Values[history.LagSeconds] = float32(all.Age.Seconds())
	}
	for _, p := range partitions {
		if p.Age >= 0 {
			s := history.Sample{Subject: history.Subject{Name: of.Name, Topic: of.Topic, Partition: p.ID}}
			s.Values[history.LagSeconds] = float32(p.Age.Seconds())
			each = append(each, s)
		}
	}
	return total, each
}
