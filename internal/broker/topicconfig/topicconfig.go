// Package topicconfig turns the settings of a topic into the options of packages replica, storage
// and record.
package topicconfig

import (
	"math"
	"slices"

	"ottla/internal/config"
	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
	"ottla/internal/record"
	"ottla/internal/replica"
	"ottla/internal/schema"
	"ottla/internal/storage"
)

// Replica returns the configuration of a topic's replicas and logs on a broker whose own is c.
func Replica(c *config.Config, topic string, img *metadata.Image) replica.Config {
	t := c.Topic(img.Config(metadata.TopicResource(topic)))
	return replica.Config{
		Log: logConfig(topic, c, t), DurableAcks: c.Bool("ottla.acks.durable"), Produce: produceRules(c, t),
		MinInSyncReplicas: t.Int(config.MinISRKey), MinISRByFactor: img.HasDefaultMinISR() && !t.IsSet(config.MinISRKey),
		LeaderThrottled: t.Replicas("leader.replication.throttled.replicas"), FollowerThrottled: t.Replicas("follower.replication.throttled.replicas"),
		Schemas: schema.Validation{
			Key:   schemaRule(t.Bool("confluent.key.schema.validation"), t.Bool("ottla.key.schema.content.validation"), t.String("confluent.key.subject.name.strategy")),
			Value: schemaRule(t.Bool("confluent.value.schema.validation"), t.Bool("ottla.value.schema.content.validation"), t.String("confluent.value.subject.name.strategy")),
		},
	}
}

func schemaRule(id, content bool, strategy string) (r schema.Rule) {
	switch {
	case content:
		r.Level = schema.ByContent
	case id:
		r.Level = schema.ByID
	}
	switch strategy {
	case config.RecordNameStrategy:
		r.Strategy = schema.RecordName
	case config.TopicRecordNameStrategy:
		r.Strategy = schema.TopicRecordName
	}
	return r
}

// Stored returns the settings of topics' logs by img, the metadata in this node's own files.
// Recovery needs them to rebuild indexes, before the controllers can say what is committed.
func Stored(static *config.Config, img *metadata.Image) func(topic string) storage.LogConfig {
	c := static.WithDynamic(img.Config(metadata.BrokerResource(static.NodeID())), img.Config(metadata.ClusterDefaults))
	return func(topic string) storage.LogConfig {
		return logConfig(topic, c, c.Topic(img.Config(metadata.TopicResource(topic))))
	}
}

func logConfig(topic string, c *config.Config, t *config.Topic) storage.LogConfig {
	policies := t.List("cleanup.policy")
	l := storage.LogConfig{
		SegmentAge: t.Duration("segment.ms"), SegmentJitter: t.Duration("segment.jitter.ms"),
		SegmentIndexBytes: t.Bytes("segment.index.bytes"), IndexInterval: t.Bytes("index.interval.bytes"),
		RetentionBytes: t.Bytes("retention.bytes"), Retention: t.Duration("retention.ms"), CountsArrival: c.Bool("ottla.retention.from.arrival"),
		FlushMessages: t.Long("flush.messages"), FlushInterval: t.Duration("flush.ms"), FileDeleteDelay: t.Duration("file.delete.delay.ms"),
		CleanupDelete: slices.Contains(policies, "delete"), CleanupCompact: slices.Contains(policies, "compact"),
		DeleteRetention: t.Duration("delete.retention.ms"), MinDirtyRatio: t.Double("min.cleanable.dirty.ratio"),
		MinCompactionLag: t.Duration("min.compaction.lag.ms"), MaxCompactionLag: t.Duration("max.compaction.lag.ms"),
		Essential:            records.IsBrokerState(topic) && !records.IsDeadLetterTopic(topic), // retention writes to __remote_log_metadata
		ProducerIDExpiration: c.Duration("producer.id.expiration.ms"),
	}
	l.SegmentBytes = segmentBytes(&l, t)
	if l.FlushInterval < 0 { // the broker's keys allow it, and Kafka then never flushes by time
		l.FlushInterval = math.MaxInt64
	}
	setAgeLimits(&l, t)
	l.HasStore = c.Bool("remote.log.storage.system.enable")
	setRemote(&l, t)
	return l
}

// setRemote adds what holds for a topic that has anything in remote storage. A local retention of
// -2 is the topic's whole one, and a lag of -1 is the local retention, or none where that has no
// limit. Source: LogConfig.remoteCopyLagMs.
func setRemote(l *storage.LogConfig, t *config.Topic) {
	l.Remote = t.Bool("remote.storage.enable") // also if this broker has no store: the others have
	l.CopyDisabled = t.Bool("remote.log.copy.disable")
	l.LocalRetentionBytes, l.LocalRetention = t.Long("local.retention.bytes"), t.Duration("local.retention.ms")
	if l.LocalRetentionBytes == -2 {
		l.LocalRetentionBytes = l.RetentionBytes
	}
	if t.Long("local.retention.ms") == -2 {
		l.LocalRetention = l.Retention
	}
	if l.CleanupCompact && l.Remote && !l.CopyDisabled {
		limitUncompacted(l, t)
	}
	if l.CopyLag = t.Duration("remote.copy.lag.ms"); l.CopyLag < 0 {
		l.CopyLag = max(l.LocalRetention, 0)
	}
	if l.CopyLagBytes = t.Long("remote.copy.lag.bytes"); l.CopyLagBytes < 0 {
		l.CopyLagBytes = max(l.LocalRetentionBytes, 0)
	}
}

// limitUncompacted bounds the local retention of a topic that is compacted in the store, and not on
// the disks. Without a local retention of its own, about one sealed segment stays.
func limitUncompacted(l *storage.LogConfig, t *config.Topic) {
	if t.Long("local.retention.bytes") < 0 && t.Long("local.retention.ms") < 0 {
		l.LocalRetentionBytes, l.LocalRetention = atMost(l.LocalRetentionBytes, l.SegmentBytes), atMost(l.LocalRetention, l.SegmentAge)
	}
	if l.MaxCompactionLag < math.MaxInt64 {
		l.LocalRetention = atMost(l.LocalRetention, l.MaxCompactionLag)
	}
}

// atMost bounds a retention, for which a negative value is no limit.
func atMost[T ~int64](retention, bound T) T {
	if retention < 0 {
		return bound
	}
	return min(retention, bound)
}

// produceRules returns the conditions for the batches that producers send to the topic.
func produceRules(c *config.Config, t *config.Topic) record.Produce {
	p := record.Produce{
		MaxMessageBytes: int32(t.Int("max.message.bytes")),
		BeforeMaxMs:     t.Long("message.timestamp.before.max.ms"), AfterMaxMs: t.Long("message.timestamp.after.max.ms"),
		Compression: compression(t), Compacted: slices.Contains(t.List("cleanup.policy"), "compact"),
		MaxDecompressedBytes: min(c.Bytes("ottla.produce.max.decompressed.bytes"), t.Bytes("max.decompressed.message.bytes")),
	}
	if t.String("message.timestamp.type") == "LogAppendTime" {
		p.TimestampType = record.LogAppendTime
	}
	return p
}

// compression returns compression.type with its level.
func compression(t *config.Topic) record.Compression {
	switch t.String("compression.type") {
	case "uncompressed":
		return record.Compression{Codec: record.None}
	case "gzip":
		return record.Compression{Codec: record.Gzip, Level: t.Int("compression.gzip.level")}
	case "snappy":
		return record.Compression{Codec: record.Snappy}
	case "lz4":
		return record.Compression{Codec: record.LZ4, Level: t.Int("compression.lz4.level")}
	case "zstd":
		return record.Compression{Codec: record.Zstd, Level: t.Int("compression.zstd.level")}
	}
	return record.Compression{Codec: record.Producer}
}
