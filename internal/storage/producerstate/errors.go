package producerstate

import "fmt"

// An OutOfOrderSequenceError says that an idempotent producer's batch does not follow its last one.
// Clients see it as OUT_OF_ORDER_SEQUENCE_NUMBER (error code 45); so do they see a duplicate of a
// batch that is no longer known.
type OutOfOrderSequenceError struct {
	ProducerID int64
	Epoch      int16 // of the batch
	Sequence   int32 // of the batch's first record
	Last       int32 // the last sequence known; -1 if there is none in this epoch
}

func (e *OutOfOrderSequenceError) Error() string {
	if e.Last < 0 {
		return fmt.Sprintf("producer %d began epoch %d with sequence %d instead of 0", e.ProducerID, e.Epoch, e.Sequence)
	}
	return fmt.Sprintf("producer %d sent sequence %d after %d in epoch %d", e.ProducerID, e.Sequence, e.Last, e.Epoch)
}

// An InvalidProducerEpochError says that a newer instance of the producer is known. Clients see it
// as INVALID_PRODUCER_EPOCH (error code 47).
type InvalidProducerEpochError struct {
	ProducerID     int64
	Epoch, Current int16
}

func (e *InvalidProducerEpochError) Error() string {
	return fmt.Sprintf("producer %d wrote with epoch %d, but epoch %d is known", e.ProducerID, e.Epoch, e.Current)
}

// An InvalidTxnStateError says that a batch outside of a transaction came from a producer that
// writes transactions to this partition, or a batch of a transaction that is not open, or not any
// more. Clients see it as INVALID_TXN_STATE (error code 48), or as NOT_ENOUGH_REPLICAS (19) if the
// coordinator is to be asked.
type InvalidTxnStateError struct {
	ProducerID int64
	Unknown    bool // the batch is of a transaction of which the coordinator may not know: ask it
}

func (e *InvalidTxnStateError) Error() string {
	if e.Unknown {
		return fmt.Sprintf("producer %d wrote to a transaction that does not include this partition, or that has ended", e.ProducerID)
	}
	return fmt.Sprintf("producer %d writes transactions to this partition, but this batch is outside of one", e.ProducerID)
}

// A CoordinatorFencedError says that a transaction marker came from a coordinator that has been
// replaced. It is TRANSACTION_COORDINATOR_FENCED (error code 52).
type CoordinatorFencedError struct {
	ProducerID     int64
	Epoch, Current int32
}

func (e *CoordinatorFencedError) Error() string {
	return fmt.Sprintf("marker for producer %d came from coordinator epoch %d, but %d is known", e.ProducerID, e.Epoch, e.Current)
}

// A LostMarkerError says that a batch belongs to a later transaction than the one that its producer
// has open in the log, whose marker is therefore lost. That one has to be ended first.
type LostMarkerError struct{ Producer }

func (e *LostMarkerError) Error() string {
	return fmt.Sprintf("the transaction of producer %d at offset %d has lost its marker", e.ProducerID, e.CurrentTxnStartOffset)
}
