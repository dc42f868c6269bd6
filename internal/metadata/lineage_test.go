package metadata

import (
	"testing"

	"ottla/internal/base/uuid"
	"ottla/internal/protocol/records"
)

// TestLineageStays: it outlasts a change of the leader and a snapshot, and is no setting.
func TestLineageStays(t *testing.T) {
	id, want := uuid.UUID{1}, &Lineage{LeaderEpoch: 5, Epochs: []int32{1, 3}}
	img, _ := after(t, Empty, &records.TopicRecord{Name: "t", TopicID: id}, partition(id, 0, 1, 2), LineageRecord(id, 0, want))
	img, _ = after(t, img, change(id, 0, func(r *records.PartitionChangeRecord) { r.Leader = 2 }))
	var snapshot []records.Message
	img.Snapshot(func(m records.Message) { snapshot = append(snapshot, m) })
	img, _ = after(t, Empty, snapshot...)
	got := img.PartitionByName("t", 0).Lineage
	for epoch := range int32(7) {
		if excluded := epoch == 2 || epoch == 4; got.Excludes(epoch) != excluded {
			t.Errorf("lineage %+v excludes epoch %d: %t", got, epoch, !excluded)
		}
	}
	for r := range img.Configs() {
		t.Errorf("%v has settings", r)
	}
}
