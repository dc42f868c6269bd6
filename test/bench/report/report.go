package report

import "bytes"

// Render writes the page for users: the workloads of the set "published". [Details] has all others.
func Render(rs Results) []byte {
	d := writer{rs: rs}
	d.printf("<!-- Generated: `make bench` measures and writes this, `make performance` writes it from performance/results.jsonl again. -->\n\n" +
		"# Performance\n\nThroughput, latency, CPU and memory beside Apache Kafka 4.4, and how they are measured.\n\n")
	d.method()
	d.failures()
	d.besideFloor()
	d.guarantees()
	d.start()
	d.wide()
	d.volume()
	d.failover()
	d.sick()
	return append(bytes.TrimSpace(d.Bytes()), '\n')
}

func (d *writer) method() {
	d.printf("## Method\n\n"+
		"`make bench` starts each broker on a fresh directory, warms it up, and measures it from outside. The brokers take turns. %s [results.jsonl](performance/results.jsonl) has each measurement.\n\n"+
		"- Unless a table says otherwise, producers use `acks=all` and brokers have their default settings. So ottla's acknowledgements wait for the disk, and Apache Kafka's do not. The JVM has a heap of 1 GB, and ottla's console is off.\n"+
		"- A figure is the median of its measurements, with the lowest and the highest in parentheses. A ratio is ottla's figure divided by the other.\n"+
		"- *Keyed records* have 1 kB, and go to random partitions. Two franz-go producers send them with a linger of 5 ms, which latencies include.\n"+
		"- Brokers and clients share one virtual machine, whose speed varies severalfold from hour to hour. Compare figures only within a table.\n"+
		"- A figure is *disturbed* if the host withheld more than %s %% of the CPU time in a round. A broker that does not sustain a rate is *saturated*, and gets no latency.\n\n"+
		"The benchmarks' README has [the details of the method](../../test/bench/README.md#method), and [the causes of the figures where ottla falls short](../../test/bench/README.md#where-ottla-falls-short).\n\n",
		d.rs.origin(), short(100*MostStolen))
}

// start shows an empty node.
func (d *writer) start() {
	d.printf("### Start and idle memory\n\nThe start includes formatting the directory. Memory is the resident set, 2 s after the first record. It includes pages of the binary, which processes share.\n\n")
	d.compare([]comparison{{Start, "an empty node", [][2]string{{"first_produce_s", first}, {"rss_mb", "idle memory, MB"}}}})
}

// failover shows for how long producers wait when a node's process ends.
func (d *writer) failover() {
	d.printf("## When a node fails\n\nEach of three nodes is a broker and a controller. A producer writes a record every 10 ms to a partition with three replicas and `min.insync.replicas=2`, and has timeouts of 250 ms.\n" +
		"The figures are its longest time without an acknowledgement, in seconds.\n\n" +
		"### Failover\n\nThe node's process ends. A trial fails if the log ends up with fewer records than were acknowledged.\n\n")
	var rows [][]string
	for _, f := range failovers {
		if d.rs.Stat(Ottla, f.workload, "gap_s").N > 0 {
			rows = append(rows, []string{f.work, d.rs.Stat(Apache, f.workload, "gap_s").String(), d.rs.Stat(Ottla, f.workload, "gap_s").String()})
		}
	}
	d.table([]string{"fault", "Apache", "ottla"}, rows)
}
