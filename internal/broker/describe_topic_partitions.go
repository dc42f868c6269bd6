package broker

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/base/lists"
	"ottla/internal/errcode"
	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
)

// describeTopicPartitions returns one page of a list of partitions (KIP-966). The page begins at
// the request's cursor and is ordered by topic name. If it reaches the limit, the answer has a
// cursor for the next page.
func (b *Broker) describeTopicPartitions(ctx context.Context, req *kmsg.DescribeTopicPartitionsRequest) *kmsg.DescribeTopicPartitionsResponse {
	resp := req.ResponseKind().(*kmsg.DescribeTopicPartitionsResponse)
	resp.Topics = []kmsg.DescribeTopicPartitionsResponseTopic{}
	v := listenerView{b, b.view.Image(), auth.From(ctx).Listener}
	left := int(max(1, min(req.ResponsePartitionLimit, int32(b.view.Config().Int("max.request.partition.size.limit")))))
	from, first := "", int32(0)
	if req.Cursor != nil {
		if !possible(req) {
			return errcode.Response[*kmsg.DescribeTopicPartitionsResponse](req, kerr.InvalidRequest)
		}
		from, first = req.Cursor.Topic, req.Cursor.Partition
	}
	for name, t := range v.topicsFrom(ctx, req, from) {
		if left <= 0 {
			resp.NextCursor = cursor(name, 0)
			return resp
		}
		if t == nil {
			resp.Topics = append(resp.Topics, v.undescribed(ctx, name))
			continue
		}
		start := int32(0)
		if name == from {
			start = first
		}
		topic, next := v.page(ctx, t, start, left)
		resp.Topics = append(resp.Topics, topic)
		left -= len(topic.Partitions)
		if next >= 0 {
			resp.NextCursor = cursor(name, next)
			return resp
		}
	}
	return resp
}

// possible reports whether a broker can have returned the request's cursor. Its topic must be one
// of those in the request. Source: DescribeTopicPartitionsRequestHandler.
func possible(req *kmsg.DescribeTopicPartitionsRequest) bool {
	named := func(t kmsg.DescribeTopicPartitionsRequestTopic) bool { return t.Topic == req.Cursor.Topic }
	return req.Cursor.Partition >= 0 && (len(req.Topics) == 0 || slices.ContainsFunc(req.Topics, named))
}

// topicsFrom yields the topics that the request asks for, ordered by name and not before from. The
// topic is nil if it does not exist or the client may not describe it.
func (v listenerView) topicsFrom(ctx context.Context, req *kmsg.DescribeTopicPartitionsRequest, from string) func(func(string, *metadata.Topic) bool) {
	return func(yield func(string, *metadata.Topic) bool) {
		if len(req.Topics) == 0 {
			for t := range v.img.TopicsFrom(from) {
				if v.broker.authorizer.AllowsTopic(ctx, auth.Describe, t.Name) && !yield(t.Name, t) {
					return
				}
			}
			return
		}
		var names []string
		for i := range req.Topics {
			names = append(names, req.Topics[i].Topic)
		}
		slices.Sort(names)
		for _, name := range slices.Compact(names) {
			if name < from {
				continue
			}
			t := v.img.TopicByName(name)
			if !v.broker.authorizer.AllowsTopic(ctx, auth.Describe, name) {
				t = nil
			}
			if !yield(name, t) {
				return
			}
		}
	}
}

// undescribed returns the answer for a topic that does not exist or that the
// client may not describe.
func (v listenerView) undescribed(ctx context.Context, name string) kmsg.DescribeTopicPartitionsResponseTopic {
	t := kmsg.NewDescribeTopicPartitionsResponseTopic()
	t.Topic, t.AuthorizedOperations = &name, operationsNotAsked
	t.Partitions = []kmsg.DescribeTopicPartitionsResponseTopicPartition{}
	switch {
	case !v.broker.authorizer.AllowsTopic(ctx, auth.Describe, name):
		t.ErrorCode = kerr.TopicAuthorizationFailed.Code
	case metadata.CheckTopicName(name) != nil:
		t.ErrorCode = kerr.InvalidTopicException.Code
	default:
		t.ErrorCode = kerr.UnknownTopicOrPartition.Code
	}
	return t
}

// page returns at most limit partitions of t, from start on. next is the first
// partition after them, or -1.
func (v listenerView) page(ctx context.Context, t *metadata.Topic, start int32, limit int) (out kmsg.DescribeTopicPartitionsResponseTopic, next int32) {
	out = kmsg.NewDescribeTopicPartitionsResponseTopic()
	out.Topic, out.TopicID, out.IsInternal = &t.Name, t.ID, records.IsInternal(t.Name)
	out.AuthorizedOperations = v.broker.authorizer.TopicOperations(ctx, t.Name)
	out.Partitions = []kmsg.DescribeTopicPartitionsResponseTopicPartition{}
	for id, p := range t.PartitionsFrom(start) {
		if len(out.Partitions) == limit {
			return out, id
		}
		rp := kmsg.NewDescribeTopicPartitionsResponseTopicPartition()
		rp.ErrorCode = v.leaderError(p)
		rp.Partition, rp.LeaderID, rp.LeaderEpoch = id, p.Leader, p.LeaderEpoch
		rp.Replicas, rp.ISR, rp.OfflineReplicas = p.Replicas, p.ISR, v.offline(p)
		rp.EligibleLeaderReplicas, rp.LastKnownELR = lists.NonNil(p.ELR), lists.NonNil(p.LastKnownELR)
		out.Partitions = append(out.Partitions, rp)
	}
	return out, -1
}

func cursor(topic string, partition int32) *kmsg.DescribeTopicPartitionsResponseNextCursor {
	c := kmsg.NewDescribeTopicPartitionsResponseNextCursor()
	c.Topic, c.Partition = topic, partition
	return &c
}
