package health

import (
	"fmt"
	"strings"

	"ottla/internal/base/duty"
)

// nodeCulprit returns the [Problem].Culprit of a node that is absent or ill.
func nodeCulprit(id int32) string { return fmt.Sprint("node ", id) }

// The ranks of the problems that have the same culprit. The lowest explains the others.
const (
	rankFailure = iota // of a process or a disk; it is never the effect of another
	rankDisk           // a stalled or full disk, or a replica that does not open
	rankAbsence
	rankSymptom // as other nodes, or one duty, notice it; also all that is not about a node
	rankEffect  // it never explains another
)

func (p *Problem) rank() int {
	switch {
	case p.Kind == NodeFailed, p.Kind == LogDirFailed:
		return rankFailure
	case p.Kind == BrokerSick && p.Severity == Critical, p.Duty == duty.Open:
		return rankDisk
	case p.Kind == BrokerFenced, p.Kind == NoAnswer:
		return rankAbsence
	case p.isOfPartitions(), p.Kind == ControllerGone:
		return rankEffect
	}
	return rankSymptom
}

func (p *Problem) isOfPartitions() bool {
	return p.Kind == Offline || p.Kind == UnderMinISR || p.Kind == UnderReplicated
}

// JoinCauses returns the problems of a cluster with one for each cause. A stopped node, for
// example, is out of service, is missing from the quorum, and leaves partitions under-replicated.
// The problem that explains the others takes the place of the first, with the worst severity and
// the earliest Since, and names the others.
//
// That is for people. A node's own list has each problem, since alerts go by their kinds.
func JoinCauses(problems []Problem) []Problem {
	causes := map[string]int{} // by culprit, the index of the problem that explains the others
	for i, p := range problems {
		if j, ok := causes[p.Culprit]; p.Culprit != "" && p.rank() < rankEffect && (!ok || p.rank() < problems[j].rank()) {
			causes[p.Culprit] = i
		}
	}
	out, at := make([]Problem, 0, len(problems)), map[string]int{}
	for i, p := range problems {
		cause, ok := causes[p.Culprit]
		if !ok || i != cause && p.rank() == rankFailure {
			out = append(out, p)
			continue
		}
		if _, ok := at[p.Culprit]; !ok {
			at[p.Culprit], out = len(out), append(out, problems[cause])
		}
		if i != cause {
			out[at[p.Culprit]].absorb(&p, problems[cause].What)
		}
	}
	return out
}

// absorb adds another problem with the same cause. what is What before the first was added.
func (p *Problem) absorb(other *Problem, what string) {
	p.Severity = min(p.Severity, other.Severity)
	if other.Since.Before(p.Since) {
		p.Since = other.Since
	}
	add := func(text string) {
		if !strings.Contains(p.Means, text) {
			p.Means += " " + text
		}
	}
	switch {
	case other.isOfPartitions() && p.What == what: // every user of the console sees What
		p.What += ", so " + other.What
	case other.isOfPartitions():
		p.What += " and " + other.What
	case other.What != what:
		add(other.What + ".")
	}
	// Brokers that report the same problem explain it in nearly the same words.
	if other.Kind != p.Kind || other.Duty != p.Duty {
		add(other.Means)
	}
}
