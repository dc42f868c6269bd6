package broker

import (
	"context"
	"runtime/metrics"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/auth"
	"ottla/internal/errcode"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
)

// describeNode tells ottla's own client the release, uptime, memory and incarnation of this
// process, and the incarnations of the controllers.
func (b *Broker) describeNode(ctx context.Context, req *protocol.DescribeNodeRequest) *protocol.DescribeNodeResponse {
	if !b.authorizer.AllowsCluster(ctx, auth.Describe) {
		return errcode.Response[*protocol.DescribeNodeResponse](req, kerr.ClusterAuthorizationFailed)
	}
	resp := &protocol.DescribeNodeResponse{Release: b.view.Release, UptimeMs: time.Since(b.view.Began).Milliseconds(), Incarnation: b.view.Incarnation}
	resp.MemoryBytes, resp.MemoryLimitBytes = heldMemory(), b.view.MemoryLimit()
	for c := range b.view.Image().Controllers() {
		if metadata.RunsOttla(c.Features) {
			resp.Controllers = append(resp.Controllers, protocol.DescribeNodeResponseController{NodeID: c.ID, Incarnation: c.Incarnation})
		}
	}
	return resp
}

// heldMemory returns the bytes that Go's runtime holds, as its memory limit counts them.
func heldMemory() int64 {
	samples := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
	metrics.Read(samples)
	return int64(samples[0].Value.Uint64() - samples[1].Value.Uint64())
}
