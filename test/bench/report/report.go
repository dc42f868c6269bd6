package report

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

// Render writes the document for users. notes is Markdown that is kept as it is, for what the lines
// cannot tell.
func Render(rs Results, notes string) []byte {
	d := writer{rs: rs}
	d.printf("<!-- Generated: `make bench` measures and writes this, `make performance` writes it from performance/results.jsonl again.\n" +
		"     By hand: performance/notes.md. -->\n\n# Performance\n\n" +
		"Throughput, latency, CPU and memory beside Apache Kafka 4.4, and how they are measured.\n\n")
	d.method()
	d.failures()
	d.durable()
	d.figures()
	d.replicated()
	d.groups()
	d.transactions()
	d.queues()
	d.tls()
	d.compaction()
	d.cold()
	d.beside()
	d.printf("%s\n", strings.TrimSpace(notes))
	return d.Bytes()
}

func (d *writer) method() {
	d.printf("## Method\n\n" +
		"`make bench` starts each broker on a fresh directory, warms it until a JVM has compiled its code, and measures it from outside with `test/bench/load`. The brokers take turns.\n" +
		"Both have their default settings, Apache with a heap of 1 GB and G1. So ottla's acknowledgements wait for the disk, and Apache's do not.\n" +
		"**A figure marked † is of `ottla.acks.durable=false`**, and so is its ratio.\n\n" +
		"- A figure is the median of its rounds. With more than one round, the lowest and the highest follow in parentheses. A ratio is ottla's figure divided by Apache's.\n" +
		"- CPU is user and system time of the broker's process, and memory its resident set. A GB is 10⁹ bytes of record batches on the wire.\n" +
		"- No memory is left free during a measurement, so that no figure includes the time that a virtual machine's host takes to find pages.\n" +
		"- Brokers and clients share one virtual machine, whose speed varies severalfold from hour to hour. Compare figures only within a table row, or within one workload.\n" +
		"- The machine's ext4 has no journal, which makes an fsync cheaper than on most disks. Two tables use XFS, and ext4 with its journal.\n\n")
	for _, r := range slices.Backward(d.rs) {
		if r.About {
			d.printf("The machine has %s cores of %s and %s GB of memory. ", r.Text["cores"], r.Text["cpu"], r.Text["memory_gb"])
			break
		}
	}
	d.printf("[results.jsonl](performance/results.jsonl) has each measurement with its commit and its number of rounds.\n" +
		"To measure again, run `make bench`, or `make bench WORKLOADS=\"bulk keyed\" ROUNDS=1` for a part. A cloud disk and loop devices take root.\n\n")
}

// figures shows what the goals compare with Apache Kafka, without the goals.
func (d *writer) figures() {
	for _, p := range parts {
		if p.against != "Apache" {
			continue
		}
		d.printf("## %s\n\n%s", p.title, p.about)
		var rows [][]string
		for _, g := range p.goals {
			rows = append(rows, d.goalRow(g, p.against)[:5])
		}
		d.table([]string{"work", "figure", p.against, "ottla", "ratio"}, rows)
	}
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

// groups shows what consumer groups cost beside Apache Kafka. No bound is set for them.
func (d *writer) groups() {
	d.printf("## Consumer groups\n\nBy `test/bench/load`, whose members speak the protocols themselves and consume no records.\n\n")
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
	d.printf("## Queues\n\nA share group of 1,000 consumers reads one partition. Each acquires ten records of 100 bytes, accepts them, and waits for the answer. 10,000 may be in flight.\n" +
		"That is five times the members that Apache Kafka allows by default, so the figures say nothing about smaller groups.\n\n")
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
	d.printf("## Beside a batch job\n\nProducers write a steady 50 MB/s for 30 seconds. The job compresses files of 40 MB with gzip on all cores, and writes to the broker's disk.\n" +
		"The latency without a job is noisy. A job that writes more is throttled more.\n\n")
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
