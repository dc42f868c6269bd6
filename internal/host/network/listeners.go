// Package network has a node's connections: [Listeners] accept those of clients and other nodes,
// and [Peers] makes those to other nodes. Both apply the TLS and SASL settings of their listeners.
package network

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"ottla/internal/base/errno"
	"ottla/internal/base/loopback"
	"ottla/internal/capacity"
	"ottla/internal/config"
	"ottla/internal/host/logging"
	"ottla/internal/host/security"
	"ottla/internal/host/view"
	"ottla/internal/protocol"
	"ottla/internal/quota"
	"ottla/internal/transport"
)

// Options say how a node listens and dials.
type Options struct {
	View          *view.View
	Certificates  *security.Certificates
	Authenticator *security.Authenticator
	// Listen and Dial are the network; nil for the machine's own.
	Listen func(ctx context.Context, network, address string) (net.Listener, error)
	Dial   transport.DialFunc
}

// ListenerOptions say what a node does with the connections that it accepts.
type ListenerOptions struct {
	Options
	Handler    transport.Handler
	Authorizer *security.Authorizer
	Quotas     *quota.Meters
	Registerer prometheus.Registerer // may be nil
	Loggers    *logging.Loggers
}

// Listeners are the addresses at which a node accepts connections, and the server of them all.
type Listeners struct {
	Server *transport.Server

	o       ListenerOptions
	view    *view.View
	logger  *slog.Logger
	bound   []listener        // never changes after Bind
	serving protocol.Listener // the kinds that Serve was called for
}

// NewListeners returns the listeners of a node. They have no sockets yet.
func NewListeners(o ListenerOptions) *Listeners {
	if o.Listen == nil {
		o.Listen = loopback.Listen
	}
	s, c := &Listeners{o: o, view: o.View, logger: o.Loggers.Named("broker")}, o.View.Static
	s.Server = transport.NewServer(transport.Options{
		Handler: o.Handler, Budget: transport.NewBudget(capacity.Requests.Limit(c, o.View.MemoryLimit())),
		Logger: o.Loggers.Named("transport"), Registerer: o.Registerer, Limits: connectionLimits(c, s.lookUpOverride),
		HostRate:        func(host string) float64 { return o.Quotas.Rules().Connections(host) },
		MaxRequestBytes: c.Int("socket.request.max.bytes"), MaxIdle: c.Duration("connections.max.idle.ms"),
		SendBufferBytes: c.Int("socket.send.buffer.bytes"), ReceiveBufferBytes: c.Int("socket.receive.buffer.bytes"),
		FarRoundTrip: farRoundTrip(c), Progress: c.Duration("ottla.frame.timeout.ms"), FrameProgress: frameProgress(c),
	})
	return s
}

// frameProgress returns the timeout of a partly received request, or 0 if the user has chosen none.
// Clients pause in the middle of a request, and give way anyhow if others wait for its memory.
func frameProgress(c *config.Config) time.Duration {
	if !c.IsSet("ottla.frame.timeout.ms") {
		return 0
	}
	return c.Duration("ottla.frame.timeout.ms")
}

// farRoundTrip returns the round trip from which the system sizes a socket's buffers, or 0 if the
// user has chosen a size. The defaults are the fastest between neighbours. But they carry 100 MB/s
// at 2 ms, and 2 MB/s at 100 ms, with which a follower in another region falls out of the ISR.
func farRoundTrip(c *config.Config) time.Duration {
	if c.IsSet("socket.send.buffer.bytes") || c.IsSet("socket.receive.buffer.bytes") {
		return 0
	}
	return 2 * time.Millisecond
}

// Configure applies the connection limits of a new configuration.
func (s *Listeners) Configure(c *config.Config) {
	s.Server.SetLimits(connectionLimits(c, s.lookUpOverride))
}

// A listener is an address at which this node accepts connections.
type listener struct {
	config.Endpoint // as configured, but with the actual port
	net             net.Listener
	kind            protocol.Listener
	defaulted       bool // the address is ottla's default, so another port is fine too
}

// Bind binds every address. That must come before the node registers, so that the actual
// ports are known. It accepts no connections: Serve does. Close must follow, also after an error.
func (s *Listeners) Bind(ctx context.Context) error {
	for _, kind := range []protocol.Listener{protocol.OnController, protocol.OnBroker} {
		endpoints := s.view.Static.BrokerListeners()
		if kind == protocol.OnController {
			endpoints = s.view.Static.ControllerListeners()
		}
		for _, e := range endpoints {
			l := listener{Endpoint: e, kind: kind, defaulted: s.view.Static.MayMove(e)}
			if err := s.bind(ctx, &l); err != nil {
				return err
			}
			s.bound = append(s.bound, l)
		}
	}
	return nil
}

// defaultPortTries is how many other ports are tried if a default port is in use.
const defaultPortTries = 20

// bind opens the socket of l. If a default port is in use it takes another one and logs a warning.
// A configured port in use is an error.
func (s *Listeners) bind(ctx context.Context, l *listener) (err error) {
	e := l.Endpoint
	for try := 0; ; try++ {
		address := e.HostPort()
		if l.defaulted && l.kind == protocol.OnBroker { // clients are told to use localhost:9092
			address = loopback.Both(address)
		}
		l.net, err = s.o.Listen(ctx, "tcp", address)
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
		s.logger.Warn("a default port is in use; listening on another", "listener", l.Name, "port", l.Port, "instead", e.Port)
	}
	l.Port = portOf(l.net.Addr(), e.Port)
	return nil
}

// Close closes the sockets that the server has not closed.
func (s *Listeners) Close() error {
	var errs []error
	for _, l := range s.bound {
		if err := l.net.Close(); !errors.Is(err, net.ErrClosed) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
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

// Serve starts to accept connections on the listeners of one kind. It passes a task for each to
// start; they end when the server is closed. A second call for a kind does nothing.
func (s *Listeners) Serve(kind protocol.Listener, start func(what string, task func(context.Context) error)) {
	if s.serving&kind != 0 {
		return
	}
	s.serving |= kind
	for _, l := range s.bound {
		if l.kind != kind {
			continue
		}
		as := transport.Listener{Name: l.Name, Kind: kind, Internal: kind == protocol.OnController || s.isInterBroker(l.Name), Logins: s.o.Authenticator.Logins(l.Endpoint)}
		as.IsNode = s.o.Authorizer.IsNode
		if keeper := s.o.Certificates.Keeper(l.Name); keeper != nil {
			as.Secure, as.Untrusted = keeper.Listen, keeper.Untrusted
			if l.SecurityProtocol == "SSL" { // else SASL says who a client is
				as.User = func(client tls.ConnectionState) (string, error) { return keeper.Store().User(client) }
			}
		}
		start("accept connections at "+l.Endpoint.String(), func(context.Context) error {
			if err := s.Server.Serve(l.net, as); !errors.Is(err, transport.ErrClosed) {
				return err
			}
			return nil
		})
	}
}

// isInterBroker reports whether a listener is only for other brokers.
func (s *Listeners) isInterBroker(name string) bool {
	return name == s.view.Static.InterBrokerListenerName() && len(s.view.Static.BrokerListeners()) > 1
}

// Advertised returns the addresses at which clients and other nodes reach this node, with the
// actual ports. An empty host becomes the machine's name.
func (s *Listeners) Advertised(kind protocol.Listener) (out []config.Endpoint) {
	from := s.view.Static.AdvertisedListeners()
	if kind == protocol.OnController {
		from = s.view.Static.AdvertisedControllerListeners()
	}
	for _, e := range from {
		// If no other address is advertised, it is the listener's, with the actual port.
		if e.Port == 0 || slices.Contains(s.view.Static.Listeners(), e) {
			e.Port = s.boundPort(e.Name)
		}
		if e.Host == "" || e.Host == "0.0.0.0" || e.Host == "::" {
			e.Host = hostName()
		}
		out = append(out, e)
	}
	return out
}

func (s *Listeners) boundPort(listener string) int {
	for _, l := range s.bound {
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
func (s *Listeners) Addr(name string) string {
	for _, e := range s.Advertised(protocol.OnBroker) {
		if e.Name == name || name == "" {
			return e.HostPort()
		}
	}
	return ""
}
