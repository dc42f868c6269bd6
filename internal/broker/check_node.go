package broker

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/auth"
	"ottla/internal/errcode"
	"ottla/internal/observe/checklist"
	"ottla/internal/protocol"
)

// checkNode goes through the production checklist for ottla's own client. Findings quote settings,
// so it needs the right to read those.
func (b *Broker) checkNode(ctx context.Context, req *protocol.CheckNodeRequest) *protocol.CheckNodeResponse {
	if !b.authorizer.AllowsCluster(ctx, auth.Describe) || !b.authorizer.AllowsCluster(ctx, auth.DescribeConfigs) {
		return errcode.Response[*protocol.CheckNodeResponse](req, kerr.ClusterAuthorizationFailed)
	}
	resp := &protocol.CheckNodeResponse{ReceivedMs: time.Now().UnixMilli()}
	resp.Findings = each(b.status.Checklist(ctx), func(f checklist.Finding) protocol.CheckNodeResponseFinding {
		return protocol.CheckNodeResponseFinding{Check: f.Check, Status: string(f.Status), Detail: f.Detail, Remedy: f.Remedy}
	})
	resp.SentMs = time.Now().UnixMilli()
	return resp
}
