package broker

import (
	"context"
	"slices"
	"time"

	"ottla/internal/auth"
	"ottla/internal/base/uuid"
	"ottla/internal/broker/report"
	"ottla/internal/protocol"
)

// describeTopicUse returns when topics were last written and read, as far as this broker knows. It
// leaves out those that the sender may not describe. Another broker gets all.
func (b *Broker) describeTopicUse(ctx context.Context, req *protocol.DescribeTopicUseRequest) *protocol.DescribeTopicUseResponse {
	ctx = auth.Quietly(ctx)
	isBroker := b.authorizer.AllowsCluster(ctx, auth.ClusterAction)
	rates := map[uuid.UUID][]protocol.DescribeTopicUseResponsePartition{}
	for p, v := range b.Load.Speeds() {
		if len(req.Topics) > 0 && v != (report.Speed{}) {
			rates[p.TopicID()] = append(rates[p.TopicID()], protocol.DescribeTopicUseResponsePartition{Partition: p.ID(), In: v.In, Out: v.Out})
		}
	}
	slices.Sort(req.Topics)
	b.Charts.Sample()
	resp := &protocol.DescribeTopicUseResponse{NowMs: time.Now().UnixMilli(), BlindMs: b.Charts.Uses.Blind()}
	for t := range b.view.Image().Topics() {
		_, named := slices.BinarySearch(req.Topics, t.Name)
		if (named || len(req.Topics) == 0) && (isBroker || b.authorizer.AllowsTopic(ctx, auth.Describe, t.Name)) {
			u := b.Charts.Uses.Of(t.ID)
			resp.Topics = append(resp.Topics, protocol.DescribeTopicUseResponseTopic{TopicID: t.ID, SinceMs: u.Since, WrittenMs: u.Written, ReadMs: u.Read, Partitions: rates[t.ID]})
		}
	}
	return resp
}
