package health

import "fmt"

// A Vote is the part that a node's controller has in the metadata quorum. The zero value is a voter
// on which the quorum can rely, or a node without a controller.
type Vote struct {
	// Pending says what the controller waits for before the quorum can rely on it; empty if there
	// is nothing.
	Pending string
	// PeersRespond says that other controllers are known to run.
	PeersRespond bool
	// None says that the controller follows the voters and is not one of them. The other fields
	// matter only then.
	None bool
	// Configured says that controller.quorum.voters names the controller.
	Configured bool
	// OtherDirectory says that the vote of its node id belongs to another disk.
	OtherDirectory bool
	// Joins says that it asks for a vote, by controller.quorum.auto.join.enable.
	Joins bool
}

// ControllerNotReady returns the text of the problem of a controller whose [Vote] is pending. Like
// [NobodyLeads] it must not change, because a rolling restart recognises the problem by it.
func ControllerNotReady(node int32) string { return fmt.Sprintf("Controller %d is not ready", node) }

// ofController lists the problems of the node's controller, and the voters that it misses.
func (f *Facts) ofController() (out []Problem) {
	// If no other controller is known to run, NoController says it all.
	if f.Vote.Pending != "" && (!f.Unheard || f.Vote.PeersRespond) {
		out = append(out, Problem{Kind: ControllerGone, Severity: Warning, Unready: true, subject: "pending",
			What: ControllerNotReady(f.Node), Means: sentence(f.Vote.Pending) + " Stop no other controller meanwhile."})
	}
	if f.Vote.None {
		out = append(out, f.noVote())
	}
	for _, id := range f.Missing {
		out = append(out, f.missing(id))
	}
	return out
}

// missing returns the problem of a controller that votes and does not answer. A controller whose
// disk was replaced follows the metadata log again, but the vote is still that of the old disk.
func (f *Facts) missing(id int32) Problem {
	there, majority := f.Voters-len(f.Missing), f.Voters/2+1
	p := Problem{Kind: ControllerGone, Severity: Warning, subject: fmt.Sprint(id), Culprit: nodeCulprit(id), What: fmt.Sprintf("Controller %d is a voter and does not respond", id),
		Means: fmt.Sprintf("Of %d voters, %d respond, and a majority needs %d.", f.Voters, there, majority)}
	if there <= majority {
		p.Severity = Critical
		p.Means += " If another one stops, nothing can be changed, and partitions that lose their leader get no other."
	}
	p.Means += fmt.Sprintf(" Start it. If its disk was replaced, and it lacks controller.quorum.auto.join.enable=true: `ottla quorum remove %d`, then `ottla quorum add %d`. "+
		"If it is lost permanently, remove it.", id, id)
	return p
}

// noVote returns the problem of a controller that runs and does not vote. It is not ready if it is
// meant to vote, because an orchestrator counts it as one of the voters.
func (f *Facts) noVote() Problem {
	v := f.Vote
	p := Problem{Kind: ControllerGone, Severity: Warning, Unready: v.Configured || v.OtherDirectory || v.Joins, subject: "no vote",
		What: fmt.Sprintf("Controller %d is not a voter", f.Node), Means: "It follows the metadata log, and does not help the quorum survive a failure. "}
	switch {
	case v.OtherDirectory && v.Joins:
		p.Means += "Its vote belongs to another disk, and is replaced once that voter is unresponsive. If this lasts, check that no other process has this node.id."
	case v.OtherDirectory:
		p.Means += fmt.Sprintf("Its vote belongs to another disk. If that is lost: `ottla quorum remove %d`, then `ottla quorum add %[1]d`.", f.Node)
	case v.Joins:
		p.Means += "It becomes a voter once it has caught up."
	case v.Configured:
		p.Means += fmt.Sprintf("Add it as a voter: `ottla quorum add %d`. If it should not vote, remove controller from its process.roles, and its id from controller.quorum.voters.", f.Node)
	default:
		p.Means += fmt.Sprintf("Add it as a voter: `ottla quorum add %d`. If it should not vote, remove controller from its process.roles.", f.Node)
	}
	return p
}

// noController returns the problem of a node that the active controller does not respond to.
//
// A controller without a majority does not do its work. A broker stays ready: taking all brokers
// out of service would repair nothing, and would disconnect the clients that are still served.
func (f *Facts) noController() Problem {
	p := Problem{Kind: NoController, Severity: Critical, Unready: f.Controller, Path: brokersPage, What: NobodyLeads}
	if f.Vote.PeersRespond {
		p.Means = fmt.Sprintf("Other controllers run, so the quorum may work without node %d. Ask another node before you change anything.", f.Node)
		return p
	}
	p.Means = "Topics and settings cannot be changed, retention and compaction wait, new producers may get no id, and a partition that loses its leader gets no other, " +
		"until a majority of the controllers runs; if their disks are lost: `ottla quorum recover`. " +
		"Partitions that have a leader can be read, but their ISRs cannot shrink: writes with acks=all wait if a member of the ISR is gone. " +
		"Each node knows only the last state of the partitions that other brokers lead."
	return p
}
