package handshake

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol"
)

// IsOttlaController reports whether a response is that of a controller of any release of ottla.
// Apache Kafka's controllers announce a new leader by BeginQuorumEpoch, which ottla's never had.
func IsOttlaController(resp *kmsg.ApiVersionsResponse) bool {
	return HasAPI(resp, kmsg.BrokerHeartbeat.Int16()) && !HasAPI(resp, kmsg.BeginQuorumEpoch.Int16())
}

// OttlaLevels returns the highest level of ottla.version that a node supports, and the finalized
// one as far as the node knows. resp must be the response to [protocol.OwnSoftware].
func OttlaLevels(resp *kmsg.ApiVersionsResponse) (supported, finalized protocol.OttlaVersion) {
	for _, f := range resp.SupportedFeatures {
		if f.Name == protocol.FeatureOttla {
			supported = protocol.OttlaVersion(f.MaxVersion)
		}
	}
	for _, f := range resp.FinalizedFeatures {
		if f.Name == protocol.FeatureOttla {
			finalized = protocol.OttlaVersion(f.MaxVersionLevel)
		}
	}
	return supported, finalized
}
