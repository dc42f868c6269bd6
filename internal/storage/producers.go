package storage

import (
	"slices"
	"sync/atomic"
	"time"

	"ottla/internal/record"
	"ottla/internal/storage/integrity"
	"ottla/internal/storage/producerstate"
)

// A log keeps its producer state in Log.mu.producers, and package producerstate has the rules. This
// file has the log's side: the lock, the clock and the budget. producer_replay.go rebuilds the
// state.

// A ProducerState is what a log knows of one idempotent producer.
type ProducerState = producerstate.Producer

// A Joining stands for a transaction that is about to open in a log.
type Joining = producerstate.Verification

// The errors of an append that the producer state refuses, for callers that import only this
// package. Package producerstate describes each.
//
//nolint:revive // an alias has the comment of its type
type (
	OutOfOrderSequenceError   = producerstate.OutOfOrderSequenceError
	InvalidProducerEpochError = producerstate.InvalidProducerEpochError
	InvalidTxnStateError      = producerstate.InvalidTxnStateError
	CoordinatorFencedError    = producerstate.CoordinatorFencedError
	LostMarkerError           = producerstate.LostMarkerError
)

// setProducers replaces the producer state, and with it its gaps.
func (l *Log) setProducers(r *producerReplay) {
	l.mu.Lock()
	defer l.mu.Unlock()
	r.Adopt(&l.budget)
	l.mu.producers.Release()
	l.mu.producers, l.mu.snapshots = r.State, nil
	l.integrity.update(func(s *integrity.State) { s.Producers = r.gaps })
}

// Producers lists the idempotent producers known, by id.
func (l *Log) Producers() []ProducerState {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.producers.List()
}

// FirstUnstable returns where the first transaction begins that is open, unresolved, or whose
// marker is not below the high watermark hw: the last stable offset. ok is false if there is none,
// and the last stable offset is hw. hw must not go back.
func (l *Log) FirstUnstable(hw int64) (p Position, ok bool) { return l.firstUnstable(hw, false) }

// FirstUnstableMirrored is [Log.FirstUnstable] for a log that is being mirrored. It passes over
// the open transactions whose records are all deleted: if the source is a mirror that has stopped,
// they may be foreign there, and no marker will come. See [producerstate.ForeignCoordinatorEpoch].
func (l *Log) FirstUnstableMirrored(hw int64) (p Position, ok bool) { return l.firstUnstable(hw, true) }

func (l *Log) firstUnstable(hw int64, mirrored bool) (p Position, ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s, start := l.mu.producers, l.StartOffset()
	deletedTo := min(start, (*l.segments.Load())[0].Base) // a crash may lower the log start as far as the first segment
	p, ok = s.FirstUnstable(producerstate.Visibility{HighWatermark: hw, LogStart: start, DeletedTo: deletedTo, Mirrored: mirrored})
	if u, found := l.Integrity().FirstUnresolved(start); found && (!ok || u.First < p.Offset) {
		return Position{Offset: u.First, Pos: -1}, true
	}
	return p, ok
}

// MayLackUnreplicatedTxns reports whether [Log.FirstUnstable] may overlook a transaction whose
// marker is not below the high watermark hw. Apache Kafka overlooks them too. That does no harm if
// a coordinator writes a truncated marker again, with the same outcome.
func (l *Log) MayLackUnreplicatedTxns(hw int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.producers.MayLackUnreplicatedTxns(hw)
}

// JoinTxn is [producerstate.State.BeginVerification]. The caller hands the result on with the batch
// whose header is h. now is in ms.
func (l *Log) JoinTxn(h *record.Header, fromZero bool, now int64) *Joining {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.producers.BeginVerification(h, fromZero, now)
}

// LeaveTxn takes back the result of JoinTxn, after the coordinator has refused it permanently.
func (l *Log) LeaveTxn(producerID int64, j *Joining) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.producers.EndVerification(producerID, j)
}

func (l *Log) voidVerifications() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.producers.VoidVerifications()
}

// LastOfProducers returns the function Last of a [compaction.Filter].
func (l *Log) LastOfProducers() func(h *record.Header) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.producers.LastBatches()
}

// A replica that begins after the last record of an open transaction cannot learn of it from the
// log. In a partition with a coordinator that does no harm, since the marker comes anyway. A
// mirror's leader writes the markers itself at a failover, and a copy of that mirror may still have
// the records. So its followers take such transactions over from it.

// TxnsBefore is [producerstate.State.TxnsBefore].
func (l *Log) TxnsBefore(start, at int64) []ProducerState {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.producers.TxnsBefore(start, at)
}

// InheritTxns takes over what [Log.TxnsBefore] has returned on the leader for this log's end, and
// saves it. It skips the producers that the log knows: their later batches have told it more.
// Errors are those of the disk.
func (l *Log) InheritTxns(open []ProducerState) error {
	if err := l.lock(); err != nil {
		return err
	}
	l.mu.Lock()
	changed := l.mu.producers.Inherit(open, time.Now().UnixMilli())
	l.mu.Unlock()
	end := l.End().Offset
	if changed {
		l.snapshotProducers(end)
	}
	l.unlock()
	if !changed {
		return nil
	}
	if err := l.Flush(end); err != nil {
		return err
	}
	l.flushing <- struct{}{} // Flush has written no snapshot if the records were durable already
	defer l.unlockFlush()
	if err := l.writeSnapshots(l.RecoveryPoint()); err != nil {
		return l.health.judge(err)
	}
	return nil
}

// A producerBudget is how many producers the logs of a directory remember together.
type producerBudget struct {
	max   int64 // 0: no bound
	count atomic.Int64
}

// Add implements [producerstate.Budget].
func (b *producerBudget) Add(n int64) { b.count.Add(n) }

// IsSpent implements [producerstate.Budget].
func (b *producerBudget) IsSpent() bool { return b.max > 0 && b.count.Load() >= b.max }

// trimProducers makes room for new producers before MaxProducers is reached, so that in the whole
// directory those are forgotten that have written nothing for longest, as if
// producer.id.expiration.ms had been shorter. One that wrote lately need not fear the many that
// somebody else makes. Where so many come at once that the bound is reached before, a new one takes
// the place of one of its own log. A producer with an open transaction
// stays.
func (d *Dir) trimProducers() {
	count := d.budget.count.Load()
	if count <= d.budget.max*9/10 {
		return
	}
	var times []int64
	for _, l := range d.Logs() {
		l.mu.Lock()
		times = l.mu.producers.AppendIdleTimes(times)
		l.mu.Unlock()
	}
	excess := min(int(count-d.budget.max*8/10), len(times))
	if excess <= 0 {
		return
	}
	slices.Sort(times)
	cutoff := times[excess-1]
	for _, l := range d.Logs() {
		l.mu.Lock()
		l.mu.producers.Expire(cutoff, 0)
		l.mu.Unlock()
	}
	d.o.Logger.Warn("too many producer ids, evicting those that have been idle longest; "+
		"raise ottla.memory.limit to keep more", "path", d.o.Path, "max", d.budget.max, "forgotten", count-d.budget.count.Load(), "lastWritten", cutoff)
}
