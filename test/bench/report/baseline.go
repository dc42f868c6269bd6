package report

import "slices"

// comparedMetrics are the figures that [BesideBaseline] prints.
var comparedMetrics = []string{
	"mb_s", "broker_cpu_s_per_gb", "p50_ms", "p99_ms", "e2e_p99_ms", "disk_writes_s", "evictions",
	"gap_s", "short_gap_s", "java_gap_s", "fenced_s", "first_produce_s", "rss_mb",
}

// BesideBaseline returns ottla's figures beside those of [Baseline] as Markdown, for developers. It
// is empty if no baseline was measured.
func BesideBaseline(rs Results) string {
	var workloads []string
	for _, l := range rs {
		if l.Broker == Baseline && !slices.Contains(workloads, l.Workload) {
			workloads = append(workloads, l.Workload)
		}
	}
	if len(workloads) == 0 {
		return ""
	}
	var rows [][]string
	worse := 0
	for _, w := range workloads {
		for _, metric := range comparedMetrics {
			ours, theirs := rs.atRate(Ottla, w, metric), rs.atRate(Baseline, w, metric)
			if ours.N+theirs.N == 0 {
				continue
			}
			row := []string{w, metric, theirs.String(), ours.String(), "–", ""}
			if ours.N > 0 {
				row[4] = ratio(ours.Stat, theirs.Stat)
			}
			if isWorse(metric, ours, theirs) {
				row[5] = "**worse**"
				worse++
			}
			rows = append(rows, row)
		}
	}
	var d writer
	d.printf("## Beside the baseline\n\n")
	d.table([]string{"workload", "figure", "baseline", "ottla", "ratio", ""}, rows)
	d.printf("Worse beyond the ranges of the rounds: %d of %d figures.\n", worse, len(rows))
	return d.String()
}

// isWorse reports whether ottla's best round is worse than the baseline's worst, or ottla is
// saturated more often. A single round has no range, and shows nothing.
func isWorse(metric string, ours, theirs ratedStat) bool {
	// A throughput at a fixed rate differs only in its last digits.
	const tolerance = 1.01
	if ours.saturated > theirs.saturated {
		return true
	}
	closest := min(shortfall(metric, ours.Min, theirs.Max), shortfall(metric, ours.Max, theirs.Min))
	return ours.N > 1 && theirs.N > 1 && closest > tolerance
}
