package broker

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/auth"
	"ottla/internal/errcode"
	"ottla/internal/observe/health"
	"ottla/internal/protocol"
)

// describeDisks tells ottla's own client who uses the disks of this node.
func (b *Broker) describeDisks(ctx context.Context, req *protocol.DescribeDisksRequest) *protocol.DescribeDisksResponse {
	if !b.authorizer.AllowsCluster(ctx, auth.Describe) {
		return errcode.Response[*protocol.DescribeDisksResponse](req, kerr.ClusterAuthorizationFailed)
	}
	resp := new(protocol.DescribeDisksResponse)
	for _, d := range b.dirs.All() {
		use, fullIn := b.status.DiskUse(d), int64(-1)
		if forecast := b.status.FullIn(d); forecast != health.NeverFull {
			fullIn = int64(forecast.Seconds())
		}
		resp.Disks = append(resp.Disks, protocol.DescribeDisksResponseDisk{
			Path: d.Path(), CongestedPermille: int16(1000 * use.Congested), FullInSeconds: fullIn,
			Users: each(use.Users, func(u health.DiskUser) protocol.DescribeDisksResponseUser {
				return protocol.DescribeDisksResponseUser(u)
			}),
		})
	}
	return resp
}
