package report

// p50 and p99 are figures of latency.
var p50, p99 = [2]string{"p50_ms", "p50, ms"}, [2]string{"p99_ms", "p99, ms"}

// powerFailure shows how long the start after a power failure takes.
func (d *writer) powerFailure() {
	d.printf("### The start after a power failure\n\nThe power of a volume with ext4 is cut while it is saturated with keyed records for 1,000 partitions.\n\n")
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
			if d.rs.Stat(b.broker, l.workload, "wall_s").N == 0 && d.rs.Stat(b.broker, l.workload, figures[0][0]).N == 0 {
				continue
			}
			row := []string{l.label, b.name}
			if d.rs.Stat(b.broker, l.workload, "saturated").N > 0 {
				row[1] += " (**saturated**)"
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
