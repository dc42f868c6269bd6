//go:build slow

package sim

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol"
)

// queueReader returns a member of share group "q" that reads topic "r" from its start. The group
// gets further settings, each as key=value.
func (w *world) queueReader(t *testing.T, settings ...string) *kgo.Client {
	group := kmsg.IncrementalAlterConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "q"}
	for _, s := range append(settings, "share.auto.offset.reset=earliest") {
		name, value, _ := strings.Cut(s, "=")
		group.Configs = append(group.Configs, kmsg.IncrementalAlterConfigsRequestResourceConfig{Name: name, Value: &value})
	}
	req := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{group}}
	if r := mustAsk[*kmsg.IncrementalAlterConfigsResponse](w.brokers()[0], req).Resources[0]; r.ErrorCode != 0 {
		t.Fatalf("settings %v: %s", settings, *r.ErrorMessage)
	}
	time.Sleep(time.Second) // until all brokers know
	return w.client(kgo.ShareGroup("q"), kgo.ConsumeTopics("r"))
}

// pollFor calls each with the records that a client gets within a time.
func pollFor(t *testing.T, cl *kgo.Client, d time.Duration, each func(*kgo.Record)) {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	for ctx.Err() == nil {
		cl.PollFetches(ctx).EachRecord(each)
	}
}

// TestQueueOfRemoteRecords: a share group reads what deletion, an aborted transaction and
// compaction have left in remote storage, each record once.
func TestQueueOfRemoteRecords(t *testing.T) {
	t.Parallel()
	withCompactedTopic(t, memoryStore(), func(c *compactedTopic) {
		teller := c.w.teller("teller")
		defer teller.Close()
		c.put(c.plain, "deleted", "old")
		c.transact(teller, "committed", "yes", kgo.TryCommit)
		c.want["committed"] = "yes"
		for range 3 {
			c.transact(teller, "aborted", "never", kgo.TryAbort)
			c.fill()
			time.Sleep(time.Minute)
		}
		c.w.deleteRecords(c.w.leaderOf("r"), "r", 1)
		cl, got := c.w.queueReader(c.t, "share.isolation.level=read_committed"), map[string]string{}
		defer cl.Close()
		pollFor(c.t, cl, time.Minute, func(r *kgo.Record) {
			if got[string(r.Key)] = string(r.Value); r.DeliveryCount() != 1 {
				c.t.Errorf("offset %d comes again", r.Offset)
			}
		})
		if !maps.Equal(got, c.want) {
			c.t.Errorf("got %.20q, want %.20q", got, c.want)
		}
	}, "cleanup.policy=compact,delete", "local.retention.ms=1000")
}

// TestDeadLettersAndDelays: rejected records reach a dead-letter topic that the broker creates,
// from its leader and from other brokers. Delayed records come at their time, though the power
// fails everywhere meanwhile.
func TestDeadLettersAndDelays(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 1, 3)
		for _, n := range w.nodes {
			n.settings = map[string]string{"errors.deadletterqueue.auto.create.topics.enable": "true"}
			n.settings["share.coordinator.state.topic.num.partitions"], n.settings["offsets.topic.num.partitions"] = "1", "1"
		}
		w.startAll()
		defer w.stopAll()
		mustAsk[*kmsg.CreateTopicsResponse](w.brokers()[0], createTopicOf("r", 3, 3))
		due := time.Now().Add(2 * time.Minute).Truncate(time.Second)
		plain := w.client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ConsumeTopics("dlq.q"))
		defer plain.Close()
		var got, want []string
		for p := range int32(3) {
			later := []kgo.RecordHeader{{Key: protocol.DeliverAtHeader, Value: []byte(due.Format(time.RFC3339))}}
			if err := plain.ProduceSync(t.Context(),
				&kgo.Record{Topic: "r", Partition: p, Value: []byte("later"), Headers: later}, &kgo.Record{Topic: "r", Partition: p, Value: []byte("bad")},
			).FirstErr(); err != nil {
				t.Fatal(err)
			}
			want = append(want, "bad, before", "later, 0s late",
				fmt.Sprintf("bad [{topic r} {partition %d} {offset 1} {group q} {delivery.count 1} {message Offset rejected by client.}]", p))
		}
		cl := w.queueReader(t, "errors.deadletterqueue.topic.name=dlq.q", "errors.deadletterqueue.copy.record.enable=true")
		defer cl.Close()
		pollFor(t, cl, 30*time.Second, func(r *kgo.Record) {
			got = append(got, string(r.Value)+", before")
			r.Ack(kgo.AckReject)
		})
		for _, n := range w.nodes {
			n.crash()
		}
		w.startAll()
		pollFor(t, cl, time.Until(due)+10*time.Second, func(r *kgo.Record) {
			got = append(got, fmt.Sprintf("%s, %v late", r.Value, time.Now().Truncate(time.Second).Sub(due)))
		})
		pollFor(t, plain, 20*time.Second, func(r *kgo.Record) {
			got = append(got, strings.ReplaceAll(fmt.Sprintf("%s %s", r.Value, r.Headers), "__dlq.errors.", ""))
		})
		slices.Sort(got)
		if slices.Sort(want); !slices.Equal(got, want) {
			t.Errorf("got %q\nwant %q", got, want)
		}
	})
}
