package broker

import (
	"cmp"
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/auth"
	"ottla/internal/broker/hosting"
	"ottla/internal/errcode"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

// describeQueues returns what a share group has in flight here. Only ottla's own client asks.
func (b *Broker) describeQueues(ctx context.Context, req *protocol.DescribeQueuesRequest) *protocol.DescribeQueuesResponse {
	if !b.authorizer.Allows(ctx, auth.Describe, auth.Group, req.Group) {
		return errcode.Response[*protocol.DescribeQueuesResponse](req, kerr.GroupAuthorizationFailed)
	}
	resp := new(protocol.DescribeQueuesResponse)
	var lettersErr error
	for _, s := range b.Queues.Statuses() {
		if s.Group == req.Group && b.authorizer.AllowsTopic(auth.Quietly(ctx), auth.Describe, s.Topic) {
			lettersErr = cmp.Or(lettersErr, s.LettersErr)
			resp.Partitions = append(resp.Partitions, protocol.DescribeQueuesResponsePartition{
				Topic: s.Topic, Partition: s.Partition, OldestMs: s.Oldest.Milliseconds(),
				Acquired: s.Acquired, Available: s.Available, Delayed: s.Delayed, Archiving: s.Archiving,
			})
		}
	}
	resp.DeadLetters = b.describeDeadLetters(auth.Quietly(ctx), req.Group, lettersErr)
	resp.Missed = b.missedJobs(auth.Quietly(ctx), req.Group)
	for topic := range b.view.Image().BuiltInDeadLetterTopics() {
		source, _ := records.DeadLetterSource(topic.Name)
		if topic.Name == records.DeadLetterTopic(req.Group, source) && b.authorizer.AllowsTopic(auth.Quietly(ctx), auth.Describe, topic.Name) {
			resp.BuiltInDeadLetters = append(resp.BuiltInDeadLetters, topic.Name)
		}
	}
	if replayed, ok := b.view.Image().ReplayedGroup(req.Group); ok {
		resp.ReplaysOf = replayed
	}
	return resp
}

// missedJobs returns [protocol.DescribeQueuesResponse].Missed.
func (b *Broker) missedJobs(ctx context.Context, group string) (all []protocol.MissedJobs) {
	img, reader := b.view.Image(), protocol.Reader{Kind: protocol.QueueReader, Name: group}
	for key, hold := range img.Holds() {
		if key.Reader != reader || hold.Missed.Records == 0 || img.Partition(key.TopicID, key.Partition).Leader != b.view.NodeID {
			continue
		}
		if topic := img.Topic(key.TopicID).Name; b.authorizer.AllowsTopic(ctx, auth.Describe, topic) {
			all = append(all, protocol.MissedJobs{Topic: topic, Partition: key.Partition, Miss: hold.Missed})
		}
	}
	return all
}

// describeDeadLetters returns [protocol.DescribeQueuesResponse].DeadLetters. failure is that of the
// last attempt to write some.
func (b *Broker) describeDeadLetters(ctx context.Context, group string, failure error) (d protocol.DescribedDeadLetters) {
	img := b.view.Image()
	topic := img.DeadLetterTopic(group)
	seesTopic := b.authorizer.AllowsTopic(ctx, auth.Describe, topic)
	if topic == "" || !seesTopic && !b.authorizer.Allows(ctx, auth.DescribeConfigs, auth.Group, group) {
		return d
	}
	if err := cmp.Or(hosting.CheckDeadLetterTopic(img, b.view.Config(), topic), failure); err != nil {
		d.Problem = fmt.Sprintf("%.1000s", err)
	}
	d.Topic = topic
	d.Countable = seesTopic && img.TopicByName(topic) != nil && b.authorizer.AllowsTopic(ctx, auth.Read, topic) &&
		b.authorizer.Allows(ctx, auth.Describe, auth.Group, protocol.ReplayGroup(group))
	return d
}
