package broker

import (
	"testing"

	"ottla/internal/config"
)

// TestMaxProducers: ottla.max.producer.ids overrides the share of ottla.memory.limit, and the log
// directories split it.
func TestMaxProducers(t *testing.T) {
	for setting, want := range map[string]int64{"0": 100_000, "50": 25} {
		c, err := config.Parse(config.Sources{Properties: map[string]string{"ottla.memory.limit": "640000000", "ottla.max.producer.ids": setting}})
		if err != nil {
			t.Fatal(err)
		}
		if got := maxProducers(c, 2); got != want {
			t.Errorf("ottla.max.producer.ids=%s: %d producers for each of two directories, want %d", setting, got, want)
		}
	}
}
