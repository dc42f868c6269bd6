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

// judge classifies an error of the disk. It returns an *ExhaustedError if that is transient. Any
// other fails the directory permanently, and its owner is notified once. It returns nil for nil.
func (h *health) judge(err error) error {
	if err == nil {
		return nil
	}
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
