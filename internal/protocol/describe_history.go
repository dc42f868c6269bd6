package protocol

import "ottla/internal/base/uuid"

// A DescribeHistoryRequest asks a broker for the series that it has recorded. Package history has
// the numbers of kinds and spans, and the order of a kind's metrics.
type DescribeHistoryRequest struct {
	own
	Kind, Span int16
	EndMs      int64    // a time in the last step
	Names      []string // none: all
	Largest    int32    // how many series at most; 0 for all
	Totals     bool     // each metric has one value for the whole span
}

// A DescribeHistoryResponse has the series that the sender may describe.
type DescribeHistoryResponse struct {
	own
	ErrorCode int16
	// FirstMs is the beginning of the first step that the broker has recorded in the span, and
	// NowMs its present time.
	FirstMs, NowMs int64
	OnlyUser       string // as in a [DescribeUsageResponse]
	Series         []DescribeHistoryResponseSeries
}

// A DescribeHistoryResponseSeries has the figures of one subject.
type DescribeHistoryResponseSeries struct {
	Name, Topic string
	Partition   int32
	Values      []byte // float32, big endian: the steps of each metric in turn; -1 if unknown
}

// A DescribeTopicUseRequest asks a broker when topics were last written and read.
type DescribeTopicUseRequest struct {
	own
	Topics []string // none: all
}

// A DescribeTopicUseResponse has the topics that the sender may describe. Its times are in ms since
// 1970, and 0 if there is none.
type DescribeTopicUseResponse struct {
	own
	ErrorCode int16
	NowMs     int64
	BlindMs   int64 // until when the cluster may have missed a use of any topic
	Topics    []DescribeTopicUseResponseTopic
}

// A DescribeTopicUseResponseTopic is a topic of a [DescribeTopicUseResponse].
type DescribeTopicUseResponseTopic struct {
	TopicID                    uuid.UUID
	SinceMs, WrittenMs, ReadMs int64
	// Partitions are those that the broker leads and that have traffic, if the request names
	// topics.
	Partitions []DescribeTopicUseResponsePartition
}

// A DescribeTopicUseResponsePartition has the bytes a second that clients write and read.
type DescribeTopicUseResponsePartition struct {
	Partition int32
	In, Out   float64
}
