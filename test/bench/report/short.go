package report

import (
	"fmt"
	"strconv"
)

// InShort returns the table of those few figures that the README shows. Both brokers have their
// defaults.
func InShort(rs Results) string {
	table := "| | Apache Kafka | ottla |\n| --- | --- | --- |\n"
	for _, f := range []struct{ what, unit, metric, workload string }{
		{"memory of an idle broker", "MB", "rss_mb", "start"},
		{"from its start to the first record stored", "s", "first_produce_s", "start"},
		{"one producer writes", "MB/s", "mb_s", "bulk"},
		{"keyed records at 5 MB/s over 1,000 partitions, on a cloud disk: p50", "ms", "p50_ms", "keyed/1000"},
		{"and p99", "ms", "p99_ms", "keyed/1000"},
		{"three replicas, `acks=all`", "MB/s", "mb_s", "replicated/acks-all"},
		{"three replicas at a steady 50 MB/s: p50", "ms", "p50_ms", "replicated/steady"},
		{"and p99", "ms", "p99_ms", "replicated/steady"},
		{"a leader is killed: the longest time without an acknowledgement", "s", "gap_s", "failover/kill-leader"},
		{"the same, if it is also the active controller", "s", "gap_s", "failover/kill-leader-and-controller"},
		{"a leader hangs: the longest time without an acknowledgement", "s", "gap_s", "failover/hang-leader"},
	} {
		cell := func(broker string) string {
			s := rs.highest(broker, []string{f.workload}, f.metric)
			if s.N == 0 {
				return "not measured"
			}
			rounded, _ := strconv.ParseFloat(strconv.FormatFloat(s.Median, 'g', 2, 64), 64) // it was made right before
			return short(rounded) + " " + f.unit
		}
		table += fmt.Sprintf("| %s | %s | %s |\n", f.what, cell(Apache), cell(Ottla))
	}
	return table
}
