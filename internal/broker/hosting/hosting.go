// Package hosting presents this broker's replicas to the services that keep their state in
// partitions: to the coordinators as a runner.Log, to the schema registry as a registry.Log, and to
// share groups as a queue.Log and as dead-letter topics.
package hosting

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/metadata"
	"ottla/internal/replica"
)

// ReadyWait is how long a request waits for all the replicas that are being opened.
const ReadyWait = time.Second

// acksAll has an append wait for all in-sync replicas.
const acksAll = -1

// Locate returns this broker's replica of a partition without waiting. The error is
// UNKNOWN_TOPIC_OR_PARTITION or a *replica.NotLeaderError.
func Locate(replicas *replica.Set, topic *metadata.Topic, partition int32) (*replica.Partition, error) {
	if part, err := replicas.Get(topic.ID, partition); err == nil {
		return part, nil
	}
	p := topic.Partition(partition)
	if p == nil {
		return nil, kerr.UnknownTopicOrPartition
	}
	return nil, &replica.NotLeaderError{Leader: p.Leader, LeaderEpoch: p.LeaderEpoch}
}

// AwaitReady waits until a replica has applied the newest metadata, at most until a deadline. If it
// is not ready by then, the next operation on it returns the error.
func AwaitReady(ctx context.Context, part *replica.Partition, deadline time.Time) {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	_ = part.Ready(ctx)
}
