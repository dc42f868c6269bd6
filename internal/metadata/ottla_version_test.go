package metadata

import (
	"testing"

	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// TestOttlaVersionInSnapshot: the level survives a snapshot, as a record that Apache Kafka keeps,
// and is not listed among the settings or Kafka's features.
func TestOttlaVersionInSnapshot(t *testing.T) {
	first := NewDelta(Empty)
	if err := first.Replay(OttlaVersionRecord(protocol.OttlaVersion1)); err != nil {
		t.Fatal(err)
	}
	second := NewDelta(Empty)
	first.Apply(0, 1).Snapshot(func(m records.Message) {
		if _, ok := m.(*records.ConfigRecord); !ok {
			t.Errorf("the snapshot has a %T", m)
		}
		if err := second.Replay(m); err != nil {
			t.Fatal(err)
		}
	})
	img := second.Apply(0, 1)
	if !img.Supports(protocol.OttlaVersion1) {
		t.Errorf("level %d after a snapshot, want 1", img.OttlaVersion())
	}
	for r := range img.Configs() {
		t.Errorf("%v has settings", r)
	}
	for name := range img.Features() {
		t.Errorf("feature %s is listed", name)
	}
}
