package broker

import (
	"time"

	"ottla/internal/auth"
	"ottla/internal/config"
	"ottla/internal/metadata"
)

// Consumers may fetch from a follower in their own rack, which spares the network between racks
// (KIP-392). They begin at the leader. It names the follower, which then serves them up to the high
// watermark that it knows.

// highWatermarkDelay is how long a follower waits at most to hear of a new high watermark, if this
// broker sends consumers to followers. Told at once, it would cost a fetch for each batch. Mostly
// the next records bring it.
const highWatermarkDelay = 10 * time.Millisecond

// IsRackAware reports whether this broker sends consumers to the closest replica.
func IsRackAware(c *config.Config) bool {
	return c.String("replica.selector.class") == config.RackAwareReplicaSelector
}

// nearer returns a function that reports whether a broker is closer to the client than this one: it
// is in the client's rack, in service, and has the client's listener. nearer returns nil if no
// broker is, or if the client is to read here.
func (f *fetching) nearer() func(broker int32) bool {
	rack := f.req.Rack
	if !f.broker.rackAware || f.replica != consumerID || rack == "" || isIn(rack, f.img.Broker(f.broker.view.NodeID)) {
		return nil
	}
	img, listener := f.img, auth.From(f.ctx).Listener
	return func(id int32) bool {
		b := img.Broker(id)
		if !isIn(rack, b) || b.Fenced || b.InControlledShutdown {
			return false
		}
		_, reachable := b.Endpoint(listener)
		return reachable
	}
}

func isIn(rack string, b *metadata.Broker) bool { return b != nil && b.RackName() == rack }
