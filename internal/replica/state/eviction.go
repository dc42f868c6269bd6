package state

import (
	"slices"
	"time"

	"ottla/internal/replica/outlier"
)

// A leader times how long its appends wait for each replica. Package outlier judges the brokers by
// that, and its verdict comes back as Env.Eviction.

// minAfterEviction is the fewest replicas that an eviction leaves in an ISR, whatever
// min.insync.replicas says. With one, a single disk would hold what acks=all acknowledges.
const minAfterEviction = 2

// fullPatience is how long an append waits for a follower with a full disk. That one leaves only
// the ISRs that it holds up: its other disks and the reserve still take records, and the balancer
// frees space by moving partitions that lack no replica.
const fullPatience = 200 * time.Millisecond

// openPatience is the part of an append's wait that does not count against a follower that has not
// fetched yet. It may still be creating the partition's files.
const openPatience = 2 * time.Second

// A stopwatch times one append at a time, until a replica has it: the next one that it lacks. The
// time to the end of the leader's log would measure the producers' backlog. At full throughput all
// of that waits for the slowest replica, however small the difference to the others is.
type stopwatch struct {
	running      bool
	began        int64 // ms; in the future during openPatience
	leo, synced  int64 // what the replica has to reach
	measurements outlier.Observation
}

// update takes in that the replica's log ends at leo, and is on its disk up to synced. If it lacks
// something of the leader's log, the next measurement begins.
func (s *stopwatch) update(leader *Partition, leo, synced int64, env *Env) {
	synced = kept(leo, synced, env)
	if s.running && leo >= s.leo && synced >= s.synced {
		took := s.elapsed(env)
		s.measurements.Add(outlier.Observation{Count: 1, Total: took, Longest: took})
		s.running = false
	}
	if wanted := min(leader.wanted, leader.leo); !s.running && (leo < leader.leo || synced < wanted) {
		s.running, s.began, s.leo, s.synced = true, env.Now, min(leader.leo, leo+1), min(wanted, synced+1)
	}
}

func (s *stopwatch) elapsed(env *Env) time.Duration {
	return time.Duration(max(env.Now-s.began, 0)) * time.Millisecond
}

// drainTo moves the measurements into a broker's observation.
func (s *stopwatch) drainTo(observed map[int32]outlier.Observation, broker int32, env *Env) {
	if s.running {
		s.measurements.Waiting = s.elapsed(env)
	}
	o := observed[broker]
	o.Add(s.measurements)
	observed[broker], s.measurements = o, outlier.Observation{}
}

// timeReplicas updates the stopwatches of a leader.
func (p *Partition) timeReplicas(env *Env) {
	if p.timing = false; len(p.reg.Replicas) <= minAfterEviction {
		return
	}
	p.ownDisk.update(p, p.leo, p.synced, env)
	p.timing = p.ownDisk.running
	for i := range p.followers {
		f := &p.followers[i]
		switch {
		case !p.isTimed(f, env):
			f.stopwatch = stopwatch{}
		case f.hasFetched:
			f.stopwatch.update(p, f.LogEndOffset, f.SyncedOffset, env)
		case !f.stopwatch.running && p.hw < p.leo: // its first fetch resets the stopwatch
			f.stopwatch = stopwatch{running: true, began: env.Now + openPatience.Milliseconds()}
		}
		p.timing = p.timing || f.stopwatch.running
	}
}

// isTimed reports whether a follower is expected to keep up. One that is catching up is not. One
// that has caught up holds up new appends, even if its disk keeps it from joining the ISR. Without
// those, it may take its time to sync what it has copied. An evicted one has to show that it is
// well.
func (p *Partition) isTimed(f *Replica, env *Env) bool {
	if p.inMaximalISR(f.ID) {
		return true
	}
	matters := p.hw < p.leo || p.durable < min(p.wanted, p.leo) || env.evicts(f.ID)
	return matters && f.hasFetched && f.caughtUp(p.leo, env) && env.Eligible(f.ID, f.BrokerEpoch)
}

// IsTiming reports whether an append is being timed, so that [Partition.Observe] will have news.
func (p *Partition) IsTiming() bool { return p.role == Leader && p.timing }

// Observe adds what a leader has measured since the last call to the observations of the brokers.
func (p *Partition) Observe(observed map[int32]outlier.Observation, env *Env) {
	if p.role != Leader {
		return
	}
	p.timeReplicas(env)
	p.ownDisk.drainTo(observed, p.local, env)
	for i := range p.followers {
		if f := &p.followers[i]; p.isTimed(f, env) {
			f.stopwatch.drainTo(observed, f.ID, env)
		}
	}
}

func (env *Env) evicts(broker int32) bool {
	return env.Eviction != nil && env.Eviction.Broker == broker
}

// CanSpare reports whether an ISR of this size is large enough without a sick broker.
func CanSpare(remaining, minISR int) bool { return remaining >= max(minISR, minAfterEviction) }

// isUnwanted reports whether the eviction applies to a follower in this partition.
func (r *Replica) isUnwanted(env *Env) bool {
	return env.evicts(r.ID) && (env.Eviction.Cause != outlier.DiskFull || r.stopwatch.running && r.stopwatch.elapsed(env) >= fullPatience)
}

// isKeptOut reports whether a follower outside the ISR is evicted, and the ISR does not need it.
func (p *Partition) isKeptOut(f *Replica, env *Env) bool {
	return f.isUnwanted(env) && CanSpare(len(p.reg.ISR), env.MinISR)
}

// Evict returns a proposal for an ISR without the evicted broker, or nil. Only followers that have
// fetched from this leader count as remaining.
func (p *Partition) Evict(env *Env) *Proposal {
	if p.role != Leader || p.proposed != nil || !slices.ContainsFunc(p.reg.ISR, env.evicts) {
		return nil
	}
	if f := p.follower(env.Eviction.Broker); f == nil || f.hasFetched && !f.isUnwanted(env) {
		return nil
	}
	isr, remaining := slices.DeleteFunc(slices.Clone(p.reg.ISR), env.evicts), 0
	for _, id := range isr {
		if f := p.follower(id); f == nil || f.hasFetched && f.caughtUp(p.leo, env) {
			remaining++
		}
	}
	if !CanSpare(remaining, env.MinISR) {
		return nil
	}
	return p.propose(isr)
}
