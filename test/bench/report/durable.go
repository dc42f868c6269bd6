package report

import "fmt"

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
		"On the *cloud disk* a control group holds the broker to %s writes and %d MB a second. Writes are counted at the device, with a final sync.\n"+
		"The kernel's own write-back can escape that limit. A row whose writes exceed it says so, and does not count.\n\n", short(CloudWrites), CloudBytes/1_000_000)
	for _, t := range []struct{ title, workload string }{
		{"5 MB/s on the cloud disk", "keyed"},
		{"The same on XFS, on a loop device", "keyed-xfs"},
		{"The same on ext4 with its journal, on a loop device", "keyed-ext4"},
		{"As fast as it goes on the cloud disk", "keyed-flat-out"},
		{"5 MB/s on a disk without a limit", "keyed-unlimited"},
		{"5 MB/s on three nodes that share a disk without a limit", "keyed-replicated"},
	} {
		d.printf("### %s\n\n", t.title)
		var rows [][]string
		for _, n := range d.cases(t.workload) {
			rows = append(rows, d.durableRows(short(float64(n)), fmt.Sprint(t.workload, "/", n), "mb_s")...)
		}
		d.table([]string{"partitions", "", "MB/s", "p50, ms", "p99, ms", "CPU, cores", "disk: writes/s", "MB/s"}, rows)
	}
	d.printf("### Coordinators on the cloud disk\n\n")
	d.table([]string{"work", "", "commits/s", "p50, ms", "p99, ms", "CPU, cores", "disk: writes/s", "MB/s"}, append(
		d.durableRows("4,000 members commit offsets every second", "coordinators/commit", "commits_s"),
		d.durableRows("100 producers commit transactions of ten records", "coordinators/transactions", "commits_s")...))
	d.printf("### The start after a power failure\n\nThe power of a cloud disk with ext4 is cut after keyed records were written to 1,000 partitions as fast as it goes.\n\n")
	var rows [][]string
	for _, b := range parties {
		if took := d.rs.Stat(b.broker, "power/restart", "first_produce_s"); took.N > 0 {
			rows = append(rows, []string{b.name, took.String(), d.rs.Stat(b.broker, "power/journal", "journal_mb").String()})
		}
	}
	d.table([]string{"", first, "journal file, MB"}, rows)
}

// parties are the brokers with the names that the document gives them.
var parties = []struct{ broker, name string }{{Apache, "Apache Kafka"}, {Ottla, "ottla"}, {Cached, "ottla, `ottla.acks.durable=false`"}}

// durableRows returns a row for each broker that was measured in a workload. rate is the metric of
// its throughput.
func (d *writer) durableRows(label, workload, rate string) (rows [][]string) {
	for _, b := range parties {
		if d.rs.Stat(b.broker, workload, rate).N == 0 {
			continue
		}
		row := []string{label, b.name}
		if !d.rs.withinCloudLimit(b.broker, workload) {
			row[1] += " (**exceeds the disk's limit**)"
		}
		for _, metric := range []string{rate, "p50_ms", "p99_ms", "broker_cores", "disk_writes_s", "disk_mb_s"} {
			cell := "–"
			if s := d.rs.Stat(b.broker, workload, metric); s.N > 0 {
				cell = s.String()
			}
			row = append(row, cell)
		}
		rows = append(rows, row)
	}
	return rows
}
