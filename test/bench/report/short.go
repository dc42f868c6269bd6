package report

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// A headline is a row of the README's table. It states its own conditions, since readers take the
// table without the method.
type headline struct {
	what                   string
	unit, metric, workload string
	theirs, ours           string // the brokers of the two columns
}

var headlines = []headline{
	{"three nodes, three replicas on disk: the most keyed records of 1 kB over 100 partitions", "MB/s", "mb_s", KeyedReplicated + "/0", Floor, Ottla},
	{"three nodes, three replicas on disk: p50 at 10,000 keyed records a second, with 5 ms of linger", "ms", "p50_ms", KeyedReplicated + "/10000", Floor, Ottla},
	{"Kafka's producer test, **both brokers sync** before they acknowledge", "MB/s", "mb_s", Guarantees + "/java", Syncing, Ottla},
	{"Kafka's producer test, **neither broker syncs**", "MB/s", "mb_s", Guarantees + "/java", Apache, Cached},
	{"Kafka's producer test, **defaults**: only ottla syncs", "MB/s", "mb_s", Guarantees + "/java", Apache, Ottla},
	{"one producer with five batches of 16 kB in flight, on a network volume (1 ms, 3,000 requests/s, 125 MB/s)", "MB/s", "mb_s", "day-xfs/one-producer", Apache, Ottla},
	{"p99 of 1,000 keyed records a second on a network volume, beside consumers of old records", "ms", "p99_ms", "day-xfs/readers", Apache, Ottla},
	{"three nodes, a leader is killed: the longest pause of a producer with timeouts of 250 ms", "s", "gap_s", "failover/kill-leader", Apache, Ottla},
	{"three nodes, a leader hangs: the longest pause of a producer with the Java client's default timeouts", "s", "java_gap_s", Sickness{Name: Leader + "-frozen"}.Workload(), Apache, Ottla},
	{"memory of an empty, idle broker", "MB", "rss_mb", "start", Apache, Ottla},
	{"from a broker's start to the first record stored", "s", "first_produce_s", "start", Apache, Ottla},
}

// InShort returns the table of those few figures that the README shows, and where each was
// measured. A row without a measurement of ottla is left out.
func InShort(rs Results) string {
	text := "| | Apache Kafka | ottla | runs | commit |\n| --- | --- | --- | --- | --- |\n"
	var machines []string
	for _, h := range headlines {
		i := slices.IndexFunc(rs, func(l Line) bool { return l.Broker == h.ours && l.Workload == h.workload && l.Error == "" })
		if i < 0 {
			continue
		}
		run := rs.about(rs[i].Run)
		theirs, ours := rs.atRate(h.theirs, h.workload, h.metric), rs.atRate(h.ours, h.workload, h.metric)
		runs := strconv.Itoa(ours.N + ours.saturated)
		if n := theirs.N + theirs.saturated; n > 0 && n != ours.N+ours.saturated {
			runs = fmt.Sprint(n, " and ", runs)
		}
		left, right := theirs.rounded(h.unit), ours.rounded(h.unit)
		if h.theirs == Floor {
			left, right = "not measured", fmt.Sprintf("%s ([floor](docs/explain/performance.md#what-three-replicas-cost): %s)", right, left)
		}
		text += fmt.Sprintf("| %s | %s | %s | %s | `%s` |\n", h.what, left, right, runs, run["commit"])
		if machine := fmt.Sprintf("`%s` on %s cores of %s", run["commit"], run["cores"], run["cpu"]); !slices.Contains(machines, machine) {
			machines = append(machines, machine)
		}
	}
	return text + "\n" + strings.TrimSpace(sameGuarantee(rs)+" Measured: "+strings.Join(machines, "; ")+".") + "\n"
}

// about returns the facts of a run, or nil if the results lack them.
func (rs Results) about(run string) map[string]string {
	for _, l := range rs {
		if l.About && l.Run == run {
			return l.Text
		}
	}
	return nil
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
