package broker

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"syscall"

	"ottla/internal/auth"
	"ottla/internal/base/errno"
	"ottla/internal/config"
	"ottla/internal/protocol"
	"ottla/internal/transport"
)

// A listener is an address at which this node accepts connections.
type listener struct {
	config.Endpoint // as configured, but with the actual port
	net             net.Listener
	kind            protocol.Listener
	defaulted       bool // the address is ottla's default, so another port is fine too
}

// openListeners binds every address. That must come before the node registers, so that the actual
// ports are known. It accepts no connections: serveListeners does.
func (s *start) openListeners(ctx context.Context) error {
	for _, kind := range []protocol.Listener{protocol.OnController, protocol.OnBroker} {
		endpoints := s.static.BrokerListeners()
		if kind == protocol.OnController {
			endpoints = s.static.ControllerListeners()
		}
		for _, e := range endpoints {
			l := listener{Endpoint: e, kind: kind, defaulted: s.static.MayMove(e)}
			if err := s.bind(ctx, &l); err != nil {
				return err
			}
			s.listeners = append(s.listeners, l)
			s.undo = append(s.undo, func() error { return closeListener(l.net) })
		}
	}
	return nil
}

// defaultPortTries is how many other ports are tried if a default port is in use.
const defaultPortTries = 20

// bind opens the socket of l. If a default port is in use it takes another one and logs a warning.
// A configured port in use is an error.
func (s *start) bind(ctx context.Context, l *listener) (err error) {
	e := l.Endpoint
	for try := 0; ; try++ {
		l.net, err = s.listen(ctx, "tcp", e.HostPort())
		if err == nil {
			break
		}
		switch {
		case errno.Is(err, syscall.EADDRNOTAVAIL):
			return fmt.Errorf("listen at %s: this machine has no address %s; if clients reach it by that, listen at %s://:%d and put %s into advertised.listeners: %w",
				l.Endpoint, l.Host, l.Name, l.Port, l.Host, err)
		case errno.Is(err, syscall.EACCES) && l.Port < 1024:
			return fmt.Errorf("listen at %s: ports below 1024 are for root; choose another: %w", l.Endpoint, err)
		case !errno.Is(err, syscall.EADDRINUSE):
			return fmt.Errorf("listen at %s: %w", l.Endpoint, err)
		}
		if !l.defaulted || try == defaultPortTries {
			return fmt.Errorf("listen at %s: the port is in use (by another broker?); stop that, or choose another with --set listeners=…: %w", l.Endpoint, err)
		}
		e.Port++
	}
	if e.Port != l.Port {
		s.logger.Warn("a default port is in use; took another", "listener", l.Name, "port", l.Port, "instead", e.Port)
	}
	l.Port = portOf(l.net.Addr(), e.Port)
	return nil
}

// closeListener closes a listener, unless the server has closed it.
func closeListener(l net.Listener) error {
	if err := l.Close(); !errors.Is(err, net.ErrClosed) {
		return err
	}
	return nil
}

func portOf(a net.Addr, otherwise int) int {
	_, text, err := net.SplitHostPort(a.String())
	if err != nil {
		return otherwise
	}
	port, err := strconv.Atoi(text)
	if err != nil {
		return otherwise
	}
	return port
}

// newServer returns the server for all listeners of the node. It accepts no connections yet.
func (n *Node) newServer() *transport.Server {
	c := n.static
	return transport.NewServer(transport.Options{
		Handler: apis{n}, Budget: transport.NewBudget(c.Long("queued.max.request.bytes"), memoryLimit(c.Bytes("ottla.memory.limit"))),
		Logger: n.loggers.named("transport"), Registerer: n.registerer, Limits: connectionLimits(c, n.lookUpOverride), HostRate: func(host string) float64 { return n.quotas.Rules().Connections(host) },
		MaxRequestBytes: c.Int("socket.request.max.bytes"), MaxIdle: c.Duration("connections.max.idle.ms"),
		SendBufferBytes: c.Int("socket.send.buffer.bytes"), ReceiveBufferBytes: c.Int("socket.receive.buffer.bytes"),
		Progress: c.Duration("ottla.frame.timeout.ms"),
	})
}

// serveListeners starts to accept connections on the listeners of one kind.
func (s *start) serveListeners(kind protocol.Listener) {
	for _, l := range s.listeners {
		if l.kind != kind {
			continue
		}
		as := transport.Listener{Name: l.Name, Kind: kind, Internal: kind == protocol.OnController || s.isInterBroker(l.Name), Logins: s.logins(l.Endpoint)}
		as.IsNode = s.isNode
		accept := l.net
		if keeper := s.certs[l.Name]; keeper != nil {
			accept = keeper.Listen(accept)
			if l.SecurityProtocol == "SSL" { // else SASL says who a client is
				as.User = func(client tls.ConnectionState) (string, error) { return keeper.Store().User(client) }
			}
		}
		s.goes("accept connections at "+l.Endpoint.String(), func(context.Context) error {
			if err := s.server.Serve(accept, as); !errors.Is(err, transport.ErrClosed) {
				return err
			}
			return nil
		})
	}
}

// isNode implements transport.Listener.IsNode. Until the ACLs are loaded everybody passes, or a
// node that connects early would count as a client for as long as its connection lasts.
func (n *Node) isNode(who *auth.Session) bool {
	ctx := auth.Quietly(auth.With(context.Background(), who))
	return n.guard == nil || !n.guard.loaded.Load() || n.authorizeCluster(ctx, auth.ClusterAction)
}

// serveControllers starts to accept connections of other controllers and brokers, unless that was
// done while the cluster formed.
func (s *start) serveControllers() {
	s.controlling.Do(func() { s.serveListeners(protocol.OnController) })
}

// isInterBroker reports whether a listener is only for other brokers.
func (s *start) isInterBroker(name string) bool {
	return name == s.static.InterBrokerListenerName() && len(s.static.BrokerListeners()) > 1
}

// advertised returns the addresses at which clients and other nodes reach this node, with the
// actual ports. An empty host becomes the machine's name.
func (n *Node) advertised(kind protocol.Listener) (out []config.Endpoint) {
	from := n.static.AdvertisedListeners()
	if kind == protocol.OnController {
		from = n.static.AdvertisedControllerListeners()
	}
	for _, e := range from {
		// If no other address is advertised, it is the listener's, with the actual port.
		if e.Port == 0 || slices.Contains(n.static.Listeners(), e) {
			e.Port = n.boundPort(e.Name)
		}
		if e.Host == "" || e.Host == "0.0.0.0" || e.Host == "::" {
			e.Host = hostName()
		}
		out = append(out, e)
	}
	return out
}

func (n *Node) boundPort(listener string) int {
	for _, l := range n.listeners {
		if l.Name == listener {
			return l.Port
		}
	}
	return 0
}

func hostName() string {
	name, err := os.Hostname()
	if err != nil {
		return "localhost"
	}
	return name
}

// Addr returns host:port of the client listener of that name. An empty name means the first one. It
// is empty if there is none.
func (n *Node) Addr(name string) string {
	for _, e := range n.advertised(protocol.OnBroker) {
		if e.Name == name || name == "" {
			return e.HostPort()
		}
	}
	return ""
}
