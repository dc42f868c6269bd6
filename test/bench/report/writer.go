package report

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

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
			rows = append(rows, []string{c.work, f[1], apache.String(), ottla.String(), ratio(ottla, apache)})
		}
	}
	d.table([]string{"work", "figure", "Apache", "ottla", "ratio"}, rows)
}

// failures says what was tried to measure and gave nothing, which would look as if nobody had
// tried.
func (d *writer) failures() {
	var rows [][]string
	for _, l := range d.rs.Failed() {
		if l.Broker != Baseline {
			rows = append(rows, []string{l.Workload, l.Broker, l.Text["round"], strings.ReplaceAll(strings.ReplaceAll(l.Error, "|", "\\|"), "\n", " ")})
		}
	}
	if len(rows) > 0 {
		d.printf("## Failed\n\n")
		d.table([]string{"workload", "", "round", "why"}, rows)
	}
}

// p50 and p99 are figures of latency.
var p50, p99 = [2]string{"p50_ms", "p50, ms"}, [2]string{"p99_ms", "p99, ms"}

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
