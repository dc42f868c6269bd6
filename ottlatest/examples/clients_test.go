// Package examples has tests of three small applications. Each fails if its application is wrong.
package examples

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/ottlatest"
)

// run runs an application that consumes orders, until the test ends.
func run(t *testing.T, c *ottlatest.Cluster, group string, application func(context.Context, *kgo.Client)) {
	client := connect(t, c, kgo.ConsumerGroup(group), kgo.ConsumeTopics("orders"), kgo.DisableAutoCommit())
	var running sync.WaitGroup
	running.Go(func() { application(t.Context(), client) })
	t.Cleanup(running.Wait)
}

func order(t *testing.T, c *ottlatest.Cluster, values ...string) {
	client := connect(t, c, kgo.DefaultProduceTopic("orders"))
	for _, v := range values {
		if err := client.ProduceSync(t.Context(), kgo.StringRecord(v)).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
}

func connect(t *testing.T, c *ottlatest.Cluster, options ...kgo.Opt) *kgo.Client {
	// By default franz-go looks for a new leader only every five seconds.
	client, err := kgo.NewClient(append(options, kgo.SeedBrokers(c.Addrs()...), kgo.MetadataMinAge(100*time.Millisecond))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}
