package broker

import (
	"context"
	"time"

	"ottla/internal/broker/hosting"
	"ottla/internal/metadata"
	"ottla/internal/replica"
)

// A lookup finds the partitions of one request in one metadata image.
type lookup struct {
	broker *Broker
	ctx    context.Context
	img    *metadata.Image
	until  time.Time // how long the request waits for replicas that are being opened
	// follower says that the client is a broker, which may describe all topics.
	follower bool
}

func (b *Broker) lookup(ctx context.Context, now time.Time) lookup {
	return lookup{broker: b, ctx: ctx, img: b.view.Image(), until: now.Add(hosting.ReadyWait)}
}

// hosted returns this broker's replica of a partition. If the replica does not lead it waits until
// it has applied the newest metadata, because the client may already know that the leader is here.
func (l *lookup) hosted(topic *metadata.Topic, partition int32) (*replica.Partition, error) {
	part, err := hosting.Locate(l.broker.Replicas, topic, partition)
	if err == nil && !part.IsLeader() {
		l.awaitReady(part)
	}
	return part, err
}

func (l *lookup) awaitReady(part *replica.Partition) { hosting.AwaitReady(l.ctx, part, l.until) }

// topicIn returns the topic that a request names: by id if byID is set, else by name.
func topicIn(img *metadata.Image, byID bool, name string, id [16]byte) *metadata.Topic {
	if byID {
		return img.Topic(id)
	}
	return img.TopicByName(name)
}
