//go:build !race

// With the race detector pools lose what they hold, so that allocations cannot be counted.

package broker_test

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/vfs"
	"ottla/internal/broker"
	"ottla/internal/protocol"
	"ottla/test/testnode"
)

// The most allocations for one request, from the socket through transport, broker, replica
// and storage and back.
const (
	produceAllocs  = 12
	fetchAllocs    = 8
	metadataAllocs = 20 // for any number of topics
)

// oneProduce returns a function that appends a batch to a partition, and waits for the answer.
// durable is ottla.acks.durable.
func oneProduce(tb testing.TB, acks int16, durable string) func() {
	// The file system in memory would allocate what is written.
	b := testnode.Start(tb, vfs.OS, map[string]string{"log.dirs": tb.TempDir(), "ottla.acks.durable": durable})
	c := testnode.Dial(tb, b)
	topic := c.CreateTopic("t", 1)
	req := testnode.ProduceRequest(topic, 0, testnode.Batch(100))
	req.Acks = acks
	frame := protocol.AppendRequest(nil, req, 1, kmsg.StringPtr("test"))
	return func() { c.Exchange(frame) }
}

// oneFetch returns a function that fetches incrementally from a partition with a
// record of size bytes.
func oneFetch(tb testing.TB, size int) func() {
	// The file system in memory would allocate what is written.
	b := testnode.Start(tb, vfs.OS, map[string]string{"log.dirs": tb.TempDir()})
	c := testnode.Dial(tb, b)
	topic := c.CreateTopic("t", 1)
	c.Produce(topic, 0, testnode.Batch(size))
	id := testnode.Ask[*kmsg.FetchResponse](c, testnode.FetchRequest(0, testnode.InitialEpoch, testnode.From(topic, 0, 0))).SessionID
	req := testnode.FetchRequest(id, 0, testnode.From(topic, 0, 0))
	var frame []byte
	epoch := testnode.InitialEpoch
	return func() {
		epoch = broker.NextEpoch(epoch)
		req.SessionEpoch = epoch
		frame = protocol.AppendRequest(frame[:0], req, 1, nil)
		if n := len(c.Exchange(frame)); n < size {
			tb.Fatalf("an answer of %d bytes has no records", n)
		}
	}
}

// oneMetadata returns a function that asks for all of 100 topics.
func oneMetadata(tb testing.TB) func() {
	b := testnode.Start(tb, vfs.NewMem(), nil)
	c := testnode.Dial(tb, b)
	for i := range 100 {
		c.CreateTopic(fmt.Sprintf("t%d", i), 1)
	}
	req := kmsg.NewPtrMetadataRequest()
	req.Version = 12
	frame := protocol.AppendRequest(nil, req, 1, nil)
	return func() { c.Exchange(frame) }
}

func TestAllocations(t *testing.T) {
	for _, test := range []struct {
		name  string
		start func(testing.TB) func() // a node for each, as those at rest allocate too
		most  float64
	}{
		{"Produce", func(tb testing.TB) func() { return oneProduce(tb, -1, "false") }, produceAllocs},
		{"Produce acks=1", func(tb testing.TB) func() { return oneProduce(tb, 1, "true") }, produceAllocs},
		{"Metadata", oneMetadata, metadataAllocs},
		{"Produce that waits", func(tb testing.TB) func() { return oneProduce(tb, -1, "true") }, produceAllocs},
		{"Fetch of a copy", func(tb testing.TB) func() { return oneFetch(tb, 100) }, fetchAllocs},
		{"Fetch by sendfile", func(tb testing.TB) func() { return oneFetch(tb, 100_000) }, fetchAllocs},
	} {
		t.Run(test.name, func(t *testing.T) {
			do := test.start(t)
			for range 100 { // fills the pools
				do()
			}
			got := testing.AllocsPerRun(50, do)
			for range 5 { // because heartbeats and others allocate too
				got = min(got, testing.AllocsPerRun(50, do))
			}
			if got > test.most {
				t.Errorf("%.0f allocations a request, want at most %.0f", got, test.most)
			}
		})
	}
}

func BenchmarkProduce(b *testing.B) { benchmark(b, oneProduce(b, -1, "false")) }

func BenchmarkFetch(b *testing.B) { benchmark(b, oneFetch(b, 100)) }

func benchmark(b *testing.B, do func()) {
	do()
	b.ReportAllocs()
	for b.Loop() {
		do()
	}
}

func BenchmarkProduceThatWaits(b *testing.B) {
	benchmark(b, oneProduce(b, -1, "true"))
}
