// Package report turns the raw lines of `make bench` into docs/explain/performance.md and its
// pictures. It owns the form of the results file, the goals, and what the document says. The
// program in the folder above measures and writes the files. Everything here is a pure function of
// the lines, so the document can be made again from the committed ones. Read [Parse], then
// [Render].
package report

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strconv"
)

// The names that the lines have for who was measured.
const (
	Apache  = "apache"         // the yardstick
	Ottla   = "ottla"          // what is to be judged
	Cached  = "ottla-cached"   // ottla with ottla.acks.durable=false: acknowledged records may be in the page caches only
	Syncing = "apache-syncing" // Apache Kafka with flush.messages=1: acknowledged records are on disk
	Machine = "machine"        // the machine alone: its limits, and sendfile without a broker
	Client  = "null"           // the client alone, against a broker that stores nothing
	Probe   = "probe"          // a server that does only what no durable broker can avoid

	Floor        = "floor"         // three nodes that do only what no three durable replicas can avoid
	SyncingFloor = "floor-syncing" // the floor, which also syncs its segments
)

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

// Merge adds the lines of a later run. They replace everything that was measured for the same
// workloads, so that figures which are compared come from one run. Most workloads measure the
// start, too, and only the last run's count. A run without any lines left is forgotten.
func (rs Results) Merge(later Results) Results {
	again, used := map[string]bool{}, map[string]bool{}
	for _, l := range later {
		if !l.About {
			again[l.Of] = true
		}
	}
	start := slices.IndexFunc(later, func(l Line) bool { return l.Workload == "start" })
	replaced := func(l Line) bool {
		return !l.About && (again[l.Of] || start >= 0 && l.Workload == "start" && l.Run != later[start].Run)
	}
	all := slices.Concat(slices.DeleteFunc(slices.Clone(rs), replaced), later)
	for _, l := range all {
		if !l.About {
			used[l.Run] = true
		}
	}
	told := map[string]bool{}
	return slices.DeleteFunc(all, func(l Line) bool {
		drop := l.About && (!used[l.Run] || told[l.Run])
		told[l.Run] = told[l.Run] || l.About
		return drop
	})
}

// workloadsOf returns the workloads that a run has measured, as Markdown. The faults of a sick node
// are counted and not named.
func (rs Results) workloadsOf(run string) (names []string) {
	faults := map[string]bool{}
	for _, l := range rs {
		switch name := "`" + l.Of + "`"; {
		case l.Run != run || l.About:
		case l.ofSickness():
			faults[l.Of] = true
		case !slices.Contains(names, name):
			names = append(names, name)
		}
	}
	if len(faults) > 0 {
		names = append(names, fmt.Sprintf("%d of the %d faults of a sick node", len(faults), len(Sicknesses())))
	}
	return names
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
