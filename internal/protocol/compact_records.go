package protocol

import "ottla/internal/base/uuid"

// A CompactRecordsRequest asks a broker to compact its replicas of a topic now, and how far that
// is. The broker responds at once, and forgets the request at a restart. So the client repeats it
// until all replicas are done.
type CompactRecordsRequest struct {
	own
	Topic      string
	TopicID    uuid.UUID
	Partitions []CompactRecordsRequestPartition
}

// A CompactRecordsRequestPartition asks for the compaction of the records below Offset.
type CompactRecordsRequestPartition struct {
	Partition   int32
	LeaderEpoch int32   // in which Offset was committed; a replica in another one is not done
	Replicas    []int32 // that the client asks; a replica that knows of another one is not done
	Offset      int64
	// Again asks for a round also if the disk is compacted so far, for the tombstones that have
	// expired since. The client sets it until a response has Changed.
	Again bool
	// Store asks the leader to compact the object store too. The client sets it once all disks are
	// done, since the store must keep the tombstone of a value that a disk still has.
	Store bool
}

// A CompactRecordsResponse has the partitions of the request, in their order.
type CompactRecordsResponse struct {
	own
	ErrorCode    int16  // with an error there are no Partitions
	ErrorMessage string // may be empty
	Partitions   []CompactRecordsResponsePartition
}

// A CompactRecordsResponsePartition says how far one replica is.
type CompactRecordsResponsePartition struct {
	Partition int32
	Offset    int64 // of the request
	Changed   bool  // the request has given the replica new work
	Tiered    bool  // the object store may have segments of the partition
	Done      bool
	WaitsFor  string // completes "the replica waits for"; empty if Done
	Working   bool   // the wait is for work that is under way, and has not failed
	// CopyTo is the offset up to which the object store needs the records before this replica can
	// delete its own, or 0. The client asks the leader for at least that Offset.
	CopyTo int64
}
