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

// TestBatchesShareOneArray: the arrays that out has outgrown would be memory beyond the claim.
func TestBatchesShareOneArray(t *testing.T) {
	const partitions = 20
	q := &request{topic: new(metadata.Topic)}
	for i := range int32(partitions) {
		q.entries = append(q.entries, entry{value: make([]byte, 1000), partition: i})
		q.size += 1000 + recordOverhead
	}
	queues := q.partitionEntries()
	q.resetBatches(partitions, 0)
	for _, p := range queues {
		p.producer = new(producer)
		q.build(p, 1, 0)
	}
	if &queues[0].batch[0] != &q.out[0] {
		t.Error("the first batch is in another array than the last")
	}
}
