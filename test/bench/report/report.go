package report

import (
	"bytes"
	"slices"
	"strings"
)

// Render writes the page for users: the workloads of the set "published". [Details] has all others.
func Render(rs Results) []byte {
	d := writer{rs: rs}
	d.printf("<!-- Generated, up to Separate measurements: `make bench` measures and writes this, `make performance` writes it from performance/results.jsonl again. -->\n\n" +
		"# Performance\n\nThroughput, latency, CPU and memory beside Apache Kafka 4.4, and how they are measured.\n\n")
	d.method()
	d.failures()
	d.oneNode()
	d.guarantees()
	d.probe()
	d.volume()
	d.powerFailure()
	d.cluster()
	d.beside()
	return append(bytes.TrimSpace(d.Bytes()), '\n')
}

// separate is the heading of the published page after which the text is not generated.
const separate = "\n## Separate measurements\n"

// Update returns the page that [Render] writes, followed by the separate measurements of the old
// page, which other commands than `make bench` have made. The old page may be empty.
func Update(old []byte, rs Results) []byte {
	page := Render(rs)
	if i := bytes.Index(old, []byte(separate)); i >= 0 {
		page = append(page, old[i:]...)
	}
	return page
}

func (d *writer) method() {
	d.printf("## Method\n\n" +
		"`make bench` starts each broker on a fresh directory, warms it, and measures it from outside with `test/bench/load`. The brokers take turns.\n" +
		"Unless a table says otherwise, both have their default settings, Apache Kafka with a heap of 1 GB and G1. So ottla's acknowledgements wait for the disk, and Apache's do not.\n" +
		"Figures marked *not durable* are of `ottla.acks.durable=false`.\n\n")
	runs := slices.DeleteFunc(slices.Clone(d.rs), func(l Line) bool { return !l.About })
	for _, r := range runs {
		what := "Measured"
		if len(runs) > 1 {
			what = strings.Join(d.rs.workloadsOf(r.Run), ", ") + ": measured"
		}
		d.printf("%s at commit `%s` with `ROUNDS=%s`, on %s cores of %s with %s GB of memory. ", what, r.Text["commit"], r.Text["rounds"], r.Text["cores"], r.Text["cpu"], r.Text["memory_gb"])
	}
	d.printf("[results.jsonl](performance/results.jsonl) has each measurement.\n\n"+
		"- A figure is the median of its rounds or repeats, with the lowest and the highest if there are several. A ratio is ottla's figure divided by Apache's.\n"+
		"- CPU is user and system time of the broker's process, and memory its resident set. A GB is 10⁹ bytes of record batches on the wire.\n"+
		"- Brokers and clients share one virtual machine, whose speed varies severalfold from hour to hour. Compare figures only within a table.\n"+
		"- A JVM is warm once its compiler threads take less than %s %% of a core under the load that follows. One that does not get there has no figure. Neither have three JVMs under load on fewer than six cores.\n"+
		"- Latency is given only at a rate that the broker sustains. Otherwise the row says *saturated*.\n"+
		"- A measurement of keyed records is *disturbed* if the host withheld more than %s %% of the CPU time. On a network volume it is then repeated, at most twice.\n"+
		"- Except on network volumes, no memory is left free, so that no figure includes the time that the host takes to find pages.\n"+
		"- The machine's ext4 has no journal, which makes an fsync cheaper than on most disks.\n\n"+
		"Network volumes take root. [Further workloads](../../test/bench/README.md) cover consumer groups, transactions, queues and TLS.\n\n", short(100*IdleCompilers), short(100*MostStolen))
}

func (d *writer) oneNode() {
	d.printf("## Beside Apache Kafka\n\nOne node, on the machine's disk. Producers send batches of 64 KiB, before any compression, with `acks=all`, five at a time on each connection. The consumers read from the page cache, and discard in the kernel what they fetch.\n" +
		"Most of an idle ottla's memory is pages of its binary, which processes share.\n\n")
	speed := [2]string{"mb_s", "MB/s"}
	produce := [][2]string{speed, {"broker_cpu_s_per_gb", cpuPerGB}}
	d.compare([]comparison{
		{"bulk", "produce, 1 connection, 1 partition", produce},
		{"bulk16", "produce, 4 connections, 16 partitions", [][2]string{{"rss_peak_mb", "peak memory, MB"}}},
		{"codecs/gzip", "produce, 4 connections, gzip", produce},
		{"codecs/snappy", "produce, 4 connections, snappy", produce},
		{"codecs/lz4", "produce, 4 connections, lz4", produce},
		{"codecs/zstd", "produce, 4 connections, zstd", produce},
		{"bulk/fetch-drop", "fetch, 1 connection", [][2]string{speed}},
		{"bulk16/fetch-drop", "fetch, 4 connections", [][2]string{speed}},
		{"start", "an empty node", [][2]string{{"first_produce_s", first}, {"rss_mb", "idle memory, MB"}}},
	})
}

// probe shows how near ottla comes to a server that does only the unavoidable work.
func (d *writer) probe() {
	d.printf("### Beside the unavoidable work\n\n" +
		"The probe is a server that only checks each batch's CRC, decompresses it with ottla's libraries, appends it to one file for each connection, and syncs that before it responds. It gets the loads of the tables above.\n\n")
	var rows [][]string
	for _, w := range []load{
		{"1 connection, 1 partition", "bulk"}, {"4 connections, 16 partitions", Guarantees + "/bulk16"},
		{"gzip", "codecs/gzip"}, {"snappy", "codecs/snappy"}, {"lz4", "codecs/lz4"}, {"zstd", "codecs/zstd"},
	} {
		if probe, ottla := d.rs.Stat(Probe, w.workload, "mb_s"), d.rs.Stat(Ottla, w.workload, "mb_s"); probe.N > 0 && ottla.N > 0 {
			rows = append(rows, []string{w.label, probe.String(), short(ottla.Median / probe.Median)})
		}
	}
	d.table([]string{"work", "the probe, MB/s", "ottla's throughput as a part of that"}, rows)
}

// cluster shows the time of a failover, and what it costs to wait for the disks of three replicas.
func (d *writer) cluster() {
	d.printf("## A cluster of three\n\nThree nodes share the machine and its disk. Each is a broker and a controller, and has a replica of each partition.\n\n" +
		"### Failover\n\nA client writes a record every 10 ms with `acks=all` and `min.insync.replicas=2`, and retries after 250 ms at most.\n" +
		"The figure is its longest time without an acknowledgement, in seconds. No acknowledged record may be lost.\n\n")
	var rows [][]string
	for _, f := range failovers {
		if d.rs.Stat(Ottla, f.workload, "gap_s").N > 0 {
			rows = append(rows, []string{f.work, d.rs.Stat(Apache, f.workload, "gap_s").String(), d.rs.Stat(Ottla, f.workload, "gap_s").String()})
		}
	}
	d.table([]string{"fault", "Apache", "ottla"}, rows)
	d.sick()

	d.printf("### What three replicas cost\n\nCPU is that of all three nodes. Latencies include waiting for a core, since the nodes and clients share them.\n")
	d.besideFloor()
	d.printf("The next table has batches of 64 KiB over 12 partitions.\n")
	d.printf("A broker whose throughput with `acks=all` is below 50 MB/s is *saturated* at that rate. Its latency would measure a growing queue, and is left out.\n" +
		"A little above that throughput, the latency is still mostly queueing.\n\n")
	rows = nil
	for _, b := range parties {
		row := []string{b.name}
		for _, f := range [][2]string{{"acks-1", "mb_s"}, {"acks-all", "mb_s"}, {"acks-all", "broker_cpu_s_per_gb"}} {
			row = append(row, d.rs.Stat(b.broker, "replicated/"+f[0], f[1]).String())
		}
		if d.rs.Stat(b.broker, "replicated/acks-all", "mb_s").N > 0 {
			rows = append(rows, append(row, d.replicatedLatency(b.broker, "p50_ms"), d.replicatedLatency(b.broker, "p99_ms")))
		}
	}
	d.table([]string{"", "`acks=1`, MB/s", "`acks=all`, MB/s", cpuPerGB, "at 50 MB/s: p50, ms", "p99, ms"}, rows)
}

// replicatedLatency prints a latency of three replicas at the steady rate, unless that rate is
// above the broker's throughput.
func (d *writer) replicatedLatency(broker, metric string) string {
	const steadyRate = 50 // MB/s
	if d.rs.Stat(broker, "replicated/acks-all", "mb_s").Median < steadyRate {
		return "saturated"
	}
	return d.rs.Stat(broker, "replicated/steady", metric).String()
}

func (d *writer) beside() {
	d.printf("## Beside a batch job\n\nProducers write a steady 20 MB/s to a network volume with XFS, for 20 seconds. The job compresses files of 40 MB with gzip on all cores, writes to that volume, and syncs after each round.\n" +
		"A job that writes more is throttled more.\n\n")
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
