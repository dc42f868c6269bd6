package protocol

// An UndeleteRecordsRequest asks the leader of partitions with tiered storage to lower their log
// start offsets, so that records within the grace time are readable again. It may be repeated.
type UndeleteRecordsRequest struct {
	own
	Topic        string
	Partitions   []int32 // empty only asks for the grace time
	WithinMs     int64   // take back only deletions of at most this age; 0 for all
	ValidateOnly bool    // respond with the outcome, and change nothing
	TimeoutMs    int32   // a partition that has timed out may be undeleted all the same
}

// An UndeleteRecordsResponse has each partition of the request once, in ascending order.
type UndeleteRecordsResponse struct {
	own
	// ErrorCode is about the whole request. With an error there are no Partitions. It is
	// UNSUPPORTED_VERSION while brokers that know no grace time are registered.
	ErrorCode    int16
	ErrorMessage string // may be empty
	GraceMs      int64  // ottla.remote.delete.delay.ms; 0 with an error, or without tiered storage
	Partitions   []UndeleteRecordsResponsePartition
}

// An UndeleteRecordsResponsePartition says that the offsets [LogStartOffset, PreviousStartOffset)
// are readable again. Those in [OldestOffset, LogStartOffset) stay deleted, because retention would
// delete them again; that is no error. With an error the offsets are -1.
type UndeleteRecordsResponsePartition struct {
	Partition           int32
	ErrorCode           int16  // POLICY_VIOLATION if the partition has no tiered storage
	ErrorMessage        string // may be empty
	PreviousStartOffset int64
	LogStartOffset      int64
	OldestOffset        int64
}

// Timeout implements kmsg.TimeoutRequest, so that a client waits as long for the response.
func (m *UndeleteRecordsRequest) Timeout() int32 { return m.TimeoutMs }
