package tempcluster

import (
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Records returns what a consumer with read_committed can read of a topic now, by partition and
// offset.
func (c *Cluster) Records(ctx context.Context, topic string) (records []*kgo.Record, _ error) {
	t, err := c.topic(topic)
	if err != nil {
		return nil, err
	}
	for partition := range int32(t.PartitionCount()) {
		r := reading{cluster: c, topic: topic, topicID: t.ID, partition: partition}
		if err := retry(ctx, func() error { return r.toEnd(ctx) }); err != nil {
			return nil, fmt.Errorf("read %s-%d: %w", topic, partition, err)
		}
		records = append(records, r.records...)
	}
	return records, nil
}

// A reading is the progress through one partition. It sends its own fetches, since a consumer does
// not tell its position after markers and compacted records, and so not whether it is at the end.
type reading struct {
	cluster   *Cluster
	topic     string
	topicID   [16]byte
	partition int32
	offset    int64
	records   []*kgo.Record
}

// toEnd reads up to the last stable offset. It asks ListOffsets for that, which a new leader
// refuses until its high watermark covers all that was acknowledged (KIP-207).
func (r *reading) toEnd(ctx context.Context) error {
	leader, err := r.cluster.Leader(ctx, r.topic, r.partition)
	if err != nil {
		return finalError{err}
	}
	broker := r.cluster.client.Broker(int(leader))
	const earliest, latest = -2, -1
	start, err := r.listOffset(ctx, broker, earliest)
	if err != nil {
		return err
	}
	end, err := r.listOffset(ctx, broker, latest)
	for r.offset = max(r.offset, start); err == nil && r.offset < end; {
		err = r.fetch(ctx, broker)
	}
	return err
}

const readCommitted = 1

func (r *reading) listOffset(ctx context.Context, broker kmsg.Requestor, timestamp int64) (int64, error) {
	req, p := kmsg.NewPtrListOffsetsRequest(), kmsg.NewListOffsetsRequestTopicPartition()
	p.Partition, p.Timestamp = r.partition, timestamp
	req.IsolationLevel, req.Topics = readCommitted, []kmsg.ListOffsetsRequestTopic{{Topic: r.topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return 0, err
	}
	listed := resp.Topics[0].Partitions[0]
	return listed.Offset, kerr.ErrorForCode(listed.ErrorCode)
}

func (r *reading) fetch(ctx context.Context, broker kmsg.Requestor) error {
	req, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = r.partition, r.offset, 8<<20
	req.IsolationLevel, req.MinBytes, req.MaxWaitMillis = readCommitted, 1, 100
	req.Topics = []kmsg.FetchRequestTopic{{Topic: r.topic, TopicID: r.topicID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	resp, err := req.RequestWith(ctx, broker)
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return err
	}
	fetched, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{
		Topic: r.topic, Partition: r.partition, Offset: r.offset, IsolationLevel: kgo.ReadCommitted(),
	}, &resp.Topics[0].Partitions[0], kgo.DefaultDecompressor(), nil)
	r.records, r.offset = append(r.records, fetched.Records...), next
	return fetched.Err
}

// AwaitGroup waits until a group has committed every record that [Cluster.Records] returns now. A
// share group must have acknowledged them.
func (c *Cluster) AwaitGroup(ctx context.Context, group, topic string) error {
	records, err := c.Records(ctx, topic)
	if err != nil {
		return err
	}
	return retry(ctx, func() error {
		positions, err := c.positions(ctx, group, topic)
		if err != nil {
			return fmt.Errorf("get the offsets of group %q: %w", group, err)
		}
		for len(records) > 0 && records[0].Offset < positions[records[0].Partition] {
			records = records[1:]
		}
		if len(records) > 0 {
			return fmt.Errorf("group %q has not committed offset %d of %s-%d", group, records[0].Offset, topic, records[0].Partition)
		}
		return nil
	})
}

// positions returns, by partition, the offset below which a group is done with all records.
func (c *Cluster) positions(ctx context.Context, group, topic string) (map[int32]int64, error) {
	positions := map[int32]int64{}
	committed, err := c.admin.FetchOffsets(ctx, group)
	if err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, err
	}
	for partition, o := range committed[topic] {
		positions[partition] = o.At
	}
	if len(positions) > 0 {
		return positions, nil
	}
	shared, err := c.admin.DescribeShareGroupOffsets(ctx, group)
	for partition, o := range shared[group].Offsets[topic] {
		positions[partition] = o.StartOffset
	}
	return positions, err
}
