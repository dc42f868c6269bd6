package mirrors

import (
	"context"

	"ottla/internal/base/topicpartition"
	"ottla/internal/protocol"
)

// A copy's log start never moves back, and may be later than its source's: by retention, or because
// the source has taken back a deletion that the copy had followed. Neither side records which it
// was. So a switch names those offsets, and a promotion is refused if the copy would keep them.

// A Range is the offsets of a partition that a source has before the log start of its copy.
type Range struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	From      int64  `json:"from" doc:"the source's log start offset"`
	To        int64  `json:"to" doc:"offset after the last one"`
}

// olderAtSource returns what a promotion leaves behind at the source.
func olderAtSource(m *Mirror, source *protocol.ProbeMirrorResponse) []Range {
	starts := make(map[topicpartition.ByName]int64, len(m.Partitions))
	for _, p := range m.Partitions {
		starts[p.key()] = p.Start
	}
	older := []Range{}
	for _, s := range source.Partitions {
		if start := starts[topicpartition.ByName{Topic: s.Topic, Partition: s.Partition}]; s.Start < start {
			older = append(older, Range{s.Topic, s.Partition, s.Start, start})
		}
	}
	return older
}

// lacksOlder returns the obstacle that partitions lack older records that their retention would
// keep, if there are any and the plan does not skip them.
func (plan *Promotion) lacksOlder(m *Mirror) []string {
	names := m.partitionNames(func(p *Partition) bool { return p.Problem == protocol.OlderAtSource })
	if len(names) == 0 || plan.options.SkipOlder {
		return nil
	}
	return []string{"only the source has the older records of " + some(names) + ": delete the topic here to have it copied again, or give them up with --skip-older"}
}

// olderAtOldSource returns what the old source deletes once it follows this cluster's log starts.
func (r *reversing) olderAtOldSource(ctx context.Context, cuts []Cut) ([]Range, error) {
	oldStarts, err := r.old.listOffsets(ctx, oldSource, r.old.admin.ListStartOffsets, topicsOf(cuts))
	if err != nil {
		return nil, err
	}
	ownStarts, err := r.own.listOffsets(ctx, "this cluster", r.own.admin.ListStartOffsets, topicsOf(cuts))
	if err != nil {
		return nil, err
	}
	older := []Range{}
	for _, cut := range cuts {
		old, _ := oldStarts.Lookup(cut.Topic, cut.Partition)
		own, _ := ownStarts.Lookup(cut.Topic, cut.Partition)
		if to := min(own.Offset, cut.Offset); old.Offset < to {
			older = append(older, Range{cut.Topic, cut.Partition, old.Offset, to})
		}
	}
	return older, nil
}
