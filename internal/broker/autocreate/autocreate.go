package broker

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
)

// A broker creates topics by itself: those that a Metadata request names, and those that the
// coordinators need.

// wantsCreation reports whether the request may create a topic that does not exist.
func (n *Node) wantsCreation(req *kmsg.MetadataRequest) bool {
	if !n.createsTopics(req) {
		return false
	}
	img := n.image()
	for i := range req.Topics {
		if name := req.Topics[i].Topic; name != nil && img.TopicByName(*name) == nil {
			return true
		}
	}
	return false
}

// createsTopics reports whether the request asks for topics to be created, and this broker does so.
func (n *Node) createsTopics(req *kmsg.MetadataRequest) bool {
	return (req.Version < 4 || req.AllowAutoTopicCreation) && n.config().Bool("auto.create.topics.enable")
}

// creationWait is how long a client waits for topics that its request creates. After that it gets
// an error and tries again.
const creationWait = 2 * time.Second

// createMissing creates the request's missing topics with the default settings, and waits until
// this broker knows them. Some clients cannot cope with an error in their first answer.
func (n *Node) createMissing(ctx context.Context, req *kmsg.MetadataRequest) {
	var topics []kmsg.CreateTopicsRequestTopic
	img := n.image()
	for i := range req.Topics {
		name := req.Topics[i].Topic
		if name == nil || img.TopicByName(*name) != nil || metadata.CheckTopicName(*name) != nil ||
			!n.authorizeTopic(auth.Quietly(ctx), auth.Describe, *name) || !n.mayCreate(auth.Quietly(ctx), *name) {
			continue
		}
		topics = append(topics, n.newTopic(*name))
	}
	if len(topics) > 0 {
		n.autoCreate(ctx, topics)
	}
}

// autoCreate creates topics with the rights of the session in ctx, and waits for up to creationWait
// until this broker knows them.
func (n *Node) autoCreate(ctx context.Context, topics []kmsg.CreateTopicsRequestTopic) []kmsg.CreateTopicsResponseTopic {
	ctx, cancel := context.WithTimeout(ctx, creationWait)
	defer cancel()
	return n.createTopics(ctx, &kmsg.CreateTopicsRequest{Version: createTopicsVersion, Topics: topics, TimeoutMillis: int32(creationWait.Milliseconds())}).Topics
}

func (n *Node) mayCreate(ctx context.Context, topic string) bool {
	return n.authorizeCluster(auth.Quietly(ctx), auth.Create) || n.authorizeTopic(ctx, auth.Create, topic)
}

// internalTopic returns an internal topic, and creates it if it does not exist. The client that
// needs it does not have to have the right to create topics.
func (n *Node) internalTopic(ctx context.Context, name string) (*metadata.Topic, error) {
	if t := n.image().TopicByName(name); t != nil {
		return t, nil
	}
	created := n.createAsNode(ctx, n.newTopic(name))
	if t := n.image().TopicByName(name); t != nil {
		return t, nil
	}
	return nil, n.notCreated(&created)
}

// createAsNode creates a topic with the rights of this node.
func (n *Node) createAsNode(ctx context.Context, t kmsg.CreateTopicsRequestTopic) kmsg.CreateTopicsResponseTopic {
	return n.autoCreate(auth.AsNode(ctx), []kmsg.CreateTopicsRequestTopic{t})[0]
}

// othersJoin is how long after its start a broker expects others to join the cluster.
const othersJoin = time.Minute

// notCreated says why there is no internal topic. Clients try again, for ever, as long as their
// coordinator is not available. So transactional producers are told another error if too few
// brokers are there for all replicas, and no more are expected. Apache does not do that. Consumers
// are not told: one that chooses its own partitions reads without a coordinator.
func (n *Node) notCreated(t *kmsg.CreateTopicsResponseTopic) error {
	why := kerr.TypedErrorForCode(t.ErrorCode)
	if why == nil { // it is on its way
		return kerr.CoordinatorNotAvailable
	}
	text := why.Description
	if t.ErrorMessage != nil {
		text = *t.ErrorMessage
	}
	answer := kerr.CoordinatorNotAvailable
	if why == kerr.InvalidReplicationFactor && time.Since(n.began) > othersJoin {
		if t.Topic == records.TransactionTopic {
			answer = why
		}
		if last, _ := n.uncreatable.Swap(t.Topic, text); last != text { // once, and not for each client that asks
			n.logger.Warn("clients get no coordinator, as its topic cannot be created", "topic", t.Topic, "error", text)
		}
	}
	return refusal(answer, "Topic %s, which the coordinator needs, cannot be created: %s", t.Topic, text)
}

// newTopic returns the request for a topic that is created automatically. Internal topics get the
// settings of their coordinator, because these cannot be changed later. Others get the defaults.
// Source: AutoTopicCreationManager.creatableTopic.
func (n *Node) newTopic(name string) kmsg.CreateTopicsRequestTopic {
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = name, -1, -1
	c := n.config()
	var settings [][2]string
	switch name {
	case records.GroupTopic:
		t.NumPartitions, t.ReplicationFactor = int32(c.Int("offsets.topic.num.partitions")), int16(c.Int("offsets.topic.replication.factor"))
		settings = [][2]string{{"cleanup.policy", "compact"}, {"compression.type", "producer"}, {"segment.bytes", c.String("offsets.topic.segment.bytes")}}
	case records.TransactionTopic:
		t.NumPartitions = int32(c.Int("transaction.state.log.num.partitions"))
		t.ReplicationFactor = int16(c.Int("transaction.state.log.replication.factor"))
		settings = [][2]string{
			{"cleanup.policy", "compact"}, {"compression.type", "uncompressed"}, {"unclean.leader.election.enable", "false"},
			{"min.insync.replicas", c.String("transaction.state.log.min.isr")}, {"segment.bytes", c.String("transaction.state.log.segment.bytes")},
		}
	case records.ShareTopic:
		t.NumPartitions = int32(c.Int("share.coordinator.state.topic.num.partitions"))
		t.ReplicationFactor = int16(c.Int("share.coordinator.state.topic.replication.factor"))
		settings = [][2]string{
			{"cleanup.policy", "delete"}, {"compression.type", "producer"}, {"retention.ms", "-1"},
			{"min.insync.replicas", c.String("share.coordinator.state.topic.min.isr")}, {"segment.bytes", c.String("share.coordinator.state.topic.segment.bytes")},
		}
	case records.RemoteTopic:
		t.NumPartitions = int32(c.Int("rlmm.config.remote.log.metadata.topic.num.partitions"))
		t.ReplicationFactor = int16(c.Int("rlmm.config.remote.log.metadata.topic.replication.factor"))
		settings = [][2]string{
			{"cleanup.policy", "delete"}, {"retention.ms", c.String("rlmm.config.remote.log.metadata.topic.retention.ms")},
			{"min.insync.replicas", c.String("rlmm.config.remote.log.metadata.topic.min.isr")}, {"unclean.leader.election.enable", "false"},
		}
	default: // the controller has defaults, too, for what this broker was not told
		if c.IsSet("num.partitions") {
			t.NumPartitions = int32(c.Int("num.partitions"))
		}
		if c.IsSet("default.replication.factor") {
			t.ReplicationFactor = int16(c.Int("default.replication.factor"))
		}
	}
	for _, kv := range settings {
		tc := kmsg.NewCreateTopicsRequestTopicConfig()
		tc.Name, tc.Value = kv[0], &kv[1]
		t.Configs = append(t.Configs, tc)
	}
	return t
}
