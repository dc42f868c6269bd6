package coordinator

import (
	"context"

	"ottla/internal/coordinator/group"
	"ottla/internal/coordinator/share"
	"ottla/internal/protocol/records"
)

// A QueueStatus says which partitions a share group reads.
type QueueStatus = group.QueueStatus

// SurveyQueues returns the share groups that this broker coordinates, without asking for
// permission. covers reports whether a group would be among them if it existed. It is false for the
// groups of other brokers, and of partitions that are being loaded or have not responded in time.
func (g *Groups) SurveyQueues(ctx context.Context) (queues []QueueStatus, covers func(group string) bool) {
	type part struct {
		partition int32
		response  any
	}
	img, partitions, surveyed := g.runner.Image(), g.runner.Partitions(), map[int32]bool{}
	covers = func(group string) bool { return surveyed[partitionOf(img, records.GroupTopic, group)] }
	parts := make(chan part, len(partitions)) // with room for all, so that none waits
	for _, p := range partitions {
		g.runner.Enqueue(p, group.Op{Request: group.SurveyQueues{}}, func(response any, _ error) { parts <- part{p, response} })
	}
	for range partitions {
		select {
		case p := <-parts:
			found, ok := p.response.([]QueueStatus)
			queues, surveyed[p.partition] = append(queues, found...), ok
		case <-ctx.Done():
			return queues, covers
		}
	}
	return queues, covers
}

// holdAndChange performs tasks of share groups, after Options.Hold has had their new start offsets.
func (g *Groups) holdAndChange(ctx context.Context, partition int32, tasks []*group.ChangeShareState) {
	starts := map[share.Key]int64{}
	for _, task := range tasks {
		for _, op := range task.Ops {
			if op.Kind == share.Initialize {
				starts[op.Key] = op.State.StartOffset
			}
		}
	}
	if len(starts) > 0 && g.hold != nil {
		g.hold(ctx, starts)
	}
	for _, task := range tasks {
		g.changeShareState(partition, task)
	}
}
