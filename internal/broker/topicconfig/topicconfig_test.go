package topicconfig

import (
	"math"
	"testing"

	"ottla/internal/config/configtest"
)

// A batch may be as large as the topic allows, but not larger than the node allows.
func TestMaxDecompressed(t *testing.T) {
	for _, test := range []struct {
		node, topic string
		want        int64
	}{
		{"1000", "", 1000},
		{"1000", "900", 900},
		{"1000", "2000", 1000},
	} {
		c := configtest.Parse(t, map[string]string{"ottla.produce.max.decompressed.bytes": test.node})
		own := map[string]string{}
		if test.topic != "" {
			own["max.decompressed.message.bytes"] = test.topic
		}
		if got := produceRules(c, c.Topic(own)).MaxDecompressedBytes; got != test.want {
			t.Errorf("node %s, topic %q: %d, want %d", test.node, test.topic, got, test.want)
		}
	}
	c := configtest.Parse(t, map[string]string{"max.decompressed.message.bytes": "800"})
	if got := produceRules(c, c.Topic(nil)).MaxDecompressedBytes; got != 800 {
		t.Errorf("by the broker's key: %d, want 800", got)
	}
}

// The broker's key allows a negative interval, and Kafka then never flushes by time.
func TestNegativeFlushInterval(t *testing.T) {
	c := configtest.Parse(t, map[string]string{"log.flush.interval.ms": "-1"})
	if got := logConfig("t", c, c.Topic(nil)).FlushInterval; got != math.MaxInt64 {
		t.Errorf("logs are flushed after %s", got)
	}
}
