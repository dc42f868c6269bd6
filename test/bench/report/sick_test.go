package report

import "testing"

func TestSick(t *testing.T) {
	trial := func(broker, name string, values map[string]float64) Line {
		return Line{Broker: broker, Workload: "sick-" + name, Of: "sick-" + name, Values: values}
	}
	rs := Results{
		trial(Ottla, "leader-frozen", map[string]float64{"short_gap_s": 1, "java_gap_s": 30, "fenced_s": 2, "timed_out": 0}),
		trial(Ottla, "leader-frozen", map[string]float64{"short_gap_s": 3, "java_gap_s": 30, "fenced_s": 2, "timed_out": 0}),
		trial(Apache, "leader-disk-stalled", map[string]float64{"short_gap_s": 90, "java_gap_s": 90, "timed_out": 1}),
		trial(Ottla, "follower-slow", map[string]float64{"short_healthy_p99_ms": 1, "short_p99_ms": 2, "java_healthy_p99_ms": 3, "java_p99_ms": 4}),
	}
	contains(t, string(Render(rs)), "| a leader hangs | ottla | 2 (1–3) | 30 | 2 |", "| a leader has a stalled disk | Apache (**timed out**) | 90 | 90 | – |")
	contains(t, string(Details(rs).Markdown), "| a follower is slow | ottla | 1 | 2 | 3 | 4 |")
}
