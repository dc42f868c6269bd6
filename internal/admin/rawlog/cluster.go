package rawlog

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/topicpartition"
)

// ChunkBytes is how much a request asks for. A larger batch comes whole.
const ChunkBytes = 4 << 20

// fetchWait is how long a broker may read its tiered storage for one request.
const fetchWait = 500 * time.Millisecond

// A Cluster reads the partitions of a cluster from their leaders. It looks the leaders up once for
// each topic, and again after an error. It is safe for concurrent use.
type Cluster struct {
	client *kgo.Client
	topics sync.Map // kadm.TopicDetail by name, with only the id and the leaders
}

// New returns a Cluster. The client stays the caller's.
func New(client *kgo.Client) *Cluster { return &Cluster{client: client} }

// Log returns the function that reads a partition.
func (c *Cluster) Log(tp topicpartition.ByName) ReadFunc {
	return func(ctx context.Context, offset int64) (chunk Chunk, err error) {
		topic, err := c.lookUp(ctx, tp.Topic)
		if err == nil {
			chunk, err = c.read(ctx, topic, tp.Partition, offset)
		}
		if err != nil {
			c.topics.Delete(tp.Topic)
		}
		return chunk, err
	}
}

// lookUp returns a topic's id and leaders. It does not use kadm, which may return stale leaders
// from the client's cache.
func (c *Cluster) lookUp(ctx context.Context, name string) (kadm.TopicDetail, error) {
	if known, ok := c.topics.Load(name); ok {
		return known.(kadm.TopicDetail), nil
	}
	topic := kadm.TopicDetail{Topic: name, Partitions: kadm.PartitionDetails{}}
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &name}}
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return topic, err
	}
	for _, t := range resp.Topics {
		topic.ID, err = t.TopicID, kerr.ErrorForCode(t.ErrorCode)
		for _, p := range t.Partitions {
			topic.Partitions[p.Partition] = kadm.PartitionDetail{Leader: p.Leader}
		}
	}
	if err == nil {
		c.topics.Store(name, topic)
	}
	return topic, err
}

func (c *Cluster) read(ctx context.Context, topic kadm.TopicDetail, partition int32, offset int64) (Chunk, error) {
	if offset >= 0 {
		fetcher := Fetcher{Client: c.client, MaxBytes: ChunkBytes, PartitionBytes: ChunkBytes, MaxWait: fetchWait}
		resp := maps.Collect(fetcher.Fetch(ctx, topic, map[int32]int64{partition: offset}))[partition]
		if !errors.Is(resp.Err, kerr.OffsetOutOfRange) {
			return Chunk{resp.LogStartOffset, resp.HighWatermark, resp.RecordBatches}, resp.Err
		}
	}
	const earliest, latest = -2, -1
	start, startErr := c.listOffset(ctx, topic, partition, earliest)
	end, endErr := c.listOffset(ctx, topic, partition, latest)
	return Chunk{Start: start, End: end}, cmp.Or(startErr, endErr)
}

func (c *Cluster) listOffset(ctx context.Context, topic kadm.TopicDetail, partition int32, timestamp int64) (int64, error) {
	leader := leaderOf(topic, partition)
	if leader < 0 {
		return 0, kerr.LeaderNotAvailable
	}
	rp := kmsg.NewListOffsetsRequestTopicPartition()
	rp.Partition, rp.Timestamp = partition, timestamp
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: topic.Topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{rp}}}
	resp, err := req.RequestWith(ctx, c.client.Broker(int(leader)))
	if err != nil {
		return 0, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return 0, errNotInResponse
	}
	got := &resp.Topics[0].Partitions[0]
	return got.Offset, kerr.ErrorForCode(got.ErrorCode)
}
