package protocol

// A DescribeLagRequest asks partition leaders what consumers can still read.
type DescribeLagRequest struct {
	own
	Topics []DescribeLagRequestTopic
}

// A DescribeLagRequestTopic is a topic of a [DescribeLagRequest].
type DescribeLagRequestTopic struct {
	Topic      string
	Partitions []DescribeLagRequestPartition
}

// A DescribeLagRequestPartition is a partition and the offset that a consumer committed.
type DescribeLagRequestPartition struct {
	Partition int32
	Offset    int64
}

// A DescribeLagResponse holds the backlogs, in the order of the request.
type DescribeLagResponse struct {
	own
	Topics []DescribeLagResponseTopic
	// Backlogs has one for each partition of Topics. It is zero for a partition with an error.
	Backlogs []Backlog `own:"added"`
}

// A Backlog is the records that a consumer can still read in a partition. Transaction markers,
// aborted records and deleted records are not among them.
type Backlog struct {
	First            int64 `json:"first,omitempty"` // offset of the first of them
	End              int64 `json:"end,omitempty"`   // the high watermark
	Records          int64 `json:"records,omitempty"`
	RecordsEstimated bool  `json:"recordsEstimated,omitempty"`
	AgeMs            int64 `json:"ageMs,omitempty"`        // of the first of them; -1 if unknown
	AgeEstimated     bool  `json:"ageEstimated,omitempty"` // AgeMs is taken from its timestamp
	// TxnOpenMs is not 0 if the first of them is in an open transaction, which has been open for at
	// least so long. TxnProducerID is then its producer, or -1 if that is unknown.
	TxnOpenMs     int64 `json:"txnOpenMs,omitempty"`
	TxnProducerID int64 `json:"txnProducerId,omitempty"`
}

// A DescribeLagResponseTopic is a topic of a [DescribeLagResponse].
type DescribeLagResponseTopic struct {
	Topic      string
	Partitions []DescribeLagResponsePartition
}

// A DescribeLagResponsePartition is the age of a partition's oldest unread record.
type DescribeLagResponsePartition struct {
	Partition int32
	ErrorCode int16
	AgeMs     int64 // 0 if everything is read, -1 if unknown
	Estimated bool  // AgeMs is taken from the record's timestamp
}

// describeLagErrors answers a request with one code for all partitions.
func describeLagErrors(req *DescribeLagRequest, code int16) *DescribeLagResponse {
	return &DescribeLagResponse{Topics: each(req.Topics, func(t *DescribeLagRequestTopic) DescribeLagResponseTopic {
		return DescribeLagResponseTopic{t.Topic, each(t.Partitions, func(p *DescribeLagRequestPartition) DescribeLagResponsePartition {
			return DescribeLagResponsePartition{Partition: p.Partition, ErrorCode: code, AgeMs: -1}
		})}
	})}
}
