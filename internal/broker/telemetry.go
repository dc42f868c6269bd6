package broker

import (
	"cmp"
	"context"
	"net"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/observe/clientmetrics"
	"ottla/internal/transport"
)

// getTelemetrySubscriptions tells a client which of its metrics to push. As with Apache, neither
// this nor the push needs a right (KIP-714).
func (b *Broker) getTelemetrySubscriptions(ctx context.Context, r *transport.Request) (transport.Response, transport.Pending) {
	return b.Telemetry.GetSubscriptions(telemetryClient(ctx, r), r.Body.(*kmsg.GetTelemetrySubscriptionsRequest)), nil
}

func (b *Broker) pushTelemetry(ctx context.Context, r *transport.Request) (transport.Response, transport.Pending) {
	return b.Telemetry.Push(telemetryClient(ctx, r), r.Body.(*kmsg.PushTelemetryRequest)), nil
}

func telemetryClient(ctx context.Context, r *transport.Request) clientmetrics.Client {
	s := auth.From(ctx)
	name, version := r.Conn.Software()
	_, port, _ := net.SplitHostPort(r.Conn.RemoteAddr().String()) // an address without one has ""
	return clientmetrics.Client{User: s.Principal.Name, ID: s.ClientID, Address: s.Host, Port: port,
		SoftwareName: cmp.Or(name, "unknown"), SoftwareVersion: cmp.Or(version, "unknown")}
}

func isTelemetry(k kmsg.ApiVersionsResponseApiKey) bool {
	return k.ApiKey == int16(kmsg.GetTelemetrySubscriptions) || k.ApiKey == int16(kmsg.PushTelemetry)
}
