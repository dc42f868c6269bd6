package node

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"ottla/internal/audit"
	"ottla/internal/auth"
	"ottla/internal/broker/ingest"
	"ottla/internal/capacity"
	"ottla/internal/transport"
)

// startIngest binds the listener for records by HTTP. It accepts connections once the broker is in
// service.
func (b *brokerRole) startIngest(ctx context.Context) (service, error) {
	const key = "ottla.http.produce.listener"
	n, c := b.node, b.node.view.Static
	if c.String(key) == "" {
		return service{}, nil
	}
	listener, err := n.listenHTTP(ctx, key, "HTTP proxy", audit.HTTPProduce)
	if err != nil {
		return service{}, err
	}
	b.ingestURL = listener.url
	handler := ingest.New(ingest.Options{
		View: n.view, Authenticate: listener.authenticate, NewProducerID: b.ProducerIDs.Next,
		MayWrite: func(ctx context.Context, topic string) bool { return n.authorizer.AllowsTopic(ctx, auth.Write, topic) },
		CallHere: n.listeners.Server.Call, CallBroker: n.peers.CallBroker,
		// A request may overdraw the budget, and takes up to five times its body.
		MaxBytes: min(c.Int("socket.request.max.bytes"), int(n.view.MemoryLimit()/16)),
		// A budget of its own, so that slow senders of bodies hold up no Kafka client.
		Memory: transport.NewBudget(capacity.Requests.Limit(c, n.view.MemoryLimit()) / 4),
	})
	server := newHTTPServer(handler, n.logger)
	// A body has to arrive while the handler can still retry. Load balancers keep an idle
	// connection for a minute, and fail a request if the server closes it first.
	server.ReadTimeout, server.IdleTimeout = ingest.Timeout, 2*time.Minute
	return service{
		name: "take records by HTTP", serve: func(ctx context.Context) error { return serveHTTP(ctx, server, listener) },
		close: listener.close, metrics: []prometheus.Collector{handler.Metrics()},
	}, nil
}

// HTTPProduceURL returns the URL at which this node takes records, or "" if it takes none. It must
// be called after Start.
func (n *Node) HTTPProduceURL() string {
	if n.broker == nil {
		return ""
	}
	return n.broker.ingestURL
}
