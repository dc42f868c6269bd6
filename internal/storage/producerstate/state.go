// Package producerstate is what a partition knows of idempotent and transactional producers: their
// epochs, their last batches, and their open transactions. A leader checks each batch against it,
// and every replica updates it with each batch that it appends. Read [State.Check], [State.Note],
// then [State.Encode].
//
// The package is pure. Package storage holds the lock, reads the clock, writes the snapshots and
// replays the log. Times are in ms since 1970. Source: Kafka's ProducerStateManager and
// ProducerAppendInfo.
package producerstate

import (
	"cmp"
	"maps"
	"slices"

	"ottla/internal/record"
	"ottla/internal/storage/segment"
)

// A State is the producer state of one partition. Its owner serialises the calls.
type State struct {
	byID map[int64]*producer
	peak int   // the most producers that Expire has seen in byID
	txns []txn // by first offset
	// tracked has ids whose producers are in byID, or have never written. See first_batch.go.
	tracked idSet
	// endedFrom is the offset below which txns may lack markers, see MayLackUnreplicatedTxns.
	endedFrom int64
	// verifying are the transactions that are about to open here, by producer id.
	verifying map[int64]*Verification
	budget    Budget // that byID and overtaken count in; nil while no log has this state

	// overtaken has batches that were in flight to an earlier leader, by producer id and the oldest
	// first. See retries.go.
	overtaken        map[int64][]sentBatch
	leaderEpoch      int32 // of the last data batch
	leaderEpochStart int64 // the offset of the first data batch in that epoch
}

// A Budget bounds the number of producers that several states remember together.
type Budget interface {
	// Add counts n more producers; n may be negative.
	Add(n int64)
	// IsSpent reports whether a new producer has to take the place of another.
	IsSpent() bool
}

// New returns a state without producers, which tracks no ids.
func New() *State { return &State{byID: map[int64]*producer{}} }

// Adopt makes the state count in a budget.
func (s *State) Adopt(b Budget) {
	s.budget = b
	b.Add(int64(len(s.byID) + len(s.overtaken)))
}

// Release takes a state that is no longer used out of its budget.
func (s *State) Release() {
	if s.budget != nil {
		s.budget.Add(-int64(len(s.byID) + len(s.overtaken)))
		s.budget = nil
	}
}

// Len returns the number of producers.
func (s *State) Len() int { return len(s.byID) }

// Knows reports whether the state has a producer.
func (s *State) Knows(id int64) bool { return s.byID[id] != nil }

// entry returns the state of a producer id, made if there was none.
func (s *State) entry(id int64) *producer {
	p := s.byID[id]
	if p == nil {
		if s.budget != nil {
			if s.budget.IsSpent() {
				s.forgetOne()
			}
			s.budget.Add(1)
		}
		p = newProducer()
		s.byID[id] = p
	}
	return p
}

func (s *State) forget(id int64) {
	delete(s.byID, id)
	s.tracked = s.tracked.without(id)
	s.setOvertaken(id, nil)
	if s.budget != nil {
		s.budget.Add(-1)
	}
}

// forgetOne forgets the producer that has written nothing for longest among a few of those without
// an open transaction.
func (s *State) forgetOne() {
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

// Note takes in a batch that is in the log at pos. m is the transaction marker that it consists of,
// or nil. If that aborts an open transaction, the entry for the transaction index is returned.
func (s *State) Note(h *record.Header, m *record.EndTxnMarker, pos segment.Position, now int64) (aborted segment.AbortedTxn, ok bool) {
	if m != nil {
		aborted, ok = s.marker(h, m, now)
		if m.CoordinatorEpoch == ForeignCoordinatorEpoch {
			s.forget(h.ProducerID)
		}
		return aborted, ok
	}
	if !h.Attributes.Control() {
		s.data(h, pos, now)
	}
	return segment.AbortedTxn{}, false
}

func (s *State) data(h *record.Header, pos segment.Position, now int64) {
	p := s.entry(h.ProducerID)
	if p.foreign() || p.txnFirst >= 0 && !h.Attributes.Transactional() {
		s.takeOver(h, p)
	}
	if h.Attributes.Transactional() && p.plain() {
		p.count = 0 // see Check
	}
	p.setEpoch(h.ProducerEpoch)
	p.lastTimestamp, p.lastWritten = h.MaxTimestamp, now
	s.noteLeaderEpoch(h)
	s.addBatch(h.ProducerID, p, sentBatch{
		lastOffset: h.LastOffset(), offsetDelta: h.LastOffsetDelta,
		lastSequence: h.LastSequence(),
	})
	if p.txnFirst < 0 && h.Attributes.Transactional() {
		delete(s.verifying, h.ProducerID)
		p.txnFirst = h.BaseOffset
		s.txns = append(s.txns, txn{producerID: h.ProducerID, first: pos, last: -1})
	}
}

func (s *State) marker(h *record.Header, m *record.EndTxnMarker, now int64) (aborted segment.AbortedTxn, ok bool) {
	p := s.entry(h.ProducerID)
	first := p.txnFirst
	p.setEpoch(h.ProducerEpoch)
	p.txnFirst = -1
	p.coordinatorEpoch = m.CoordinatorEpoch
	p.lastTimestamp, p.lastWritten = h.MaxTimestamp, now
	if first < 0 {
		return segment.AbortedTxn{}, false
	}
	for i := range s.txns {
		if s.txns[i].first.Offset == first && s.txns[i].producerID == h.ProducerID {
			s.txns[i].last = h.LastOffset()
		}
	}
	if m.Commit {
		return segment.AbortedTxn{}, false
	}
	lso := h.LastOffset() + 1
	if i := slices.IndexFunc(s.txns, func(t txn) bool { return t.last < 0 }); i >= 0 {
		lso = s.txns[i].first.Offset
	}
	return segment.AbortedTxn{ProducerID: h.ProducerID, FirstOffset: first, LastOffset: h.LastOffset(), LastStableOffset: lso}, true
}

// Expire forgets the producers without an open transaction that wrote nothing for after ms.
func (s *State) Expire(now, after int64) {
	s.peak = max(s.peak, len(s.byID))
	var expired []int64
	for id, p := range s.byID {
		if p.txnFirst < 0 && now-p.lastWritten >= after {
			expired = append(expired, id)
		}
	}
	slices.Sort(expired) // so that all replicas go on tracking the same ids
	for _, id := range expired {
		s.forget(id)
	}
	if len(s.byID) < s.peak/2 { // a map keeps the memory of deleted entries
		s.byID, s.peak = maps.Collect(maps.All(s.byID)), len(s.byID)
		s.overtaken = maps.Collect(maps.All(s.overtaken))
	}
	maps.DeleteFunc(s.verifying, func(_ int64, v *Verification) bool { return now-v.since >= after })
}

// List returns the producers, ordered by id.
func (s *State) List() []Producer {
	out := make([]Producer, 0, len(s.byID))
	for id, p := range s.byID {
		out = append(out, p.state(id))
	}
	slices.SortFunc(out, func(a, b Producer) int { return cmp.Compare(a.ProducerID, b.ProducerID) })
	return out
}

// AppendIdleTimes appends when each producer without an open transaction wrote last.
func (s *State) AppendIdleTimes(times []int64) []int64 {
	for _, p := range s.byID {
		if p.txnFirst < 0 {
			times = append(times, p.lastWritten)
		}
	}
	return times
}

// LastBatches returns a function that reports whether a retry of a batch would be recognised
// now, so that compaction must keep its header. The function does not use s.
//
// Source: Kafka's ProducerStateManager.lastRecordsOfActiveProducers. Kafka keeps only a producer's
// very last batch, so a replica that copies the compacted log refuses a retry of the four before.
func (s *State) LastBatches() func(h *record.Header) bool {
	type last struct {
		batches []sentBatch
		epoch   int16
	}
	all := map[int64]last{}
	for id, p := range s.byID {
		all[id] = last{s.retriable(id, p), p.epoch}
	}
	return func(h *record.Header) bool {
		p, known := all[h.ProducerID]
		if len(p.batches) > 0 {
			return slices.ContainsFunc(p.batches, func(b sentBatch) bool { return b.lastOffset == h.LastOffset() })
		}
		return known && h.Attributes.Control() && h.ProducerEpoch == p.epoch
	}
}

// Complete adds to a state that was replayed up to offset end what the batches no longer show,
// after compaction or local retention. live is the log's current state, and aborted are the aborted
// transactions that span end. end must not be beyond the last stable offset.
func (s *State) Complete(live *State, aborted []segment.AbortedTxn, end int64) {
	for id, p := range live.byID {
		then := *p
		for then.count > 0 && then.batches[then.count-1].lastOffset >= end {
			then.count--
		}
		switch replayed := s.byID[id]; {
		case then.count == 0 && p.count > 0: // its last batches are yet to come, and compaction keeps them
		case replayed == nil:
			then.txnFirst = -1
			*s.entry(id) = then
			s.setRetriable(id, s.byID[id], live.retriable(id, &then))
		case replayed.epoch == p.epoch:
			s.setRetriable(id, replayed, live.retriable(id, &then))
		}
	}
	// A replica has to know where an aborted transaction began, to hide all its records.
	for _, t := range aborted {
		s.entry(t.ProducerID).txnFirst = t.FirstOffset
	}
}
