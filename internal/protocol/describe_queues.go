package protocol

import (
	"strconv"
	"time"
)

// DeliverAtHeader is the key of the record header that has share groups hold a record back. Its
// value is a time as text: milliseconds since 1970, or RFC 3339. Any other value delays nothing.
const DeliverAtHeader = "ottla-deliver-at"

// ParseDeliverAt returns the value of a DeliverAtHeader in ms since 1970, rounded up.
func ParseDeliverAt(text string) (ms int64, ok bool) {
	if ms, err := strconv.ParseInt(text, 10, 64); err == nil {
		return ms, true
	}
	t, err := time.Parse(time.RFC3339, text)
	return t.Add(time.Millisecond - 1).UnixMilli(), err == nil
}

// A DescribeQueuesRequest asks a broker what a share group has in flight in the partitions that the
// broker leads.
type DescribeQueuesRequest struct {
	own
	Group string
}

// A DescribeQueuesResponse has the partitions that members of the group are using, if the client
// may describe their topics.
type DescribeQueuesResponse struct {
	own
	ErrorCode  int16
	Partitions []DescribeQueuesResponsePartition
	// DeadLetters is zero unless the group has a dead-letter topic that the client may know of.
	DeadLetters DescribedDeadLetters `own:"added"`
	// ReplaysOf is the share group with a dead-letter topic whose [ReplayGroup] this is, if any.
	ReplaysOf string `own:"added"`
	// Missed is what the group has missed in the partitions that the broker leads.
	Missed []MissedJobs `own:"added"`
	// BuiltInDeadLetters are the group's built-in dead-letter topics that the client may describe.
	BuiltInDeadLetters []string `own:"added"`
}

// DescribedDeadLetters say where the dead letters of a share group go.
type DescribedDeadLetters struct {
	Topic     string
	Problem   string // why this broker cannot write them, as a clause; empty if it knows no reason
	Countable bool   // the client may read the topic, and the progress of the replays
}

// A DescribeQueuesResponsePartition counts the records of a partition that are not finished.
type DescribeQueuesResponsePartition struct {
	Topic     string
	Partition int32
	Acquired  int64 // members hold them
	Available int64 // they were released, or their delay is over
	Delayed   int64 // by DeliverAtHeader, or by a backoff
	Archiving int64 // they wait for the dead-letter topic
	OldestMs  int64 // the longest time since the first delivery of one; -1 if none was delivered
}
