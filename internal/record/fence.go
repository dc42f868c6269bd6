package record

import "math"

// A Fence is what a partition remembers of a transactional producer. It tells the marker of the
// open transaction from one that comes late, by which the next transaction would be torn.
type Fence struct {
	ProducerEpoch    int16 // the highest that was seen
	CoordinatorEpoch int32 // of the last marker; -1 if there was none
	Open             bool  // a transaction of the producer is open in the partition
}

// A Verdict says what to do with a marker.
type Verdict int8

const (
	Fresh            Verdict = iota // it is to be written
	Repeated                        // it was written already, and nothing is open
	StaleProducer                   // a newer instance of the producer is known
	StaleCoordinator                // a newer coordinator is known
)

// Ends reports whether a marker may end a transaction whose records have an epoch. version is that
// of the producer's protocol: since 2 the marker's epoch is higher than that of the records, unless
// no higher one is left (KIP-1228).
func Ends(markerEpoch int16, version int8, epoch int16) bool {
	return epoch < markerEpoch || epoch == markerEpoch && (version < 2 || markerEpoch == math.MaxInt16)
}

// Judge judges the marker of a transaction. markerEpoch is the producer epoch of the marker, and
// version as in [Ends].
//
// Below version 2 no marker is Repeated, because a producer's transactions have equal markers. A
// deposed leader would acknowledge, without its replicas, that of a transaction at its successor.
func (f Fence) Judge(markerEpoch int16, m EndTxnMarker, version int8) Verdict {
	switch {
	case markerEpoch < f.ProducerEpoch, f.Open && !Ends(markerEpoch, version, f.ProducerEpoch):
		return StaleProducer
	case m.CoordinatorEpoch < f.CoordinatorEpoch:
		return StaleCoordinator
	case version >= 2 && markerEpoch == f.ProducerEpoch && m.CoordinatorEpoch == f.CoordinatorEpoch && !f.Open:
		return Repeated
	}
	return Fresh
}

// LacksMarker reports whether a producer's next transactional batch proves that the marker of its
// open transaction is missing. epoch is that of the batch, which is a marker if isMarker is set.
//
// A coordinator lets a producer write in a new epoch only after all markers of the old one are
// replicated. A marker has the epoch of its transaction, or the next one. Since KIP-890 each
// transaction has a new epoch; before, only the first one after an InitProducerId has.
func (f Fence) LacksMarker(epoch int16, isMarker bool) bool {
	ahead := int(epoch) - int(f.ProducerEpoch)
	return f.Open && (ahead > 1 || ahead == 1 && !isMarker)
}
