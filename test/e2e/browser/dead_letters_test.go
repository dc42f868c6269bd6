//go:build browser

package browser

import (
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestReplayButton: a job that a worker has rejected comes back by the button on the group's page.
func TestReplayButton(t *testing.T) {
	b := start(t, map[string]string{"ottla.console.listener": "127.0.0.1:0", "errors.deadletterqueue.auto.create.topics.enable": "true"})
	connect := func(opts ...kgo.Opt) *kgo.Client {
		client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(b.Addr()))...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(client.Close)
		return client
	}
	next := func(client *kgo.Client) *kgo.Record {
		for {
			if records := client.PollFetches(t.Context()).Records(); len(records) > 0 {
				return records[0]
			}
		}
	}
	producer := connect(kgo.AllowAutoTopicCreation())
	if _, err := producer.Request(t.Context(), &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "workers", Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
			{Name: "share.auto.offset.reset", Value: new("earliest")},
			{Name: "errors.deadletterqueue.topic.name", Value: new("dlq.workers")},
			{Name: "errors.deadletterqueue.copy.record.enable", Value: new("true")},
		},
	}}}); err != nil {
		t.Fatal(err)
	}
	if err := producer.ProduceSync(t.Context(), &kgo.Record{Topic: "jobs", Value: []byte("job")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	worker := connect(kgo.ShareGroup("workers"), kgo.ConsumeTopics("jobs"))
	next(worker).Ack(kgo.AckReject)
	if err := worker.FlushAcks(t.Context()); err != nil {
		t.Fatal(err)
	}
	next(connect(kgo.ConsumeTopics("dlq.workers")))

	ctx := browse(t, b.ConsoleURL()+"/groups/workers")
	do(t, ctx, waitFor("It has 1 dead letter in dlq.workers."), chromedp.Click(chromedp.CSS("button[data-change=replay]")),
		waitFor("Replays 1 dead letter of group workers from dlq.workers to jobs."), tabTo("Replay them"), enter, waitFor("Replayed 1 dead letter"))
	if job := next(worker); string(job.Value) != "job" || job.Offset != 1 {
		t.Errorf("the worker gets %q at offset %d", job.Value, job.Offset)
	}
}
