package report

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// A Document is a Markdown page and the pictures it shows.
type Document struct {
	Markdown []byte
	Pictures map[string][]byte // by file name, to lie beside the document
}

// Details writes what developers need beside the page of [Render]: the goals, the runs,
// distributions, and all figures.
func Details(rs Results) Document {
	d := writer{rs: rs, pictures: map[string][]byte{}}
	d.printf("# Details of the benchmarks\n\n")
	d.summary()
	d.runs()
	d.goals()
	d.groups()
	d.transactions()
	d.queues()
	d.tls()
	d.compaction()
	d.cold()
	d.powerFailure()
	d.slowNode()
	d.latencies()
	d.scaling()
	d.tailing()
	d.evenness()
	d.limits()
	d.everything()
	d.inner()
	d.printf("%s", BesideBaseline(d.rs))
	return Document{Markdown: d.Bytes(), Pictures: d.pictures}
}

func (d *writer) picture(name, alt string, charts ...chart) {
	drawn := svg(charts...)
	if drawn == nil {
		d.printf("No picture: not measured.\n\n")
		return
	}
	d.pictures[name] = drawn
	d.printf("![%s](%s)\n\n", alt, name)
}

func (d *writer) runs() {
	d.printf("## The runs\n\n")
	var rows [][]string
	for _, r := range d.rs {
		if !r.About {
			continue
		}
		var of []string
		noise := 0.0
		for _, l := range d.rs {
			if !l.About && l.Run == r.Run {
				if !slices.Contains(of, l.Of) {
					of = append(of, l.Of)
				}
				if l.Of != "beside" { // where the others are what is measured
					noise = max(noise, l.Values["other_cores"])
				}
			}
		}
		rows = append(rows, []string{r.Run, r.Text["commit"], fmt.Sprintf("%s × %s, %s GB, Linux %s, %s", r.Text["cores"], r.Text["cpu"], r.Text["memory_gb"], r.Text["kernel"], r.Text["filesystem"]),
			fmt.Sprintf("%s rounds, %s after %s", r.Text["rounds"], r.Text["bytes"], r.Text["warm"]), strings.Join(of, ", "), short(noise)})
	}
	d.table([]string{"run", "ottla", "machine", "size", "workloads", "cores used by others, at most"}, rows)
}

func (d *writer) summary() {
	met, missed, unknown, failed := 0, 0, 0, len(d.rs.Failed())
	for _, p := range parts {
		for _, g := range p.goals {
			switch v := g.judge(d.rs); {
			case g.shown:
			case !v.known:
				unknown++
			case v.met:
				met++
			default:
				missed++
			}
		}
	}
	d.printf("**Of %d things to reach, %d are met, %d are not, %d are not measured.**", met+missed+unknown, met, missed, unknown)
	if failed > 0 {
		d.printf(" %d measurements failed.", failed)
	}
	d.printf("\n\n")
}

// parts are the goals as the documents divide them.
var parts = []struct {
	title, against, about string
	goals                 []goal
}{
	{"Beside Apache Kafka", "Apache", "One node. Unless a row says otherwise, producers send batches of 64 KiB with `acks=all`, five at a time on each connection.\n" +
		"Most of an idle ottla's memory is pages of its binary, which processes share.\n\n", besideApache()},
	{"Beside the machine", "machine", "In the same rounds: `load limits`, and a process that sends a cached file with sendfile over as many connections, to a reader that\n" +
		"copies, or that drops in the kernel as `-drop` does.\n\n", besideMachine()},
	{"Of itself", "against", "", ofItself()},
	{"A cluster of three", "Apache", "Three nodes on this machine, each broker and controller. Each partition has three replicas. When a node fails, a client writes a record\n" +
		"every 10 ms with `acks=all` and `min.insync.replicas=2`, and tries again as soon as it can. No acknowledged record may be lost.\n\n", ofThreeNodes()},
}

// goalRow returns work, figure, the two values, their ratio, the bound and the verdict.
func (d *writer) goalRow(g goal, against string) []string {
	v := g.judge(d.rs)
	row := []string{g.work, g.figure, v.against.String(), v.of.String(), "–", g.toReach(""), v.String()}
	switch {
	case g.against.metric != "" && v.known:
		row[4] = short(v.value)
	case g.against.metric == "" && against == "Apache": // whose figure is there to compare
		theirs := g.of
		theirs.broker = Apache
		row[2] = theirs.stat(d.rs).String()
	case g.against.metric == "":
		row[2] = "–"
	}
	if against == "machine" {
		row[5] = g.toReach(" of it")
	}
	if g.shown {
		row[5], row[6] = "–", ""
	}
	return row
}

func (d *writer) goals() {
	for _, p := range parts {
		d.printf("## %s\n\n%s", p.title, p.about)
		var rows [][]string
		for _, g := range p.goals {
			rows = append(rows, d.goalRow(g, p.against))
		}
		d.table([]string{"work", "figure", p.against, "ottla", "ratio", "to reach", ""}, rows)
	}
}

// distribution is one broker's latency as a line through the quantiles. prefix is ack_, e2e_ or
// nothing.
func (d *writer) distribution(name, color string, dashed bool, broker, workload, prefix string) series {
	s := series{name: name, color: color, dashed: dashed}
	for i, q := range quantiles {
		s.points = append(s.points, point{float64(i), d.rs.Stat(broker, workload, prefix+q.metric)})
	}
	return s
}

func latencyChart(title string, lines ...series) chart {
	c := chart{title: title, x: "percentile", y: "latency, ms", series: lines}
	for i, q := range quantiles {
		c.ticks = append(c.ticks, tick{float64(i), q.label})
	}
	return c
}

func (d *writer) latencies() {
	d.printf("## Latency\n\nFrom when a request was due (at a fixed rate), or written, to its acknowledgement; end to end until the tailing consumer has it. The bands\n" +
		"reach from the lowest to the highest round.\n\n")
	var charts []chart
	for _, w := range []struct{ title, workload, prefix string }{
		{"steady: 50 MB/s, acks=all", "steady", ""},
		{"one record a request, full window", "small", ""},
		{"end to end, 1,000 × 100 B/s", "e2e-1k", "e2e_"},
		{"end to end, 10,000 × 1 kB/s", "e2e-10k", "e2e_"},
		{"fsync on every ack, 16 × 64 KiB", "fsync-64k", ""},
		{"fsync on every ack, 16 × 1 kB", "fsync-1k", ""},
	} {
		charts = append(charts, latencyChart(w.title,
			d.distribution("Apache Kafka", apacheColor, false, Apache, w.workload, w.prefix),
			d.distribution("ottla", ottlaColor, false, Ottla, w.workload, w.prefix)))
	}
	d.picture("latency.svg", "Latency from p50 to the maximum, Apache Kafka and ottla", charts...)
}

func (d *writer) scaling() {
	d.printf("## Scaling at a fixed 50 MB/s\n\nBatches of 16 KiB. Each partition was written to, and flushed, before the measurement. *Client alone* is the same load on a broker that\n" +
		"stores nothing (`load null`). A single thread of the load generator sends what is due, over all connections.\n\n")
	for _, curve := range []string{"partitions", "connections"} {
		cases := d.cases(curve)
		latency := chart{title: "p99 by " + curve, x: curve, y: "p99, ms"}
		cpu := chart{title: "broker CPU by " + curve, x: curve, y: "CPU, s/GB", linear: true}
		for i, n := range cases {
			t := tick{float64(i), short(float64(n))}
			latency.ticks, cpu.ticks = append(latency.ticks, t), append(cpu.ticks, t)
		}
		var rows [][]string
		for _, b := range []struct{ broker, name, color string }{{Apache, "Apache Kafka", apacheColor}, {Ottla, "ottla", ottlaColor}, {Client, "client alone", clientColor}} {
			l, c := series{name: b.name, color: b.color, dashed: b.broker == Client}, series{name: b.name, color: b.color}
			for i, n := range cases {
				w := fmt.Sprint(curve, "/", n)
				p99, spent := d.rs.Stat(b.broker, w, "p99_ms"), d.rs.Stat(b.broker, w, "broker_cpu_s_per_gb")
				l.points = append(l.points, point{float64(i), p99})
				if p99.N == 0 {
					continue
				}
				row := []string{short(float64(n)), b.name, d.rs.Stat(b.broker, w, "mb_s").String(), d.rs.Stat(b.broker, w, "p50_ms").String(), p99.String(), "–", "–"}
				if b.broker != Client {
					c.points = append(c.points, point{float64(i), spent})
					row[5], row[6] = spent.String(), d.rs.Stat(b.broker, w, "rss_mb").String()
				}
				rows = append(rows, row)
			}
			latency.series, cpu.series = append(latency.series, l), append(cpu.series, c)
		}
		d.printf("### By %s\n\n", curve)
		d.picture(curve+".svg", "p99 and CPU at 50 MB/s by number of "+curve, latency, cpu)
		d.table([]string{curve, "", "MB/s", "p50, ms", "p99, ms", "CPU, s/GB", "memory, MB"}, rows)
	}
}

func (d *writer) tailing() {
	d.printf("## Consumers that tail one partition\n\n10,000 records of 1 kB a second, ten a batch, `acks=all`, read by so many consumers as they come. CPU is the broker's for the whole; that of\n" +
		"the consumers is what is left without the case that has none.\n\n")
	var rows [][]string
	for _, n := range d.cases("tail") {
		for _, b := range []struct{ broker, name string }{{Apache, "Apache Kafka"}, {Ottla, "ottla"}} {
			w := fmt.Sprint("tail/", n)
			cores, none := d.rs.Stat(b.broker, w, "broker_cores"), d.rs.Stat(b.broker, "tail/0", "broker_cores")
			if cores.N == 0 {
				continue
			}
			own, p50, p99 := "–", "–", "–"
			if n > 0 {
				p50, p99 = d.rs.Stat(b.broker, w, "e2e_p50_ms").String(), d.rs.Stat(b.broker, w, "e2e_p99_ms").String()
				if none.N > 0 {
					own = short(cores.Median - none.Median)
				}
			}
			rows = append(rows, []string{strconv.Itoa(n), b.name, cores.String(), own, p50, p99})
		}
	}
	d.table([]string{"consumers", "", "CPU, cores", "of it for consumers", "end to end p50, ms", "p99, ms"}, rows)
}

func (d *writer) evenness() {
	d.printf("## While segments roll\n\nThe steady 50 MB/s again, on a topic whose segments are of 8 MiB and which keeps 16 MiB a partition: some six rolls a second, with their\n" +
		"index flushes and deletions, where *steady* has none.\n\n")
	c := latencyChart("50 MB/s: steady, and while segments roll",
		d.distribution("Apache Kafka", apacheColor, false, Apache, "steady", ""),
		d.distribution("… rolling", apacheColor, true, Apache, "rolling", ""),
		d.distribution("ottla", ottlaColor, false, Ottla, "steady", ""),
		d.distribution("… rolling", ottlaColor, true, Ottla, "rolling", ""))
	d.picture("rolling.svg", "Latency at 50 MB/s, steady and while segments roll", c)
	var rows [][]string
	for _, w := range []string{"steady", "rolling"} {
		for _, b := range []struct{ broker, name string }{{Apache, "Apache Kafka"}, {Ottla, "ottla"}} {
			if d.rs.Stat(b.broker, w, "p50_ms").N == 0 {
				continue
			}
			row := []string{w, b.name}
			for _, q := range quantiles {
				row = append(row, d.rs.Stat(b.broker, w, q.metric).String())
			}
			row = append(row, d.rs.Stat(b.broker, w, "broker_cpu_s_per_gb").String())
			if kept := d.rs.Stat(b.broker, w+"/kept", "kept_mb"); kept.N > 0 {
				row = append(row, fmt.Sprintf("%s of %s", kept, short(d.rs.Stat(b.broker, w+"/kept", "produced_mb").Median)))
			} else {
				row = append(row, "all")
			}
			rows = append(rows, row)
		}
	}
	d.table([]string{"", "", "p50, ms", "p99, ms", "p99.9, ms", "max, ms", "CPU, s/GB", "MB still there at the end"}, rows)
}

func (d *writer) limits() {
	d.printf("## The machine's own limits\n\n`load limits`, once in each round that compares with it; best is the best round, as others on a machine only ever slow it.\n\n")
	var rows [][]string
	for _, m := range []struct {
		metric, name, unit string
		least              bool
	}{
		{"memcpy_cached_gb_s", "memcpy, in cache", "GB/s", false},
		{"memcpy_dram_gb_s", "memcpy, in memory", "GB/s", false},
		{"crc32c_cached_gb_s", "CRC-32C, in cache", "GB/s", false},
		{"crc32c_dram_gb_s", "CRC-32C, in memory", "GB/s", false},
		{"tcp_gb_s", "loopback TCP, one connection", "GB/s", false},
		{"tcp_drop_gb_s", "… the receiver drops in the kernel", "GB/s", false},
		{"tcp_crc_append_gb_s", "TCP → CRC → append to a file, one thread", "GB/s", false},
		{"append_gb_s", "append to the page cache, 64 KiB a write", "GB/s", false},
		{"append_64k_fsync_mb_s", "append and fdatasync, 64 KiB each", "MB/s", false},
		{"append_1m_fsync_mb_s", "append and fdatasync, 1 MiB each", "MB/s", false},
		{"tcp_rtt_us", "loopback round trip, 128 bytes", "µs", true},
	} {
		var all Results
		for _, l := range d.rs {
			if _, ok := l.Values[m.metric]; ok && l.Broker == Machine {
				l.Workload = "limits"
				all = append(all, l)
			}
		}
		s := all.Stat(Machine, "limits", m.metric)
		if s.N == 0 {
			continue
		}
		best := s.Max
		if m.least {
			best = s.Min
		}
		rows = append(rows, []string{m.name, m.unit, short(s.Median), short(best), strconv.Itoa(s.N)})
	}
	d.table([]string{"limit", "", "median", "best", "rounds"}, rows)
}

// everything lists the workloads that move records, with all that is known of each.
func (d *writer) everything() {
	d.printf("## All figures\n\n")
	var rows [][]string
	seen := map[[2]string]bool{}
	for _, l := range d.rs {
		key := [2]string{l.Workload, l.Broker}
		if _, moves := l.Values["mb_s"]; !moves || l.Broker == Client || seen[key] {
			continue
		}
		seen[key] = true
		of := func(metric string) Stat { return d.rs.Stat(l.Broker, l.Workload, metric) }
		prefix := ""
		if of("e2e_p50_ms").N > 0 {
			prefix = "e2e_"
		}
		var ms []string
		for _, q := range quantiles {
			if s := of(prefix + q.metric); s.N > 0 {
				ms = append(ms, short(s.Median))
			}
		}
		rows = append(rows, []string{l.Workload, l.Broker, of("mb_s").orDash(), of("requests_s").orDash(), strings.Join(ms, " / "), of("broker_cpu_s_per_gb").orDash(), of("broker_cores").orDash(),
			of("rss_peak_mb").orDash(), of("client_cores").orDash(), of("other_cores").orDash(), strconv.Itoa(of("mb_s").N)})
	}
	slices.SortStableFunc(rows, func(a, b []string) int { return strings.Compare(a[0], b[0]) })
	d.table([]string{"workload", "", "MB/s", "requests/s", "p50 / p99 / p99.9 / max, ms", "CPU, s/GB", "CPU, cores", "peak memory, MB", "client, cores", "others, cores", "rounds"}, rows)
}

func (d *writer) inner() {
	d.printf("## Inner parts\n\nGo benchmarks. What a Produce and a Fetch may allocate is a bound that `go test` holds (`TestAllocations` of the broker and of the log).\n\n")
	var rows [][]string
	seen := map[string]bool{}
	for _, l := range d.rs {
		name, ok := strings.CutPrefix(l.Workload, "inner/")
		if !ok || l.Error != "" || seen[name] {
			continue
		}
		seen[name] = true
		speed := d.rs.Stat(l.Broker, l.Workload, "part_mb_s")
		shown := "–"
		if speed.N > 0 {
			shown = speed.String()
		}
		rows = append(rows, []string{name, d.rs.Stat(l.Broker, l.Workload, "ns_op").String(), shown, d.rs.Stat(l.Broker, l.Workload, "bytes_op").String(),
			d.rs.Stat(l.Broker, l.Workload, "allocs_op").String()})
	}
	slices.SortFunc(rows, func(a, b []string) int { return strings.Compare(a[0], b[0]) })
	d.table([]string{"benchmark", "ns", "MB/s", "bytes allocated", "allocations"}, rows)
}
