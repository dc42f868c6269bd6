package broker

import (
	"context"
	"maps"
	"regexp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/metadata"
	"ottla/internal/protocol"
)

// apiVersions answers a client on a broker listener. The client may expect another cluster
// or node at this address, because another machine had it before. Then it is sent back to
// its bootstrap servers.
func (n *Node) apiVersions(_ context.Context, req *kmsg.ApiVersionsRequest) *kmsg.ApiVersionsResponse {
	if validApiVersions(req) && req.ClusterID != nil && (*req.ClusterID != n.clusterID || req.NodeID != n.nodeID) {
		return failed[*kmsg.ApiVersionsResponse](req, kerr.RebootstrapRequired)
	}
	resp := apiVersions(req, protocol.OnBroker, n.image())
	if !n.telemetry.HasSubscriptions() { // like Apache without a plug-in: clients then collect nothing
		resp.ApiKeys = slices.DeleteFunc(resp.ApiKeys, isTelemetry)
	}
	if req.ClientSoftwareName == protocol.OwnSoftware && n.lifecycle.followsApache() { // its controllers cannot finalize a level of ottla's
		resp.SupportedFeatures = slices.DeleteFunc(resp.SupportedFeatures, func(f kmsg.ApiVersionsResponseSupportedFeature) bool {
			return f.Name == protocol.FeatureOttla
		})
	}
	return resp
}

// apiVersions returns the APIs of a listener and the cluster's features (KIP-584).
// FinalizedFeaturesEpoch is the metadata offset that has these features.
func apiVersions(req *kmsg.ApiVersionsRequest, listener protocol.Listener, img *metadata.Image) *kmsg.ApiVersionsResponse {
	if !validApiVersions(req) {
		return failed[*kmsg.ApiVersionsResponse](req, kerr.InvalidRequest)
	}
	resp := req.ResponseKind().(*kmsg.ApiVersionsResponse)
	resp.ApiKeys = protocol.Advertised(listener, req.ClientSoftwareName)
	features, finalized := protocol.Features(), maps.Collect(img.Features())
	if req.ClientSoftwareName == protocol.OwnSoftware { // other clients see Kafka's features only
		features = protocol.NodeFeatures()
		if level := img.OttlaVersion(); level > 0 {
			finalized[protocol.FeatureOttla] = int16(level)
		}
	}
	for _, f := range features {
		if req.Version < 4 && f.Min == 0 {
			// Clients before version 4 reject a minimum of 0 (KAFKA-17011).
			f.Min = 1
		}
		s := kmsg.NewApiVersionsResponseSupportedFeature()
		s.Name, s.MinVersion, s.MaxVersion = f.Name, f.Min, f.Max
		resp.SupportedFeatures = append(resp.SupportedFeatures, s)
	}
	resp.FinalizedFeaturesEpoch = img.Offset
	for _, name := range slices.Sorted(maps.Keys(finalized)) {
		f := kmsg.NewApiVersionsResponseFinalizedFeature()
		f.Name, f.MinVersionLevel, f.MaxVersionLevel = name, finalized[name], finalized[name]
		resp.FinalizedFeatures = append(resp.FinalizedFeatures, f)
	}
	return resp
}

// software matches a valid name or version of a client's software (KIP-511).
var software = regexp.MustCompile(`^[a-zA-Z0-9](?:[a-zA-Z0-9\-.]*[a-zA-Z0-9])?$`)

// validApiVersions reports whether the request is valid. From version 3 on it must name the
// client's software, and from version 5 on it must name both cluster and node or neither. Source:
// ApiVersionsRequest.isValid.
func validApiVersions(req *kmsg.ApiVersionsRequest) bool {
	switch {
	case req.Version >= 5 && (req.ClusterID == nil) != (req.NodeID == -1):
		return false
	case req.Version >= 3:
		return software.MatchString(req.ClientSoftwareName) && software.MatchString(req.ClientSoftwareVersion)
	}
	return true
}
