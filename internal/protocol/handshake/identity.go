// Package handshake reads what a broker says while a connection is set up: whether it is ottla,
// whether it belongs to the expected cluster, and whether it throttles new connections.
//
// Confluent's brokers have APIs of their own under the keys of ottla's private APIs. So a key in an
// ApiVersions response does not say what a request with that key would do. [HasAPI] decides that,
// and [Dialer] holds a franz-go client to it.
package handshake

import (
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol"
)

const firstPrivateKey = protocol.RaftMessageKey

func privateOf(apis []kmsg.ApiVersionsResponseApiKey) []kmsg.ApiVersionsResponseApiKey {
	return slices.DeleteFunc(slices.Clone(apis), func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey < firstPrivateKey })
}

// PrivateAPIs returns the private APIs of this release's broker listeners, ordered by key.
func PrivateAPIs() []kmsg.ApiVersionsResponseApiKey {
	return privateOf(protocol.Advertised(protocol.OnBroker, protocol.OwnSoftware))
}

// HasAPI reports whether a broker has an API, by its response to a client that has named itself
// [protocol.OwnSoftware]. Only a broker of ottla has a private one.
func HasAPI(resp *kmsg.ApiVersionsResponse, key int16) bool {
	listed := slices.ContainsFunc(resp.ApiKeys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == key })
	return listed && (key < firstPrivateKey || isOttla(resp))
}

// isOttla goes by the feature ottla.version. A broker whose controllers run Apache Kafka does not
// list that. It is known by its private APIs: each release only appends to that list, which has
// version 0 of each API and lacks the controllers' keys.
func isOttla(resp *kmsg.ApiVersionsResponse) bool {
	if slices.ContainsFunc(resp.SupportedFeatures, func(f kmsg.ApiVersionsResponseSupportedFeature) bool { return f.Name == protocol.FeatureOttla }) {
		return true
	}
	listed, own := privateOf(resp.ApiKeys), PrivateAPIs()
	n := min(len(listed), len(own))
	return n > 0 && slices.EqualFunc(listed[:n], own[:n], func(a, b kmsg.ApiVersionsResponseApiKey) bool {
		return a.ApiKey == b.ApiKey && a.MaxVersion == 0
	})
}

// ErrForeignController says that a controller has other APIs under ottla's private keys.
var ErrForeignController = errors.New("it is another vendor's controller, which cannot vote with ottla's")

// CheckController asks a controller for its APIs, and returns [ErrForeignController] or the error
// of call. No release of ottla lists a private key on a controller listener. Nor does Apache Kafka,
// which closes the connection on such a key.
func CheckController(ctx context.Context, call Call) error {
	resp, err := call(ctx, kmsg.NewPtrApiVersionsRequest())
	if err == nil && len(privateOf(resp.(*kmsg.ApiVersionsResponse).ApiKeys)) > 0 {
		return ErrForeignController
	}
	return err
}
