package topicconfig

import (
	"testing"
	"time"

	"ottla/internal/config/configtest"
)

func TestSegmentsFitTheLimits(t *testing.T) {
	type settings = map[string]string
	const week = 7 * 24 * time.Hour
	for _, test := range []struct {
		node, topic settings
		bytes       int64
		roll        time.Duration
	}{
		{nil, nil, 1 << 30, week / 4},
		{nil, settings{"retention.bytes": "2097152", "retention.ms": "-1"}, 512 << 10, 0},
		{nil, settings{"retention.bytes": "1", "retention.ms": "0"}, 256 << 10, time.Millisecond},
		{nil, settings{"retention.bytes": "1", "segment.bytes": "1073741824", "segment.ms": "9999999999"}, 1 << 30, week},
		{settings{"log.segment.bytes": "2097152", "log.roll.hours": "1"}, settings{"retention.bytes": "1"}, 2 << 20, week},
		{nil, settings{"retention.bytes": "1", "cleanup.policy": "compact"}, 1 << 30, 0},
		{nil, settings{"cleanup.policy": "compact", "max.compaction.lag.ms": "2000"}, 1 << 30, 2 * time.Second},
		{nil, settings{"remote.storage.enable": "true", "local.retention.bytes": "104857600"}, 25 << 20, week / 4},
		{nil, settings{"remote.storage.enable": "true", "local.retention.bytes": "1"}, 8 << 20, week / 4},
	} {
		c := configtest.Parse(t, test.node)
		if l := logConfig("t", c, c.Topic(test.topic)); l.SegmentBytes != test.bytes || l.RollAfter != test.roll || !l.CountsArrival {
			t.Errorf("node %v, topic %v: segments roll at %d bytes and after %s, want %d and %s; arrival counts: %t",
				test.node, test.topic, l.SegmentBytes, l.RollAfter, test.bytes, test.roll, l.CountsArrival)
		}
	}
}
