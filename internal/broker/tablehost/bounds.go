package tablehost

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/metadata"
	"ottla/internal/replica"
	"ottla/internal/table"
)

// boundsTimeout is how long a silent leader delays the partitions of the others.
const boundsTimeout = 5 * time.Second

func (l topicLog) Bounds(ctx context.Context, t *table.Definition) ([]table.Bounds, error) {
	topic, err := l.topic(t)
	if err != nil {
		return nil, err
	}
	byLeader := map[int32][]int32{}
	for id, p := range topic.Partitions() {
		byLeader[p.Leader] = append(byLeader[p.Leader], id)
	}
	all := make([]table.Bounds, topic.PartitionCount())
	var asking sync.WaitGroup
	for leader, partitions := range byLeader {
		asking.Go(func() {
			for i, b := range l.boundsAt(ctx, leader, topic, partitions) {
				all[partitions[i]] = b
			}
		})
	}
	asking.Wait()
	return all, nil
}

// boundsAt returns the bounds of partitions that have the same leader, in their order.
func (l topicLog) boundsAt(ctx context.Context, leader int32, topic *metadata.Topic, partitions []int32) []table.Bounds {
	ctx, cancel := context.WithTimeout(ctx, boundsTimeout)
	defer cancel()
	starts, startErr := l.listOffsets(ctx, leader, topic, partitions, replica.EarliestTimestamp)
	ends, endErr := l.listOffsets(ctx, leader, topic, partitions, replica.LatestTimestamp)
	bounds := make([]table.Bounds, len(partitions))
	for i, id := range partitions {
		start, end := starts[id], ends[id]
		bounds[i] = table.Bounds{Start: start.Offset, End: end.Offset, Epoch: topic.Partition(id).LeaderEpoch}
		if err := cmp.Or(startErr, endErr, kerr.ErrorForCode(start.ErrorCode), kerr.ErrorForCode(end.ErrorCode)); err != nil {
			bounds[i] = table.Bounds{Err: fmt.Errorf("list the offsets of %s-%d: %w", topic.Name, id, err)}
		}
	}
	return bounds
}

// listedOffsets are by partition.
type listedOffsets map[int32]kmsg.ListOffsetsResponseTopicPartition

func (l topicLog) listOffsets(ctx context.Context, leader int32, topic *metadata.Topic, partitions []int32, timestamp int64) (listedOffsets, error) {
	asked := kmsg.ListOffsetsRequestTopic{Topic: topic.Name}
	for _, id := range partitions {
		asked.Partitions = append(asked.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: id, CurrentLeaderEpoch: topic.Partition(id).LeaderEpoch, Timestamp: timestamp})
	}
	req := &kmsg.ListOffsetsRequest{Version: 8, ReplicaID: consumerID, IsolationLevel: int8(replica.ReadCommitted), Topics: []kmsg.ListOffsetsRequestTopic{asked}}
	var resp kmsg.Response
	var err error
	if leader == l.o.View.NodeID {
		resp = l.o.ListOffsets(auth.AsNode(ctx), req)
	} else if resp, err = l.callLeader(ctx, leader, purpose, req); err != nil {
		return nil, err
	}
	listed := listedOffsets{}
	for _, t := range resp.(*kmsg.ListOffsetsResponse).Topics {
		for _, p := range t.Partitions {
			listed[p.Partition] = p
		}
	}
	if len(listed) != len(partitions) {
		return nil, fmt.Errorf("broker %d has listed %d of %d partitions", leader, len(listed), len(partitions))
	}
	return listed, nil
}
