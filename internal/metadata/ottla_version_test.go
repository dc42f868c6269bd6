package metadata

import (
	"errors"
	"testing"

	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// TestOttlaVersionInSnapshot: the level survives a snapshot, as a record that Apache Kafka keeps,
// and is not listed among the settings or Kafka's features.
func TestOttlaVersionInSnapshot(t *testing.T) {
	first := NewDelta(Empty)
	if err := first.Replay(OttlaVersionRecord(protocol.OttlaVersion3)); err != nil {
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
	if img.OttlaVersion() != protocol.OttlaVersion3 {
		t.Errorf("level %d after a snapshot, want 3", img.OttlaVersion())
	}
	for r := range img.Configs() {
		t.Errorf("%v has settings", r)
	}
	for name := range img.Features() {
		t.Errorf("feature %s is listed", name)
	}
}

func TestKindsOfCluster(t *testing.T) {
	const apache = -1
	for _, test := range []struct {
		name             string
		finalized        protocol.OttlaVersion
		broker           int16 // the level that its registration supports
		allOttla, latest bool
	}{
		{"level 0", 0, 4, false, false},
		{"a stopped cluster at level 1", 1, 1, true, false},
		{"a stopped cluster at level 2", 2, 2, true, false},
		{"raised, with a broker that never came back", 3, 1, true, false},
		{"before `cluster upgrade`", 3, 4, true, false},
		{"after it", 4, 4, true, true},
		{"with Apache Kafka at level 1", 1, apache, false, false},
		{"with Apache Kafka at level 4", 4, apache, false, false},
	} {
		broker := records.NewRegisterBrokerRecord()
		if test.broker != apache {
			broker.Features = []records.BrokerFeature{{Name: protocol.FeatureOttla, MaxSupportedVersion: test.broker}}
		}
		d := NewDelta(Empty)
		if err := errors.Join(d.Replay(OttlaVersionRecord(test.finalized)), d.Replay(broker)); err != nil {
			t.Fatal(err)
		}
		img := d.Apply(1, 1)
		if why := img.WhyNotAllOttla("Tables"); img.AllOttla() != test.allOttla || img.AtLatestLevel() != test.latest || (why == "") != test.allOttla {
			t.Errorf("%s: all ottla: %t, at the latest level: %t, why not: %q", test.name, img.AllOttla(), img.AtLatestLevel(), why)
		}
	}
}
