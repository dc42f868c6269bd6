package controller

import (
	"cmp"
	"slices"
	"time"

	"ottla/internal/metadata"
	"ottla/internal/protocol"
)

// A ballot has what the controller knows when it looks for the best log of a partition that has no
// clean candidate.
//
// The members are the replicas in the ELR and the last known ELR. Each held all acknowledged
// records when it left the ISR, and the high watermark has not moved since. So an intact member is
// a safe leader. But a member that has crashed cannot prove that it is intact: its disk may be an
// old copy. A member that lost acknowledged records has a strict prefix of an intact member's log,
// so the best of all members' logs is safe if any is. An old copy may also have a tail that was
// truncated later. If no batch of a later epoch outranks that, the [metadata.Lineage] excludes it.
//
// Replicas outside cannot be ranked in this way. One may have a batch of a later epoch that was
// never committed, and lack acknowledged records of an earlier one.
type ballot struct {
	replicas, members []int32
	reports           []report // of the replicas that have reported, in the order of replicas
	minISR            int
	waited, timeout   time.Duration // see waitedAt; ottla.leader.recovery.timeout.ms
	// reversing is [metadata.Mirrored.MayEmptySomeReplicas]. A member's log then no longer shows
	// where an outsider has diverged from the committed records.
	reversing bool
}

// A report is the end of one broker's log.
type report struct {
	broker      int32
	brokerEpoch int64
	since       time.Time // of the first report in this broker epoch
	protocol.LogEnd
}

// within returns the report without the tail that a lineage excludes. l may be nil.
func (r report) within(l *metadata.Lineage) report {
	for n := len(r.Epochs); n > 0 && l.Excludes(r.Epochs[n-1].Epoch); n-- {
		r.EndOffset, r.Epochs, r.Doubted = r.Epochs[n-1].StartOffset, r.Epochs[:n-1], false
	}
	return r
}

// loneReportFactor multiplies the timeout while too few replicas have reported to accept writes
// with acks=all. An election would then gain little, and rest on the evidence of few disks. With
// the default timeout it gives the five minutes that KIP-966 proposes.
const loneReportFactor = 15

// winner returns the replica to elect. ok is false if the partition has to wait.
func (b *ballot) winner() (best report, ok bool) {
	heardAll := b.heard(b.members)
	intact, ok := b.best(func(r report) bool { return !r.Incomplete && slices.Contains(b.members, r.broker) })
	if !ok {
		return b.incompleteWinner()
	}
	// Without durable acks, any member that crashed may have lost acknowledged records unnoticed.
	durable := !slices.ContainsFunc(b.reports, func(r report) bool { return !r.DurableAcks })
	if !heardAll && !(durable && b.timedOut()) {
		return report{}, false
	}
	// When all replicas crash at once, the controller takes them out of the ISR one by one, and the
	// first to go is no member. If its log contains the member's, it is at least as safe.
	best, _ = b.best(func(r report) bool {
		return r.broker == intact.broker || !b.reversing && !r.Incomplete && r.contains(intact) && r.compare(intact) > 0
	})
	// A member that has lost its tail may still have the most. One with a hole does not contain the
	// others' logs, and with durable acks an intact one has all that was acknowledged.
	longer, ok := b.best(func(r report) bool { return slices.Contains(b.members, r.broker) && !(durable && r.Corrupt) })
	if heardAll && ok && longer.compare(best) > 0 {
		return longer, true
	}
	return best, true
}

// incompleteWinner returns the best member where none is intact. It leads only if all replicas have
// reported and none has more: that one would truncate its log to the winner's.
func (b *ballot) incompleteWinner() (best report, ok bool) {
	best, ok = b.best(func(r report) bool { return slices.Contains(b.members, r.broker) })
	if !ok || !b.heard(b.replicas) {
		return report{}, false
	}
	return best, !slices.ContainsFunc(b.reports, func(r report) bool { return r.compare(best) > 0 })
}

// bestOfAll returns the broker with the best log for an unclean election, and of equal logs an
// intact one. If no report has a log, it returns one of running that may have one, or nobody.
func (b *ballot) bestOfAll(running []int32) int32 {
	best, ok := b.best(func(report) bool { return true })
	if !ok {
		if i := slices.IndexFunc(running, func(id int32) bool { return !b.heard([]int32{id}) }); i >= 0 {
			return running[i]
		}
		return nobody
	}
	if intact, ok := b.best(func(r report) bool { return !r.Incomplete }); ok && intact.compare(best) == 0 {
		return intact.broker
	}
	return best.broker
}

// heard reports whether all of the brokers have reported.
func (b *ballot) heard(brokers []int32) bool {
	return !slices.ContainsFunc(brokers, func(id int32) bool {
		return !slices.ContainsFunc(b.reports, func(r report) bool { return r.broker == id })
	})
}

// waitedAt returns how long the absent replicas have been waited for. That time counts from when a
// possible winner has reported: an intact member, or else any member. The others must not use it
// up, or the first member to return would be elected without a comparison.
func (b *ballot) waitedAt(now time.Time) time.Duration {
	var ofIntact, ofAny time.Duration
	hasIntact := false
	for _, r := range b.reports {
		if !slices.Contains(b.members, r.broker) {
			continue
		}
		if ofAny = max(ofAny, now.Sub(r.since)); !r.Incomplete {
			ofIntact, hasIntact = max(ofIntact, now.Sub(r.since)), true
		}
	}
	if hasIntact {
		return ofIntact
	}
	return ofAny
}

func (b *ballot) timedOut() bool {
	if len(b.reports) < min(b.minISR, len(b.replicas)-1) {
		return b.waited/loneReportFactor >= b.timeout
	}
	return b.waited >= b.timeout
}

// best returns the best log among the eligible reports, of equal ones the first.
func (b *ballot) best(eligible func(report) bool) (best report, ok bool) {
	for _, r := range b.reports {
		if r.EndOffset != protocol.NoLog && eligible(r) && (!ok || r.compare(best) > 0) {
			best, ok = r, true
		}
	}
	return best, ok
}

// compare orders logs by the leader epoch of the last batch, then by the log end offset. A log
// whose records were all deleted has no last batch, and goes by its end alone. A doubted batch only
// breaks a tie: without durable acks it may have been acknowledged.
func (r report) compare(o report) int {
	byEpoch := 0
	if len(r.Epochs) > 0 && len(o.Epochs) > 0 {
		byEpoch = cmp.Compare(r.Epochs[len(r.Epochs)-1].Epoch, o.Epochs[len(o.Epochs)-1].Epoch)
	}
	byDoubted := 0
	switch {
	case r.Doubted && !o.Doubted:
		byDoubted = 1
	case o.Doubted && !r.Doubted:
		byDoubted = -1
	}
	return cmp.Or(byEpoch, cmp.Compare(r.EndOffset, o.EndOffset), byDoubted)
}

// contains reports whether o's log is known to be a prefix of r's. Two logs that have a batch of
// the same leader epoch at the same offset are equal up to there (KIP-101). Below r's log start
// offset there is nothing to compare, and nothing to lose: those records were deleted. A doubted
// batch cannot be compared, and with durable acks it was not acknowledged.
func (r report) contains(o report) bool {
	if o.Doubted && !o.DurableAcks {
		return false
	}
	if o.EndOffset <= r.StartOffset {
		return true
	}
	if len(o.Epochs) == 0 {
		return false
	}
	last, end := o.Epochs[len(o.Epochs)-1].Epoch, r.EndOffset
	for _, e := range slices.Backward(r.Epochs) {
		if e.Epoch == last {
			return end >= o.EndOffset
		}
		end = e.StartOffset
	}
	return false
}
