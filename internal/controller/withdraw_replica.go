package controller

import (
	"slices"

	"ottla/internal/metadata"
	"ottla/internal/protocol"
)

// withdrawReplica takes a broker's replica out of the ISR and the ELR at its own request, because
// its log is corrupt and cannot be repaired in place. It is treated as after a crash: another
// member leads, if need be by leader recovery, where a corrupt log ranks last.
//
// The request is ignored unless that gives the partition a leader without a wait. The broker
// repeats it for as long as it applies.
func (t *turn) withdrawReplica(topic *metadata.Topic, id, broker int32) {
	c := t.change(topic, id)
	mayLead := c.mayLead
	c.mayLead = func(id int32) bool { return id != broker && mayLead(id) }
	clean := slices.ContainsFunc(slices.Concat(c.isr, c.elr), c.mayLead)
	others := without(slices.Concat(c.isr, c.elr, c.lastKnown), broker)
	allPresent := c.recovers && len(others) > 0 && !slices.ContainsFunc(others, func(id int32) bool { return !c.mayLead(id) })
	if !slices.Contains(slices.Concat(c.isr, c.elr), broker) || !clean && !allPresent {
		return
	}
	c.isr, c.uncleanShutdown, c.mode = without(c.isr, broker), broker, electOnline
	r := c.record()
	if r.Leader == metadata.LeaderUnchanged {
		// A new leader epoch keeps the replica out until it has fetched again. It truncates first.
		r.Leader = c.was.Leader
	}
	t.because(corruptReplica, broker)
	t.emit(r)
	t.because(requestCauses[protocol.ReportLogEndsKey], nobody)
}
