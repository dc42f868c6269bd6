package state

import (
	"cmp"
	"fmt"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
)

// A SegmentName names a segment that was copied to an object store.
type SegmentName struct {
	Topic      string
	TopicID    uuid.UUID
	Partition  int32
	BaseOffset int64
	ID         uuid.UUID // another for each try to copy a segment
}

// Folder returns what the names of all objects of the segment's partition begin with.
func (n SegmentName) Folder() string { return fmt.Sprintf("%s%d/", n.TopicFolder(), n.Partition) }

// TopicFolder returns what the names of all objects of the segment's topic begin with.
func (n SegmentName) TopicFolder() string { return fmt.Sprintf("%s-%s/", n.Topic, n.TopicID) }

// String returns what the names of the segment's objects begin with:
// topic-id/partition/offset-id. Source: Aiven's ObjectKeyFactory.
func (n SegmentName) String() string {
	return fmt.Sprintf("%s%020d-%s", n.Folder(), n.BaseOffset, n.ID)
}

// Key returns the segment's partition.
func (n SegmentName) Key() topicpartition.ByID {
	return topicpartition.ByID{TopicID: n.TopicID, Partition: n.Partition}
}

// A SegmentState is how far the copying or the deletion of a segment is. It only rises. Source:
// Kafka's RemoteLogSegmentState.
type SegmentState int8

// The states, with Kafka's codes.
const (
	Copying  SegmentState = 0
	Copied   SegmentState = 1 // only now it may be read, and the local segment may go
	Deleting SegmentState = 2 // also what is left of a copy that failed
	Deleted  SegmentState = 3
)

// NoEpoch stands for an unknown leader epoch. A record that has it is not fenced.
const NoEpoch int32 = -1

// An EpochStart is the first offset that was written in a leader epoch.
type EpochStart struct {
	Epoch  int32
	Offset int64
}

// A Segment is what the cluster has recorded about a segment that it copies to the object store.
// Those of a [Partition] are immutable. Source: Kafka's RemoteLogSegmentMetadata.
type Segment struct {
	SegmentName
	LastOffset   int64 // the segment that follows begins behind it
	Size         int64 // bytes of records
	MaxTimestamp int64 // ms; -1 if no record has one
	Changed      int64 // when the state last changed, ms
	// Arrived is by when all records had arrived in the cluster, ms; 0 if the broker that copied
	// them has not said so.
	Arrived int64
	Epochs  []EpochStart // leader epochs of the records, the first from BaseOffset on
	// CompactedTo is of a compacted topic: a key that has a later record below this offset has none
	// in the segment. 0: it may have old records of any key.
	CompactedTo int64
	// CompactedIn is the leader epoch in which the segment of a compacted topic was copied. It may
	// be above all of Epochs.
	CompactedIn int32
	// CompactedBy is the leader epoch of the last record below CompactedTo.
	CompactedBy int32
	// CopiedIn is the leader epoch of the record that announced the segment, or NoEpoch.
	CopiedIn int32
	State    SegmentState
	// NoneAborted says that no transaction was aborted by a marker in the segment.
	NoneAborted bool
	// Imported says that a restore found the segment in the store. Its producer ids are those of
	// another cluster.
	Imported bool
	// InGrace says that the segment had records above the floor when it became Deleting. Its grace
	// time counts from Changed, which for a deleted topic is when that was Dropped.
	InGrace bool
}

// ArrivedBy returns a time by which all records of a segment had arrived in the cluster, ms.
func (s *Segment) ArrivedBy() int64 { return cmp.Or(s.Arrived, s.Changed) }

// RetentionTime returns the time from which retention counts for a segment, ms: the later of its
// largest timestamp and its arrival. Without countsArrival the arrival counts only for a segment
// that has no timestamp.
func (s *Segment) RetentionTime(countsArrival bool) int64 {
	if s.MaxTimestamp >= 0 && !countsArrival {
		return s.MaxTimestamp
	}
	return max(s.MaxTimestamp, s.ArrivedBy())
}
