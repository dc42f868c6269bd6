package protocol

// A DescribeLagRequest asks partition leaders how old the first record is that a consumer has not
// read.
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

// A DescribeLagResponse holds the ages, in the order of the request.
type DescribeLagResponse struct {
	own
	Topics []DescribeLagResponseTopic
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
