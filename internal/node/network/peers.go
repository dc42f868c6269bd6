package broker

import (
	"context"
	"fmt"
	"net"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/config"
	"ottla/internal/metadata"
	"ottla/internal/replica"
)

// fetchOptions say how the replicas here follow leaders on other brokers.
func (n *Node) fetchOptions(c *config.Config) replica.FetchOptions {
	return replica.FetchOptions{
		Call:     n.askBroker,
		Fetchers: c.Int("num.replica.fetchers"),
		// In Kafka 0 is as little as possible. In FetchOptions it would be the default.
		MaxBytes:         int32(max(c.Int("replica.fetch.max.bytes"), 1)),
		ResponseMaxBytes: int32(max(c.Int("replica.fetch.response.max.bytes"), 1)),
		MinBytes:         int32(max(c.Int("replica.fetch.min.bytes"), 1)),
		MaxWait:          max(c.Duration("replica.fetch.wait.max.ms"), time.Millisecond),
		Backoff:          max(c.Duration("replica.fetch.backoff.ms"), time.Millisecond),
		BehindCopied:     func() bool { return n.config().Bool("follower.fetch.last.tiered.offset.enable") },
	}
}

// askBroker sends a request to another broker, on the connection for a purpose, and returns its
// answer. It gives up after replica.socket.timeout.ms.
func (n *Node) askBroker(ctx context.Context, broker int32, purpose string, req kmsg.Request) (kmsg.Response, error) {
	other := n.image().Broker(broker)
	if other == nil {
		return nil, fmt.Errorf("broker %d is not registered", broker)
	}
	address, ok := n.interBrokerAddress(other)
	if !ok {
		return nil, fmt.Errorf("broker %d has no listener %s (inter.broker.listener.name): name a listener that all brokers have",
			broker, n.static.InterBrokerListenerName())
	}
	ctx, cancel := context.WithTimeout(ctx, n.static.Duration("replica.socket.timeout.ms"))
	defer cancel()
	return n.nodes.Call(ctx, address, purpose, req)
}

// interBrokerAddress returns host:port where other nodes reach a broker; false if it does not have
// the listener for that.
func (n *Node) interBrokerAddress(other *metadata.Broker) (string, bool) {
	e, ok := other.Endpoint(n.static.InterBrokerListenerName())
	return net.JoinHostPort(e.Host, strconv.Itoa(int(e.Port))), ok
}
