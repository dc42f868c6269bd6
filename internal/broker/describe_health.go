package broker

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/auth"
	"ottla/internal/errcode"
	"ottla/internal/observe/health"
	"ottla/internal/protocol"
)

// describeHealth reports the problems to ottla's own client.
func (b *Broker) describeHealth(ctx context.Context, req *protocol.DescribeHealthRequest) *protocol.DescribeHealthResponse {
	if !b.authorizer.AllowsCluster(ctx, auth.Describe) {
		return errcode.Response[*protocol.DescribeHealthResponse](req, kerr.ClusterAuthorizationFailed)
	}
	problems := b.status.Problems()
	resp := &protocol.DescribeHealthResponse{Problems: each(problems, func(p health.Problem) protocol.DescribeHealthResponseProblem {
		return protocol.DescribeHealthResponseProblem{Severity: string(p.Severity), What: p.What, Means: p.Means,
			SinceMs: p.Since.UnixMilli(), Path: p.Path, OfNode: p.OfNode, Kind: string(p.Kind), Culprit: p.Culprit}
	})}
	if slices.ContainsFunc(problems, func(p health.Problem) bool { return p.Duty != "" }) {
		resp.Duties = each(problems, func(p health.Problem) string { return string(p.Duty) })
	}
	return resp
}
