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
	MinBytes                 int32         // for which it waits
	Timeout                  time.Duration // of the request to each leader; 0 leaves it to the client
	// Rack lets a leader respond with a PreferredReadReplica instead of records.
	Rack string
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
	byLeader := map[int32][]Want{}
	for partition, offset := range offsets {
		leader := leaderOf(topic, partition)
		byLeader[leader] = append(byLeader[leader], Want{topic.Topic, topic.ID, partition, offset, -1})
	}
	return func(yield func(int32, Response) bool) {
		for leader, wants := range byLeader {
			// The lowest offsets come first, since the response may be full before the last.
			slices.SortFunc(wants, func(a, b Want) int {
				return cmp.Or(cmp.Compare(a.Offset, b.Offset), cmp.Compare(a.Partition, b.Partition))
			})
			for i, resp := range f.FetchFrom(ctx, leader, wants) {
				if !yield(wants[i].Partition, resp) {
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

// A Want is a partition in a request.
type Want struct {
	Topic       string
	TopicID     kadm.TopicID
	Partition   int32
	Offset      int64
	LeaderEpoch int32 // a broker at another epoch refuses; -1 for any
}

// FetchFrom sends one request to a broker, and returns a response for each of wants. The broker
// serves them in their order, until the response is full.
func (f Fetcher) FetchFrom(ctx context.Context, broker int32, wants []Want) []Response {
	type key struct {
		topic     string // responses have either the name or the id
		id        kadm.TopicID
		partition int32
	}
	got := map[key]Response{}
	topics, err := f.request(ctx, broker, wants)
	for _, t := range topics {
		for _, p := range t.Partitions {
			got[key{t.Topic, t.TopicID, p.Partition}] = Response{p, kerr.ErrorForCode(p.ErrorCode)}
		}
	}
	responses := make([]Response, len(wants))
	for i, w := range wants {
		resp, ok := got[key{id: w.TopicID, partition: w.Partition}]
		if !ok {
			resp, ok = got[key{topic: w.Topic, partition: w.Partition}]
		}
		if !ok {
			resp.Err = cmp.Or(err, errNotInResponse)
		}
		responses[i] = resp
	}
	return responses
}

func (f Fetcher) request(ctx context.Context, broker int32, wants []Want) ([]kmsg.FetchResponseTopic, error) {
	if broker < 0 {
		return nil, kerr.LeaderNotAvailable
	}
	if f.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, f.Timeout)
		defer cancel()
	}
	req := kmsg.NewPtrFetchRequest()
	req.MaxBytes, req.Rack = f.MaxBytes, f.Rack
	index := map[string]int{} // in req.Topics
	for _, w := range wants {
		i, ok := index[w.Topic]
		if !ok {
			i, index[w.Topic] = len(req.Topics), len(req.Topics)
			req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: w.Topic, TopicID: w.TopicID})
		}
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.FetchOffset, p.CurrentLeaderEpoch, p.PartitionMaxBytes = w.Partition, w.Offset, w.LeaderEpoch, f.PartitionBytes
		req.Topics[i].Partitions = append(req.Topics[i].Partitions, p)
	}
	if f.MaxWait > 0 {
		req.MinBytes, req.MaxWaitMillis = max(f.MinBytes, 1), int32(min(f.MaxWait.Milliseconds(), math.MaxInt32))
	}
	if f.ReadCommitted {
		req.IsolationLevel = 1
	}
	resp, err := req.RequestWith(ctx, f.Client.Broker(int(broker)))
	if err != nil {
		return nil, err
	}
	return resp.Topics, kerr.ErrorForCode(resp.ErrorCode)
}
