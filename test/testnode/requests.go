package testnode

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/record"
)

// The epochs with which a Fetch starts a session, and ends it or has none (KIP-227).
const (
	InitialEpoch int32 = 0
	FinalEpoch   int32 = -1
)

// Batch returns a batch with one record, whose value has size bytes.
func Batch(size int) []byte {
	b := record.NewBuilder(nil, record.BatchOptions{})
	b.Append(record.Record{Timestamp: time.Now().UnixMilli(), Value: make([]byte, size)})
	return b.Bytes()
}

// ProduceRequest returns a request that writes one batch to one partition, with acks=all.
func ProduceRequest(topic uuid.UUID, partition int32, batch []byte) *kmsg.ProduceRequest {
	req := kmsg.NewPtrProduceRequest()
	req.SetVersion(13)
	req.Acks, req.TimeoutMillis = -1, 5000
	rt := kmsg.NewProduceRequestTopic()
	rt.TopicID = topic
	rp := kmsg.NewProduceRequestTopicPartition()
	rp.Partition, rp.Records = partition, batch
	rt.Partitions = append(rt.Partitions, rp)
	req.Topics = append(req.Topics, rt)
	return req
}

// FetchRequest returns a Fetch of a session. Session 0 with InitialEpoch starts one.
func FetchRequest(session, epoch int32, parts ...Position) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.SetVersion(16)
	req.MaxBytes, req.MinBytes, req.MaxWaitMillis = 1<<20, 1, 0
	req.SessionID, req.SessionEpoch = session, epoch
	for _, w := range parts {
		rt := kmsg.NewFetchRequestTopic()
		rt.TopicID = w.topicID
		rp := kmsg.NewFetchRequestTopicPartition()
		rp.Partition, rp.FetchOffset, rp.PartitionMaxBytes, rp.CurrentLeaderEpoch = w.partition, w.offset, 1<<20, -1
		rt.Partitions = append(rt.Partitions, rp)
		req.Topics = append(req.Topics, rt)
	}
	return req
}

// A Position is a partition with its fetch offset.
type Position struct {
	topicID   uuid.UUID
	partition int32
	offset    int64
}

// From returns a partition with its fetch offset.
func From(topic uuid.UUID, partition int32, offset int64) Position {
	return Position{topic, partition, offset}
}

// Fetched returns the number of record bytes, or the error code, of each partition in an answer.
func Fetched(resp *kmsg.FetchResponse) map[int32]int {
	out := map[int32]int{}
	for i := range resp.Topics {
		for j := range resp.Topics[i].Partitions {
			p := &resp.Topics[i].Partitions[j]
			out[p.Partition] = len(p.RecordBatches)
			if p.ErrorCode != 0 {
				out[p.Partition] = -int(p.ErrorCode)
			}
		}
	}
	return out
}
