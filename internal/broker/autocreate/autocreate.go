// Package autocreate creates topics through the active controller, and waits until this broker
// knows them: for clients, and for the coordinators, whose internal topics it has the settings of.
package autocreate

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/base/uuid"
	"ottla/internal/errcode"
	"ottla/internal/host/view"
	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
)

// A Creator creates topics for one broker. Many goroutines use it.
type Creator struct {
	view     *view.View
	forward  func(context.Context, kmsg.Request) kmsg.Response
	logger   *slog.Logger
	refusals refusals
}

// New returns a creator whose requests forward passes to the active controller.
func New(v *view.View, forward func(context.Context, kmsg.Request) kmsg.Response, logger *slog.Logger) *Creator {
	return &Creator{view: v, forward: forward, logger: logger}
}

// createTopicsVersion is the version of the broker's own CreateTopics requests.
const createTopicsVersion = 7

// CreateTopics forwards the request to the controller. It answers when this broker knows the topics
// too, or after creationWait. So a client that creates a topic and then asks the same broker for it
// finds it. Apache does not wait, and its clients have to try again.
func (a *Creator) CreateTopics(ctx context.Context, req *kmsg.CreateTopicsRequest) *kmsg.CreateTopicsResponse {
	a.awaitBrokers(ctx, req)
	resp := a.forward(ctx, req).(*kmsg.CreateTopicsResponse)
	if req.ValidateOnly {
		return resp
	}
	ctx, cancel := context.WithTimeout(ctx, creationWait)
	defer cancel()
	for i := range resp.Topics {
		t := &resp.Topics[i]
		if err := kerr.ErrorForCode(t.ErrorCode); err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			continue
		}
		known := func(img *metadata.Image) bool { // a deleted topic of the same name does not count
			own := img.TopicByName(t.Topic)
			return own != nil && (uuid.UUID(t.TopicID).IsZero() || own.ID == t.TopicID)
		}
		if a.view.Await(ctx, known) != nil {
			break
		}
	}
	return resp
}

// creationWait is how long a client waits for topics that its request creates. After that it gets
// an error and tries again.
const creationWait = 2 * time.Second

// Create creates topics with the rights of the session in ctx, and waits for up to creationWait
// until this broker knows them. Clients wait for these topics, so it notes the refusals, see
// [Creator.Refusals].
func (a *Creator) Create(ctx context.Context, topics []kmsg.CreateTopicsRequestTopic) []kmsg.CreateTopicsResponseTopic {
	results := a.create(ctx, topics)
	for i := range results {
		a.noteRefusal(topics, &results[i])
	}
	return results
}

func (a *Creator) create(ctx context.Context, topics []kmsg.CreateTopicsRequestTopic) []kmsg.CreateTopicsResponseTopic {
	ctx, cancel := context.WithTimeout(ctx, creationWait)
	defer cancel()
	// These clients try again, so a timeout serves them better than a topic that they cannot write.
	_ = a.view.Await(ctx, func(img *metadata.Image) bool { return !a.hasNewcomers(img) })
	return a.CreateTopics(ctx, &kmsg.CreateTopicsRequest{Version: createTopicsVersion, Topics: topics, TimeoutMillis: int32(creationWait.Milliseconds())}).Topics
}

// InternalTopic returns an internal topic, and creates it if it does not exist. The client that
// needs it does not have to have the right to create topics.
func (a *Creator) InternalTopic(ctx context.Context, name string) (*metadata.Topic, error) {
	if t := a.view.Image().TopicByName(name); t != nil {
		return t, nil
	}
	created := a.Create(auth.AsNode(ctx), []kmsg.CreateTopicsRequestTopic{a.NewTopic(name)})[0]
	if t := a.view.Image().TopicByName(name); t != nil {
		return t, nil
	}
	return nil, a.notCreated(&created)
}

// CreateAsNode creates a topic with the rights of this node. The caller reports a refusal.
func (a *Creator) CreateAsNode(ctx context.Context, t kmsg.CreateTopicsRequestTopic) kmsg.CreateTopicsResponseTopic {
	return a.create(auth.AsNode(ctx), []kmsg.CreateTopicsRequestTopic{t})[0]
}

// othersJoin is how long after its start a broker expects others to join the cluster.
const othersJoin = time.Minute

// notCreated says why there is no internal topic. Clients try again, for ever, as long as their
// coordinator is not available. So transactional producers are told another error if too few
// brokers are there for all replicas, and no more are expected. Apache does not do that. Consumers
// are not told: one that chooses its own partitions reads without a coordinator.
func (a *Creator) notCreated(t *kmsg.CreateTopicsResponseTopic) error {
	why := kerr.TypedErrorForCode(t.ErrorCode)
	if why == nil { // it is on its way
		return kerr.CoordinatorNotAvailable
	}
	answer := kerr.CoordinatorNotAvailable
	tooFewBrokers := why == kerr.InvalidReplicationFactor && time.Since(a.view.Began) > othersJoin
	if tooFewBrokers && t.Topic == records.TransactionTopic {
		answer = why
	}
	return errcode.New(answer, "Topic %s, which the coordinator needs, cannot be created: %s", t.Topic, reasonOf(t))
}

// reasonOf returns why a topic with an error code was not created.
func reasonOf(t *kmsg.CreateTopicsResponseTopic) string {
	if t.ErrorMessage != nil {
		return *t.ErrorMessage
	}
	return kerr.TypedErrorForCode(t.ErrorCode).Description
}

// NewTopic returns the request for a topic that is created automatically. Internal topics get the
// settings of their coordinator, because these cannot be changed later. Others get the defaults.
// Source: AutoTopicCreationManager.creatableTopic.
func (a *Creator) NewTopic(name string) kmsg.CreateTopicsRequestTopic {
	t := kmsg.NewCreateTopicsRequestTopic()
	t.Topic, t.NumPartitions, t.ReplicationFactor = name, -1, -1
	c := a.view.Config()
	var settings [][2]string
	switch name {
	case records.GroupTopic:
		t.NumPartitions, t.ReplicationFactor = int32(c.Int("offsets.topic.num.partitions")), a.internalFactor(name)
		settings = [][2]string{{"cleanup.policy", "compact"}, {"compression.type", "producer"}, {"segment.bytes", c.String("offsets.topic.segment.bytes")}}
	case records.TransactionTopic:
		t.NumPartitions = int32(c.Int("transaction.state.log.num.partitions"))
		t.ReplicationFactor = a.internalFactor(name)
		settings = [][2]string{
			{"cleanup.policy", "compact"}, {"compression.type", "uncompressed"}, {"unclean.leader.election.enable", "false"},
			{"min.insync.replicas", a.internalMinISR("transaction.state.log.min.isr", t.ReplicationFactor)}, {"segment.bytes", c.String("transaction.state.log.segment.bytes")},
		}
	case records.ShareTopic:
		t.NumPartitions = int32(c.Int("share.coordinator.state.topic.num.partitions"))
		t.ReplicationFactor = a.internalFactor(name)
		settings = [][2]string{
			{"cleanup.policy", "delete"}, {"compression.type", "producer"}, {"retention.ms", "-1"},
			{"min.insync.replicas", a.internalMinISR("share.coordinator.state.topic.min.isr", t.ReplicationFactor)}, {"segment.bytes", c.String("share.coordinator.state.topic.segment.bytes")},
		}
	case records.RemoteTopic:
		t.NumPartitions = int32(c.Int("rlmm.config.remote.log.metadata.topic.num.partitions"))
		t.ReplicationFactor = a.internalFactor(name)
		settings = [][2]string{
			{"cleanup.policy", "delete"}, {"retention.ms", c.String("rlmm.config.remote.log.metadata.topic.retention.ms")},
			{"min.insync.replicas", a.internalMinISR("rlmm.config.remote.log.metadata.topic.min.isr", t.ReplicationFactor)}, {"unclean.leader.election.enable", "false"},
		}
	case records.SchemasTopic:
		t.NumPartitions, t.ReplicationFactor = 1, a.internalFactor(name)
		settings = [][2]string{
			{"cleanup.policy", "compact"}, {"unclean.leader.election.enable", "false"}, {"min.insync.replicas", a.internalMinISR("transaction.state.log.min.isr", t.ReplicationFactor)},
			{"max.message.bytes", "8388608"}, // a restore produces the registry's largest records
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
