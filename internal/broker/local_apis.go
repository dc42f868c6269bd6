package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// incrementalAlterConfigs changes single keys (KIP-339).
func (b *Broker) incrementalAlterConfigs(ctx context.Context, req *kmsg.IncrementalAlterConfigsRequest) *kmsg.IncrementalAlterConfigsResponse {
	resp, _ := b.local.IncrementalAlterConfigs(ctx, req, b.local.CheckBrokerResource, func(ctx context.Context, remote kmsg.Request) (kmsg.Response, error) {
		return b.forwarder.Forward(ctx, remote), nil
	})
	return resp
}

// alterConfigs replaces whole configurations.
func (b *Broker) alterConfigs(ctx context.Context, req *kmsg.AlterConfigsRequest) *kmsg.AlterConfigsResponse {
	return b.local.AlterConfigs(ctx, req, b.forwarder.Forward)
}

// describeConfigs returns the configuration in force, with the source of each value.
func (b *Broker) describeConfigs(ctx context.Context, req *kmsg.DescribeConfigsRequest) *kmsg.DescribeConfigsResponse {
	return b.local.DescribeConfigs(ctx, req)
}

// describeACLs returns the ACLs that the request's filter selects.
func (b *Broker) describeACLs(ctx context.Context, req *kmsg.DescribeACLsRequest) *kmsg.DescribeACLsResponse {
	return b.local.DescribeACLs(ctx, req)
}
