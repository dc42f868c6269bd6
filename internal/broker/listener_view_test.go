package broker

import (
	"slices"
	"testing"

	"ottla/internal/config/configtest"
	"ottla/internal/host/view"
	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
)

// A fenced broker lists itself only if there is no other: after a Metadata response without
// brokers, librdkafka never connects again.
func TestBrokersOfMetadata(t *testing.T) {
	b := &Broker{view: view.New(configtest.Parse(t, map[string]string{"node.id": "1"}), "")}
	for otherFenced, want := range map[bool][]int32{false: {2}, true: {1}} {
		d := metadata.NewDelta(metadata.Empty)
		for id, fenced := range map[int32]bool{1: true, 2: otherFenced} {
			if err := d.Replay(&records.RegisterBrokerRecord{BrokerID: id, Fenced: fenced, EndPoints: []records.BrokerEndpoint{{Name: "PLAINTEXT"}}}); err != nil {
				t.Fatal(err)
			}
		}
		got := each(listenerView{b, d.Apply(1, 1), "PLAINTEXT"}.brokersOrSelf(), func(e brokerEndpoint) int32 { return e.ID })
		if !slices.Equal(got, want) {
			t.Errorf("broker 2 is fenced: %t; the brokers are %v, want %v", otherFenced, got, want)
		}
	}
}
