package config

import (
	"strings"
	"testing"
)

// TestFactorWarnings: a lone node remarks on a replication factor until there are enough brokers.
func TestFactorWarnings(t *testing.T) {
	sources := Sources{Properties: map[string]string{"offsets.topic.replication.factor": "3", "default.replication.factor": "1"}}
	report, err := Check(sources)
	if err != nil || len(report.Warnings) != 1 || !strings.Contains(report.Warnings[0], "offsets.topic.replication.factor") {
		t.Errorf("%+v, %v", report, err)
	}
	if c, err := Parse(sources); err != nil || len(c.FactorWarnings(3)) > 0 {
		t.Errorf("with three brokers there is a warning, or %v", err)
	}
}
