package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/auth"
	"ottla/internal/errcode"
	"ottla/internal/protocol"
)

// describeQueues returns what a share group has in flight here. Only ottla's own client asks.
func (b *Broker) describeQueues(ctx context.Context, req *protocol.DescribeQueuesRequest) *protocol.DescribeQueuesResponse {
	if !b.authorizer.Allows(ctx, auth.Describe, auth.Group, req.Group) {
		return errcode.Response[*protocol.DescribeQueuesResponse](req, kerr.GroupAuthorizationFailed)
	}
	resp := new(protocol.DescribeQueuesResponse)
	for _, s := range b.Queues.Standings() {
		if s.Group == req.Group && b.authorizer.AllowsTopic(auth.Quietly(ctx), auth.Describe, s.Topic) {
			resp.Partitions = append(resp.Partitions, protocol.DescribeQueuesResponsePartition{
				Topic: s.Topic, Partition: s.Partition, OldestMs: s.Oldest.Milliseconds(),
				Acquired: s.Acquired, Available: s.Available, Delayed: s.Delayed, Archiving: s.Archiving,
			})
		}
	}
	return resp
}
