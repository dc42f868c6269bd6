package colocate

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla"
)

// TestBroker: the requests of clients are found among the metrics of a real broker.
func TestBroker(t *testing.T) {
	o, err := ottla.Start(t.Context(), ottla.Config{Properties: map[string]string{"ottla.console.listener": "127.0.0.1:0"}})
	if err != nil {
		t.Fatal(err)
	}
	defer o.Close()
	client, err := kgo.NewClient(kgo.SeedBrokers(o.Addr()), kgo.DefaultProduceTopic("t"), kgo.ConsumeTopics("t"), kgo.AllowAutoTopicCreation())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	b := &broker{address: strings.TrimPrefix(o.ConsoleURL(), "http://")}
	defer b.client.CloseIdleConnections()
	if _, err := b.look(t.Context()); err != nil {
		t.Fatal(err)
	}
	const records = 120
	for range records {
		if err := client.ProduceSync(t.Context(), kgo.StringRecord("x")).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	if err := client.PollFetches(t.Context()).Err(); err != nil {
		t.Fatal(err)
	}
	// A request counts once its answer has left, which may be a moment after the client has it.
	var produced, fetched float64
	await(t, "the requests are counted", func() bool {
		seen, err := b.look(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		produced, fetched = produced+seen.latencies[0].Count(), fetched+seen.latencies[1].Count()
		return produced >= records && fetched > 0
	})
	if produced != records {
		t.Errorf("%v Produce requests for %d records", produced, records)
	}
}

// await waits until condition holds.
func await(t *testing.T, what string, condition func() bool) {
	t.Helper()
	for deadline := time.After(time.Minute); !condition(); {
		select {
		case <-time.After(5 * time.Millisecond):
		case <-deadline:
			t.Fatalf("not after a minute: %s", what)
		}
	}
}
