package runner

import (
	"context"
	"errors"
	"fmt"
)

// A Log is a partition of an internal topic that this broker leads. One goroutine at a time calls
// its methods, and another may call Confirm meanwhile.
type Log interface {
	// Ready waits until the partition can be appended to and read, or ctx ends.
	Ready(ctx context.Context) error
	// Append appends one batch with the guarantees of acks=all, as the leader of an epoch. It
	// returns the log end offset after the batch. It may write base offset and leader epoch into
	// batch, and does not keep it. An error that wraps ErrNotLeader says that another broker leads
	// now.
	Append(batch []byte, leaderEpoch int32) (end int64, err error)
	// Confirm returns nil if no later leader than that of an epoch has acknowledged a record before
	// the call. It needs no controller and writes nothing. It blocks until it knows, or ctx ends.
	// An error that wraps ErrNotLeader says that another broker leads now.
	Confirm(ctx context.Context, leaderEpoch int32) error
	// Writable reports whether the log takes records. It does not while too few replicas are in
	// sync. A change of the metadata ends that.
	Writable() bool
	// Acknowledged returns the offset below which all records have the guarantees of acks=all: they
	// are replicated, and on the disks if that is configured.
	Acknowledged() int64
	// Bounds returns the log start offset and the log end offset.
	Bounds() (start, end int64)
	// Read returns batches, replicated or not, from the one that holds offset. They take about
	// maxBytes: at least one is whole, and the last may be cut off. They are in buf if it is large
	// enough. No bytes mean the log end.
	Read(offset int64, maxBytes int, buf []byte) ([]byte, error)
	// DeleteBefore raises the log start offset to an offset that is acknowledged.
	DeleteBefore(offset int64) error
	// Subscribe has wake called when Acknowledged moves: once, and again after each Arm.
	// wake does not block.
	Subscribe(wake func()) Subscription
}

// A Subscription to what a Log has acknowledged.
type Subscription interface {
	Arm()   // asks for one more call
	Close() // ends it; a last call may still come
}

// The reasons why an operation has no answer.
var (
	// ErrNotLeader: this broker does not lead the partition, or not in that epoch. Clients see
	// NOT_COORDINATOR.
	ErrNotLeader = errors.New("this broker does not lead the partition of the internal topic")
	// ErrLoading: the partition is being loaded. Clients see COORDINATOR_LOAD_IN_PROGRESS.
	ErrLoading = errors.New("the partition of the internal topic is being loaded")
	// ErrNotWritten: a record could not be appended. Clients see COORDINATOR_NOT_AVAILABLE.
	ErrNotWritten = errors.New("the partition of the internal topic cannot be written")
	// ErrNotReplicated: the records were appended but not replicated in time, so the operation may
	// take effect.
	ErrNotReplicated = errors.New("the partition of the internal topic is not replicated in time")
	// ErrUnconfirmed: the replicas have not confirmed the leader in time. It wraps the former.
	ErrUnconfirmed = fmt.Errorf("%w: its replicas do not confirm the leader", ErrNotReplicated)
)
