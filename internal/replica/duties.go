package replica

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"ottla/internal/base/duty"
	"ottla/internal/replica/state"
	"ottla/internal/storage/integrity"
)

// Due returns the work that this broker owes for its replicas. txnTimeout is how long a transaction
// may stay open. It does not wait.
func (s *Set) Due(txnTimeout time.Duration) (due []duty.Work) {
	for p := range s.Partitions {
		v := p.view.Load()
		add := func(w duty.Work, ok bool) {
			if ok {
				w.Subject = fmt.Sprintf("%s-%d", p.topic, p.id)
				due = append(due, w)
			}
		}
		if v.err != nil || v.leader < 0 {
			add(p.openingDue(v))
			continue
		}
		add(p.repairDue(v))
		if v.role == state.Leader {
			add(p.progress.commitDue(v))
			add(p.transactionDue(v, txnTimeout))
		} else {
			add(p.follower.replicationDue())
		}
	}
	return due
}

// openingDue returns the opening of a replica after an attempt has failed, whether or not it is
// retried. Otherwise it returns the commits of a leader that has yet to open its log or to begin
// its epoch. It refuses clients until then, though the metadata name it. It advances while others
// become ready in its directory, whose worker takes them in turn.
func (p *Partition) openingDue(v *view) (w duty.Work, ok bool) {
	if err := p.OpenFailure(); err != nil {
		return duty.Work{Duty: duty.Open, Awaited: p.isNamedLeader(), Err: err}, true
	}
	w = duty.Work{Duty: duty.Commit, Progress: p.dir.Load().settled.Load(), Awaited: true, Err: errNotLeadingYet}
	return w, v.leader == p.set.nodeID && errors.Is(v.err, ErrOpening)
}

// isNamedLeader reports whether the metadata names this broker as the leader. The view of a retired
// replica does not follow the metadata.
func (p *Partition) isNamedLeader() bool {
	m := p.set.Image().Partition(p.topicID, p.id)
	return m != nil && m.Leader == p.set.nodeID
}

var errNotLeadingYet = errors.New("the leader has yet to open its log or to begin its epoch")

// commitDue returns the commit that a client of a leader waits for. Below min.insync.replicas the
// leader owes none: it refuses such clients.
func (p *progress) commitDue(v *view) (w duty.Work, ok bool) {
	if v.underMinISR || p.watermarks.bounds.Load().durable >= v.log.End().Offset {
		return w, false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	m := p.mu.state
	if m.Role() != state.Leader || p.watermarks.waiters.first == nil && !m.IsAwaited() {
		return w, false
	}
	w = duty.Work{Duty: duty.Commit, Progress: m.DurableOffset(), Awaited: true, Err: errAwaitsController}
	if brokers := m.Unconfirmed(p.set.disks(p.config.Load())); len(brokers) > 0 {
		w.Err = fmt.Errorf("the replicas on brokers %v have not stored offset %d", brokers, m.DurableOffset())
	}
	return w, true
}

var errAwaitsController = errors.New("all in-sync replicas have the records, and the leader waits for the controller")

// transactionDue returns the end of a leader's first open transaction. It goes by the last stable
// offset, not by the timestamps of records: those are the clients'.
//
// In a mirrored partition only the source, or a failover, ends a transaction. One stays open for as
// long as the mirror is paused or blocked, and does not count.
func (p *Partition) transactionDue(v *view, timeout time.Duration) (w duty.Work, ok bool) {
	w = duty.Work{Duty: duty.Transaction, Progress: p.LastStableOffset(), Awaited: true}
	if !p.HasUnresolvedTxns() { // no coordinator will end one that is
		w.Grace = timeout + abortTime
	}
	return w, w.Progress < p.HighWatermark() && (w.Grace == 0 || !v.mirrored.IsReadOnly())
}

// abortTime is the time for a coordinator to notice that a transaction has timed out.
const abortTime = 15 * time.Second

// repairDue returns the repair of a replica's corrupt records. A leader's consumers stop at them.
func (p *Partition) repairDue(v *view) (w duty.Work, ok bool) {
	known := v.log.Integrity()
	isPending := func(r integrity.Range) bool { return r.Status != integrity.Lost }
	if len(known.Ranges) == 0 || !slices.ContainsFunc(known.Reported(p.LogStartOffset()), isPending) {
		return w, false
	}
	w = p.set.repairs.Work(repairable{p})
	w.Awaited = v.role == state.Leader
	return w, true
}

// A followStatus is how a [following] fares. It outlasts a change of the lane.
type followStatus struct {
	failure duty.LastError
	stopped atomic.Bool // its fetcher has dropped it
}

// replicationDue returns the catch-up of a follower that is not in the ISR. One in the ISR that
// stands still holds up its leader's commit, until it is removed.
//
// A response of the leader counts as progress although it has no records of this replica, unless
// the replica has an error. It may have caught up, or wait for its turn among others, or for the
// leader's throttle.
func (f *follower) replicationDue() (w duty.Work, ok bool) {
	if f.isListedInSync() {
		return w, false
	}
	w = duty.Work{Duty: duty.Replication, Progress: f.LogEndOffset()}
	g := f.sink.Load()
	if g == nil {
		return w, true
	}
	w.Err = errors.Join(g.status.failure.Get(), g.source.failure.Get())
	if w.Err != nil || g.status.stopped.Load() {
		return w, true
	}
	throttle := f.throttleAt(math.MaxInt64)
	w.Progress += g.source.responses.Load()
	w.Queued = throttle != nil && throttle.Delay(time.Now()) > 0
	return w, true
}
