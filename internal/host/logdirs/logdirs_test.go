package logdirs

import (
	"testing"
	"time"

	"ottla/internal/config"
	"ottla/internal/config/configtest"
	"ottla/internal/host/view"
)

// TestMaxProducers: ottla.max.producer.ids overrides the share of ottla.memory.limit, and the log
// directories split it.
func TestMaxProducers(t *testing.T) {
	for setting, want := range map[string]int64{"0": 100_000, "50": 25} {
		c, err := config.Parse(config.Sources{Properties: map[string]string{"ottla.memory.limit": "640000000", "ottla.max.producer.ids": setting}})
		if err != nil {
			t.Fatal(err)
		}
		if got := maxProducers(view.New(c, ""), 2); got != want {
			t.Errorf("ottla.max.producer.ids=%s: %d producers for each of two directories, want %d", setting, got, want)
		}
	}
}

// The background flush can be turned off.
func TestFlushInterval(t *testing.T) {
	for setting, want := range map[string]time.Duration{"0": -1, "1000": time.Second, "250": 250 * time.Millisecond} {
		if got := flushInterval(configtest.Parse(t, map[string]string{"ottla.log.flush.background.ms": setting})); got != want {
			t.Errorf("with %s ms: %v, want %v", setting, got, want)
		}
	}
}
