package report

import (
	"strings"
	"testing"
)

// rounds returns a line for each value of a metric.
func rounds(broker, workload, metric string, values ...float64) (rs Results) {
	for _, v := range values {
		rs = append(rs, Line{Broker: broker, Workload: workload, Values: map[string]float64{metric: v}})
	}
	return rs
}

func TestBesideBaseline(t *testing.T) {
	for _, c := range []struct {
		metric          string
		baseline, ottla []float64
		worse           bool
	}{
		{"p99_ms", []float64{10, 12}, []float64{13, 20}, true},
		{"p99_ms", []float64{10, 14}, []float64{13, 20}, false},
		{"p99_ms", []float64{13, 20}, []float64{10, 12}, false},
		{"p99_ms", []float64{10}, []float64{20}, false},
		{"mb_s", []float64{13, 20}, []float64{10, 12}, true},
		{"mb_s", []float64{10, 12}, []float64{13, 20}, false},
		{"mb_s", []float64{1.0005, 1.0006}, []float64{1.0003, 1.0004}, false},
		{"evictions", []float64{0, 0}, []float64{1, 2}, true},
		{"evictions", []float64{0, 0}, []float64{0, 2}, false},
	} {
		text := BesideBaseline(append(rounds(Baseline, "w", c.metric, c.baseline...), rounds(Ottla, "w", c.metric, c.ottla...)...))
		if !strings.Contains(text, "| w | "+c.metric) || strings.Contains(text, "**worse**") != c.worse {
			t.Errorf("%+v:\n%s", c, text)
		}
	}
	contains(t, BesideBaseline(append(rounds(Baseline, "w", "p99_ms", 5), rounds(Ottla, "w", "saturated", 1)...)), "| 5 | **saturated** | – | **worse** |")
}

func TestBaselineIsNotPublished(t *testing.T) {
	rs := testResults(t)
	with := append(rounds(Baseline, Start, "rss_mb", 1), Line{Broker: Baseline, Workload: Start, Error: "it failed"})
	with = append(with, rs...)
	if string(Render(with)) != string(Render(rs)) || InShort(with) != InShort(rs) {
		t.Error("the baseline changes the page or the README")
	}
	if text := BesideBaseline(rs); text != "" {
		t.Errorf("without a baseline: %s", text)
	}
}
