package producerstate

import "ottla/internal/record"

// Offsets are those of the first and the last record of a batch.
type Offsets struct{ First, Last int64 }

// Check applies Kafka's rules to a client's data batch before it is written. For a duplicate it
// returns the offsets that the batch got the first time. Errors are *InvalidProducerEpochError,
// *OutOfOrderSequenceError and *InvalidTxnStateError.
func (s *State) Check(h *record.Header) (earlier Offsets, duplicate bool, err error) {
	p := s.byID[h.ProducerID]
	if p == nil {
		return earlier, false, nil // new or forgotten, see CheckFirst
	}
	// A coordinator gives the id of a transactional producer to nobody else, and such a producer
	// writes only in transactions. So a plain batch with its id is somebody else's.
	if h.Attributes.Transactional() && p.plain() {
		return earlier, false, nil // the coordinator has confirmed the epoch
	}
	if p.epoch == h.ProducerEpoch {
		if b := s.findRetry(p, h); b != nil {
			return Offsets{b.firstOffset(), b.lastOffset}, true, nil
		}
	}
	if h.ProducerEpoch < p.epoch {
		return earlier, false, &InvalidProducerEpochError{ProducerID: h.ProducerID, Epoch: h.ProducerEpoch, Current: p.epoch}
	}
	if p.epoch != record.NoProducerEpoch && !p.follows(h.ProducerEpoch, h.BaseSequence) {
		return earlier, false, &OutOfOrderSequenceError{ProducerID: h.ProducerID, Epoch: h.ProducerEpoch, Sequence: h.BaseSequence, Last: p.lastSequenceIn(h.ProducerEpoch)}
	}
	if !p.plain() && !h.Attributes.Transactional() {
		return earlier, false, &InvalidTxnStateError{ProducerID: h.ProducerID}
	}
	return earlier, false, nil
}

// CheckMarker applies Kafka's rules to a transaction marker before it is written on the leader.
// version is that of the producer's protocol, see [record.Fence.Judge]. It reports whether the log
// has the marker already.
func (s *State) CheckMarker(h *record.Header, m *record.EndTxnMarker, version int8) (repeated bool, err error) {
	if j := s.verifying[h.ProducerID]; j != nil && record.Ends(h.ProducerEpoch, version, j.epoch) {
		delete(s.verifying, h.ProducerID)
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
		return true, nil
	}
	return false, nil
}

// CheckEnded returns a *LostMarkerError if a batch that is otherwise admitted would become part of
// an earlier transaction than its own.
func (s *State) CheckEnded(h *record.Header) error {
	if !h.Attributes.Transactional() {
		return nil
	}
	if p := s.byID[h.ProducerID]; p != nil && p.fence().LacksMarker(h.ProducerEpoch, h.Attributes.Control()) {
		return &LostMarkerError{p.state(h.ProducerID)}
	}
	return nil
}
