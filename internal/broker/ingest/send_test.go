package ingest

import (
	"testing"

	"ottla/internal/host/view"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// TestOlderLeaderGetsNothing: it would skip the relay's field, and write with the node's
// permissions.
func TestOlderLeaderGetsNothing(t *testing.T) {
	q := &request{Handler: New(Options{View: &view.View{NodeID: 1}})}
	for level, takes := range map[protocol.OttlaVersion]bool{0: false, protocol.OttlaVersionLatest - 1: false, protocol.OttlaVersionLatest: true} {
		delta, broker := metadata.NewDelta(metadata.Empty), &records.RegisterBrokerRecord{BrokerID: 2}
		if level > 0 {
			broker.Features = append(broker.Features, records.BrokerFeature{Name: protocol.FeatureOttla, MaxSupportedVersion: int16(level)})
		}
		if err := delta.Replay(broker); err != nil {
			t.Fatal(err)
		}
		if err := q.checkLeader(delta.Apply(1, 1), 2); (err == nil) != takes {
			t.Errorf("level %d: %v", level, err)
		}
	}
}
