package broker

import (
	"context"
	"crypto/tls"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/auth/certs"
	"ottla/internal/metadata"
	"ottla/internal/observe/health"
	"ottla/internal/transport"
)

// certificates are those of the listeners with TLS, by the listener's name: of this node's own, and
// of those at which it connects to other nodes. There they are what it shows as a client.
type certificates map[string]*certs.Keeper // the map never changes after openCertificates

// openCertificates loads the certificates that the node cannot start without.
func (s *start) openCertificates(context.Context) error {
	for _, l := range s.static.TLSListeners() {
		keeper, err := certs.Keep(s.static.TLS(l.Name), l.Own, l.AmongNodes)
		if err != nil {
			return fmt.Errorf("TLS of listener %s: %w", l.Name, err)
		}
		for _, warning := range keeper.Store().Warnings() {
			s.logger.Warn("TLS", "listener", l.Name, "warning", warning)
		}
		s.certs[l.Name] = keeper
	}
	if len(s.certs) > 0 {
		s.goes("look after the certificates", s.watchCertificates)
	}
	return nil
}

// dialTo returns the function that connects to a listener of other nodes. Its connections are ready
// for requests.
func (n *Node) dialTo(listener string) transport.DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		keeper := n.certs[listener]
		if keeper == nil {
			return n.dial(ctx, network, address)
		}
		ctx, cancel := context.WithTimeout(ctx, n.static.Duration("socket.connection.setup.timeout.ms"))
		defer cancel()
		conn, err := n.dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return keeper.Store().Connect(ctx, conn, address)
	}
}

// Dial connects to a broker as brokers connect to one another.
func (n *Node) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	return n.dialTo(n.static.InterBrokerListenerName())(ctx, network, address)
}

// Certificates returns those in force at this node's listeners, in their order, for the console.
func (n *Node) Certificates() (all []tls.Certificate) {
	for _, l := range n.static.Listeners() {
		if keeper := n.certs[l.Name]; keeper != nil {
			all = append(all, keeper.Store().Certificates()...)
		}
	}
	return all
}

// watchCertificates replaces certificates whose files or settings have changed, and says when one
// will soon be out of date, until ctx ends.
func (n *Node) watchCertificates(ctx context.Context) error {
	failed, warned := map[string]string{}, map[string]time.Time{}
	tick := time.NewTicker(lookInterval)
	defer tick.Stop()
	for {
		for _, name := range slices.Sorted(maps.Keys(n.certs)) {
			keeper := n.certs[name]
			replaced, err := keeper.Look()
			expires := keeper.Store().Expires()
			switch {
			case err != nil && err.Error() != failed[name]:
				failed[name] = err.Error()
				n.logger.Error("the new certificates of a listener cannot be used; the old ones stay in force", "listener", name, "error", err, "expires", expires)
			case err == nil:
				delete(failed, name)
			}
			if replaced {
				delete(warned, name)
				n.logger.Info("new certificates are in force", "listener", name, "expires", expires)
			}
			if left := time.Until(expires); !expires.IsZero() && left < health.CertExpirySoon && time.Since(warned[name]) > 24*time.Hour {
				warned[name] = time.Now()
				n.logger.Warn("a certificate is soon out of date: replace the file, ottla takes the new one by itself", "listener", name, "expires", expires)
			}
		}
		select {
		case <-tick.C:
		case <-n.newSettings:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// setCertificates has the certificates follow dynamic settings. It reads no file itself.
func (n *Node) setCertificates() {
	for name, keeper := range n.certs {
		keeper.Want(n.config().TLS(name))
	}
	select {
	case n.newSettings <- struct{}{}:
	default: // they will be looked at in any case
	}
}

// certificateHealth returns how long the certificates are still good for.
func (n *Node) certificateHealth(now time.Time) (out []health.Certificate) {
	for _, name := range slices.Sorted(maps.Keys(n.certs)) {
		keeper := n.certs[name]
		if expires := keeper.Store().Expires(); !expires.IsZero() {
			out = append(out, health.Certificate{Listener: name, Left: expires.Sub(now), Failure: keeper.Failure()})
		}
	}
	return out
}

// checkCertificates returns an error if a change of this node's own settings brings certificates
// that cannot be used. Only the node itself can read their files. It reads none for a client that
// may not change settings: the controller refuses that one.
func (n *Node) checkCertificates(ctx context.Context, r *kmsg.IncrementalAlterConfigsRequestResource) error {
	resource := metadata.BrokerResource(n.nodeID)
	if metadata.ResourceType(r.ResourceType) != resource.Type || r.ResourceName != resource.Name || len(n.certs) == 0 {
		return nil
	}
	if !n.authorizeCluster(ctx, auth.AlterConfigs) {
		return nil
	}
	img, own := n.image(), map[string]string{}
	maps.Copy(own, img.Config(resource))
	for _, c := range r.Configs {
		if c.Op == kmsg.IncrementalAlterConfigOpSet && c.Value != nil {
			own[c.Name] = *c.Value
		} else {
			delete(own, c.Name)
		}
	}
	next := n.static.WithDynamic(own, img.Config(metadata.ClusterDefaults))
	for name, keeper := range n.certs {
		ofListener := func(c kmsg.IncrementalAlterConfigsRequestResourceConfig) bool {
			return strings.HasPrefix(c.Name, "listener.name."+strings.ToLower(name)+".ssl.")
		}
		if !slices.ContainsFunc(r.Configs, ofListener) {
			continue
		}
		if _, err := keeper.Try(next.TLS(name)); err != nil {
			return refusal(kerr.InvalidRequest, "listener %s: %s", name, err)
		}
	}
	return nil
}
