package state

import "slices"

// A DiskWait says who waits until records are on the disks of the in-sync replicas.
type DiskWait uint8

// The values of DiskWait.
const (
	// NobodyWaits is ottla.acks.durable=false: the durable offset is the high watermark, which goes
	// by the replicas' memory, as in Apache Kafka.
	NobodyWaits DiskWait = iota
	// AcksAllWaits is for a cluster with brokers of Apache Kafka. Only producers with acks=all and
	// coordinators wait. Consumers would gain no guarantee, since those brokers do not sync.
	AcksAllWaits
	// EveryoneWaits is the default: the high watermark is the durable offset. That bounds all that
	// Kafka bounds by the high watermark: fetches at leaders and followers, the last stable offset,
	// ListOffsets, DeleteRecords, retention, compaction and tiered copies. None of them can see an
	// offset that a power failure would give to another record.
	EveryoneWaits
)

// kept returns up to where a replica keeps its records, as acks=all means it. The replica's log
// ends at leo and is on the disk up to synced.
func kept(leo, synced int64, env *Env) int64 {
	if env.Disks == NobodyWaits {
		return leo
	}
	return synced
}

// UnderMinISR reports whether the committed ISR is smaller than min.insync.replicas. If the
// partition has fewer replicas than that, their number counts instead.
func (p *Partition) UnderMinISR(minISR int) bool {
	return len(p.reg.ISR) < min(minISR, len(p.reg.Replicas))
}

// mayCommit reports whether the registration lets the high watermark move: only members of the ISR
// can be elected, and there are enough of them.
func (p *Partition) mayCommit(minISR int) bool { return !p.UnderMinISR(minISR) && !p.reg.HasELR }

// Release returns a proposal that empties the ELR and the last known ELR, or nil. It has the
// unchanged ISR.
//
// With min.insync.replicas=1 a leader may commit alone. But the controller also leaves one replica
// in the ISR when all have crashed, and it would then have to wait for that very one. So it keeps
// the others electable until the leader releases them. The leader does that when it has records to
// commit, or else after replica.lag.time.max.ms, so that its own restart need not wait for them.
func (p *Partition) Release(env *Env) *Proposal {
	if !p.reg.HasELR || p.role != Leader || p.proposed != nil || p.UnderMinISR(env.MinISR) {
		return nil
	}
	if p.durable == p.leo && env.Now-p.elrSince <= env.LagMax {
		return nil
	}
	return p.propose(p.reg.ISR)
}

// IsReplicatedTo reports whether each replica that may be elected is known to have reached an
// offset of a leader's log. That is not known of the ELR.
func (p *Partition) IsReplicatedTo(offset int64, minISR int) bool {
	return p.mayCommit(minISR) && !slices.ContainsFunc(p.followers, func(f Replica) bool {
		return p.inMaximalISR(f.ID) && f.LogEndOffset < offset
	})
}

// IsAwaited reports whether somebody waits for records of a leader that are not durable yet.
func (p *Partition) IsAwaited() bool { return min(p.wanted, p.leo) > p.durable }

// Unconfirmed returns the brokers of the maximal ISR, the leader included, that are not known to
// keep the record at the durable offset.
func (p *Partition) Unconfirmed(disks DiskWait) (brokers []int32) {
	env := &Env{Disks: disks}
	if kept(p.leo, p.synced, env) <= p.durable {
		brokers = append(brokers, p.local)
	}
	for _, f := range p.followers {
		if p.inMaximalISR(f.ID) && kept(f.LogEndOffset, f.SyncedOffset, env) <= p.durable {
			brokers = append(brokers, f.ID)
		}
	}
	return brokers
}

// advance moves a leader's high watermark and durable offset as far as possible, and returns
// whether one of them moved.
func (p *Partition) advance(env *Env) bool {
	p.timeReplicas(env)
	if !p.mayCommit(env.MinISR) || env.AwaitsLineage {
		return false
	}
	hw, durable := p.leo, kept(p.leo, min(p.synced, p.leo), env)
	for i := range p.followers {
		f := &p.followers[i]
		if p.inMaximalISR(f.ID) || f.caughtUp(p.leo, env) && env.Eligible(f.ID, f.BrokerEpoch) && !p.isKeptOut(f, env) {
			hw, durable = min(hw, f.LogEndOffset), min(durable, kept(f.LogEndOffset, f.SyncedOffset, env))
		}
	}
	if env.Disks == EveryoneWaits {
		hw = durable
	}
	if hw <= p.hw && durable <= p.durable {
		return false
	}
	p.hw, p.durable = max(p.hw, hw), max(p.durable, durable)
	return true
}

func (p *Partition) inMaximalISR(id int32) bool {
	return slices.Contains(p.reg.ISR, id) || p.proposed != nil && slices.Contains(p.proposed.ISR, id)
}

// Recheck moves the high watermark and the durable offset if the time, the settings or the brokers'
// states now allow it.
func (p *Partition) Recheck(env *Env) bool { return p.role == Leader && p.advance(env) }
