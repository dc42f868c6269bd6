package report

import (
	"cmp"
	"math"
	"slices"
)

// The goal of each feature: half of the CPU time of Apache Kafka or the usual tool, or twice its
// throughput, or else no more than probeMargin times the CPU time of a probe.
const cpuGoal, speedGoal, probeMargin = 0.5, 2, 1.2

// A wideRow is a feature under one load.
type wideRow struct {
	work, workload string
	speed          speed
	rival          string // who ottla is beside, and the name of that party if it is a Tool
	tool           string
	ofClient       bool // the CPU time is that of the client
}

// A speed is the figure of a row, with its metric. The zero value stands for a fixed rate.
type speed struct {
	metric, unit string
	isTime       bool
}

var (
	megabytes  = speed{metric: "mb_s", unit: "MB/s"}
	commits    = speed{metric: "commits_s", unit: "commits/s"}
	operations = speed{metric: "operations_s", unit: "a second"}
)

func seconds(metric string) speed { return speed{metric, "s", true} }

func withApache(work, workload string, s speed) wideRow {
	return wideRow{work: work, workload: workload, speed: s, rival: Apache}
}

func command(work, step string, s speed) wideRow {
	return wideRow{work, "features/" + step, s, Tool, "kcat", true}
}

var wideRows = []wideRow{
	withApache("Kafka's producer test", Guarantees+"/java", megabytes),
	withApache("the same test with `acks=1`", Guarantees+"/java-acks-1", megabytes),
	withApache("Kafka's consumer test, JSON", "features/java-consume", megabytes),
	withApache("librdkafka produces JSON", "features/librdkafka-produce", megabytes),
	withApache("librdkafka consumes JSON", "features/librdkafka-consume", megabytes),
	withApache("batches of 64 KiB for 16 partitions", Guarantees+"/bulk16", megabytes),
	withApache("keyed records with a group", Guarantees+"/keyed", megabytes),
	withApache("gzip batches", "features/codecs/gzip", megabytes),
	withApache("snappy batches", "features/codecs/snappy", megabytes),
	withApache("lz4 batches", "features/codecs/lz4", megabytes),
	withApache("zstd batches", "features/codecs/zstd", megabytes),
	withApache("produce over TLS", "encrypted/tls", megabytes),
	withApache("fetch over TLS", "encrypted/tls/fetch", megabytes),
	withApache("10,000 records a second to one consumer", "features/tail/1", speed{}),
	withApache("10,000 records a second to ten", "features/tail/10", speed{}),
	withApache("4,000 offset commits a second", "features/commits", speed{}),
	withApache("transactions of 1,000 records", "features/transactions/1000", commits),
	withApache("transactions of one record", "features/transactions/1", commits),
	withApache("a queue with nine consumers", "features/queue", megabytes),
	withApache("compaction", "features/compaction", megabytes),
	withApache("50 MB/s beside compaction", "features/compaction/steady", speed{}),
	withApache("old records from the disk", "features/backlog", megabytes),
	withApache("uploads to tiered storage", "tiered/store/upload", megabytes),
	withApache("reads from tiered storage", "tiered/store/read", megabytes),
	withApache("a move between two nodes", "move/all", megabytes),
	withApache("create 1,000 partitions", "features/partitions", seconds("create_usable_s")),
	withApache("a rolling restart of 500 members", "rebalance-classic/rolling", speed{}),
	withApache("start after `kill -9`", "crash/restart", seconds("first_produce_s")),
	{work: "a mirror copies a backlog", workload: "mirror", speed: megabytes, rival: Tool, tool: "MirrorMaker 2"},
	{work: "a table takes JSON", workload: "tables", rival: Tool, tool: "the Connect sink"},
	{work: "the registry returns a schema", workload: "registry/schemas/get", speed: operations, rival: Probe},
	{work: "the registry returns an id", workload: "registry/schemas/register", speed: operations, rival: Probe},
	command("`ottla produce`", "produce-command", megabytes),
	command("`ottla consume`", "consume-command", megabytes),
	command("`ottla partition list`", "list-command", operations),
}

// rate returns how much work a line has in a second, in any unit.
func (s speed) rate(l Line) float64 {
	switch {
	case s.metric == "":
		return 1
	case s.isTime:
		return 1 / l.Values[s.metric]
	}
	return l.Values[s.metric]
}

// median returns that of a figure of a party's rounds. It is NaN if no round has a positive one.
func (r wideRow) median(rs Results, broker string, figure func(Line) float64) float64 {
	var values []float64
	for _, l := range rs {
		if x := figure(l); l.Broker == broker && l.Workload == r.workload && x > 0 && !math.IsInf(x, 0) {
			values = append(values, x)
		}
	}
	if len(values) == 0 {
		return math.NaN()
	}
	return statOf(values).Median
}

// ratio returns ottla's figure divided by that of another party, or NaN.
func (r wideRow) ratio(rs Results, other string, figure func(Line) float64) float64 {
	return r.median(rs, Ottla, figure) / r.median(rs, other, figure)
}

// cpu and machineCPU return the CPU time for a unit of a line's work.
func (r wideRow) cpu(l Line) float64 {
	if r.ofClient {
		return l.Values["client_cores"] / r.speed.rate(l)
	}
	return cmp.Or(l.Values["broker_cores"]/r.speed.rate(l), l.Values["broker_cpu_s_per_gb"])
}

func (r wideRow) machineCPU(l Line) float64 { return l.Values["machine_cores"] / r.speed.rate(l) }

// distance returns by what factor ottla misses the nearest form of the goal. It meets it at 1 or
// less. It is NaN if there is no figure.
func (r wideRow) distance(rs Results) float64 {
	forms := []float64{r.ratio(rs, Probe, r.cpu) / probeMargin}
	if r.rival != Probe {
		forms = append(forms, r.ratio(rs, r.rival, r.cpu)/cpuGoal)
	}
	if r.rival != Probe && r.speed.metric != "" {
		forms = append(forms, speedGoal/r.ratio(rs, r.rival, r.speed.rate))
	}
	if forms = slices.DeleteFunc(forms, math.IsNaN); len(forms) == 0 {
		return math.NaN()
	}
	return slices.Min(forms)
}

// Wide returns the rows of the set "wide" as Markdown, the furthest from the goal first. It is
// empty if there are none.
func Wide(rs Results) string {
	measured := slices.DeleteFunc(slices.Clone(wideRows), func(r wideRow) bool { return math.IsNaN(r.distance(rs)) })
	if len(measured) == 0 {
		return ""
	}
	slices.SortStableFunc(measured, func(a, b wideRow) int { return cmp.Compare(b.distance(rs), a.distance(rs)) })
	cell := func(x float64) string {
		if math.IsNaN(x) {
			return "–"
		}
		return twoDigits(x)
	}
	var rows [][]string
	for _, r := range measured {
		figure := func(broker string) string {
			if s := rs.Stat(broker, r.workload, r.speed.metric); s.N > 0 {
				return twoDigits(s.Median) + " " + r.speed.unit
			}
			return "–"
		}
		work := r.work
		if beside := map[string]string{Tool: r.tool, Probe: "a probe"}[r.rival]; beside != "" {
			work += ", beside " + beside
		}
		rows = append(rows, []string{work + rs.disturbance(r.workload), figure(r.rival), figure(Ottla),
			cell(r.ratio(rs, r.rival, r.cpu)), cell(r.ratio(rs, r.rival, r.machineCPU)), cell(r.ratio(rs, Probe, r.cpu)), cell(r.distance(rs))})
	}
	var d writer
	d.table([]string{"work", "Apache", "ottla", "CPU", "the machine's CPU", "CPU beside a probe", "distance"}, rows)
	return d.String()
}

func (d *writer) wide() {
	d.printf("## Each feature\n\n"+
		"The goal is half the CPU time of Apache Kafka or the usual tool, or twice its throughput, or at most %s times the CPU time of a probe that does only the unavoidable work. "+
		"*Distance* is the factor by which ottla misses the nearest of these, so 1 or less meets it. "+
		"CPU is ottla's divided by the other's, for the same work. The machine's includes the clients, and writing back the page cache afterwards.\n\n%s",
		short(probeMargin), cmp.Or(Wide(d.rs), "Not measured.\n\n"))
}
