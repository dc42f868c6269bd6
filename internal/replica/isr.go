package replica

import (
	"cmp"

	"ottla/internal/metadata"
	"ottla/internal/replica/state"
)

// An ISRChange is an ISR that a leader asks the controller for (AlterPartition, KIP-497).
type ISRChange struct {
	Partition *Partition
	*state.Proposal
}

// propose passes a proposal to the sender of AlterPartition requests.
func (p *Partition) propose(proposal *state.Proposal) {
	switch {
	case proposal == nil:
	case p.set.o.AlterPartition == nil:
		ISRChange{p, proposal}.Refused()
	default:
		p.set.o.AlterPartition(ISRChange{p, proposal})
	}
}

// Committed applies the partition's new state from the controller's answer. If the answer is lost
// or has other epochs, the sender must ask again until the metadata log has newer state.
func (c ISRChange) Committed(answer *metadata.Partition) {
	p := c.Partition
	var w wakes
	p.mu.Lock()
	if p.mu.gone == nil && p.mu.ready == nil {
		env, was := p.env(), p.mu.state.Registration()
		moved := p.mu.state.Committed(p.registration(answer), &env)
		p.countISRLocked(was)
		p.showLocked()
		if moved {
			p.watermarks.movedLocked(&w)
		}
	}
	p.mu.Unlock()
	w.run()
	p.recheck() // another follower may have waited for this change
}

// countISRLocked counts a change of the ISR, for the metrics. Only the leader counts it. was is the
// registration before.
func (p *Partition) countISRLocked(was state.Registration) {
	if p.mu.state.Role() != state.Leader || was.LeaderEpoch < 0 {
		return
	}
	switch now := len(p.mu.state.Registration().ISR); {
	case now < len(was.ISR):
		p.set.metrics.shrinks.Inc()
	case now > len(was.ISR):
		p.set.metrics.expands.Inc()
	}
}

// Refused reports that the controller refused the change for good, for example
// with INELIGIBLE_REPLICA.
func (c ISRChange) Refused() {
	c.Partition.mu.Lock()
	defer c.Partition.mu.Unlock()
	c.Partition.mu.state.Refused(c.Proposal)
}

// shrink proposes an ISR without the followers that are no longer caught up.
func (p *Partition) shrink() {
	p.mu.Lock()
	var proposal *state.Proposal
	if p.servesLocked() {
		env := p.env()
		proposal = p.mu.state.Shrink(&env)
	}
	p.mu.Unlock()
	p.propose(proposal)
	p.recheck()
}

// recheck moves the high watermark, and proposes another ISR, if the brokers' states or
// the time now allow it.
func (p *Partition) recheck() {
	var w wakes
	var change *state.Proposal
	p.mu.Lock()
	if p.servesLocked() {
		env := p.env()
		if p.mu.state.Recheck(&env) {
			p.watermarks.movedLocked(&w)
		}
		// Once one of them has made a proposal, the others make none.
		change = cmp.Or(p.mu.state.Expand(&env), p.mu.state.Evict(&env), p.mu.state.Release(&env))
	}
	p.mu.Unlock()
	w.run()
	p.propose(change)
}

// mayJoinLocked reports whether a follower may join the ISR: its broker is registered, unfenced,
// not shutting down, and was not started anew since it fetched (KIP-903), and its log directory
// works. The controller asks the same.
func (p *Partition) mayJoinLocked(broker int32, epoch int64) bool {
	b := p.set.Image().Broker(broker)
	dir, _ := p.mu.target.Directory(broker)
	return b != nil && !b.Fenced && !b.InControlledShutdown && (epoch < 0 || epoch == b.Epoch) && b.HasLogDir(dir)
}
