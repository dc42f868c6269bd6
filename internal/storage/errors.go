package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"sync/atomic"
	"syscall"

	"ottla/internal/base/vfs"
	"ottla/internal/storage/segment"
)

// ErrClosed is returned by a [Log] or [Dir] that was closed or deleted.
var ErrClosed = errors.New("the log is closed")

// ErrRemote says that a record is in the log, but not on this disk any more: it is to be read from
// remote storage.
var ErrRemote = errors.New("the record is in remote storage only")

// An OffsetOutOfRangeError says that an offset is not in the log. Clients see it as
// OFFSET_OUT_OF_RANGE (error code 1).
type OffsetOutOfRangeError struct {
	Offset     int64
	Start, End int64 // the log holds [Start, End)
}

func (e *OffsetOutOfRangeError) Error() string {
	return fmt.Sprintf("offset %d is not in the log, which holds offsets %d to %d", e.Offset, e.Start, e.End)
}

// A DirFailedError says that the disk of a log directory has failed, or is not there. The directory
// takes nothing more until the broker is restarted. Clients see it as KAFKA_STORAGE_ERROR (error
// code 56).
type DirFailedError struct {
	Path string
	Err  error // what failed first
}

func (e *DirFailedError) Error() string {
	state := "is offline (repair the disk, then restart the broker)"
	switch {
	case errors.Is(e.Err, fs.ErrPermission):
		state = "cannot be used (let the user that runs ottla write there, or choose another in log.dirs)"
	case errors.Is(e.Err, syscall.ENOTDIR):
		state = "cannot be used (choose another in log.dirs)"
	}
	return fmt.Sprintf("log directory %s %s: %v", e.Path, state, e.Err)
}

func (e *DirFailedError) Unwrap() error { return e.Err }

// An ExhaustedError says that the disk is full, or that the process can open no more files. Nothing
// was appended; the log goes on when there is room again. Clients see it as KAFKA_STORAGE_ERROR
// (error code 56), and try again.
type ExhaustedError struct{ Err error }

func (e *ExhaustedError) Error() string {
	return fmt.Sprintf("out of disk space or file descriptors (free disk space, or raise the limit of open files): %v", e.Err)
}

func (e *ExhaustedError) Unwrap() error { return e.Err }

// An OutOfOrderSequenceError says that an idempotent producer's batch does not follow its last one.
// Clients see it as OUT_OF_ORDER_SEQUENCE_NUMBER (error code 45); so do they see a duplicate of a
// batch older than the last five.
type OutOfOrderSequenceError struct {
	ProducerID int64
	Sequence   int32 // of the batch's first record
	Last       int32 // the last sequence known; -1 if there is none in this epoch
}

func (e *OutOfOrderSequenceError) Error() string {
	return fmt.Sprintf("producer %d sent sequence %d after %d", e.ProducerID, e.Sequence, e.Last)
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
type LostMarkerError struct{ ProducerState }

func (e *LostMarkerError) Error() string {
	return fmt.Sprintf("the transaction of producer %d at offset %d has lost its marker", e.ProducerID, e.CurrentTxnStartOffset)
}

// An UnexpectedOffsetError says that a follower was handed batches that do not continue its log.
type UnexpectedOffsetError struct{ Got, Want int64 }

func (e *UnexpectedOffsetError) Error() string {
	return fmt.Sprintf("batch at offset %d does not continue the log, which ends at %d", e.Got, e.Want)
}

// A TooLargeError says that a batch does not fit a segment. Clients see it as RECORD_LIST_TOO_LARGE
// (error code 18).
type TooLargeError struct{ Size, Max int64 }

func (e *TooLargeError) Error() string {
	return fmt.Sprintf("batch of %d bytes is larger than a segment may be (segment.bytes=%d)", e.Size, e.Max)
}

// A health is that of a log directory: its logs fail together.
type health struct {
	path      string
	failed    atomic.Pointer[DirFailedError]
	onFailure func(error) // may be nil
	metrics   *metrics    // nil without a Dir
	// refused is the last write that the disk had no room for, since somebody took it from here.
	refused atomic.Pointer[ExhaustedError]
}

// judge takes an error of the disk. It returns an *ExhaustedError if that passes; else the
// directory has failed for good, and its owner is told, once.
func (h *health) judge(err error) error {
	if segment.Exhausted(err) {
		exhausted := &ExhaustedError{err}
		if vfs.Full(err) {
			h.refused.Store(exhausted)
		}
		return exhausted
	}
	return h.fail(err)
}

// fail marks the directory as failed for good.
func (h *health) fail(err error) error {
	failure := &DirFailedError{Path: h.path, Err: err}
	if !h.failed.CompareAndSwap(nil, failure) {
		return h.failed.Load()
	}
	if h.onFailure != nil {
		h.onFailure(failure)
	}
	return failure
}

func (h *health) err() error {
	if f := h.failed.Load(); f != nil {
		return f
	}
	return nil
}
