package localapi

import (
	"maps"
	"regexp"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/errcode"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
)

// APIVersions returns the APIs of a listener and the cluster's features (KIP-584).
// FinalizedFeaturesEpoch is the metadata offset that has these features.
func APIVersions(req *kmsg.ApiVersionsRequest, listener protocol.Listener, img *metadata.Image) *kmsg.ApiVersionsResponse {
	if !ValidAPIVersions(req) {
		return errcode.Response[*kmsg.ApiVersionsResponse](req, kerr.InvalidRequest)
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

// ValidAPIVersions reports whether the request is valid. From version 3 on it must name the
// client's software, and from version 5 on it must name both cluster and node or neither. Source:
// ApiVersionsRequest.isValid.
func ValidAPIVersions(req *kmsg.ApiVersionsRequest) bool {
	switch {
	case req.Version >= 5 && (req.ClusterID == nil) != (req.NodeID == -1):
		return false
	case req.Version >= 3:
		return software.MatchString(req.ClientSoftwareName) && software.MatchString(req.ClientSoftwareVersion)
	}
	return true
}
