package broker

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/errcode"
	"ottla/internal/host/localapi"
	"ottla/internal/protocol"
)

// apiVersions answers a client on a broker listener. The client may expect another cluster
// or node at this address, because another machine had it before. Then it is sent back to
// its bootstrap servers.
func (b *Broker) apiVersions(_ context.Context, req *kmsg.ApiVersionsRequest) *kmsg.ApiVersionsResponse {
	if localapi.ValidAPIVersions(req) && req.ClusterID != nil && (*req.ClusterID != b.view.ClusterID || req.NodeID != b.view.NodeID) {
		return errcode.Response[*kmsg.ApiVersionsResponse](req, kerr.RebootstrapRequired)
	}
	resp := localapi.APIVersions(req, protocol.OnBroker, b.view.Image())
	if !b.Telemetry.HasSubscriptions() { // like Apache without a plug-in: clients then collect nothing
		resp.ApiKeys = slices.DeleteFunc(resp.ApiKeys, isTelemetry)
	}
	if req.ClientSoftwareName == protocol.OwnSoftware && b.lifecycle.FollowsApache() { // its controllers cannot finalize a level of ottla's
		resp.SupportedFeatures = slices.DeleteFunc(resp.SupportedFeatures, func(f kmsg.ApiVersionsResponseSupportedFeature) bool {
			return f.Name == protocol.FeatureOttla
		})
	}
	return resp
}
