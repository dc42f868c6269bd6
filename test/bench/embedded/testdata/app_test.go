package app

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A scope runs its cleanups at the end of an iteration, and not of the benchmark.
type scope struct {
	testing.TB
	cleanups []func()
}

func (s *scope) Cleanup(f func()) { s.cleanups = append(s.cleanups, f) }

func repeat(b *testing.B, test func(testing.TB)) {
	for b.Loop() {
		s := &scope{TB: b}
		test(s)
		for i := len(s.cleanups) - 1; i >= 0; i-- {
			s.cleanups[i]()
		}
	}
}

func BenchmarkOneNode(b *testing.B)    { repeat(b, func(t testing.TB) { start(t, 1) }) }
func BenchmarkThreeNodes(b *testing.B) { repeat(b, func(t testing.TB) { start(t, 3) }) }
func BenchmarkGroup(b *testing.B)      { repeat(b, writeAndRead) }
func TestGroup(t *testing.T)           { writeAndRead(t) }

func writeAndRead(t testing.TB) {
	client, err := kgo.NewClient(kgo.SeedBrokers(start(t, 1)...), kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if n := client.PollFetches(t.Context()).NumRecords(); n != 1 {
		t.Fatalf("got %d records", n)
	}
}
