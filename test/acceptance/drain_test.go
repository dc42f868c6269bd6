//go:build slow

package acceptance

import (
	"flag"
	"math/rand/v2"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

var (
	drainBytes = flag.Int("drain.bytes", 12<<20, "how much there is in the topic whose replicas move")
	drainRate  = flag.String("drain.rate", "1M", "how fast they may, in bytes per second, broker and direction")
)

// TestDrain: a broker is drained with a throttle, gets no new replicas, and is stopped and removed.
// Nobody who writes waits for a copy. With more bytes, on an idle machine:
//
//	go test -tags slow ./test/acceptance -run TestDrain -v -drain.bytes 10000000000 -drain.rate 100M -timeout 1h
func TestDrain(t *testing.T) {
	t.Parallel()
	const topic, victim = "moved", 2 // whose id is 3
	c := startCluster(t)
	c.awaitInSync()
	out, err := ottlaCommand(t.Context(), t, "broker", "drain", "3", "--yes", "-b", c.address(0)).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "without broker 3 there are only 2 brokers") {
		t.Errorf("draining broker 3, which all partitions need, ended with %v and said %s", err, out)
	}
	if _, err := c.admin.DeleteTopics(t.Context(), topicLedBy(0), topicLedBy(1), topicLedBy(2)); err != nil {
		t.Fatal(err)
	}
	if r, err := c.admin.CreateTopic(t.Context(), 6, 2, nil, topic); err != nil || r.Err != nil {
		t.Fatal(err, r.Err)
	}
	const size = 8 << 10
	count := *drainBytes / size
	value := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value) // never fails
	writer := c.dial(kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()))
	for range count {
		writer.Produce(t.Context(), &kgo.Record{Topic: topic, Value: value}, func(_ *kgo.Record, err error) {
			if err != nil {
				t.Error(err)
			}
		})
	}
	if err := writer.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}

	w := c.write(topic)
	began := time.Now()
	if out, err := ottlaCommand(t.Context(), t, "broker", "drain", "3", "--yes", "--throttle", *drainRate, "--timeout", "1h", "-b", c.address(0)).CombinedOutput(); err != nil {
		t.Fatalf("drain: %v\n%s", err, out)
	}
	took := time.Since(began)
	t.Logf("%d MB of which two thirds had to move took %.1f s; longest time without an acknowledgement %.2f s", *drainBytes>>20, took.Seconds(), w.stop().Seconds())
	if took < time.Second { // two brokers fetch 8 MB, each 1 MB a second, but for the last piece
		t.Errorf("the throttle does not hold: all was moved after %v", took)
	}
	if r, err := c.admin.CreateTopic(t.Context(), 6, 2, nil, "later"); err != nil || r.Err != nil {
		t.Fatal(err, r.Err)
	}
	m, err := c.admin.Metadata(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	m.Topics.EachPartition(func(p kadm.PartitionDetail) {
		if slices.Contains(p.Replicas, victim+1) || len(p.Replicas) != 2 {
			t.Errorf("%s-%d has the replicas %v", p.Topic, p.Partition, p.Replicas)
		}
	})
	configs, err := c.admin.DescribeTopicConfigs(t.Context(), topic)
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range configs[0].Configs {
		if strings.Contains(s.Key, "throttled") && s.MaybeValue() != "" {
			t.Errorf("%s=%s stayed", s.Key, s.MaybeValue())
		}
	}

	c.end(victim, syscall.SIGTERM)
	if out, err := ottlaCommand(t.Context(), t, "broker", "remove", "3", "--yes", "-b", c.address(0)).CombinedOutput(); err != nil {
		t.Errorf("remove: %v\n%s", err, out)
	}
	listed, err := ottlaCommand(t.Context(), t, "broker", "list", "-o", "name", "-b", c.address(0)).Output()
	if err != nil || string(listed) != "1\n2\n" {
		t.Errorf("the brokers are %q, %v", listed, err)
	}
}
