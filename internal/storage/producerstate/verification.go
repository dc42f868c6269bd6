package producerstate

import (
	"math"

	"ottla/internal/record"
)

// A transaction may end only in partitions that its coordinator knows of. In another partition it
// would stay open for ever, and hold the last stable offset back. So the leader verifies a
// transaction with its coordinator before it appends the first batch (KIP-890).
//
// The coordinator may end the transaction after its response, and the marker may then overtake the
// batch. A Verification shows that: the marker voids it. Source: Kafka's VerificationStateEntry.

// A Verification stands for a transaction that is about to open in a log.
type Verification struct {
	epoch int16
	// lowest is the first sequence of the batches that wait. A later batch whose response comes
	// earlier must not be appended first.
	lowest int32
	since  int64 // ms
}

// BeginVerification returns nil if the producer of a batch has a transaction open. Otherwise the
// caller asks the coordinator, and then passes the result to [State.CheckVerified]. fromZero says
// that the producer's sequences begin again with each transaction.
func (s *State) BeginVerification(h *record.Header, fromZero bool, now int64) *Verification {
	p := s.byID[h.ProducerID]
	if p.hasOpen(h.ProducerEpoch) {
		return nil
	}
	v := s.verifying[h.ProducerID]
	if v == nil || v.epoch < h.ProducerEpoch {
		v = &Verification{epoch: h.ProducerEpoch, lowest: math.MaxInt32, since: now}
		if s.verifying == nil {
			s.verifying = map[int64]*Verification{}
		}
		s.verifying[h.ProducerID] = v
	}
	if v.epoch == h.ProducerEpoch {
		v.lowest = min(v.lowest, h.BaseSequence)
	}
	if fromZero && (p == nil || p.plain()) { // Check takes any sequence, but if this is not 0 the log has lost batches
		v.lowest = 0
	}
	return v
}

// hasOpen reports whether a transaction is open in this epoch. p may be nil.
func (p *producer) hasOpen(epoch int16) bool { return p != nil && p.txnFirst >= 0 && p.epoch == epoch }

// CheckVerified returns an error if a batch would open a transaction of which the coordinator may
// not know. v is the result of BeginVerification for the batch.
func (s *State) CheckVerified(h *record.Header, v *Verification) error {
	if !h.Attributes.Transactional() || s.byID[h.ProducerID].hasOpen(h.ProducerEpoch) {
		return nil
	}
	if v == nil || s.verifying[h.ProducerID] != v {
		return &InvalidTxnStateError{ProducerID: h.ProducerID, Unknown: true}
	}
	if h.BaseSequence > v.lowest {
		return &OutOfOrderSequenceError{ProducerID: h.ProducerID, Epoch: h.ProducerEpoch, Sequence: h.BaseSequence, Last: v.lowest - 1}
	}
	return nil
}

// EndVerification takes a Verification back, after the coordinator has refused it permanently.
func (s *State) EndVerification(producerID int64, v *Verification) {
	if s.verifying[producerID] == v {
		delete(s.verifying, producerID)
	}
}

// VoidVerifications is for a log that follows another leader. That leader may have got the markers
// of the transactions that were about to open here.
func (s *State) VoidVerifications() { clear(s.verifying) }
