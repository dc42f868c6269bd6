package report

import (
	"fmt"
	"slices"
	"strconv"
)

// A headline is a row of the README's table. It states its own conditions, since readers take the
// table without the method.
type headline struct {
	what                   string
	unit, metric, workload string
	rival                  string // [Apache] or [Syncing]
}

const onVolume = "One node on a network volume, where only ottla syncs: "

func defaultsThroughput(l load) headline {
	return headline{"One node, **default settings**, so only ottla syncs: throughput of " + l.label, "MB/s", "mb_s", l.workload, Apache}
}

func smallProducer(l load, figure, metric string) headline {
	return headline{onVolume + figure + " of a small producer beside " + l.label, "ms", metric, l.workload, Apache}
}

func pause(fault, workload, metric, timeouts string) headline {
	return headline{"Three nodes, " + fault + ": the longest pause of a producer with " + timeouts, "s", metric, workload, Apache}
}

const shortTimeouts = "timeouts of 250 ms"

// headlines are the rows that the table always has.
var headlines = []headline{
	defaultsThroughput(guaranteeLoads[0]),
	{"One node, **both brokers sync** (`flush.messages=1`): throughput of " + guaranteeLoads[0].label, "MB/s", "mb_s", guaranteeLoads[0].workload, Syncing},
	{"One node: throughput of a consumer of **old records** from the disk, in 300 partitions", "MB/s", "mb_s", "features/backlog", Apache},
	{"One node: throughput of four consumers over **TLS**", "MB/s", "mb_s", "encrypted/tls/fetch", Apache},
	pause(failovers[0].work, failovers[0].workload, "gap_s", shortTimeouts),
	{"Memory of an empty, idle node", "MB", "rss_mb", Start, Apache},
}

// contests returns each throughput, latency and pause that the page has of both brokers with their
// default settings.
func contests() []headline {
	all := []headline{
		{onVolume + "throughput of " + oneProducer.label, "MB/s", "mb_s", oneProducer.workload, Apache},
		{onVolume + "median latency of " + manyPartitions.label, "ms", "p50_ms", manyPartitions.workload, Apache},
		{onVolume + "p99 latency of " + manyPartitions.label, "ms", "p99_ms", manyPartitions.workload, Apache},
		{"One node: throughput of Kafka's producer test with `acks=1`", "MB/s", "mb_s", guaranteeLoads[0].workload + "-acks-1", Apache},
	}
	for _, l := range guaranteeLoads {
		all = append(all, defaultsThroughput(l))
	}
	for _, l := range heavyWork {
		all = append(all, smallProducer(l, "median latency", "p50_ms"), smallProducer(l, "p99 latency", "p99_ms"), smallProducer(l, "end-to-end p99 latency", "e2e_p99_ms"))
	}
	for _, f := range failovers {
		all = append(all, pause(f.work, f.workload, "gap_s", shortTimeouts))
	}
	for _, s := range Sicknesses() {
		all = append(all, pause(s.String(), s.Workload(), "short_gap_s", shortTimeouts), pause(s.String(), s.Workload(), "java_gap_s", "the Java client's timeouts"))
	}
	for _, r := range wideRows {
		if r.rival == Apache && r.speed.metric != "" && !slices.ContainsFunc(all, func(h headline) bool { return h.workload == r.workload }) {
			all = append(all, headline{"With default settings: " + r.work, r.speed.unit, r.speed.metric, r.workload, Apache})
		}
	}
	return all
}

// furthestBehind returns the contest that ottla loses by the largest factor, if it loses one. It
// loses most clearly where only the rival sustains a rate.
func furthestBehind(rs Results) (worst headline, found bool) {
	largest := 1.0
	for _, h := range contests() {
		ours, theirs := rs.atRate(Ottla, h.workload, h.metric), rs.atRate(h.rival, h.workload, h.metric)
		if theirs.N == 0 {
			continue
		}
		if ours.saturated > theirs.saturated {
			return h, true
		}
		if ours.N == 0 {
			continue
		}
		if factor := shortfall(h.metric, ours.Median, theirs.Median); factor > largest {
			worst, largest = h, factor
		}
	}
	return worst, largest > 1
}

// shortfall returns by what factor a value of a metric is worse than another. Below 1 it is better.
func shortfall(metric string, ours, theirs float64) float64 {
	if metric == megabytes.metric || metric == commits.metric {
		return theirs / ours
	}
	return ours / theirs
}

// InShort returns the table of those few figures that the README shows, and their conditions. Its
// last row is the one where ottla is furthest behind Apache Kafka.
func InShort(rs Results) string {
	rows := slices.Clone(headlines)
	if worst, found := furthestBehind(rs); found {
		rows = slices.DeleteFunc(rows, func(h headline) bool {
			return h.workload == worst.workload && h.metric == worst.metric && h.rival == Apache
		})
		worst.what = "**Where ottla is furthest behind.** " + worst.what
		rows = append(rows, worst)
	}
	text := "| | ottla | Apache Kafka 4.4 |\n| --- | --- | --- |\n"
	disturbed := ""
	for _, h := range rows {
		if rs.disturbance(h.workload) != "" {
			disturbed = ", and its host was busy"
		}
		ours, theirs := rs.atRate(Ottla, h.workload, h.metric), rs.atRate(h.rival, h.workload, h.metric)
		text += fmt.Sprintf("| %s | %s | %s |\n", h.what, ours.rounded(h.unit), theirs.rounded(h.unit))
	}
	return text + fmt.Sprintf("\n%s The figures are medians, and producers use `acks=all`. Brokers and clients share a virtual machine%s, so compare only within a row. "+
		"The network volume is a model with 1 ms a request and %d MB/s. "+
		"[All figures and the method](docs/explain/performance.md), and [why ottla falls short](test/bench/README.md#where-ottla-falls-short) in some.\n", rs.origin(), disturbed, VolumeMBs)
}

// rounded prints the median with two significant digits, and a unit.
func (s ratedStat) rounded(unit string) string {
	switch {
	case s.saturated > 0:
		return "saturated"
	case s.N == 0:
		return "not measured"
	}
	return twoDigits(s.Median) + " " + unit
}

func twoDigits(x float64) string {
	rounded, _ := strconv.ParseFloat(strconv.FormatFloat(x, 'g', 2, 64), 64) // it was made right before
	return short(rounded)
}
