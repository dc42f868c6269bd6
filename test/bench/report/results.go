// Package report turns the raw lines of `make bench` into docs/explain/performance.md, the README's
// figures and the reports for developers. It owns the form of the results file, the goals, and what
// the document says. The program in the folder above measures and writes the files. Everything here
// is a pure function of the lines, so the document can be made again from the committed ones. Read
// [Parse], then [Render].
package report

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
)

// The names that the lines have for who was measured.
const (
	Apache   = "apache"         // the yardstick
	Ottla    = "ottla"          // what is to be judged
	Baseline = "baseline"       // an earlier release of ottla, which is never on the page
	Cached   = "ottla-cached"   // ottla with ottla.acks.durable=false: acknowledged records may be in the page caches only
	Syncing  = "apache-syncing" // Apache Kafka with flush.messages=1: acknowledged records are on disk
	Machine  = "machine"        // the machine alone: its limits, and sendfile without a broker
	Client   = "null"           // the client alone, against a broker that stores nothing
	Tool     = "tool"           // the usual tool, where Apache Kafka's broker does not have a feature
	Probe    = "probe"          // a server that does only what no durable broker can avoid

	Floor        = "floor"         // three nodes that do only what no three durable replicas can avoid
	SyncingFloor = "floor-syncing" // the floor, which also syncs its segments
)

// Start is the workload that starts an empty node and leaves it idle.
const Start = "start"

// NotDurable is the setting of [Cached].
const NotDurable = "ottla.acks.durable=false"

// A Line is one measurement: a JSON object as test/bench/load prints it, with labels that say what
// it belongs to.
type Line struct {
	Broker   string // who was measured
	Workload string // what was done, such as bulk/fetch
	Of       string // the workload that it was run for, as WORKLOADS names it: bulk of bulk/fetch
	Run      string // the run of make bench
	Error    string // why there are no values
	About    bool   // tells of a whole run; Text has the rest
	Text     map[string]string
	Values   map[string]float64

	raw []byte
}

// MostStolen is the share of the processors' time that a virtual machine's host may withhold during
// a measurement.
const MostStolen = 0.05

// Disturbed reports whether the host has withheld more than [MostStolen].
func (l Line) Disturbed() bool { return l.Values["machine_stolen"] > MostStolen }

// disturbance returns the mark of a row with a disturbed round of a workload, or "".
func (rs Results) disturbance(workload string) string {
	if slices.ContainsFunc(rs, func(l Line) bool { return l.Workload == workload && l.Broker != Baseline && l.Disturbed() }) {
		return " (**disturbed**)"
	}
	return ""
}

// Results are the lines of a results file, in the order in which they were measured.
type Results []Line

// Parse reads lines as [Results.WriteTo] writes them. An error names the line.
func Parse(r io.Reader) (Results, error) {
	var rs Results
	lines := bufio.NewScanner(r)
	for n := 1; lines.Scan(); n++ {
		if len(bytes.TrimSpace(lines.Bytes())) == 0 {
			continue
		}
		l, err := ParseLine(lines.Bytes())
		if err != nil {
			return nil, fmt.Errorf("line %d of the results is no measurement: %w; take it out or restore the file", n, err)
		}
		rs = append(rs, l)
	}
	return rs, lines.Err()
}

// ParseLine reads one line.
func ParseLine(raw []byte) (Line, error) {
	var fields map[string]any
	if err := json.Unmarshal(raw, &fields); err != nil {
		return Line{}, err
	}
	l := Line{Text: map[string]string{}, Values: map[string]float64{}, raw: slices.Clone(bytes.TrimSpace(raw))}
	for k, v := range fields {
		switch v := v.(type) {
		case float64:
			l.Values[k] = v
		case string:
			l.Text[k] = v
		default:
			return Line{}, fmt.Errorf("field %s is neither a number nor a string", k)
		}
	}
	l.Broker, l.Workload, l.Of, l.Run, l.Error = l.Text["broker"], l.Text["workload"], l.Text["of"], l.Text["run"], l.Text["error"]
	l.About = l.Text["cmd"] == "run"
	if l.Run == "" || !l.About && (l.Broker == "" || l.Workload == "" || l.Of == "") {
		return Line{}, fmt.Errorf("run, broker, workload and of must be set")
	}
	return l, nil
}

// WriteTo writes one line each.
func (rs Results) WriteTo(w io.Writer) (int64, error) {
	var b bytes.Buffer
	for _, l := range rs {
		b.Write(l.raw)
		b.WriteByte('\n')
	}
	return b.WriteTo(w)
}

// Failed returns the measurements that gave an error instead of values.
func (rs Results) Failed() Results {
	return slices.DeleteFunc(slices.Clone(rs), func(l Line) bool { return l.Error == "" })
}

// origin returns a sentence with the commit, the rounds and the machine of the results.
func (rs Results) origin() string {
	var runs []string
	for _, l := range rs {
		if t := l.Text; l.About {
			runs = append(runs, fmt.Sprintf("at commit `%s` with `ROUNDS=%s`, on %s cores of %s with %s GB of memory and %s",
				t["commit"], t["rounds"], t["cores"], t["cpu"], t["memory_gb"], t["filesystem"]))
		}
	}
	return "Measured " + strings.Join(runs, "; and ") + "."
}

// A Stat sums up the rounds of one figure. N is 0 if it was not measured.
type Stat struct {
	Median, Min, Max float64
	N                int
}

// Stat sums up a metric of a workload over its rounds.
func (rs Results) Stat(broker, workload, metric string) Stat {
	var v []float64
	for _, l := range rs {
		if x, ok := l.Values[metric]; ok && l.Broker == broker && l.Workload == workload {
			v = append(v, x)
		}
	}
	return statOf(v)
}

func statOf(v []float64) Stat {
	if len(v) == 0 {
		return Stat{}
	}
	slices.Sort(v)
	return Stat{Median: (v[(len(v)-1)/2] + v[len(v)/2]) / 2, Min: v[0], Max: v[len(v)-1], N: len(v)}
}

// highest returns the largest of a metric's medians over workloads: a peak.
func (rs Results) highest(broker string, workloads []string, metric string) (top Stat) {
	for _, w := range workloads {
		if s := rs.Stat(broker, w, metric); s.N > 0 && (top.N == 0 || s.Median > top.Median) {
			top = s
		}
	}
	return top
}

func (s Stat) times(factor float64) Stat {
	s.Median, s.Min, s.Max = s.Median*factor, s.Min*factor, s.Max*factor
	return s
}

// String prints the median and, of more than one round, the span.
func (s Stat) String() string {
	switch {
	case s.N == 0:
		return "not measured"
	case s.N == 1 || s.Min == s.Max:
		return short(s.Median)
	}
	return fmt.Sprintf("%s (%s–%s)", short(s.Median), short(s.Min), short(s.Max))
}

// orDash is String for a table in which not every cell is measured.
func (s Stat) orDash() string {
	if s.N == 0 {
		return "–"
	}
	return s.String()
}

// ratio prints the quotient of two medians, or a dash if there is none.
func ratio(of, against Stat) string {
	if of.N == 0 || against.Median == 0 {
		return "–"
	}
	return short(of.Median / against.Median)
}

// short prints three significant digits without an exponent, and whole numbers from 1,000 on.
func short(x float64) string {
	switch abs := max(x, -x); {
	case abs >= 1000:
		s := strconv.FormatFloat(x, 'f', 0, 64)
		for at := len(s) - 3; at > 0 && s[at-1] != '-'; at -= 3 {
			s = s[:at] + "," + s[at:]
		}
		return s
	case abs != 0 && abs < 0.0001:
		return strconv.FormatFloat(x, 'g', 2, 64)
	}
	rounded, _ := strconv.ParseFloat(strconv.FormatFloat(x, 'g', 3, 64), 64)
	return strconv.FormatFloat(rounded, 'f', -1, 64)
}
