package hosting

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/broker/autocreate"
	"ottla/internal/config"
	"ottla/internal/host/network"
	"ottla/internal/host/view"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
	"ottla/internal/queue"
	"ottla/internal/replica"
)

// forDeadLetters is the purpose of the connections that carry dead letters.
const forDeadLetters = "dead letters"

// SendsDeadLetters reports whether a client id is that of such a connection. Any client can choose
// it, so the caller must also authorize the client.
func SendsDeadLetters(clientID string) bool {
	return strings.HasSuffix(clientID, forDeadLetters) && protocol.IsNodeClientID(clientID)
}

// DeadLetters writes the records that share groups give up on to their dead-letter topics.
type DeadLetters struct {
	View     *view.View
	Replicas *replica.Set
	Topics   *autocreate.Creator
	Peers    *network.Peers
}

// CheckDeadLetterTopic returns why a broker with a configuration cannot write dead letters to the
// topic of a name, as far as the metadata tell. A topic that the broker would create passes.
//
// The broker writes with its own permissions, so the topic has to allow that use (KIP-1191).
func CheckDeadLetterTopic(img *metadata.Image, c *config.Config, name string) error {
	if err := metadata.CheckDeadLetterName(name, c.String(metadata.DeadLetterPrefixKey)); err != nil {
		return err
	}
	switch topic := img.TopicByName(name); {
	case topic == nil && c.Bool(metadata.DeadLetterAutoCreateKey):
	case topic == nil:
		return fmt.Errorf("there is no topic %s: create it with %s=true", name, metadata.DeadLetterEnableKey)
	case !c.Topic(img.Config(metadata.TopicResource(name))).Bool(metadata.DeadLetterEnableKey):
		return fmt.Errorf("topic %s takes no dead letters: set its %s=true", name, metadata.DeadLetterEnableKey)
	}
	return nil
}

// Topic implements queue.Options.DeadLetterTopic.
func (d *DeadLetters) Topic(ctx context.Context, name string, from int32) (queue.DeadLetterTopic, error) {
	img, c := d.View.Image(), d.View.Config()
	if !records.IsDeadLetterTopic(name) { // no group can name a topic that begins with __
		if err := CheckDeadLetterTopic(img, c, name); err != nil {
			return queue.DeadLetterTopic{}, err
		}
	}
	topic := img.TopicByName(name)
	if topic == nil {
		if err := d.createDeadLetterTopic(ctx, name); err != nil {
			return queue.DeadLetterTopic{}, fmt.Errorf("create dead-letter topic %s: %w", name, err)
		}
		return d.Topic(ctx, name, from) // another client may have created it, with other settings
	}
	settings := c.Topic(img.Config(metadata.TopicResource(name)))
	partition := from % int32(topic.PartitionCount())
	produce := d.produceAtLeader
	if topic.Partition(partition).Leader == d.View.NodeID {
		produce = d.produceHere
	}
	return queue.DeadLetterTopic{MaxBytes: settings.Int("max.message.bytes"), Produce: func(ctx context.Context, batch []byte) error {
		if err := produce(ctx, topic, partition, batch); err != nil {
			return fmt.Errorf("write to %s-%d: %w", name, partition, err)
		}
		return nil
	}}, nil
}

// createDeadLetterTopic creates a topic. The controller chooses the settings of a built-in one.
func (d *DeadLetters) createDeadLetterTopic(ctx context.Context, name string) error {
	t := d.Topics.NewTopic(name)
	t.Configs = []kmsg.CreateTopicsRequestTopicConfig{
		{Name: metadata.DeadLetterEnableKey, Value: kmsg.StringPtr("true")},
		{Name: "message.timestamp.type", Value: kmsg.StringPtr("CreateTime")},
	}
	created := d.Topics.CreateAsNode(ctx, t)
	if err := kerr.ErrorForCode(created.ErrorCode); err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
		if created.ErrorMessage != nil {
			return fmt.Errorf("%w %s", err, *created.ErrorMessage)
		}
		return err
	}
	if d.View.Image().TopicByName(name) == nil {
		return errors.New("this broker does not know it yet")
	}
	return nil
}

// produceHere appends a batch of this broker's own to a partition that it leads, with acks=all.
func (d *DeadLetters) produceHere(ctx context.Context, topic *metadata.Topic, partition int32, batch []byte) error {
	now := time.Now()
	part, err := Locate(d.Replicas, topic, partition)
	if err != nil {
		return err
	}
	if !part.IsLeader() {
		AwaitReady(ctx, part, now.Add(ReadyWait))
	}
	rules := part.Config().Produce
	rules.Now = now.UnixMilli()
	v, err := rules.Validate(batch)
	if err != nil {
		return err
	}
	a, err := part.Append(v.Batch, v.Header, replica.AppendOptions{LeaderEpoch: -1, Acks: acksAll})
	if err != nil {
		return err
	}
	return part.AwaitDurable(ctx, a.LeaderEpoch, a.LastOffset+1)
}

// produceAtLeader does what produceHere does, for a partition that another broker leads.
func (d *DeadLetters) produceAtLeader(ctx context.Context, topic *metadata.Topic, partition int32, batch []byte) error {
	const version, timeoutMs = 13, 10_000
	answer, err := d.Peers.CallBroker(ctx, topic.Partition(partition).Leader, forDeadLetters, &kmsg.ProduceRequest{
		Version: version, Acks: acksAll, TimeoutMillis: timeoutMs, Topics: []kmsg.ProduceRequestTopic{{
			Topic: topic.Name, TopicID: topic.ID, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: batch}},
		}},
	})
	if err != nil {
		return err
	}
	topics := answer.(*kmsg.ProduceResponse).Topics
	if len(topics) != 1 || len(topics[0].Partitions) != 1 {
		return fmt.Errorf("the Produce response has %d topics instead of one partition", len(topics))
	}
	return kerr.ErrorForCode(topics[0].Partitions[0].ErrorCode)
}
