package replica

import (
	"errors"
	"fmt"
)

// Errors without further details.
var (
	// ErrUnknownPartition says that this broker has no replica of the partition. Clients see it as
	// UNKNOWN_TOPIC_OR_PARTITION (error code 3), or as UNKNOWN_TOPIC_ID (100) if the metadata does
	// not have the topic id.
	ErrUnknownPartition = errors.New("no replica of the partition is hosted here")
	// ErrOpening says that the replica is being opened or is becoming the leader. [Partition.Ready]
	// waits for that. Clients see NOT_LEADER_OR_FOLLOWER (6).
	ErrOpening = errors.New("the replica is not ready yet")
	// ErrOffsetNotAvailable says that a new leader's high watermark has not reached the start of
	// its epoch yet, that it has not loaded the list of segments in remote storage, or that the
	// start of a mirrored log is not committed. Clients see OFFSET_NOT_AVAILABLE (78).
	ErrOffsetNotAvailable = errors.New("the leader does not know the high watermark or the tiered segments yet; retry")
	// ErrNotDeletable says that the topic's cleanup.policy does not allow deleting records. Clients
	// see POLICY_VIOLATION (44).
	ErrNotDeletable = errors.New("records cannot be deleted from a topic whose cleanup.policy does not contain delete")
	// ErrUnsupportedTimestamp says that a negative timestamp has no meaning. Clients see
	// UNSUPPORTED_VERSION (35).
	ErrUnsupportedTimestamp = errors.New("there is no such special timestamp")
	// ErrClosed is returned after the set was closed.
	ErrClosed = errors.New("the replicas are closed")
)

// A NotLeaderError says that this broker does not lead the partition. Clients see it as
// NOT_LEADER_OR_FOLLOWER (error code 6), with the leader if the API has a field for it.
type NotLeaderError struct {
	Leader      int32 // as far as this broker knows; -1 for none
	LeaderEpoch int32
}

func (e *NotLeaderError) Error() string {
	return fmt.Sprintf("this broker does not lead the partition, broker %d does in leader epoch %d", e.Leader, e.LeaderEpoch)
}

// isRemoved reports whether the error of a retired replica is one of Set.remove.
func isRemoved(err error) bool {
	return errors.Is(err, ErrUnknownPartition) || errors.As(err, new(*NotLeaderError))
}

// A LeaderEpochError says that the client and this broker know different leader epochs.
// Clients see FENCED_LEADER_EPOCH (error code 74) if theirs is older, and UNKNOWN_LEADER_EPOCH
// (75) if it is newer.
type LeaderEpochError struct {
	Requested, Known int32
	Leader           int32 // -1 for none
}

// Fenced reports whether the client's epoch is the older one.
func (e *LeaderEpochError) Fenced() bool { return e.Requested < e.Known }

func (e *LeaderEpochError) Error() string {
	return fmt.Sprintf("leader epoch %d was named, this broker knows %d; refresh the metadata", e.Requested, e.Known)
}

// A NotEnoughReplicasError says that fewer replicas than min.insync.replicas are in sync. Clients
// see NOT_ENOUGH_REPLICAS (error code 19), or NOT_ENOUGH_REPLICAS_AFTER_APPEND (20) if the leader
// has appended the records.
type NotEnoughReplicasError struct {
	ISR, MinISR int
	AfterAppend bool
}

func (e *NotEnoughReplicasError) Error() string {
	return fmt.Sprintf("%d replicas are in sync, min.insync.replicas=%d", e.ISR, e.MinISR)
}

// An OfflineError says that the replica's log directory has failed. Clients see
// KAFKA_STORAGE_ERROR (error code 56).
type OfflineError struct {
	Dir string
	Err error
}

func (e *OfflineError) Error() string {
	return fmt.Sprintf("the partition is offline with its log directory %s (check the disk, then restart the broker): %v", e.Dir, e.Err)
}

func (e *OfflineError) Unwrap() error { return e.Err }

// A NotReplicaError says that a broker fetched as a follower without having a replica. The broker
// sees UNKNOWN_LEADER_EPOCH (error code 75) if its fetch has a leader epoch, else
// NOT_LEADER_OR_FOLLOWER (6).
type NotReplicaError struct {
	Broker     int32
	EpochNamed bool
}

func (e *NotReplicaError) Error() string {
	return fmt.Sprintf("broker %d fetched as a follower but has no replica of the partition", e.Broker)
}

// A StaleBrokerError says that a follower fetched with another broker epoch than it is registered
// with (KIP-903). It may be an old one, or one that the leader has not heard of yet. The broker
// sees NOT_LEADER_OR_FOLLOWER (error code 6).
type StaleBrokerError struct {
	Broker           int32
	Epoch, Registers int64
}

func (e *StaleBrokerError) Error() string {
	return fmt.Sprintf("broker %d fetched with broker epoch %d but is registered with %d", e.Broker, e.Epoch, e.Registers)
}
