package storage

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"ottla/internal/record"
)

// keptBatches is how many of a producer's last batches are recognised when they come again
// (Kafka's ProducerStateEntry.NUM_BATCHES_TO_RETAIN).
const keptBatches = 5

// A ProducerState is what a partition knows of one idempotent producer.
type ProducerState struct {
	ProducerID            int64
	ProducerEpoch         int16
	LastSequence          int32 // -1 none
	LastTimestamp         int64 // ms
	CoordinatorEpoch      int32 // of the last transaction marker, -1 none
	CurrentTxnStartOffset int64 // -1 none open
}

// A sentBatch is one of a producer's last batches.
type sentBatch struct {
	lastOffset   int64
	lastSequence int32
	offsetDelta  int32 // last offset minus first
}

func (b *sentBatch) firstOffset() int64 { return b.lastOffset - int64(b.offsetDelta) }

// firstSequence wraps as sequences do, from 0 to 2³¹-1.
func (b *sentBatch) firstSequence() int32 {
	return int32((int64(b.lastSequence) - int64(b.offsetDelta)) & (1<<31 - 1))
}

// A producer is the state of one producer id: 112 bytes.
type producer struct {
	batches          [keptBatches]sentBatch // the oldest first
	lastTimestamp    int64                  // ms, of its last batch, as the client says
	lastWritten      int64                  // ms, when that was written, or read back after a crash
	txnFirst         int64                  // first offset of the open transaction, -1 none
	coordinatorEpoch int32
	epoch            int16 // -1 none known
	count            uint8 // of batches
}

func newProducer() *producer {
	return &producer{txnFirst: -1, coordinatorEpoch: -1, epoch: record.NoProducerEpoch, lastTimestamp: record.NoTimestamp, lastWritten: record.NoTimestamp}
}

// usualDelay is more than records are usually older, or newer, than when they are written.
const usualDelay = time.Hour

// savedTime returns what a snapshot says of when the producer wrote last: the timestamp of its last
// batch, as Apache's do. If it copies old records, or its clock is wrong, that would have it
// forgotten too early or too late, and the time of the write is saved.
func (p *producer) savedTime() int64 {
	if delay := p.lastWritten - p.lastTimestamp; max(delay, -delay) > usualDelay.Milliseconds() {
		return p.lastWritten
	}
	return p.lastTimestamp
}

func (p *producer) lastSequence() int32 {
	if p.count == 0 {
		return record.NoSequence
	}
	return p.batches[p.count-1].lastSequence
}

// setEpoch begins a new epoch, in which no batch is known.
func (p *producer) setEpoch(epoch int16) {
	if p.epoch != epoch {
		p.epoch, p.count = epoch, 0
	}
}

func (p *producer) add(b sentBatch) {
	if p.count == keptBatches {
		copy(p.batches[:], p.batches[1:])
		p.count--
	}
	p.batches[p.count] = b
	p.count++
}

// plain reports whether the producer has written no transaction here.
func (p *producer) plain() bool { return p.txnFirst < 0 && p.coordinatorEpoch < 0 }

func (p *producer) fence() record.Fence {
	return record.Fence{ProducerEpoch: p.epoch, CoordinatorEpoch: p.coordinatorEpoch, Open: p.txnFirst >= 0}
}

func (p *producer) state(id int64) ProducerState {
	return ProducerState{
		ProducerID: id, ProducerEpoch: p.epoch, LastSequence: p.lastSequence(), LastTimestamp: p.lastTimestamp,
		CoordinatorEpoch: p.coordinatorEpoch, CurrentTxnStartOffset: p.txnFirst,
	}
}

// A txn is a transaction that is open, or ended but not yet below the high watermark.
type txn struct {
	producerID int64
	first      Position
	last       int64 // offset of the marker that ended it, -1 while open
}

// producers is the producer state of one partition. Source: Kafka's
// ProducerStateManager and ProducerAppendInfo. Its owner serialises the calls.
type producers struct {
	byID map[int64]*producer
	txns []txn // by first offset
	// endedFrom is the offset below which txns may lack markers. See [Log.MayLackUnreplicatedTxns].
	endedFrom int64
	// unresolved are the transactions whose outcome was lost, by the offset of their gap.
	unresolved []UnresolvedTxns
	// skipped are the batches that a replay could not read.
	skipped []skippedRange
	// knownFrom is the offset below which the state has seen neither the batches nor a snapshot.
	// See [Log.LacksRemoteProducers].
	knownFrom int64
	// resetEpoch is the leader epoch at which a replay forgets the producers; 0 for none. See
	// [ProducerReset].
	resetEpoch int32
	// joining are the producers whose transactions are about to open here, by id.
	joining map[int64]*Joining
	budget  *producerBudget // that byID counts in; nil while no log has this state
}

// A producerBudget is how many producers the logs of a directory remember together. See
// [Dir.trimProducers] for who is forgotten when there are too many.
type producerBudget struct {
	max   int64 // 0: no bound
	count atomic.Int64
}

// adopt makes the state count in a budget.
func (s *producers) adopt(b *producerBudget) {
	s.budget = b
	b.count.Add(int64(len(s.byID)))
}

// release takes the state, which is not used any more, out of its budget.
func (s *producers) release() {
	if s.budget != nil {
		s.budget.count.Add(-int64(len(s.byID)))
		s.budget = nil
	}
}

func newProducers() *producers { return &producers{byID: map[int64]*producer{}} }

// check applies Kafka's rules to a client's data batch before it is written. It returns the batch's
// earlier self if it is a duplicate.
func (s *producers) check(h *record.Header) (*sentBatch, error) {
	p := s.byID[h.ProducerID]
	if p == nil {
		return nil, nil // never seen, or expired: any sequence will do
	}
	// A coordinator gives the id of a transactional producer to nobody else, and such a producer
	// writes only in transactions. So a plain batch with its id is somebody else's.
	if h.Attributes.Transactional() && p.plain() {
		return nil, nil // the coordinator has confirmed the epoch
	}
	first, last := h.BaseSequence, h.LastSequence()
	if p.epoch == h.ProducerEpoch {
		for i := range p.batches[:p.count] {
			if b := &p.batches[i]; b.lastSequence == last && b.firstSequence() == first {
				return b, nil
			}
		}
	}
	if h.ProducerEpoch < p.epoch {
		return nil, &InvalidProducerEpochError{ProducerID: h.ProducerID, Epoch: h.ProducerEpoch, Current: p.epoch}
	}
	if p.epoch != record.NoProducerEpoch && !p.follows(h.ProducerEpoch, first) {
		return nil, &OutOfOrderSequenceError{ProducerID: h.ProducerID, Sequence: first, Last: p.lastSequence()}
	}
	if !p.plain() && !h.Attributes.Transactional() {
		return nil, &InvalidTxnStateError{ProducerID: h.ProducerID}
	}
	return nil, nil
}

// follows reports whether a batch that begins with sequence first in the given epoch may come next.
func (p *producer) follows(epoch int16, first int32) bool {
	last := p.lastSequence()
	if epoch != p.epoch {
		last = record.NoSequence
	}
	return int64(first) == int64(last)+1 || first == 0 && last == 1<<31-1
}

// checkMarker applies Kafka's rules to a transaction marker before it is written on the leader.
// version is that of the producer's protocol, see [record.Fence.Judge]. It reports whether the log
// has the marker already.
func (s *producers) checkMarker(h *record.Header, m *record.EndTxnMarker, version int8) (repeated bool, err error) {
	if j := s.joining[h.ProducerID]; j != nil && record.Ends(h.ProducerEpoch, version, j.epoch) {
		delete(s.joining, h.ProducerID)
	}
	p := s.byID[h.ProducerID]
	if p == nil {
		return false, nil
	}
	switch p.fence().Judge(h.ProducerEpoch, *m, version) {
	case record.StaleProducer:
		return false, &InvalidProducerEpochError{ProducerID: h.ProducerID, Epoch: h.ProducerEpoch, Current: p.epoch}
	case record.StaleCoordinator:
		return false, &CoordinatorFencedError{ProducerID: h.ProducerID, Epoch: m.CoordinatorEpoch, Current: p.coordinatorEpoch}
	case record.Repeated:
		return len(s.unresolved) == 0, nil // an unresolved transaction may still be open on other replicas
	}
	return false, nil
}

// checkEnded returns a *LostMarkerError if a batch that is otherwise admitted would become part of
// an earlier transaction than its own.
func (s *producers) checkEnded(h *record.Header) error {
	if !h.Attributes.Transactional() {
		return nil
	}
	if p := s.byID[h.ProducerID]; p != nil && p.fence().LacksMarker(h.ProducerEpoch, h.Attributes.Control()) {
		return &LostMarkerError{p.state(h.ProducerID)}
	}
	return nil
}

// entry returns the state of a producer id, made if there was none.
func (s *producers) entry(id int64) *producer {
	p := s.byID[id]
	if p == nil {
		if s.budget != nil {
			if s.budget.max > 0 && s.budget.count.Load() >= s.budget.max {
				s.forgetOne()
			}
			s.budget.count.Add(1)
		}
		p = newProducer()
		s.byID[id] = p
	}
	return p
}

func (s *producers) forget(id int64) {
	delete(s.byID, id)
	if s.budget != nil {
		s.budget.count.Add(-1)
	}
}

// forgetOne forgets the producer that has written nothing for longest among a few of those without
// an open transaction.
func (s *producers) forgetOne() {
	const few = 16
	oldest, seen := int64(-1), 0
	for id, p := range s.byID { // in random order
		if p.txnFirst >= 0 {
			continue
		}
		if oldest < 0 || p.lastWritten < s.byID[oldest].lastWritten {
			oldest = id
		}
		if seen++; seen == few {
			break
		}
	}
	if oldest >= 0 {
		s.forget(oldest)
	}
}

// note takes in a batch that is in the log at pos. m is the transaction marker that it consists of,
// or nil. If that aborts an open transaction, the entry for the transaction index is returned.
func (s *producers) note(h *record.Header, m *record.EndTxnMarker, pos Position) (aborted AbortedTxn, ok bool) {
	if m != nil {
		aborted, ok = s.marker(h, m)
		if m.CoordinatorEpoch == ForeignCoordinatorEpoch {
			s.forget(h.ProducerID)
		}
		return aborted, ok
	}
	if !h.Attributes.Control() {
		s.data(h, pos)
	}
	return AbortedTxn{}, false
}

func (s *producers) data(h *record.Header, pos Position) {
	p := s.entry(h.ProducerID)
	if p.foreign() || p.txnFirst >= 0 && !h.Attributes.Transactional() {
		s.takeOver(h, p)
	}
	if h.Attributes.Transactional() && p.plain() {
		p.count = 0 // see check
	}
	p.setEpoch(h.ProducerEpoch)
	p.lastTimestamp, p.lastWritten = h.MaxTimestamp, time.Now().UnixMilli()
	p.add(sentBatch{
		lastOffset: h.LastOffset(), offsetDelta: h.LastOffsetDelta,
		lastSequence: h.LastSequence(),
	})
	if p.txnFirst < 0 && h.Attributes.Transactional() {
		delete(s.joining, h.ProducerID)
		p.txnFirst = h.BaseOffset
		s.txns = append(s.txns, txn{producerID: h.ProducerID, first: pos, last: -1})
	}
}

func (s *producers) marker(h *record.Header, m *record.EndTxnMarker) (aborted AbortedTxn, ok bool) {
	p := s.entry(h.ProducerID)
	first := p.txnFirst
	p.setEpoch(h.ProducerEpoch)
	p.txnFirst = -1
	p.coordinatorEpoch = m.CoordinatorEpoch
	p.lastTimestamp, p.lastWritten = h.MaxTimestamp, time.Now().UnixMilli()
	if first < 0 {
		return AbortedTxn{}, false
	}
	for i := range s.txns {
		if s.txns[i].first.Offset == first && s.txns[i].producerID == h.ProducerID {
			s.txns[i].last = h.LastOffset()
		}
	}
	if m.Commit {
		return AbortedTxn{}, false
	}
	lso := h.LastOffset() + 1
	if i := slices.IndexFunc(s.txns, func(t txn) bool { return t.last < 0 }); i >= 0 {
		lso = s.txns[i].first.Offset
	}
	return AbortedTxn{ProducerID: h.ProducerID, FirstOffset: first, LastOffset: h.LastOffset(), LastStableOffset: lso}, true
}

// firstUnstable returns where the first transaction begins that is open or whose marker is not
// below hw. It leaves out those for which skip, unless it is nil, returns true.
func (s *producers) firstUnstable(hw int64, skip func(txn) bool) (Position, bool) {
	if len(s.txns) == 0 {
		return Position{}, false
	}
	s.txns = slices.DeleteFunc(s.txns, func(t txn) bool { return t.last >= 0 && t.last < hw })
	for _, t := range s.txns {
		if skip == nil || !skip(t) {
			return t.first, true
		}
	}
	return Position{}, false
}

// expire forgets producers that wrote nothing for long and have no transaction open.
func (s *producers) expire(now, after int64) {
	for id, p := range s.byID {
		if p.txnFirst < 0 && now-p.lastWritten >= after {
			s.forget(id)
		}
	}
	for id, j := range s.joining {
		if now-j.since >= after {
			delete(s.joining, id)
		}
	}
}

func (s *producers) list() []ProducerState {
	out := make([]ProducerState, 0, len(s.byID))
	for id, p := range s.byID {
		out = append(out, p.state(id))
	}
	slices.SortFunc(out, func(a, b ProducerState) int { return cmp.Compare(a.ProducerID, b.ProducerID) })
	return out
}
