package autocreate

import (
	"context"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/config"
	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
)

// formationWait is how long after its start a broker expects one broker for each controller. The
// controller adds the replicas of later ones. But those lead nothing, and records have fewer copies
// until then.
const formationWait = 10 * time.Second

// isForming reports whether more brokers are about to register, which would raise the default
// replication factor.
func (a *Creator) isForming(img *metadata.Image) bool {
	expected := min(a.view.Static.ConfiguredControllers(), metadata.SafeReplicas)
	return img.HasDefaultReplicas() && img.DefaultReplicas() < expected && time.Since(a.view.Began) < formationWait
}

// hasNewcomers reports whether brokers of a new cluster have registered, and are about to be
// unfenced. A topic would begin without them in its ISR, and refuse acks=all until they have
// joined.
func (a *Creator) hasNewcomers(img *metadata.Image) bool {
	if img.TopicCount() > 0 || time.Since(a.view.Began) >= formationWait {
		return false
	}
	return slices.ContainsFunc(slices.Collect(img.Brokers()), func(b *metadata.Broker) bool { return b.Fenced })
}

// awaitBrokers delays a request while the cluster is forming, for at most half of its timeout. Only
// the default replication factor waits for brokers that have not registered.
func (a *Creator) awaitBrokers(ctx context.Context, req *kmsg.CreateTopicsRequest) {
	byDefault := !a.view.Static.IsSet(config.DefaultFactorKey) && slices.ContainsFunc(req.Topics, func(t kmsg.CreateTopicsRequestTopic) bool {
		return t.ReplicationFactor == -1 && len(t.ReplicaAssignment) == 0
	})
	ctx, cancel := context.WithTimeout(ctx, min(formationWait-time.Since(a.view.Began), time.Duration(req.TimeoutMillis)*time.Millisecond/2))
	defer cancel()
	_ = a.view.Await(ctx, func(img *metadata.Image) bool { // or else the topics grow later
		return !a.hasNewcomers(img) && !(byDefault && a.isForming(img))
	})
}

// factorKey returns the setting that has the replication factor of a topic which is created
// automatically.
func factorKey(topic string) string {
	switch topic {
	case records.GroupTopic:
		return "offsets.topic.replication.factor"
	case records.TransactionTopic, records.SchemasTopic:
		return "transaction.state.log.replication.factor"
	case records.ShareTopic:
		return "share.coordinator.state.topic.replication.factor"
	case records.RemoteTopic:
		return "rlmm.config.remote.log.metadata.topic.replication.factor"
	}
	return config.DefaultFactorKey
}

// internalFactor returns the replication factor of an internal topic. While the cluster is forming,
// the controller refuses the default of its key, and clients try again.
func (a *Creator) internalFactor(topic string) int16 {
	c, img, key := a.view.Config(), a.view.Image(), factorKey(topic)
	if !img.HasDefaultReplicas() || a.isForming(img) {
		return int16(c.Int(key))
	}
	return int16(c.IntOr(key, img.DefaultReplicas()))
}

// internalMinISR returns min.insync.replicas of an internal topic, which key sets.
func (a *Creator) internalMinISR(key string, factor int16) string {
	c := a.view.Config()
	if !a.view.Image().HasDefaultReplicas() {
		return c.String(key)
	}
	return strconv.Itoa(c.IntOr(key, metadata.MinISROf(int(factor))))
}
