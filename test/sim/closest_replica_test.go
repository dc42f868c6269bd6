//go:build slow

package sim

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/config"
)

// TestClosestReplica: a consumer that names its rack is served by the follower there, and by the
// leader while there is none in sync.
func TestClosestReplica(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 1, 3)
		for _, n := range w.brokers() {
			n.settings = map[string]string{"broker.rack": rackOf(n), "replica.selector.class": config.RackAwareReplicaSelector}
		}
		w.startAll()
		defer w.stopAll()
		topic := w.createReplicated("t", 3, 2)
		w.write("t", topic, "first")
		w.awaitInSync("t", 3)
		leader, near := w.leaderAndFollower("t")
		c := w.consume("t", rackOf(near))
		defer c.Close()

		c.expect("first", near, 10*time.Second)
		for i := range 5 { // quiet: no other record brings the follower news of the high watermark
			time.Sleep(5 * time.Second)
			value := fmt.Sprint("quiet-", i)
			w.write("t", topic, value)
			c.expect(value, near, 50*time.Millisecond)
		}

		near.crash()
		w.write("t", topic, "without")
		c.expect("without", leader, time.Minute)

		w.startAll()
		w.awaitInSync("t", 3)
		time.Sleep(10 * time.Second)
		w.write("t", topic, "again")
		c.expect("again", near, 10*time.Second)
	})
}

// TestQuietPartitionsLearnTheHighWatermark: the followers know within replica.fetch.wait.max.ms
// that a record is committed, also if no other follows.
func TestQuietPartitionsLearnTheHighWatermark(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 1, 3)
		topic := w.createReplicated("t", 3, 2)
		w.awaitInSync("t", 3)
		var want []string
		for i := range 5 {
			time.Sleep(3 * time.Second)
			want = append(want, fmt.Sprint(i))
			w.write("t", topic, want[i])
			time.Sleep(510 * time.Millisecond)
			for _, n := range w.brokers() {
				if got := n.readReplica(topic); !slices.Equal(got, want) {
					t.Errorf("half a second after record %d node %d shows %v", i, n.id, got)
				}
			}
		}
	})
}

func rackOf(n *node) string { return fmt.Sprint("rack-", n.id) }

// leaderAndFollower returns the leader of partition 0 of a topic, and one of its followers.
func (w *world) leaderAndFollower(topic string) (leader, follower *node) {
	w.t.Helper()
	p := w.partitionOf(topic)
	for _, id := range p.Replicas {
		if id != p.Leader {
			follower = w.nodes[id-1]
		}
	}
	return w.nodes[p.Leader-1], follower
}

// A consumer is a client that notes which broker its records came from.
type consumer struct {
	*kgo.Client
	w    *world
	from atomic.Int32 // the broker that sent the last batch
}

// consume starts a consumer of a topic in a rack.
func (w *world) consume(topic, rack string) *consumer {
	w.t.Helper()
	c := &consumer{w: w}
	// By default this client stays for half an hour with a follower that is gone.
	c.Client = w.client(kgo.ConsumeTopics(topic), kgo.Rack(rack), kgo.WithHooks(c), kgo.RecheckPreferredReplicaInterval(10*time.Second))
	return c
}

// OnFetchBatchRead implements kgo.HookFetchBatchRead.
func (c *consumer) OnFetchBatchRead(meta kgo.BrokerMetadata, _ string, _ int32, _ kgo.FetchBatchMetrics) {
	c.from.Store(meta.NodeID)
}

// expect reads one record, which must come from a node within a time.
func (c *consumer) expect(value string, from *node, within time.Duration) {
	c.w.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), within)
	defer cancel()
	records := c.PollFetches(ctx).Records()
	if len(records) != 1 || string(records[0].Value) != value {
		c.w.t.Fatalf("consumed %d records within %v, want %s", len(records), within, value)
	}
	if at := c.from.Load(); at != int32(from.id) {
		c.w.t.Errorf("%s came from node %d, want node %d", value, at, from.id)
	}
}
