package admin

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol"
	"ottla/internal/protocol/handshake"
)

// APIs are those that a cluster serves, as one of its brokers lists them. Earlier releases of
// Kafka and managed services lack some.
type APIs struct{ maxVersions map[kmsg.Key]int16 }

// APIs asks any broker for its APIs.
func (c *Cluster) APIs(ctx context.Context) (APIs, error) {
	resp, err := APIVersions(ctx, c.client, c.client)
	if err != nil {
		return APIs{}, Failed("list the broker's APIs", err, "", "")
	}
	a := APIs{map[kmsg.Key]int16{}}
	for _, k := range resp.ApiKeys {
		if handshake.HasAPI(resp, k.ApiKey) {
			a.maxVersions[kmsg.Key(k.ApiKey)] = k.MaxVersion
		}
	}
	return a, nil
}

// Has reports whether the cluster serves an API.
func (a APIs) Has(key kmsg.Key) bool {
	_, ok := a.maxVersions[key]
	return ok
}

// Lists reports whether ListConfigResources lists a type of resource. Its version 0, of Kafka 3.7
// to 4.0, lists client metrics subscriptions whatever it is asked for.
func (a APIs) Lists(kind kmsg.ConfigResourceType) bool {
	return a.Has(kmsg.ListConfigResources) && (kind == kmsg.ConfigResourceTypeClientMetrics || a.maxVersions[kmsg.ListConfigResources] > 0)
}

// IsOttla reports whether the broker runs ottla. The client needs [ClientOptions].
func (a APIs) IsOttla() bool { return a.Has(protocol.DescribeHealthKey) }
