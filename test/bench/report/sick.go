package report

// The roles that a sick node has for the measured partition.
const (
	Follower   = "follower"
	Leader     = "leader"
	Controller = "controller" // the leader, which is also the active controller
)

// TrialPrefix begins the line in which a trial of a sick node prints its figures, as JSON.
const TrialPrefix = "figures: "

// A Sickness is a fault of one node, which has a workload of the set sick.
type Sickness struct {
	Name    string // for the flag -sick of test/chaos
	Role    string
	Fault   string // its name in test/chaos
	Symptom string // completes a sentence about the node
	Gradual bool   // the node keeps working, so the figure is a latency
}

// Workload returns the name of its workload.
func (s Sickness) Workload() string { return "sick-" + s.Name }

// String describes the fault in a sentence without a period.
func (s Sickness) String() string {
	if s.Role == Controller {
		return "a leader that is the active controller " + s.Symptom
	}
	return "a " + s.Role + " " + s.Symptom
}

// Sicknesses returns all cases, in the order of the document.
func Sicknesses() (all []Sickness) {
	for _, role := range []string{Follower, Leader, Controller} {
		all = append(all,
			Sickness{role + "-frozen", role, "SIGSTOP", "hangs", false},
			Sickness{role + "-cut-off", role, "cut off", "is unreachable", false},
			Sickness{role + "-disk-stalled", role, "stalled disk", "has a stalled disk", false},
			Sickness{role + "-disk-full", role, "full disk", "has a full disk", false})
	}
	all = append(all, Sickness{"metadata-disk-full", Leader, "full metadata disk", "has a full metadata disk", false})
	for _, role := range []string{Follower, Leader} {
		all = append(all, Sickness{role + "-slow", role, "slow node", "is slow", true}, Sickness{role + "-lossy", role, "packet loss", "loses packets", true})
	}
	return all
}

// sick shows for how long a sick node stops producers.
func (d *writer) sick() {
	d.printf("### A sick node\n\nThe node's process stays, but it is stopped with SIGSTOP or its file system is frozen. A second producer has the Java client's default timeouts, so it waits 30 s for a leader that does not respond.\n" +
		"If a trial *timed out* before the node was replaced, its times are lower bounds.\n\n")
	d.table([]string{"fault", "", "timeouts of 250 ms", "Java's defaults", "the node is fenced after"}, d.sickRows(false, "short_gap_s", "java_gap_s", "fenced_s"))
}

// slowNode shows the latency beside a node that keeps working, for [Details].
func (d *writer) slowNode() {
	d.printf("## A slow node\n\nThe p99 latency in ms, before the fault and from 10 to 20 s into it.\n\n")
	d.table([]string{"fault", "", "timeouts of 250 ms: healthy", "sick", "Java's defaults: healthy", "sick"},
		d.sickRows(true, "short_healthy_p99_ms", "short_p99_ms", "java_healthy_p99_ms", "java_p99_ms"))
}

func (d *writer) sickRows(gradual bool, metrics ...string) (rows [][]string) {
	for _, s := range Sicknesses() {
		for _, b := range parties {
			stat := func(metric string) Stat { return d.rs.Stat(b.broker, s.Workload(), metric) }
			if s.Gradual != gradual || stat(metrics[0]).N == 0 {
				continue
			}
			row := []string{s.String(), b.name}
			if stat("timed_out").Max > 0 {
				row[1] += " (**timed out**)"
			}
			for _, metric := range metrics {
				row = append(row, stat(metric).orDash())
			}
			rows = append(rows, row)
		}
	}
	return rows
}
