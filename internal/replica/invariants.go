package replica

import (
	"cmp"
	"slices"

	"ottla/internal/base/invariant"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/record"
	"ottla/internal/replica/state"
	"ottla/internal/storage"
)

// This file has the invariants of a Partition. Only tests check them, see package invariant. They
// hold under any fault, also beyond the fault model: they concern what this replica does with what
// it knows, and not whether other nodes or its disk have told the truth. The checks take no other
// lock than Partition.mu, and read no file.

// checkTruncation checks a truncation that is about to happen. A member of a leader recovery keeps
// its committed records, unless the recovery can tell that they are gone or no longer count.
func (m *watermarks) checkTruncation(log *storage.Log, t truncation) {
	m.mu.Lock()
	member := m.isMember(m.mu.target)
	m.mu.Unlock()
	from, to := max(t.offset, log.StartOffset()), min(m.high(), log.End().Offset)
	switch {
	case len(m.following) == 0:
		invariant.Violated("replica %s: a truncation holds Partition.following (%s)", m.topicPartition(), t.reason)
	case member && from < to && !log.Integrity().IsIncomplete() && !t.mayRemoveCommitted():
		invariant.Violated("replica %s: a member of the ISR or ELR keeps its committed records: it removes the offsets from %d to %d, because %s",
			m.topicPartition(), from, to, t.reason)
	}
}

// mayRemoveCommitted reports whether the reason of a truncation covers committed records.
func (t *truncation) mayRemoveCommitted() bool {
	switch t.reason {
	case copyAgain: // truncateLog marks the log as incomplete first
		return true
	case leaderDiffers: // the election has lost them already, and the log reports that
		return true
	case storeDiffers: // likewise
		return t.target.LeaderRecoveryState == metadata.Recovering
	case mirrorEnds: // all replicas get the same offset
		m := t.target.Mirrored
		return m.In(protocol.PhaseTruncating) && t.offset == m.Cut || m.In(protocol.PhaseStopped) && t.offset == m.Reset
	case compactedBeyondCut: // the leader recovery does not rely on the members' logs
		return t.target.Mirrored.MayEmptySomeReplicas()
	}
	return false
}

// checkInvariants compares a result of the feed with what the general path decides. A basis that
// has changed meanwhile excuses a difference.
func (d *Feed) checkInvariants(f *FeedFetch, records []byte, r FeedResult) {
	broken := cmp.Or(d.checkDecisions(f, r), checkContinuation(records, f.From.Offset, r.End.Offset, d.view.leaderEpoch))
	if broken != "" && d.holds() {
		invariant.Violated("replica %s: %s: follower %d fetches %+v, and gets %+v", d.p.topicPartition(), broken, d.follower, *f, r)
	}
}

// checkDecisions repeats the decisions of [Partition.ReadAsReplica] that change nothing.
func (d *Feed) checkDecisions(f *FeedFetch, r FeedResult) string {
	p, v, log := d.p, d.view, d.view.log
	o := ReadOptions{Offset: f.From.Offset, LeaderEpoch: f.LeaderEpoch, LastFetchedEpoch: f.LastFetchedEpoch, Isolation: ReadReplica}
	compared, compareErr := p.compare(v, &o)
	resolved, unresolvedErr := limitAtUnresolved(log, ReadReplica, o.Offset, r.End)
	complete, missingErr := p.limitAtMissing(v, &o, r.End)
	marks, topic := log.Compaction().Marks(), p.set.Image().Topic(p.topicID)
	isCurrent := topic != nil && topic.Partition(p.id) != nil && topic.Partition(p.id).PartitionEpoch == v.partitionEpoch
	switch {
	case v.err != nil || v.role != state.Leader || compareErr != nil || compared.Diverging != nil:
		return "a feed serves a follower whose log is a prefix of its leader's"
	case unresolvedErr != nil || missingErr != nil || resolved != r.End || complete != r.End:
		return "a feed passes no missing record"
	case r.LogStartOffset != log.VerifiedStart() || o.Offset <= r.LogStartOffset || log.ReadableStart() > log.StartOffset() && !log.Remote().IsTiered():
		return "a feed has no log start offset to settle"
	case o.Offset < marks.Compacted || marks != d.marks || len(v.txnsBefore(f.LogStartOffset, o.Offset)) > 0:
		return "a feed has no compaction marks and no transactions to pass on"
	case isCurrent && p.throttledTo(d.follower) && p.set.Image().Topic(p.topicID) == topic:
		return "a feed is not throttled"
	}
	return ""
}

// checkContinuation checks that records are whole batches of one leader epoch, with the offsets
// [from, to).
func checkContinuation(records []byte, from, to int64, epoch int32) string {
	for len(records) > 0 {
		h, err := record.ParseHeader(records)
		if err != nil || h.Size() > len(records) || h.BaseOffset != from || h.LeaderEpoch != epoch {
			return "a feed sends whole batches of the current leader epoch, without a gap"
		}
		records, from = records[h.Size():], h.NextOffset()
	}
	if from != to {
		return "a feed's batches end at the offset that it names"
	}
	return ""
}

// A checker holds a partition to its invariants each time that Partition.mu is unlocked.
type checker struct {
	p    *Partition
	last snapshot // at the previous check
}

// A snapshot has the values of a partition whose changes follow rules.
type snapshot struct {
	role                        state.Role
	leaderEpoch, partitionEpoch int32
	hw, durable, logEnd         int64
	// The settings change without Partition.mu.
	minISR int
	disks  state.DiskWait
	// mayTruncate says that Partition.following is held. The log may then be shorter than the
	// partition knows.
	mayTruncate bool
}

func (c *checker) check() {
	p, now := c.p, c.last
	broken := c.checkLifetime()
	if s := p.mu.state; broken == "" && s != nil {
		r, config := s.Registration(), p.config.Load()
		now = snapshot{
			role: s.Role(), leaderEpoch: r.LeaderEpoch, partitionEpoch: r.PartitionEpoch, hw: s.HighWatermark(), durable: s.DurableOffset(),
			logEnd: p.mu.log.End().Offset, minISR: config.minISR(p.mu.target), disks: p.set.disks(config),
		}
		now.mayTruncate = len(p.following) > 0 // after the log end, which a truncation lowers with the slot held
		broken = cmp.Or(c.checkRole(&now), c.checkView(&now), c.checkOffsets(&now), c.checkCommit(&now), c.checkWaiters(&now))
	}
	if broken != "" {
		invariant.Violated("replica %s: %s: it is %+v, and was %+v", p.topicPartition(), broken, now, c.last)
	}
	c.last = now
}

// checkLifetime checks the steps from opening to retirement. Like the following methods, it returns
// the rule that is broken, or "".
func (c *checker) checkLifetime() string {
	m, serves := &c.p.mu, c.p.view.Load().err == nil
	switch {
	case (m.state != nil) != (m.log != nil) || (m.log != nil) != c.p.opened.Load():
		return "a replica has a state once its log is open"
	case serves != (m.gone == nil && m.ready == nil) || serves && m.state == nil:
		return "a replica serves if it has caught up with the metadata, and is not gone"
	case m.gone != nil && (m.ready != nil || m.leaving != nil || c.p.watermarks.waiters.first != nil || m.move != nil):
		return "nothing waits for a replica that is gone"
	}
	return ""
}

// checkRole checks the epochs, and what only a leader has.
func (c *checker) checkRole(now *snapshot) string {
	m, self, leads := &c.p.mu, c.p.set.nodeID, now.role == state.Leader
	r, proposed, followers := m.state.Registration(), m.state.Proposed(), m.state.Followers()
	isStray := func(f state.Replica) bool { return f.ID == self || !slices.Contains(r.Replicas, f.ID) }
	switch {
	case now.leaderEpoch < c.last.leaderEpoch || now.leaderEpoch == c.last.leaderEpoch && now.partitionEpoch < c.last.partitionEpoch:
		return "no epoch goes back"
	case leads != (r.Leader == self):
		return "a replica leads if its registration says so"
	case !leads && (len(followers) > 0 || c.p.progress.lineage != nil || m.leaving != nil):
		return "followers, a lineage and a controlled shutdown end with the leadership"
	case leads && (len(followers) != len(r.Replicas)-1 || slices.ContainsFunc(followers, isStray)):
		return "a leader tracks each other replica"
	case c.p.progress.lineage != nil && c.p.progress.lineage.LeaderEpoch != now.leaderEpoch:
		return "a lineage is of the current leader epoch"
	case proposed != nil && (proposed.PartitionEpoch != now.partitionEpoch || !slices.Contains(proposed.ISR, self)):
		return "a proposed ISR is based on the current one, and has the leader"
	}
	return ""
}

// checkView checks what appends and reads see without the lock.
func (c *checker) checkView(now *snapshot) string {
	m, v := &c.p.mu, c.p.view.Load()
	switch r := m.state.Registration(); {
	case v.err != nil:
	case now.leaderEpoch < m.target.LeaderEpoch:
		return "a replica serves no leader epoch that the metadata has ended"
	case v.log != m.log || v.role != now.role || v.leader != r.Leader || v.leaderEpoch != now.leaderEpoch || v.since != m.since:
		return "requests see the current log and leadership"
	case v.partitionEpoch != now.partitionEpoch || v.isr != len(r.ISR) || v.leaving != (m.leaving != nil):
		return "requests see the current ISR, and a controlled shutdown"
	}
	return ""
}

// checkOffsets checks the order of the offsets, and that they are published.
func (c *checker) checkOffsets(now *snapshot) string {
	b := c.p.watermarks.bounds.Load()
	switch {
	case b.hw.Offset != now.hw || b.durable != now.durable:
		return "requests see the current high watermark and durable offset"
	case b.lso.Offset > now.hw || now.durable > now.hw:
		return "the last stable offset and the durable offset are at most the high watermark"
	case now.hw > now.logEnd && !now.mayTruncate:
		return "the high watermark is at most the log end offset"
	case now.hw < c.last.hw && (!now.mayTruncate || now.hw != now.logEnd):
		return "only a truncation moves the high watermark back, to the log end offset"
	}
	return ""
}

// checkCommit checks that a leader had the right to raise its high watermark or its durable offset.
// An offset up to the local log start commits no record: a log may restart there.
func (c *checker) checkCommit(now *snapshot) string {
	m, was := &c.p.mu, &c.last
	start := m.log.LocalStart()
	commits, acknowledges := now.hw > max(was.hw, start), now.durable > max(was.durable, start)
	if now.role != state.Leader || was.role != state.Leader || !commits && !acknowledges {
		return ""
	}
	// A setting that has changed since the previous check may have done so after the decision.
	r, minISR, disks := m.state.Registration(), min(was.minISR, now.minISR), min(was.disks, now.disks)
	mustBeSynced := acknowledges && disks != state.NobodyWaits
	switch {
	case commits && (r.HasELR || m.state.UnderMinISR(minISR)):
		return "the high watermark stands still below min.insync.replicas, and while a replica outside the ISR may be elected"
	case commits && disks == state.EveryoneWaits && now.durable != now.hw:
		return "consumers see only durable records"
	case mustBeSynced && m.ready == nil && m.log.DurableOffset() < now.durable:
		return "acknowledged records are on the leader's disk"
	}
	proposed := m.state.Proposed()
	for _, f := range m.state.Followers() {
		switch {
		case !slices.Contains(r.ISR, f.ID) && (proposed == nil || !slices.Contains(proposed.ISR, f.ID)):
		case commits && f.LogEndOffset < now.hw:
			return "each follower in the ISR, or proposed for it, has the committed records"
		case mustBeSynced && f.SyncedOffset < now.durable:
			return "each follower in the ISR, or proposed for it, has the acknowledged records on its disk"
		}
	}
	return ""
}

// checkedWaiters bounds the cost of a check. Each waiter is among the first before it is woken.
const checkedWaiters = 16

// checkWaiters checks that no request waits for an event that is over, or cannot come.
func (c *checker) checkWaiters(now *snapshot) string {
	waiters := &c.p.watermarks.waiters
	if waiters.first != nil && (now.role != state.Leader || c.p.mu.target.Leader != c.p.set.nodeID) {
		return "waits end with the leadership"
	}
	var previous *Waiter
	for w, n := waiters.first, 0; w != nil && n < checkedWaiters; w, n = w.next, n+1 {
		switch {
		case w.offset <= now.durable:
			return "a wait ends when the durable offset reaches it"
		case !w.queued || w.prev != previous || previous != nil && previous.offset > w.offset || w.next == nil && w != waiters.last:
			return "waiters are linked in the order of their offsets"
		}
		previous = w
	}
	return ""
}
