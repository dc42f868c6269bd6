package storage

import (
	"math"
	"time"
)

// LogConfig holds the topic-level settings that a [Log] heeds, each named after its key. A value is
// immutable once it was handed to a Log. -1 means "no limit" where Kafka says so.
type LogConfig struct {
	SegmentBytes      int64         // segment.bytes
	SegmentAge        time.Duration // segment.ms
	SegmentJitter     time.Duration // segment.jitter.ms: each segment rolls up to so much earlier
	SegmentIndexBytes int64         // segment.index.bytes
	IndexInterval     int64         // index.interval.bytes
	RetentionBytes    int64         // retention.bytes, -1 no limit
	Retention         time.Duration // retention.ms, negative: no limit
	FlushMessages     int64         // flush.messages; 1 is group commit, see [Log.DurableOffset]
	FlushInterval     time.Duration // flush.ms
	FileDeleteDelay   time.Duration // file.delete.delay.ms
	CleanupDelete     bool          // cleanup.policy contains delete
	CleanupCompact    bool          // cleanup.policy contains compact
	// CountsArrival is ottla.retention.from.arrival, a broker's setting: a segment is no older than
	// the arrival of its last record.
	CountsArrival bool
	// RollAfter is how long after the arrival of its first record a segment rolls, also without an
	// append; 0 is never.
	RollAfter time.Duration
	// MergeSpan is the length of the periods within which compaction merges segments; 0 is no
	// limit. See [LogConfig.ExpireTogether].
	MergeSpan time.Duration
	// Remote says that sealed segments are copied to remote storage (remote.storage.enable). Here
	// the log then keeps what the next two say, and what was not copied yet, see [RemoteLimits].
	Remote              bool
	LocalRetentionBytes int64         // local.retention.bytes, -1 no limit
	LocalRetention      time.Duration // local.retention.ms, negative: no limit
	HasStore            bool          // remote.log.storage.system.enable, a broker's setting
	CopyDisabled        bool          // remote.log.copy.disable
	// A full segment is copied once it is as old as CopyLag, or so many bytes of newer ones are
	// here; if either is 0, at once. Negative: that is no reason.
	CopyLag          time.Duration // remote.copy.lag.ms
	CopyLagBytes     int64         // remote.copy.lag.bytes
	DeleteRetention  time.Duration // delete.retention.ms
	MinCompactionLag time.Duration // min.compaction.lag.ms
	MaxCompactionLag time.Duration // max.compaction.lag.ms
	MinDirtyRatio    float64       // min.cleanable.dirty.ratio
	// Essential logs may use what is kept free on the disk: see [SpaceConfig].
	Essential bool
	// ProducerIDExpiration is producer.id.expiration.ms, a broker's setting.
	ProducerIDExpiration time.Duration
}

// ExpireTogether reports whether compaction may merge two segments whose retention counts from
// these times, ms. A merged segment expires with its newest record. If each round added a new
// segment to it, it never would. The periods are fixed, so that repeated merges stay within one.
func (c *LogConfig) ExpireTogether(a, b int64) bool {
	span := c.MergeSpan.Milliseconds()
	return span == 0 || a/span == b/span
}

// DefaultLogConfig returns Kafka's defaults.
func DefaultLogConfig() LogConfig {
	return LogConfig{
		SegmentBytes:         1 << 30,
		SegmentAge:           7 * 24 * time.Hour,
		SegmentIndexBytes:    10 << 20,
		IndexInterval:        4096,
		RetentionBytes:       -1,
		Retention:            7 * 24 * time.Hour,
		FlushMessages:        math.MaxInt64,
		FlushInterval:        math.MaxInt64,
		FileDeleteDelay:      time.Minute,
		CleanupDelete:        true,
		DeleteRetention:      24 * time.Hour,
		MaxCompactionLag:     math.MaxInt64,
		MinDirtyRatio:        0.5,
		ProducerIDExpiration: 24 * time.Hour,
	}
}
