package report

import (
	"strings"
	"testing"
)

func contains(t *testing.T, text string, wants ...string) {
	t.Helper()
	for _, want := range wants {
		if !strings.Contains(text, want) {
			t.Errorf("the text lacks %q:\n%s", want, text)
		}
	}
}

func TestGuarantees(t *testing.T) {
	rs := Results{{About: true, Run: "1", Text: map[string]string{"commit": "abc", "cores": "2", "cpu": "Z80"}}}
	for i, l := range guaranteeLoads {
		for broker, mbs := range map[string]float64{Apache: 100, Syncing: 20, Ottla: 60 + 10*float64(i), Cached: 150 + 10*float64(i)} {
			rs = append(rs, Line{Run: "1", Broker: broker, Workload: l.workload, Of: Guarantees, Values: map[string]float64{"mb_s": mbs}})
		}
	}
	summary := []string{"3 to 4 times Apache Kafka's throughput if both sync", "1.5 to 1.7 times if neither does", "only ottla syncs, it has 0.6 to 0.8 times"}
	contains(t, string(Render(rs)), append(summary, "| Kafka's producer test | MB/s | 100 | 20 | 60 | 150 | 0.6 | 3 | 1.5 |")...)
	contains(t, InShort(rs), "| 60 MB/s | 20 MB/s |", "| 60 MB/s | 100 MB/s |", "`abc`", "2 cores of Z80")
	disturbed := append(rounds(Apache, guaranteeLoads[0].workload, "machine_stolen", 2*MostStolen), rs...)
	contains(t, string(Render(disturbed)), "| Kafka's producer test (**disturbed**) | MB/s |", "| Kafka's producer test (**disturbed**) | 100 MB/s |")
	contains(t, InShort(disturbed), "its host was busy")
	if got := sameGuarantee(rs[:len(rs)-1]); got != "" {
		t.Errorf("without one of the measurements the summary is %q", got)
	}
}

func TestBesideFloor(t *testing.T) {
	line := func(broker, suffix, metric string, value float64) Line {
		return Line{Broker: broker, Workload: KeyedReplicated + suffix, Of: KeyedReplicated, Values: map[string]float64{metric: value, "partitions": 10}}
	}
	rs := Results{
		line(Floor, "/1000", "p50_ms", 4), line(Ottla, "/1000", "p50_ms", 5), line(Ottla, FirstMinute+"/1000", "p50_ms", 6),
		line(Floor, "/10000", "p50_ms", 4), line(Ottla, "/10000", "p50_ms", 8), line(Ottla, "/10000", "saturated", 1),
		line(Floor, "/0", "mb_s", 100), line(Ottla, "/0", "mb_s", 80),
	}
	contains(t, string(Render(rs)), "for 10 partitions", "| 1,000 | p50, ms | 4 | 5 | 1.25 | 6 |", "| 10,000 | p50, ms | 4 | 8, **saturated** in 1 | – | – |",
		"| unlimited | MB/s | 100 | 80 | 0.8 | – |")
	contains(t, string(Render(append(rs, line(SyncingFloor, "/1000", "p50_ms", 7)))), "| 1,000 | p50, ms | 4 | 5 | 1.25 | 6 | 7 |")
}
