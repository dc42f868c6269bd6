package protocol

import "ottla/internal/base/uuid"

// A ReportLogEndsRequest tells the active controller what a broker's replicas hold of partitions
// that have no leader, so that it can elect the best log. It also withdraws corrupt replicas, and
// has the lineage of a new leader recorded. It needs ottla on all nodes. Source: the idea is
// KIP-966's GetReplicaLogInfo.
type ReportLogEndsRequest struct {
	own
	BrokerID    int32
	BrokerEpoch int64
	Logs        []LogEnd
}

// A LogEnd describes the end of one replica's log.
type LogEnd struct {
	TopicID   uuid.UUID
	Partition int32
	// LeaderEpoch is the partition's, in which it has no leader. The log does not change within it.
	// In an epoch that the sender leads, the report is its lineage: only the epochs of Epochs
	// count.
	LeaderEpoch int32
	StartOffset int64 // the log start offset
	EndOffset   int64 // the log end offset; NoLog if the replica's directory is missing
	// Epochs are the last leader epochs that have batches in the log, the oldest first.
	Epochs []LogEndEpoch
	// Incomplete: the replica knows that it has lost records since it was last in sync.
	Incomplete bool
	// Corrupt: some of those are missing from the middle of the log, not from its end.
	Corrupt bool
	// DurableAcks: the broker acknowledges records of this partition only once they are on disk.
	DurableAcks bool
	// Withdraws: the partition has a leader, and the replica asks to leave the ISR and the ELR
	// because it is corrupt. The request is void once the partition has left PartitionEpoch.
	Withdraws      bool
	PartitionEpoch int32
	// Doubted: one more batch follows EndOffset. A crash has left nothing that confirms its leader
	// epoch, so it says nothing of what the log has in common with another.
	Doubted bool
}

// NoLog is the EndOffset of a replica that has no log.
const NoLog int64 = -1

// A LogEndEpoch says at which offset a leader epoch begins in a log.
type LogEndEpoch struct {
	Epoch       int32
	StartOffset int64
}

// A ReportLogEndsResponse has no result: an election appears in the metadata.
type ReportLogEndsResponse struct {
	own
	ErrorCode int16
}
