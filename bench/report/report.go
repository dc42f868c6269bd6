package report

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// A Document is docs/explain/performance.md and the pictures it shows.
type Document struct {
	Markdown []byte
	Pictures map[string][]byte // by file name, to lie in the folder performance beside the document
}

// Render writes the document. notes is Markdown that is kept as it is, for what the lines cannot
// tell.
func Render(rs Results, notes string) Document {
	d := writer{rs: rs, pictures: map[string][]byte{}}
	d.printf("<!-- Generated: `make bench` measures and writes this, `make performance` writes it from performance/results.jsonl again.\n" +
		"     By hand: performance/notes.md. -->\n\n# Performance\n\n" +
		"For whoever wants figures, and to know how they were measured and what they leave out.\n\n" +
		"ottla beside Apache Kafka 4.4.0, measured by a neutral load generator (`bench/load`) that encodes its requests beforehand and never looks\n" +
		"into a record. A round starts each broker on a fresh directory, warms it until a JVM has compiled its code, measures, stops it, and goes on to\n" +
		"the other; one broker is alive at a time. While something is measured, all memory that is free is taken away, and what is written replaces old files in the page cache, so that no\n" +
		"figure tells what a virtual machine's host takes to find memory. Both have their default settings, Apache with a heap of 1 GB and G1. So ottla's\n" +
		"acknowledgements wait for the disk, and Apache's do not. **A figure marked † is of `ottla.acks.durable=false`**, and so is its ratio. A figure is the\n" +
		"median of its rounds, with the lowest and the highest in parentheses; a ratio is ottla's median through Apache's.\n\n" +
		"CPU is user and system time of the broker's process, memory its resident set. A GB is 10⁹ bytes of record batches as they are on the wire.\n\n")
	d.summary()
	d.runs()
	d.failures()
	d.durable()
	d.goals()
	d.replicated()
	d.groups()
	d.transactions()
	d.queues()
	d.tls()
	d.compaction()
	d.cold()
	d.beside()
	d.latencies()
	d.scaling()
	d.tailing()
	d.evenness()
	d.limits()
	d.everything()
	d.inner()
	d.printf("%s\n\n", strings.TrimSpace(notes))
	d.printf("## Measuring again\n\n" +
		"`make bench` runs everything, `make bench WORKLOADS=\"bulk small\"` some of it; `go run ./bench -list` names the workloads and says how long each takes.\n" +
		"What a run measured replaces what the results file had for the same workloads, and leaves the others. `ROUNDS` (3), `BYTES` (2GiB, to each throughput\n" +
		"measurement) and `WARM` (5GiB, before it) change its size; `QUICK=1` tries the whole thing out in a scratch folder with figures that mean nothing.\n" +
		"The workloads on a cloud disk or a loop device take root.\n")
	return Document{Markdown: d.Bytes(), Pictures: d.pictures}
}

type writer struct {
	bytes.Buffer
	rs       Results
	pictures map[string][]byte
}

func (d *writer) printf(format string, a ...any) { fmt.Fprintf(d, format, a...) }

// table prints rows below a header; without rows, that there are none.
func (d *writer) table(header []string, rows [][]string) {
	if len(rows) == 0 {
		d.printf("Not measured.\n\n")
		return
	}
	d.printf("| %s |\n|%s\n", strings.Join(header, " | "), strings.Repeat("---|", len(header)))
	for _, r := range rows {
		d.printf("| %s |\n", strings.Join(r, " | "))
	}
	d.printf("\n")
}

func (d *writer) picture(name, alt string, charts ...chart) {
	drawn := svg(charts...)
	if drawn == nil {
		d.printf("No picture: not measured.\n\n")
		return
	}
	d.pictures[name] = drawn
	d.printf("![%s](performance/%s)\n\n", alt, name)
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

// parts are the goals as the document divides them.
var parts = []struct {
	title, against string
	goals          []goal
}{{"Beside Apache Kafka", "Apache", besideApache()}, {"Beside the machine", "machine", besideMachine()}, {"Of itself", "against", ofItself()},
	{"A cluster of three", "Apache", ofThreeNodes()}}

func (d *writer) summary() {
	met, missed, unknown, failed := 0, 0, 0, 0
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
	for _, l := range d.rs {
		if l.Error != "" {
			failed++
		}
	}
	d.printf("**Of %d things to reach, %d are met, %d are not, %d are not measured.**", met+missed+unknown, met, missed, unknown)
	if failed > 0 {
		d.printf(" %d measurements failed.", failed)
	}
	d.printf("\n\n")
}

func (d *writer) goals() {
	for i, p := range parts {
		d.printf("## %s\n\n", p.title)
		switch i {
		case 1:
			d.printf("In the same rounds: `load limits`, and a process that sends a cached file with sendfile over as many connections, to a reader that\n" +
				"copies, or that drops in the kernel as `-drop` does.\n\n")
		case 3:
			d.printf("Three nodes on this machine, each broker and controller. Each partition has three replicas. When a node fails, a client writes a record\n" +
				"every 10 ms with `acks=all` and `min.insync.replicas=2`, and tries again as soon as it can. None of the records that are acknowledged may be lost.\n\n")
		}
		var rows [][]string
		for _, g := range p.goals {
			v := g.judge(d.rs)
			row := []string{g.work, g.figure, v.against.String(), v.of.String(), "–", g.toReach(""), v.String()}
			switch {
			case g.against.metric != "" && v.known:
				row[4] = short(v.value)
			case g.against.metric == "" && p.against == "Apache": // whose figure is there to compare
				theirs := g.of
				theirs.broker = Apache
				row[2] = theirs.stat(d.rs).String()
			case g.against.metric == "":
				row[2] = "–"
			}
			if i == 1 {
				row[5] = g.toReach(" of it")
			}
			if g.shown {
				row[5], row[6] = "–", ""
			}
			rows = append(rows, row)
		}
		d.table([]string{"work", "figure", p.against, "ottla", "ratio", "to reach", ""}, rows)
	}
}

// replicated shows what it costs to have three replicas, and what it costs to wait for their disks.
func (d *writer) replicated() {
	d.printf("### What three replicas cost\n\nBy default ottla acknowledges `acks=all` once the records are on the disks of all in-sync replicas, Apache Kafka once they are in their memory. What\n" +
		"followers still have to copy is a part of the time and the CPU of `acks=1`. CPU is that of all three nodes.\n\n")
	var rows [][]string
	for _, b := range parties {
		row := []string{b.name}
		for _, f := range [][2]string{{"acks-1", "mb_s"}, {"acks-1", "broker_cpu_s_per_gb"}, {"acks-all", "mb_s"}, {"acks-all", "broker_cpu_s_per_gb"},
			{"steady", "p50_ms"}, {"steady", "p99_ms"}, {"steady", "broker_cpu_s_per_gb"}} {
			row = append(row, d.rs.Stat(b.broker, "replicated/"+f[0], f[1]).String())
		}
		if d.rs.Stat(b.broker, "replicated/acks-all", "mb_s").N > 0 {
			rows = append(rows, row)
		}
	}
	d.table([]string{"", "`acks=1`, MB/s", "CPU, s/GB", "`acks=all`, MB/s", "CPU, s/GB", "50 MB/s, `acks=all`: p50, ms", "p99, ms", "CPU, s/GB"}, rows)
}

// quantiles are where a latency distribution is known, from left to right.
var quantiles = []struct{ metric, label string }{{"p50_ms", "p50"}, {"p99_ms", "p99"}, {"p999_ms", "p99.9"}, {"max_ms", "max"}}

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

// cases returns the numbers N of the workloads curve/N, ascending.
func (d *writer) cases(curve string) []int {
	found := map[int]bool{}
	for _, l := range d.rs {
		if s, ok := strings.CutPrefix(l.Workload, curve+"/"); ok {
			if n, err := strconv.Atoi(s); err == nil {
				found[n] = true
			}
		}
	}
	return slices.Sorted(maps.Keys(found))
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
		or := func(s Stat) string {
			if s.N == 0 {
				return "–"
			}
			return s.String()
		}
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
		rows = append(rows, []string{l.Workload, l.Broker, or(of("mb_s")), or(of("requests_s")), strings.Join(ms, " / "), or(of("broker_cpu_s_per_gb")), or(of("broker_cores")),
			or(of("rss_peak_mb")), or(of("client_cores")), or(of("other_cores")), strconv.Itoa(of("mb_s").N)})
	}
	slices.SortStableFunc(rows, func(a, b []string) int { return strings.Compare(a[0], b[0]) })
	d.table([]string{"workload", "", "MB/s", "requests/s", "p50 / p99 / p99.9 / max, ms", "CPU, s/GB", "CPU, cores", "peak memory, MB", "client, cores", "others, cores", "rounds"}, rows)
}

// groups shows what consumer groups cost beside Apache Kafka. No bound is set for them.
func (d *writer) groups() {
	d.printf("## Consumer groups\n\nBy `bench/load`, whose members speak the protocols themselves and consume no records.\n\n")
	commit := [][2]string{{"commits_s", "commits/s"}, {"p50_ms", "p50, ms"}, {"p99_ms", "p99, ms"}, {"broker_cpu_us_per_commit", "CPU, µs a commit, heartbeats included"}, {"formed_rss_mb", "memory, MB"}}
	rebalance := [][2]string{{"stable_s", "until all is owned for good, s"}, {"unowned_max_s", "a partition without an owner, at most, s"}, {"broker_cpu_s", "CPU, s"}}
	d.compare([]comparison{
		{"commit-classic", "4,000 members in 1,000 groups commit every second, classic", commit},
		{"commit-consumer", "the same, KIP-848", commit},
		{"rebalance-classic/start", "500 members join at once, classic", rebalance},
		{"rebalance-consumer/start", "the same, KIP-848", rebalance},
		{"rebalance-classic/rolling", "500 members restart one after the other, classic", rebalance},
		{"rebalance-consumer/rolling", "the same, KIP-848", rebalance},
	})
}

func (d *writer) transactions() {
	d.printf("## Transactions\n\nFour producers write one batch after the other, each in a transaction of its own (KIP-890), and wait for the commit. Beside that, the same batches\n" +
		"without transactions. Records have 100 bytes.\n\n")
	figures := [][2]string{{"commits_s", "batches/s"}, {"p50_ms", "p50, ms"}, {"p99_ms", "p99, ms"}, {"broker_cpu_us_per_record", "CPU, µs/record"}}
	d.compare([]comparison{
		{"transactions/1000", "1,000 records a transaction", figures},
		{"transactions/1000-plain", "1,000 records a batch, without transactions", figures},
		{"transactions/1", "one record a transaction", figures},
		{"transactions/1-plain", "one record a batch, without transactions", figures},
	})
}

func (d *writer) queues() {
	d.printf("## Queues\n\nA share group of 1,000 consumers reads one partition. Each acquires ten records of 100 bytes, accepts them, and waits for the answer. 10,000 may be in flight.\n\n")
	cpu := [2]string{"broker_cpu_us_per_record", cpuPerRecord}
	backlog := [][2]string{{"records_s", "records/s"}, cpu, {"in_flight_most", "most records held at once"}}
	d.compare([]comparison{
		{"queue/backlog", "a backlog", backlog},
		{"queue/working", "the same, each batch held for 250 ms", backlog},
		{"queue/steady", "10,000 records a second, from produce to acknowledge", [][2]string{{"p50_ms", "p50, ms"}, {"p99_ms", "p99, ms"}, cpu}},
	})
}

func (d *writer) tls() {
	d.printf("## TLS\n\nTLS 1.3 with AES-128-GCM, X25519 and a certificate of P-256. No session is resumed. The client shares the processors with the broker, and encrypts as much.\n\n")
	figures := [][2]string{{"mb_s", throughput}, {"broker_cpu_s_per_gb", cpuPerGB}}
	d.compare([]comparison{
		{"tls", "produce, 4 connections", figures},
		{"tls/fetch", "fetch, 4 connections", figures},
		{"tls/conns", "5,000 connections", [][2]string{{"opens_s", "handshakes/s"}, {"broker_cpu_s", "CPU, s"}, {"rss_mb", "memory of the broker, MB"}}},
	})
}

func (d *writer) compaction() {
	d.printf("## Compaction\n\nA partition of records of 1 kB with some thousand keys, in segments of 64 MiB, is compacted at once. Then another one is, while others write a steady 50 MB/s.\n\n")
	d.compare([]comparison{
		{"compaction", "compaction alone", [][2]string{{"mb_s", "MB/s"}, {"broker_cpu_s_per_gb", "CPU, s/GB"}, {"rss_peak_mb", "peak memory, MB"}}},
		{"compaction/steady", "50 MB/s meanwhile", [][2]string{{"p50_ms", "p50, ms"}, {"p99_ms", "p99, ms"}, {"p999_ms", "p99.9, ms"}}},
		{"steady", "50 MB/s without it", [][2]string{{"p50_ms", "p50, ms"}, {"p99_ms", "p99, ms"}, {"p999_ms", "p99.9, ms"}}},
	})
}

func (d *writer) cold() {
	d.printf("## Reading the past\n\nOne consumer tails 1,000 records of 100 bytes a second. Another one reads 4 GiB that are not in memory, 200 MB a second.\n\n")
	figures := [][2]string{{"e2e_p50_ms", "p50, ms"}, {"e2e_p99_ms", "p99, ms"}, {"e2e_p999_ms", "p99.9, ms"}}
	d.compare([]comparison{{"cold/alone", "end to end, alone", figures}, {"cold", "while the other one reads", figures}})
}

func (d *writer) beside() {
	d.printf("## Beside a batch job\n\nProducers write a steady 50 MB/s for 30 seconds. The job compresses files of 40 MB with gzip on all cores, and writes to the broker's disk.\n\n")
	var rows [][]string
	for _, w := range [][2]string{{"beside/alone", "no job"}, {"beside", "the job under `ottla beside`"}, {"beside/plain", "the job on its own"}} {
		if busy := d.rs.Stat(Ottla, w[0], "machine_busy"); busy.N > 0 {
			row := []string{w[1], busy.times(100).String()}
			for _, q := range quantiles {
				row = append(row, d.rs.Stat(Ottla, w[0], q.metric).String())
			}
			rows = append(rows, row)
		}
	}
	d.table([]string{"", "machine busy, %", "p50, ms", "p99, ms", "p99.9, ms", "max, ms"}, rows)
}

// A comparison is some figures of a workload, each with its metric and its name.
type comparison struct {
	workload, work string
	figures        [][2]string
}

// compare prints figures of both brokers side by side, as far as they were measured.
func (d *writer) compare(all []comparison) {
	var rows [][]string
	for _, c := range all {
		for _, f := range c.figures {
			apache, ottla := d.rs.Stat(Apache, c.workload, f[0]), d.rs.Stat(Ottla, c.workload, f[0])
			if apache.N == 0 && ottla.N == 0 {
				continue
			}
			ratio := "–"
			if apache.N > 0 && ottla.N > 0 && apache.Median != 0 {
				ratio = short(ottla.Median / apache.Median)
			}
			rows = append(rows, []string{c.work, f[1], apache.String(), ottla.String(), ratio})
		}
	}
	d.table([]string{"work", "figure", "Apache", "ottla", "ratio"}, rows)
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

// failures says what was tried to measure and gave nothing, which would look as if nobody had
// tried.
func (d *writer) failures() {
	var rows [][]string
	for _, l := range d.rs {
		if l.Error != "" {
			rows = append(rows, []string{l.Workload, l.Broker, l.Text["round"], strings.ReplaceAll(strings.ReplaceAll(l.Error, "|", "\\|"), "\n", " ")})
		}
	}
	if len(rows) > 0 {
		d.printf("## Failed\n\n")
		d.table([]string{"workload", "", "round", "why"}, rows)
	}
}
