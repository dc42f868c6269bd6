package admin

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// IsDeniedDescribe reports whether the client is known to lack Describe on the cluster, as a team's
// does. Callers then leave out requests that they can do without, since brokers log each denial.
func (c *Cluster) IsDeniedDescribe(ctx context.Context) bool {
	if c.deniedDescribe == nil {
		ctx, cancel := context.WithTimeout(ctx, c.wait)
		defer cancel()
		req := kmsg.NewPtrDescribeClusterRequest()
		req.IncludeClusterAuthorizedOperations = true
		resp, err := req.RequestWith(ctx, c.client)
		c.deniedDescribe = new(err == nil && resp.ErrorCode == 0 && resp.ClusterAuthorizedOperations == 0)
	}
	return *c.deniedDescribe
}

// wasDeniedDescribe is IsDeniedDescribe without a request, for callers of [Cluster.leaders].
func (c *Cluster) wasDeniedDescribe() bool { return c.deniedDescribe != nil && *c.deniedDescribe }
