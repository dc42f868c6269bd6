package report

import (
	"strings"
	"testing"
)

func TestSick(t *testing.T) {
	trial := func(broker, name string, values map[string]float64) Line {
		return Line{Broker: broker, Workload: "sick-" + name, Of: "sick-" + name, Values: values}
	}
	page := string(Render(Results{
		trial(Ottla, "leader-frozen", map[string]float64{"short_gap_s": 1, "java_gap_s": 30, "fenced_s": 2, "timed_out": 0}),
		trial(Ottla, "leader-frozen", map[string]float64{"short_gap_s": 3, "java_gap_s": 30, "fenced_s": 2, "timed_out": 0}),
		trial(Apache, "leader-disk-stalled", map[string]float64{"short_gap_s": 90, "java_gap_s": 90, "timed_out": 1}),
		trial(Ottla, "follower-slow", map[string]float64{"short_healthy_p99_ms": 1, "short_p99_ms": 2, "java_healthy_p99_ms": 3, "java_p99_ms": 4}),
		{Broker: Apache, Workload: GroupRestart + "/rolling", Of: GroupRestart, Values: map[string]float64{"unowned_max_s": 8}},
		{Broker: Ottla, Workload: GroupRestart + "/rolling", Of: GroupRestart, Values: map[string]float64{"unowned_max_s": 4}},
	}))
	for _, want := range []string{
		"| leader: SIGSTOP | ottla | 2 | 2 (1–3) | 30 | 2 |",
		"| leader: stalled disk | Apache (**timed out**) | 1 | 90 | 90 | – |",
		"| follower: slow node | ottla | 1 | 1 | 2 | 3 | 4 |",
		"without an owner, s | 8 | 4 | 0.5 |",
	} {
		if !strings.Contains(page, want) {
			t.Errorf("the page lacks %q", want)
		}
	}
}

func TestSickInALaterRun(t *testing.T) {
	page := string(Render(Results{
		{About: true, Run: "1", Text: map[string]string{"commit": "first"}},
		{Run: "1", Of: "sick-leader-frozen"},
		{About: true, Run: "2", Text: map[string]string{"commit": "second"}},
		{Run: "2", Of: "sick-leader-slow"},
		{Run: "2", Of: "sick-leader-slow"},
		{Run: "2", Of: "sick-leader-lossy"},
		{Run: "2", Of: GroupRestart},
	}))
	if want := "`rebalance-classic`, 2 of the 17 faults of a sick node: measured at commit `second`"; !strings.Contains(page, want) {
		t.Errorf("the page lacks %q", want)
	}
}
