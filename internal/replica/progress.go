package replica

import (
	"cmp"
	"time"

	"ottla/internal/metadata"
	"ottla/internal/replica/state"
)

// progress is the part of a [Partition] with which a leader tracks its followers. It gives package
// state their fetches, the time and the brokers' states, and carries out the decisions: the high
// watermark moves, or another ISR is proposed.
//
// Its rule is that each decision is made under the core's mu, from one [state.Env]. A proposal
// leaves for the controller only after that lock is released.
type progress struct {
	*partitionCore
	watermarks *watermarks
	named      *Partition // only to name it in an [ISRChange]
	// These two are made once, since an append must not allocate.
	eligible func(broker int32, epoch int64) bool // mayJoinLocked
	timed    func()                               // tells the evictor that an append is being timed

	// The core's mu guards the rest. lineage is that of this leadership, until the metadata has it;
	// nil if it needs none.
	lineage *metadata.Lineage
	// observed says that the evictor will look at the partition.
	observed bool
}

// An ISRChange is an ISR that a leader asks the controller for (AlterPartition, KIP-497).
type ISRChange struct {
	Partition *Partition
	*state.Proposal
}

// propose passes a proposal to the sender of AlterPartition requests.
func (p *progress) propose(proposal *state.Proposal) {
	switch {
	case proposal == nil:
	case p.set.o.AlterPartition == nil:
		ISRChange{p.named, proposal}.Refused()
	default:
		p.set.o.AlterPartition(ISRChange{p.named, proposal})
	}
}

// Committed applies the partition's new state from the controller's response. If that is lost
// or has other epochs, the sender must ask again until the metadata log has newer state.
func (c ISRChange) Committed(answer *metadata.Partition) {
	p := c.Partition
	var w wakes
	p.mu.Lock()
	if p.mu.gone == nil && p.mu.ready == nil {
		env, was := p.progress.env(), p.mu.state.Registration()
		moved := p.mu.state.Committed(p.registration(answer), &env)
		p.progress.countISRLocked(was)
		p.showLocked()
		if moved {
			p.watermarks.movedLocked(&w)
		}
	}
	p.unlockAndWake(&w)
	p.progress.recheck() // another follower may have waited for this change
}

// countISRLocked counts a change of the ISR, for the metrics. Only the leader counts it. was is the
// registration before.
func (p *progress) countISRLocked(was state.Registration) {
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

// Refused reports that the controller refused the change permanently, for example
// with INELIGIBLE_REPLICA.
func (c ISRChange) Refused() {
	c.Partition.mu.Lock()
	defer c.Partition.mu.Unlock()
	c.Partition.mu.state.Refused(c.Proposal)
}

// shrink proposes an ISR without the followers that are no longer caught up.
func (p *progress) shrink() {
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
func (p *progress) recheck() {
	var w wakes
	var change *state.Proposal
	p.mu.Lock()
	if p.servesLocked() {
		env := p.env()
		if p.mu.state.Recheck(&env) {
			p.watermarks.movedLocked(&w)
		}
		// Only one proposal is in flight at a time, so after one of these has made it, the others
		// make none. The controller's response leads here again, and the next one has its chance.
		change = cmp.Or(p.mu.state.Expand(&env), p.mu.state.Evict(&env), p.mu.state.Release(&env))
	}
	p.unlockAndWake(&w)
	p.propose(change)
}

// mayJoinLocked reports whether a follower may join the ISR: its broker is registered, unfenced,
// not shutting down, and has not restarted since it fetched (KIP-903), and its log directory
// works. The controller asks the same.
func (p *progress) mayJoinLocked(broker int32, epoch int64) bool {
	b := p.set.Image().Broker(broker)
	dir, _ := p.mu.target.Directory(broker)
	return b != nil && !b.Fenced && !b.InControlledShutdown && (epoch < 0 || epoch == b.Epoch) && b.HasLogDir(dir)
}

func (p *progress) env() state.Env { return p.envAt(time.Now()) }

// envAt goes by a clock that runs on when the system's is set. Otherwise a follower that has failed
// would stay in sync for as long as that was set back, and acks=all would wait. The caller holds
// p.mu.
func (p *progress) envAt(now time.Time) state.Env {
	c, started := p.config.Load(), p.set.started
	return state.Env{
		Now: (started.UnixNano() + int64(now.Sub(started))) / int64(time.Millisecond), LagMax: p.set.lagMax.Load(),
		MinISR: c.minISR(p.mu.target), Disks: p.set.disks(c), Eligible: p.eligible, Eviction: p.set.Eviction(),
		AwaitsLineage: p.awaitsLineageLocked(),
	}
}

// fetched takes in a follower's position, as of a fetch in the given leader epoch. It returns up to
// where that one is to sync its log.
func (p *progress) fetched(epoch int32, f state.Fetch, epochNamed bool) (syncTo int64, err error) {
	if err := p.set.checkBrokerEpoch(f.Replica, f.BrokerEpoch); err != nil {
		return 0, err
	}
	var w wakes
	p.mu.Lock()
	// The logs were compared without the lock, in the given epoch. If another broker has led since,
	// the follower may have truncated its log for that leader. Its position would then commit
	// records that it no longer has.
	if leadsSince := p.mu.gone == nil && p.mu.state.Role() == state.Leader && epoch >= p.mu.since; !leadsSince {
		p.mu.Unlock()
		return 0, p.view.Load().notLeader()
	}
	// An unbroken leadership is not enough either. A follower that withdraws gets a new epoch under
	// the same leader, and truncates in it. Its earlier fetch must not bring it back into the ISR.
	if now := p.mu.state.Registration(); epoch != now.LeaderEpoch {
		p.mu.Unlock()
		return 0, &LeaderEpochError{Requested: epoch, Known: now.LeaderEpoch, Leader: now.Leader}
	}
	env := p.env()
	before := p.mu.state.LowWatermark(f.LogStartOffset, isAnyBroker)
	change, err := p.fetchedLocked(f, &env, &w)
	syncTo = p.mu.state.SyncTo(f.Replica, &env)
	if p.mu.state.LowWatermark(f.LogStartOffset, isAnyBroker) != before {
		// A DeleteRecords request waits until all followers have raised their log start offsets,
		// and only their fetches show that.
		p.watermarks.subs.fire(&w, everything)
	}
	p.unlockAndWake(&w)
	if err != nil {
		return 0, &NotReplicaError{Broker: f.Replica, EpochNamed: epochNamed}
	}
	p.propose(change)
	return syncTo, nil
}

// fetchedLocked moves the high watermark by a follower's position. It returns the results of
// [state.Partition.Fetched].
func (p *progress) fetchedLocked(f state.Fetch, env *state.Env, w *wakes) (*state.Proposal, error) {
	moved, change, err := p.mu.state.Fetched(f, p.mu.log.End().Offset, env)
	if moved {
		p.watermarks.movedLocked(w)
	}
	p.observeSoonLocked(w)
	return change, err
}

func (p *progress) preferredReadReplica(o *ReadOptions) int32 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.state.PreferredReadReplica(o.Offset, o.Near)
}
