package controller

import (
	"log/slog"
	"strings"
	"testing"

	"ottla/internal/base/uuid"
	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
)

func TestElectionsAreCounted(t *testing.T) {
	topic := uuid.UUID{1}
	for _, test := range []struct {
		name   string
		change func(r *records.PartitionChangeRecord)
		want   Elections
	}{
		{"another ISR", func(r *records.PartitionChangeRecord) { r.ISR = []int32{2} }, Elections{}},
		{"a new epoch of the same leader", func(r *records.PartitionChangeRecord) { r.Leader = 2 }, Elections{}},
		{"the leader is gone", func(r *records.PartitionChangeRecord) { r.Leader, r.ISR = metadata.NoLeader, []int32{} }, Elections{}},
		{"a member of the ISR takes over", func(r *records.PartitionChangeRecord) { r.Leader, r.ISR = 1, []int32{1} }, Elections{Clean: 1}},
		{"a member of the ELR takes over", func(r *records.PartitionChangeRecord) { r.Leader, r.ISR = 4, []int32{4} }, Elections{Clean: 1}},
		{"the preferred leader takes over", func(r *records.PartitionChangeRecord) { r.Leader = 1 }, Elections{Preferred: 1}},
		{"a replica that was not in sync takes over", func(r *records.PartitionChangeRecord) {
			r.Leader, r.ISR, r.LeaderRecoveryState = 3, []int32{3}, int8(metadata.Recovering)
		}, Elections{Unclean: 1}},
		{"an old replica catches up and takes over", func(r *records.PartitionChangeRecord) { r.Leader, r.ISR = 3, []int32{1, 3} }, Elections{Clean: 1}},
		{"a new replica catches up and takes over", func(r *records.PartitionChangeRecord) { r.Leader, r.ISR = 5, []int32{1, 5} }, Elections{Clean: 1}},
		{"a new replica takes over before it has caught up", func(r *records.PartitionChangeRecord) {
			r.Leader, r.ISR, r.LeaderRecoveryState = 5, []int32{5}, int8(metadata.Recovering)
		}, Elections{Unclean: 1}},
	} {
		d := metadata.NewDelta(metadata.Empty)
		p := records.NewPartitionRecord()
		p.PartitionID, p.LeaderEpoch, p.PartitionEpoch = 0, 0, 0
		p.TopicID, p.Replicas, p.ISR, p.EligibleLeaderReplicas, p.Leader = topic, []int32{1, 2, 3, 4, 5}, []int32{1, 2}, []int32{4}, 2
		p.Directories, p.AddingReplicas = make([]uuid.UUID, 5), []int32{5}
		for _, r := range []records.Message{&records.TopicRecord{Name: "t", TopicID: topic}, p} {
			if err := d.Replay(r); err != nil {
				t.Fatal(err)
			}
		}
		var e elected
		var log strings.Builder
		e.count(applied(d, 1), nil, slog.New(slog.DiscardHandler))
		next := metadata.NewDelta(d.Image())
		r := records.NewPartitionChangeRecord()
		r.TopicID, r.PartitionID = topic, 0
		test.change(r)
		if err := next.Replay(r); err != nil {
			t.Fatal(err)
		}
		e.count(applied(next, 2), nil, slog.New(slog.NewTextHandler(&log, nil)))
		if got := (Elections{e.clean.Load(), e.preferred.Load(), e.unclean.Load()}); got != test.want {
			t.Errorf("%s: %+v, want %+v", test.name, got, test.want)
		}
		if logged := strings.Contains(log.String(), "topic=t partition=0"); logged != (test.want.Unclean > 0) {
			t.Errorf("%s: the log says %q", test.name, &log)
		}
	}
}

// applied applies a delta and returns it.
func applied(d *metadata.Delta, offset int64) *metadata.Delta {
	d.Apply(offset, 0)
	return d
}
