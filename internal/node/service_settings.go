package node

import (
	"context"
	"time"

	"ottla/internal/base/uuid"
	"ottla/internal/broker"
	"ottla/internal/broker/topicconfig"
	"ottla/internal/config"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/queue"
	"ottla/internal/replica"
)

// This file turns the configuration and the metadata into the settings of the services.

func (b *brokerRole) replicaOptions() replica.Options {
	n, v := b.node, b.node.view
	o := replica.Options{
		NodeID: v.NodeID, Incarnation: v.Incarnation, Dirs: n.dirs.Data(), LagTimeMax: v.Static.Duration("replica.lag.time.max.ms"), Fetch: b.fetchOptions(),
		Config: func(topic string, img *metadata.Image) replica.Config {
			return topicconfig.Replica(v.Config(), topic, img)
		},
		AlterPartition: b.isr.Propose, Recovered: b.isr.EndRecovery, Placed: b.placed.Placed, Cordoned: n.dirs.IsCordoned,
		Evicted:      b.node.recordEviction,
		Evicts:       func() bool { return v.Config().Bool("ottla.follower.eviction.enable") },
		MoveRate:     func() int64 { return v.Config().Long("replica.alter.log.dirs.io.max.bytes.per.second") },
		LeaderRate:   func() int64 { return v.Config().Long("leader.replication.throttled.rate") },
		FollowerRate: func() int64 { return v.Config().Long("follower.replication.throttled.rate") },
		OnDirFailure: func(uuid.UUID, error) { b.lifecycle.Kick() }, Registerer: n.options.Registerer, Logger: n.loggers.Named("replica"),
		MaxMetricTopics: v.Static.Int("ottla.metrics.max.topics"), Preempt: n.options.Preempt, ReadsAtFollowers: broker.IsRackAware(v.Static),
	}
	if key := "num.replica.alter.log.dirs.threads"; !v.Static.IsNull(key) { // else as many as there are log directories
		o.Moves = v.Static.Int(key)
	}
	if b.Remote != nil {
		o.Remote = b.Remote.Tier
	}
	return o
}

// fetchOptions say how the replicas here follow leaders on other brokers.
func (b *brokerRole) fetchOptions() replica.FetchOptions {
	c := b.node.view.Static
	return replica.FetchOptions{
		Call: b.node.peers.CallBroker,
		OpenLine: func(ctx context.Context, broker int32, purpose string) replica.Line {
			return b.node.peers.OpenLine(ctx, broker, purpose)
		},
		Fetchers: c.Int("num.replica.fetchers"),
		// In Kafka 0 is as little as possible. In FetchOptions it would be the default.
		MaxBytes:         int32(max(c.Int("replica.fetch.max.bytes"), 1)),
		ResponseMaxBytes: int32(max(c.Int("replica.fetch.response.max.bytes"), 1)),
		MinBytes:         int32(max(c.Int("replica.fetch.min.bytes"), 1)),
		MaxWait:          max(c.Duration("replica.fetch.wait.max.ms"), time.Millisecond),
		Backoff:          max(c.Duration("replica.fetch.backoff.ms"), time.Millisecond),
		BehindCopied:     func() bool { return b.node.view.Config().Bool("follower.fetch.last.tiered.offset.enable") },
	}
}

func (b *brokerRole) queueSettings(img *metadata.Image) func(group string) queue.Settings {
	c := b.node.view.Config()
	return func(group string) queue.Settings {
		return queue.SettingsOf(c, img.Config(metadata.Resource{Type: metadata.GroupConfig, Name: group}),
			img.FeatureLevel(protocol.FeatureShare), img.AtLatestLevel())
	}
}

// configureQueues passes the settings of share groups on, if a delta may have changed them.
func (b *brokerRole) configureQueues(delta *metadata.Delta, img *metadata.Image) {
	changed := delta.Prev().FeatureLevel(protocol.FeatureShare) != img.FeatureLevel(protocol.FeatureShare) ||
		delta.Prev().AtLatestLevel() != img.AtLatestLevel()
	for c := range delta.Configs() {
		changed = changed || c.Key.Type == metadata.GroupConfig || c.Key.Type == metadata.BrokerConfig
	}
	if changed {
		b.Queues.Configure(b.queueSettings(img))
	}
}

// configureClientMetrics puts the subscriptions into effect, if the delta changes any.
func (b *brokerRole) configureClientMetrics(delta *metadata.Delta, img *metadata.Image) {
	changed := false
	for c := range delta.Configs() {
		changed = changed || c.Key.Type == metadata.ClientMetricsConfig
	}
	if !changed {
		return
	}
	var all []config.ClientMetrics
	for r := range img.Configs() {
		if r.Type != metadata.ClientMetricsConfig {
			continue
		}
		s, err := config.ParseClientMetrics(img.Config(r))
		if err != nil { // Apache's controllers take Java's regular expressions
			b.node.logger.Warn("a subscription to client metrics is invalid, and is ignored; change it with: ottla config set client-metrics", "name", r.Name, "error", err)
			continue
		}
		all = append(all, s)
	}
	b.Telemetry.SetSubscriptions(all)
}
