package topicconfig

import (
	"math"
	"time"

	"ottla/internal/config"
	"ottla/internal/storage"
)

const (
	// segmentsPerLimit is into how many segments a retention is divided. Retention deletes whole
	// segments, so a log exceeds its limit by up to one of them.
	segmentsPerLimit = 4
	// minSegmentBytes keeps a tiny retention.bytes from rolling at each batch. It is a quarter of
	// the default max.message.bytes.
	minSegmentBytes = 256 << 10
	// minUploadBytes does the same for local.retention.bytes. Each segment costs requests to the
	// object store, and memory on all brokers for the whole retention.
	minUploadBytes = 8 << 20
)

// segmentBytes returns the size at which a topic's segments roll. Unless that is set, it fits the
// limits of size.
func segmentBytes(l *storage.LogConfig, t *config.Topic) int64 {
	if !t.IsNull("internal.segment.bytes") {
		return t.Bytes("internal.segment.bytes")
	}
	size := t.Bytes("segment.bytes")
	if t.IsSet("segment.bytes") {
		return size
	}
	if l.CleanupDelete && l.RetentionBytes >= 0 {
		size = min(size, max(l.RetentionBytes/segmentsPerLimit, minSegmentBytes))
	}
	if local := t.Long("local.retention.bytes"); local >= 0 && t.Bool("remote.storage.enable") {
		size = min(size, max(local/segmentsPerLimit, minUploadBytes))
	}
	return size
}

// setAgeLimits has the segments of a topic roll and merge so that its limits of time act. An
// operator who sets segment.ms wants segments of that age. They then roll earlier only for a record
// that is past its retention.
func setAgeLimits(l *storage.LogConfig, t *config.Topic) {
	roll := time.Duration(math.MaxInt64)
	if l.CleanupDelete && l.Retention >= 0 {
		l.MergeSpan = max(l.Retention/segmentsPerLimit, time.Millisecond)
		if roll = l.MergeSpan; t.IsSet("segment.ms") {
			roll = max(l.Retention, time.Millisecond)
		}
	}
	if l.CleanupCompact { // the segment that is written is not compacted
		l.SegmentAge, roll = min(l.SegmentAge, l.MaxCompactionLag), min(roll, l.MaxCompactionLag)
	}
	if roll < math.MaxInt64 {
		l.RollAfter = roll
	}
}
