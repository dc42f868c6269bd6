package report

import (
	"fmt"
	"slices"
)

// The limits of a cloud disk, a second: the baseline of Amazon's gp3 volumes.
const (
	CloudWrites = 3000
	CloudBytes  = 125_000_000
)

// withinCloudLimit reports whether a broker's writes in a workload fitted a cloud disk in all
// rounds. The kernel's write-back can escape the limit, and then the figures tell nothing.
func (rs Results) withinCloudLimit(broker, workload string) bool {
	const inexact = 1.02 // the limit lets a burst through
	return rs.Stat(broker, workload, "disk_writes_s").Max <= CloudWrites*inexact && rs.Stat(broker, workload, "disk_mb_s").Max*1e6 <= CloudBytes*inexact
}

// durable shows what durable acknowledgements cost under keyed records.
func (d *writer) durable() {
	d.printf("## Keyed records, and a cloud disk\n\n"+
		"Two franz-go producers with a linger of 5 ms send records of 1 kB to random partitions, with `acks=all`. Latencies include the linger.\n"+
		"On the *cloud disk* a control group holds the broker to %s writes and %d MB a second. Writes are counted at the device, with a final sync and those of other processes.\n"+
		"The kernel's own write-back can escape that limit. A row that is more than 2 %% *over the limit* does not count.\n\n", short(CloudWrites), CloudBytes/1_000_000)
	p50, p99, writes := [2]string{"p50_ms", "p50, ms"}, [2]string{"p99_ms", "p99, ms"}, [2]string{"disk_writes_s", "writes/s"}
	cores := [2]string{"broker_cores", "CPU, cores"}
	d.printf("### 5 MB/s on the cloud disk\n\n")
	d.byParty("partitions", slices.Concat(d.loads("keyed", ""), d.loads("keyed-xfs", ", XFS"), d.loads("keyed-ext4", ", journaled ext4")), p50, p99, writes)
	d.printf("### As fast as it goes on the cloud disk\n\n")
	d.byParty("partitions", d.loads("keyed-flat-out", ""), [2]string{"mb_s", "MB/s"}, writes)
	d.printf("### 5 MB/s on a disk without a limit\n\nThree nodes and their clients leave the machine little idle time, so their latencies include waiting for a core.\n\n")
	d.byParty("partitions", slices.Concat(d.loads("keyed-unlimited", ""), d.loads("keyed-replicated", ", three nodes")), p50, p99, cores)
	d.printf("### Coordinators on the cloud disk\n\n4,000 group members commit offsets every second. 100 producers commit transactions of ten records, as fast as they can.\n\n")
	d.byParty("work", []load{{"offsets", "coordinators/commit"}, {"transactions", "coordinators/transactions"}}, [2]string{"commits_s", "commits/s"}, p50, p99, writes)
	d.printf("### The start after a power failure\n\nThe power of a cloud disk with ext4 is cut while it is saturated with keyed records for 1,000 partitions.\n\n")
	var rows [][]string
	for _, b := range parties {
		if took := d.rs.Stat(b.broker, "power/restart", "first_produce_s"); took.N > 0 {
			rows = append(rows, []string{b.name, took.String(), d.rs.Stat(b.broker, "power/journal", "journal_mb").String()})
		}
	}
	d.table([]string{"", first, "journal file, MB"}, rows)
}

// parties are the brokers with the names that the document gives them.
var parties = []struct{ broker, name string }{{Apache, "Apache"}, {Ottla, "ottla"}, {Cached, "ottla, not durable"}}

// A load is a workload, with its label in a table.
type load struct{ label, workload string }

// loads returns the workloads curve/N, each labelled with its N and a suffix.
func (d *writer) loads(curve, suffix string) (all []load) {
	for _, n := range d.cases(curve) {
		all = append(all, load{short(float64(n)) + suffix, fmt.Sprint(curve, "/", n)})
	}
	return all
}

// byParty prints a row for each load and each broker that was measured under it. title heads the
// labels, and each figure is a metric with its heading.
func (d *writer) byParty(title string, loads []load, figures ...[2]string) {
	header := []string{title, ""}
	for _, f := range figures {
		header = append(header, f[1])
	}
	var rows [][]string
	for _, l := range loads {
		for _, b := range parties {
			if d.rs.Stat(b.broker, l.workload, figures[0][0]).N == 0 {
				continue
			}
			row := []string{l.label, b.name}
			if !d.rs.withinCloudLimit(b.broker, l.workload) {
				row[1] += " (**over the limit**)"
			}
			if d.rs.Stat(b.broker, l.workload, "machine_stolen").Max > MostStolen {
				row[1] += " (**disturbed**)"
			}
			for _, f := range figures {
				row = append(row, d.rs.Stat(b.broker, l.workload, f[0]).String())
			}
			rows = append(rows, row)
		}
	}
	d.table(header, rows)
}
