package storage

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"ottla/internal/record"
	"ottla/internal/storage/integrity"
	"ottla/internal/storage/producerstate"
	"ottla/internal/storage/segment"
)

// Producers is the producer state of a log, with its snapshot files. Package producerstate has the
// rules; this type adds the lock, the clock, the budget and the I/O. producer_snapshots.go writes
// the state, and producer_replay.go rebuilds it.
//
// Many goroutines use the exported methods. The log calls the others under the locks that they
// name, so that the state is that of the log's end.
type Producers struct {
	dir       *partitionDir
	extent    extent
	epochs    *Epochs
	integrity *IntegrityKeeper // has the ranges that the state lacks
	budget    *producerBudget

	reset      atomic.Pointer[ProducerReset] // the latest; nil if there is none
	snapshotAt int64                         // offset of the newest snapshot on the disk; guarded by the flush lock
	// txnEnd is after the last transactional batch that was appended since the log was opened.
	txnEnd atomic.Int64

	mu struct {
		sync.Mutex
		state   *producerstate.State
		pending []pendingSnapshot // by offset
		firstID int64             // see SetFirstID
	}
}

// Producers returns the log's producer state.
func (l *Log) Producers() *Producers { return &l.producers }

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

// install replaces the state by the result of a replay. The effects of the log's ranges change
// under the same lock, so that the last stable offset never goes by one without the other.
func (p *Producers) install(r *producerReplay) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.replaceLocked(r.State)
	p.integrity.update(func(s *integrity.State) { s.FinishReplay(r.Replay) })
}

func (p *Producers) replaceLocked(s *producerstate.State) {
	s.Adopt(p.budget)
	s.UntrackBelow(p.mu.firstID)
	if p.mu.state != nil {
		p.mu.state.Release()
	}
	p.mu.state, p.mu.pending = s, nil
}

// takeOver takes the state of a closed log with the same batches.
func (p *Producers) takeOver(old *Producers) {
	old.mu.Lock()
	state, firstID := old.mu.state, old.mu.firstID
	old.mu.state = producerstate.New() // a reader may still look at old
	old.mu.Unlock()
	p.txnEnd.Store(old.txnEnd.Load())
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.firstID = firstID
	p.replaceLocked(state)
}

// release takes the state of a closed log out of the budget.
func (p *Producers) release() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.state.Release()
}

// admit checks the batch of an idempotent producer; marker is set if it is a transaction marker.
// For a duplicate it returns the offsets of the first time. The append lock is held.
func (p *Producers) admit(h *record.Header, marker *record.EndTxnMarker, a *LeaderAppend) (earlier producerstate.Offsets, duplicate bool, err error) {
	if !h.HasProducer() || a.Coordinator {
		return earlier, false, nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.NeedsSnapshot() {
		return earlier, false, ErrProducersLoading
	}
	s, known := p.mu.state, p.integrity.get()
	if marker != nil {
		last := p.extent.endOffset() - 1 // a repeated marker is somewhere before
		earlier = producerstate.Offsets{First: last, Last: last}
		duplicate, err = s.CheckMarker(h, marker, a.TxnVersion)
		duplicate = duplicate && !known.HasUnresolved() // an unresolved transaction may still be open on other replicas
	} else if earlier, duplicate, err = s.Check(h); !duplicate && err == nil && !a.Unverified {
		err = s.CheckVerified(h, a.Joined)
	}
	if marker == nil && err == nil && a.OwnProducer {
		err = s.CheckFirst(h)
	}
	if marker == nil && !duplicate && a.HasRepairSource && known.AwaitsProducers() {
		return earlier, false, ErrProducersLoading // it may repeat or follow a batch that the repair brings back
	}
	if !duplicate && err == nil {
		err = s.CheckEnded(h)
	}
	return earlier, duplicate, err
}

// note takes in a batch that was written at byte pos of s, at now (ms). The append lock is held.
func (p *Producers) note(s *segment.Active, h *record.Header, marker *record.EndTxnMarker, pos, now int64) {
	if !h.HasProducer() {
		return
	}
	if h.Attributes.Transactional() {
		p.txnEnd.Store(h.NextOffset())
	}
	at := Position{Offset: h.BaseOffset, SegmentBase: s.Base, Pos: int32(pos)}
	p.mu.Lock()
	aborted, ok := p.mu.state.Note(h, marker, at, now)
	p.mu.Unlock()
	if ok {
		s.AddAborted(aborted)
	}
}

// TrackFrom is [producerstate.State.TrackFrom]. The next snapshot saves the change.
func (p *Producers) TrackFrom(id int64) (began bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.state.TrackFrom(max(id, p.mu.firstID))
}

// SetFirstID says that producers with lower ids may continue a sequence that they began in another
// log, such as that of a deleted topic with the same name. It never lowers the id. The next
// snapshot saves the change.
func (p *Producers) SetFirstID(id int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.firstID = max(p.mu.firstID, id)
	p.mu.state.UntrackBelow(id)
}

// Untrack is [producerstate.State.Untrack]. The next snapshot saves the change.
func (p *Producers) Untrack(id int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.state.Untrack(id)
}

// untrackAll is for a gap in the log's offsets, whose producers are unknown.
func (p *Producers) untrackAll() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.state.UntrackAll()
}

// List returns the idempotent producers known, by id.
func (p *Producers) List() []ProducerState {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.state.List()
}

// FirstUnstable returns where the first transaction begins that is open, unresolved, or whose
// marker is not below the high watermark hw: the last stable offset. ok is false if there is none,
// and the last stable offset is hw. hw must not go back.
func (p *Producers) FirstUnstable(hw int64) (first Position, ok bool) {
	return p.firstUnstable(hw, false)
}

// FirstUnstableMirrored is [Producers.FirstUnstable] for a log that is being mirrored. It passes
// over the open transactions whose records are all deleted: if the source is a mirror that has
// stopped, they may be foreign there, and no marker will come. See
// [producerstate.ForeignCoordinatorEpoch].
func (p *Producers) FirstUnstableMirrored(hw int64) (first Position, ok bool) {
	return p.firstUnstable(hw, true)
}

func (p *Producers) firstUnstable(hw int64, mirrored bool) (first Position, ok bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	start := p.extent.startOffset()
	first, ok = p.mu.state.FirstUnstable(producerstate.Visibility{HighWatermark: hw, LogStart: start, DeletedTo: p.extent.deletedTo(), Mirrored: mirrored})
	if u, found := p.integrity.get().FirstUnresolved(start); found && (!ok || u.First < first.Offset) {
		return Position{Offset: u.First, Pos: -1}, true
	}
	return first, ok
}

// MayLackUnreplicatedTxns reports whether [Producers.FirstUnstable] may overlook a transaction
// whose marker is not below the high watermark hw. Apache Kafka overlooks them too. That does no
// harm to consumers if a coordinator writes a truncated marker again, with the same outcome.
func (p *Producers) MayLackUnreplicatedTxns(hw int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.state.MayLackUnreplicatedTxns(hw)
}

// BeginVerification is [producerstate.State.BeginVerification]. The caller hands the result on with
// the batch whose header is h. now is in ms.
func (p *Producers) BeginVerification(h *record.Header, fromZero bool, now int64) *Joining {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.state.BeginVerification(h, fromZero, now)
}

// EndVerification takes back the result of BeginVerification, after the coordinator has refused it
// permanently.
func (p *Producers) EndVerification(producerID int64, j *Joining) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.state.EndVerification(producerID, j)
}

func (p *Producers) voidVerifications() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.state.VoidVerifications()
}

// LastBatches returns the function Last of a [compaction.Filter].
func (p *Producers) LastBatches() func(h *record.Header) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.state.LastBatches()
}

func (p *Producers) expire(now, after int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.state.Expire(now, after)
}

func (p *Producers) appendIdleTimes(times []int64) []int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.state.AppendIdleTimes(times)
}

func (p *Producers) forgetPositions(segmentBase int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.state.ForgetPositions(segmentBase)
}

// A replica that begins after the last record of an open transaction cannot learn of it from the
// log. In a partition with a coordinator that does no harm, since the marker comes anyway. A
// mirror's leader writes the markers itself at a failover, and a copy of that mirror may still have
// the records. So its followers take such transactions over from it.

// TxnsBefore is [producerstate.State.TxnsBefore].
func (p *Producers) TxnsBefore(start, at int64) []ProducerState {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.state.TxnsBefore(start, at)
}

func (p *Producers) hasTxnAcross(offset int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.state.HasTxnAcross(offset)
}

// inheritTxns is [producerstate.State.Inherit], and queues a snapshot of the change. The append
// lock is held.
func (p *Producers) inheritTxns(open []ProducerState) (changed bool) {
	p.mu.Lock()
	changed = p.mu.state.Inherit(open, time.Now().UnixMilli())
	p.mu.Unlock()
	if changed {
		p.queueSnapshot(p.extent.endOffset())
	}
	return changed
}

// InheritTxns takes over what [Producers.TxnsBefore] has returned on the leader for this log's end,
// and saves it. It skips the producers that the log knows: their later batches have told it more.
// Errors are those of the disk.
func (l *Log) InheritTxns(open []ProducerState) error {
	if err := l.lock(); err != nil {
		return err
	}
	changed, end := l.producers.inheritTxns(open), l.End().Offset
	l.unlock()
	if !changed {
		return nil
	}
	if err := l.Flush(end); err != nil {
		return err
	}
	l.flushing <- struct{}{} // Flush has written no snapshot if the records were durable already
	defer l.unlockFlush()
	return l.health.judge(l.producers.writeSnapshots(l.RecoveryPoint()))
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

// IsTooMany reports whether a batch of this producer would add it to a directory that then has to
// expire others early.
func (p *Producers) IsTooMany(id int64) bool {
	if !p.budget.isCrowded(p.budget.count.Load() + 1) {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.mu.state.Knows(id)
}

// isCrowded reports whether trimProducers acts at so many producers.
func (b *producerBudget) isCrowded(count int64) bool { return b.max > 0 && count > b.max*9/10 }

// trimProducers makes room for new producers before MaxProducers is reached, so that in the whole
// directory those are forgotten that have written nothing for longest, as if
// producer.id.expiration.ms had been shorter. One that wrote lately need not fear the many that
// somebody else makes. Where so many come at once that the bound is reached before, a new one takes
// the place of one of its own log. A producer with an open transaction
// stays.
func (d *Dir) trimProducers() {
	count := d.budget.count.Load()
	if !d.budget.isCrowded(count) {
		return
	}
	var times []int64
	for _, l := range d.Logs() {
		times = l.producers.appendIdleTimes(times)
	}
	excess := min(int(count-d.budget.max*8/10), len(times))
	if excess <= 0 {
		return
	}
	slices.Sort(times)
	cutoff := times[excess-1]
	for _, l := range d.Logs() {
		l.producers.expire(cutoff, 0)
	}
	d.o.Logger.Warn("too many producer ids, evicting those that have been idle longest; "+
		"raise ottla.memory.limit to keep more", "path", d.o.Path, "max", d.budget.max, "forgotten", count-d.budget.count.Load(), "lastWritten", cutoff)
}
