package rawlog

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A Fetcher sends the Fetch requests of a consumer without a session. It does not retry.
type Fetcher struct {
	Client *kgo.Client
	// ReadCommitted ends a response at the last stable offset, and lists the aborted transactions.
	// The caller has to skip their batches.
	ReadCommitted bool
	// MaxBytes limits a response and PartitionBytes each partition in it, before decompression. A
	// first batch that is larger comes whole.
	MaxBytes, PartitionBytes int32
	MaxWait                  time.Duration // how long a leader may wait for records
	Timeout                  time.Duration // of the request to each leader; 0 leaves it to the client
}

// A Response is the result of a fetch for one partition. Err is the error of the request or of the
// partition. The other fields are valid only if it is nil.
type Response struct {
	kmsg.FetchResponseTopicPartition
	Err error
}

// errNotInResponse is transient: a broker that throttles a client responds without partitions.
var errNotInResponse = fmt.Errorf("the response lacks the partition: %w", kerr.RequestTimedOut)

// Fetch reads partitions of a topic from the given offsets, and yields each of them once. It sends
// one request to each leader, the next only after the caller has seen the previous response.
func (f Fetcher) Fetch(ctx context.Context, topic kadm.TopicDetail, offsets map[int32]int64) iter.Seq2[int32, Response] {
	byLeader := map[int32][]kmsg.FetchRequestTopicPartition{}
	for partition, offset := range offsets {
		leader := leaderOf(topic, partition)
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset, p.PartitionMaxBytes = partition, offset, f.PartitionBytes
		byLeader[leader] = append(byLeader[leader], p)
	}
	return func(yield func(int32, Response) bool) {
		for leader, partitions := range byLeader {
			// The lowest offsets come first, since the response may be full before the last.
			slices.SortFunc(partitions, func(a, b kmsg.FetchRequestTopicPartition) int {
				return cmp.Or(cmp.Compare(a.FetchOffset, b.FetchOffset), cmp.Compare(a.Partition, b.Partition))
			})
			responses, err := f.request(ctx, leader, kmsg.FetchRequestTopic{Topic: topic.Topic, TopicID: topic.ID, Partitions: partitions})
			for _, p := range partitions {
				resp, ok := responses[p.Partition]
				if !ok {
					resp.Err = cmp.Or(err, errNotInResponse)
				}
				if !yield(p.Partition, resp) {
					return
				}
			}
		}
	}
}

// leaderOf returns -1 if the partition has no leader, or is not known.
func leaderOf(topic kadm.TopicDetail, partition int32) int32 {
	if p, ok := topic.Partitions[partition]; ok {
		return p.Leader
	}
	return -1
}

// request sends one request, and returns the responses by partition.
func (f Fetcher) request(ctx context.Context, leader int32, topic kmsg.FetchRequestTopic) (map[int32]Response, error) {
	if leader < 0 {
		return nil, kerr.LeaderNotAvailable
	}
	if f.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, f.Timeout)
		defer cancel()
	}
	req := kmsg.NewPtrFetchRequest()
	req.MaxBytes, req.Topics = f.MaxBytes, []kmsg.FetchRequestTopic{topic}
	if f.MaxWait > 0 {
		req.MinBytes, req.MaxWaitMillis = 1, int32(min(f.MaxWait.Milliseconds(), math.MaxInt32))
	}
	if f.ReadCommitted {
		req.IsolationLevel = 1
	}
	resp, err := req.RequestWith(ctx, f.Client.Broker(int(leader)))
	if err != nil {
		return nil, err
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil || len(resp.Topics) == 0 {
		return nil, err
	}
	responses := map[int32]Response{}
	for _, p := range resp.Topics[0].Partitions {
		responses[p.Partition] = Response{p, kerr.ErrorForCode(p.ErrorCode)}
	}
	return responses, nil
}
