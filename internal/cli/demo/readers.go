package demo

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/sleep"
)

const (
	// FastGroup is a consumer group that reads as fast as the shop writes.
	FastGroup = "search-index"
	// SlowGroup is one that cannot: it reads slowRate records a second.
	SlowGroup = "reports"
	slowRate  = 5
)

// runFast is the member of FastGroup, until ctx ends.
func (d *Demo) runFast(ctx context.Context) error {
	return d.read(ctx, searchUser, FastGroup, func(client *kgo.Client) { client.PollFetches(ctx) })
}

// runSlow is the member of SlowGroup, until ctx ends.
func (d *Demo) runSlow(ctx context.Context) error {
	return d.read(ctx, analyticsUser, SlowGroup, func(client *kgo.Client) {
		client.PollRecords(ctx, slowRate)
		_ = sleep.For(ctx, time.Second) // read sees that ctx has ended
	})
}

// read joins a group, and polls both topics until ctx ends. What a poll cannot fetch, the client
// tries again by itself.
func (d *Demo) read(ctx context.Context, user, group string, poll func(*kgo.Client)) error {
	client, err := d.client(ctx, user, group, kgo.ConsumerGroup(group), kgo.ConsumeTopics(LogTopic, OrdersTopic), kgo.AutoCommitInterval(time.Second))
	if err != nil {
		return err
	}
	defer client.Close()
	for ctx.Err() == nil {
		poll(client)
	}
	return nil
}
