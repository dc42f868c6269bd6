//go:build slow

package acceptance

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla"
)

// TestWaitingFetches: queued.max.request.bytes also bounds what consumers keep that wait for
// records, however many there are. Those for which there is no room are answered at once.
func TestWaitingFetches(t *testing.T) {
	const consumers, partitions, limit = 100, 40_000, raceFactor * 160 << 20
	b := start(t, ottla.Config{Properties: map[string]string{"queued.max.request.bytes": "33554432", "socket.request.max.bytes": "33554432"}})
	admin := dial(t, b.Addr())
	admin.createTopics(newTopic("t"))
	fetch := fetchOf("t", 0)
	fetch.MaxWaitMillis, fetch.MinBytes = 1<<31-1, 1
	topic := &fetch.Topics[0]
	one := topic.Partitions[0]
	topic.Partitions = make([]kmsg.FetchRequestTopicPartition, partitions)
	for i := range topic.Partitions {
		topic.Partitions[i] = one
	}
	waiting := make([]*wire, consumers)
	growth := memoryGrowth(t, func() {
		for i := range waiting {
			waiting[i] = dial(t, b.Addr())
			waiting[i].send(fetch)
		}
		admin.produce("t", newBatch("v").bytes())
		for _, w := range waiting {
			if _, err := w.receive(fetch); err != nil {
				t.Fatal(err)
			}
		}
	})
	if growth > limit {
		t.Errorf("%d consumers that wait took %d MiB, want at most %d", consumers, growth>>20, limit>>20)
	}
	t.Logf("memory grew by %d MiB", growth>>20)
}
