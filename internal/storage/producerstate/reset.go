package producerstate

import (
	"slices"

	"ottla/internal/record"
)

// ForeignCoordinatorEpoch is the coordinator epoch of a foreign transaction, and of the marker that
// aborts it. No coordinator has it.
//
// A foreign transaction is one of the source's that is open at the reset. A mirror aborts those
// that its leader knows before it stops. A replica may still have one for two reasons:
//
//   - An unclean election has lost the marker. The new leader must abort the transaction again.
//   - That leader lacked it, since its records were deleted and the leader's producer snapshots
//     were corrupt. No marker will come. See also [State.Inherit].
//
// A replica cannot tell which. So it keeps the transaction until a marker ends it, its records are
// deleted, or a batch has its producer id. A marker with this epoch leaves no producer state, which
// would fence this cluster's producer of the same id.
const ForeignCoordinatorEpoch = -2

func (p *producer) foreign() bool { return p.coordinatorEpoch == ForeignCoordinatorEpoch }

// Reset forgets all producers, except that open transactions become foreign. A mirrored log is
// reset where it becomes writable, since its source gives out the same producer ids.
func (s *State) Reset() {
	for id, p := range s.byID {
		if p.coordinatorEpoch = ForeignCoordinatorEpoch; p.txnFirst < 0 {
			s.forget(id)
		}
	}
}

// takeOver prepares for a data batch with the producer id of a foreign transaction. A transactional
// batch continues the transaction, as it must in a log that is mirrored again. Otherwise a leader
// has accepted the batch without knowing the transaction, whose records are therefore deleted. That
// also happens in a copy of this log, which has no reset to make the transaction foreign.
func (s *State) takeOver(h *record.Header, p *producer) {
	if !h.Attributes.Transactional() {
		s.txns = slices.DeleteFunc(s.txns, func(t txn) bool { return t.last < 0 && t.producerID == h.ProducerID })
		p.txnFirst = -1
	}
	p.coordinatorEpoch, p.count = -1, 0
}

// isDeleted reports whether a transaction is open, and has no record from offset start on.
func (s *State) isDeleted(t txn, start int64) bool {
	if t.last >= 0 || t.first.Offset >= start {
		return false
	}
	p := s.byID[t.producerID]
	return p.count > 0 && p.batches[p.count-1].lastOffset < start
}

// dropDeleted forgets the foreign transactions that have no record from offset start on. The
// records must not come back: they would count as committed.
func (s *State) dropDeleted(start int64) {
	s.txns = slices.DeleteFunc(s.txns, func(t txn) bool {
		deleted := s.isDeleted(t, start) && s.byID[t.producerID].foreign()
		if deleted {
			s.forget(t.producerID)
		}
		return deleted
	})
}
