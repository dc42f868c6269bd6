package report

import (
	"strconv"
	"strings"

	"ottla/internal/base/humanize"
)

// The roles that a sick node has for the measured partition.
const (
	Follower   = "follower"
	Leader     = "leader"
	Controller = "controller" // the leader, which is also the active controller
)

// TrialPrefix begins the line in which a trial of a sick node prints its figures, as JSON.
const TrialPrefix = "figures: "

// GroupRestart is the one workload of the set sick that is no [Sickness].
const GroupRestart = "rebalance-classic"

// A Sickness is a fault of one node, which has a workload of the set sick.
type Sickness struct {
	Name    string // for the flag -sick of test/chaos
	Role    string
	Fault   string // its name in test/chaos
	Gradual bool   // the node keeps working, so the figure is a latency
}

// Workload returns the name of its workload.
func (s Sickness) Workload() string { return "sick-" + s.Name }

// ofSickness reports whether the line is of a [Sickness].
func (l Line) ofSickness() bool { return strings.HasPrefix(l.Of, Sickness{}.Workload()) }

// Sicknesses returns all cases, in the order of the document.
func Sicknesses() (all []Sickness) {
	for _, role := range []string{Follower, Leader, Controller} {
		all = append(all,
			Sickness{role + "-frozen", role, "SIGSTOP", false},
			Sickness{role + "-cut-off", role, "cut off", false},
			Sickness{role + "-disk-stalled", role, "stalled disk", false},
			Sickness{role + "-disk-full", role, "full disk", false})
	}
	all = append(all, Sickness{"metadata-disk-full", Leader, "full metadata disk", false})
	for _, role := range []string{Follower, Leader} {
		all = append(all, Sickness{role + "-slow", role, "slow node", true}, Sickness{role + "-lossy", role, "packet loss", true})
	}
	return all
}

// sick shows how a sick node affects producers, if that was measured.
func (d *writer) sick() {
	abrupt := d.sickRows(false, "short_gap_s", "java_gap_s", "fenced_s")
	gradual := d.sickRows(true, "short_healthy_p99_ms", "short_p99_ms", "java_healthy_p99_ms", "java_p99_ms")
	if len(abrupt)+len(gradual) == 0 {
		return
	}
	d.printf("### A sick node\n\nTwo franz-go producers each write a record every 10 ms with `acks=all`. One has timeouts of 250 ms, the other the Java client's defaults.\n" +
		"A *controller* is a leader that is also the active controller. [The method](#the-faults-of-a-sick-node) describes the faults.\n\n" +
		"The first table has each producer's longest time without an acknowledgement, and the time until the node is fenced, in seconds.\n" +
		"If a trial *timed out* before the node was replaced and the producers had recovered, the times are lower bounds.\n\n")
	d.table([]string{"fault", "", "trials", "short timeouts", "Java's defaults", "fenced"}, abrupt)
	d.printf("The second has the p99 latency in ms, before the fault and from 10 to 20 s into it.\n\n")
	d.table([]string{"fault", "", "trials", "short timeouts: healthy", "sick", "Java's defaults: healthy", "sick"}, gradual)
	if trials := d.rs.Stat(Ottla, GroupRestart+"/rolling", "unowned_max_s").N; trials > 0 {
		d.printf("The third has %s in which the 500 members of a classic group restart in turn, ten a second. One node has their 1,000 partitions.\n\n",
			humanize.Plural(trials, "trial"))
		d.compare([]comparison{{GroupRestart + "/rolling", "a rolling restart", [][2]string{{"unowned_max_s", "longest time of a partition without an owner, s"}}}})
	}
}

func (d *writer) sickRows(gradual bool, metrics ...string) (rows [][]string) {
	for _, s := range Sicknesses() {
		for _, b := range parties {
			stat := func(metric string) Stat { return d.rs.Stat(b.broker, s.Workload(), metric) }
			if s.Gradual != gradual || stat(metrics[0]).N == 0 {
				continue
			}
			row := []string{s.Role + ": " + s.Fault, b.name, strconv.Itoa(stat(metrics[0]).N)}
			if stat("timed_out").Max > 0 {
				row[1] += " (**timed out**)"
			}
			for _, metric := range metrics {
				cell := "–"
				if figure := stat(metric); figure.N > 0 {
					cell = figure.String()
				}
				row = append(row, cell)
			}
			rows = append(rows, row)
		}
	}
	return rows
}
