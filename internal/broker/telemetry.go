package broker

import (
	"cmp"
	"context"
	"net"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/config"
	"ottla/internal/metadata"
	"ottla/internal/observe/clientmetrics"
	"ottla/internal/transport"
)

// getTelemetrySubscriptions tells a client which of its metrics to push. As with Apache, neither
// this nor the push needs a right (KIP-714).
func (n *Node) getTelemetrySubscriptions(ctx context.Context, r *transport.Request) (transport.Response, transport.Pending) {
	return n.telemetry.GetSubscriptions(telemetryClient(ctx, r), r.Body.(*kmsg.GetTelemetrySubscriptionsRequest)), nil
}

func (n *Node) pushTelemetry(ctx context.Context, r *transport.Request) (transport.Response, transport.Pending) {
	return n.telemetry.Push(telemetryClient(ctx, r), r.Body.(*kmsg.PushTelemetryRequest)), nil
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

// applyClientMetrics puts the subscriptions into effect, if the delta changes any.
func (a *applier) applyClientMetrics(delta *metadata.Delta, img *metadata.Image) {
	changed := false
	for c := range delta.Configs() {
		changed = changed || c.Key.Type == metadata.ClientMetricsConfig
	}
	if !changed {
		return
	}
	var all []config.ClientMetrics
	for _, name := range resourceNames(img, metadata.ClientMetricsConfig) {
		s, err := config.ParseClientMetrics(img.Config(metadata.Resource{Type: metadata.ClientMetricsConfig, Name: name}))
		if err != nil { // Apache's controllers take Java's regular expressions
			a.logger.Warn("a subscription to client metrics is left out; change it with: ottla config set client-metrics", "name", name, "error", err)
			continue
		}
		all = append(all, s)
	}
	a.telemetry.SetSubscriptions(all)
}
