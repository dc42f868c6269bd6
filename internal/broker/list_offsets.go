package broker

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/base/topicpartition"
	"ottla/internal/broker/errcode"
	"ottla/internal/protocol"
	"ottla/internal/replica"
)

// listOffsets finds offsets by timestamp. Some negative timestamps have a special meaning.
func (b *Broker) listOffsets(ctx context.Context, req *kmsg.ListOffsetsRequest) *kmsg.ListOffsetsResponse {
	if req.IsolationLevel != 0 && req.IsolationLevel != 1 {
		return errcode.Response[*kmsg.ListOffsetsResponse](req, kerr.InvalidRequest)
	}
	resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
	l := b.lookup(ctx, time.Now())
	asked := map[topicpartition.ByName]int{}
	for i := range req.Topics {
		for j := range req.Topics[i].Partitions {
			asked[topicpartition.ByName{Topic: req.Topics[i].Topic, Partition: req.Topics[i].Partitions[j].Partition}]++
		}
	}
	resp.Topics = make([]kmsg.ListOffsetsResponseTopic, len(req.Topics))
	for i := range req.Topics {
		t := &req.Topics[i]
		out := kmsg.NewListOffsetsResponseTopic()
		out.Topic = t.Topic
		for j := range t.Partitions {
			rp := kmsg.NewListOffsetsResponseTopicPartition()
			rp.Partition, rp.Offset, rp.Timestamp = t.Partitions[j].Partition, -1, -1
			err := error(kerr.InvalidRequest) // for a partition that the request names twice
			if asked[topicpartition.ByName{Topic: t.Topic, Partition: t.Partitions[j].Partition}] == 1 {
				err = l.listOffset(req, t.Topic, &t.Partitions[j], &rp)
			}
			if err != nil {
				rp.ErrorCode = errcode.ForVersion(kmsg.ListOffsets, req.Version, err)
			}
			out.Partitions = append(out.Partitions, rp)
		}
		resp.Topics[i] = out
	}
	return resp
}

// timestampSince has the version of ListOffsets that introduced a special timestamp.
var timestampSince = map[int64]int16{
	replica.MaxTimestamp: 7, replica.EarliestLocalTimestamp: 8, replica.LatestTieredTimestamp: 9, replica.EarliestPendingTimestamp: 11,
}

func (l *lookup) listOffset(req *kmsg.ListOffsetsRequest, topic string, p *kmsg.ListOffsetsRequestTopicPartition, out *kmsg.ListOffsetsResponseTopicPartition) error {
	part, err := l.describable(topic, p.Partition)
	if err != nil {
		return err
	}
	if req.Version < timestampSince[p.Timestamp] {
		return kerr.UnsupportedVersion
	}
	o := replica.ListOffsetsOptions{
		Timestamp: p.Timestamp, LeaderEpoch: p.CurrentLeaderEpoch, Isolation: replica.Isolation(req.IsolationLevel),
		AnyReplica: req.ReplicaID == debugConsumerID,
	}
	if req.ReplicaID >= 0 {
		o.Isolation = replica.ReadReplica
	}
	ctx, cancel := context.WithTimeout(l.ctx, l.broker.view.Config().Duration("remote.list.offsets.request.timeout.ms")) // only remote storage may take long
	defer cancel()
	found, err := part.ListOffsets(ctx, o)
	if err != nil {
		return err
	}
	out.Offset, out.Timestamp, out.LeaderEpoch = found.Offset, found.Timestamp, found.LeaderEpoch
	if protocol.AsksUndeletable(req) {
		protocol.SetUndeletable(out, part.UndeletableOffset())
	}
	return nil
}

// describable returns the replica of a partition, if the client may describe the topic.
func (l *lookup) describable(topic string, partition int32) (*replica.Partition, error) {
	if !l.follower && !l.broker.authorizer.AllowsTopic(l.ctx, auth.Describe, topic) {
		return nil, kerr.TopicAuthorizationFailed
	}
	t := l.img.TopicByName(topic)
	if t == nil {
		return nil, kerr.UnknownTopicOrPartition
	}
	return l.hosted(t, partition)
}
