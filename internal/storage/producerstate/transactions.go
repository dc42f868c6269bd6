package producerstate

import (
	"cmp"
	"slices"

	"ottla/internal/record"
	"ottla/internal/storage/segment"
)

// A txn is a transaction that is open, or ended but not yet below the high watermark.
type txn struct {
	producerID int64
	first      segment.Position
	last       int64 // offset of the marker that ended it, -1 while open
}

// LoadedAt notes that the state is that of a snapshot at an offset.
func (s *State) LoadedAt(offset int64) {
	for _, p := range s.byID {
		if p.coordinatorEpoch >= 0 { // it has had a marker
			s.endedFrom = offset
			return
		}
	}
}

// Inherit opens those of another replica's [State.TxnsBefore] whose producers are unknown here, and
// reports whether there were any.
func (s *State) Inherit(open []Producer, now int64) (changed bool) {
	for _, t := range open {
		if s.byID[t.ProducerID] != nil {
			continue
		}
		first := record.Header{
			BaseOffset: t.CurrentTxnStartOffset, Attributes: record.FlagTransactional, MaxTimestamp: record.NoTimestamp,
			ProducerID: t.ProducerID, ProducerEpoch: t.ProducerEpoch,
		}
		s.data(&first, segment.Position{Offset: first.BaseOffset, Pos: -1}, now)
		changed = true
	}
	slices.SortFunc(s.txns, func(a, b txn) int { return cmp.Compare(a.first.Offset, b.first.Offset) })
	return changed
}

// MayLackUnreplicatedTxns reports whether the state may overlook a transaction whose marker is not
// below the high watermark hw. A snapshot lists no transaction that has ended, so that holds until
// hw reaches the snapshot from which the state was loaded.
func (s *State) MayLackUnreplicatedTxns(hw int64) bool { return hw < s.endedFrom }

// A Visibility says which transactions hold the last stable offset back.
type Visibility struct {
	HighWatermark int64 // must not go back from one call to the next
	LogStart      int64
	// DeletedTo is the offset below which no crash can bring records back.
	DeletedTo int64
	// Mirrored says that the log is being mirrored. If the source is a mirror that has stopped, an
	// open transaction may be foreign there, and no marker will come.
	Mirrored bool
}

// FirstUnstable returns where the first transaction begins that is open, or whose marker is not
// below the high watermark. It passes over a transaction whose records are all deleted, if that is
// foreign or the log is mirrored. It forgets the transactions that have become stable.
func (s *State) FirstUnstable(v Visibility) (first segment.Position, ok bool) {
	if len(s.txns) == 0 {
		return first, false
	}
	s.dropDeleted(v.DeletedTo)
	s.txns = slices.DeleteFunc(s.txns, func(t txn) bool { return t.last >= 0 && t.last < v.HighWatermark })
	for _, t := range s.txns {
		if !s.isDeleted(t, v.LogStart) || !v.Mirrored && !s.byID[t.producerID].foreign() {
			return t.first, true
		}
	}
	return first, false
}

// ForgetPositions drops the byte positions of the transactions that begin in a segment whose
// batches have moved.
func (s *State) ForgetPositions(segmentBase int64) {
	for i := range s.txns {
		if first := &s.txns[i].first; first.SegmentBase == segmentBase {
			first.Pos = -1
		}
	}
}

// HasOpenTxn reports whether a producer has an open transaction.
func (s *State) HasOpenTxn(producerID int64) bool {
	p := s.byID[producerID]
	return p != nil && p.txnFirst >= 0
}

// EndOpenTxns ends all open transactions without an outcome, where their markers may be missing
// from the log. It returns the first offset of the oldest; ok is false if none was open.
func (s *State) EndOpenTxns() (first int64, ok bool) {
	i := slices.IndexFunc(s.txns, func(t txn) bool { return t.last < 0 })
	if i < 0 {
		return 0, false
	}
	first = s.txns[i].first.Offset
	for _, t := range s.txns {
		if p := s.byID[t.producerID]; t.last < 0 {
			p.txnFirst, p.coordinatorEpoch = -1, max(p.coordinatorEpoch, 0) // it stays transactional, see plain
		}
	}
	s.txns = slices.DeleteFunc(s.txns, func(t txn) bool { return t.last < 0 })
	return first, true
}

// HasTxnAcross reports whether a transaction began below an offset and is open there. A foreign one
// does not count, since it is forgotten with its records.
func (s *State) HasTxnAcross(offset int64) bool {
	return slices.ContainsFunc(s.TxnsBefore(offset, offset), func(t Producer) bool { return !s.byID[t.ProducerID].foreign() })
}

// TxnsBefore returns the transactions that began below offset start and are open at offset at, with
// only their producer id, producer epoch and first offset. It may leave out those whose marker is
// below the high watermark.
func (s *State) TxnsBefore(start, at int64) (open []Producer) {
	for _, t := range s.txns {
		if p := s.byID[t.producerID]; p != nil && t.first.Offset < start && (t.last < 0 || t.last >= at) {
			open = append(open, Producer{ProducerID: t.producerID, ProducerEpoch: p.epoch, CurrentTxnStartOffset: t.first.Offset})
		}
	}
	return open
}
