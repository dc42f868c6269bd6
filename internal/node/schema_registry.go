package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/net/netutil"

	"ottla/internal/audit"
	"ottla/internal/auth"
	"ottla/internal/base/loopback"
	"ottla/internal/base/rebinding"
	"ottla/internal/broker/hosting"
	"ottla/internal/capacity"
	"ottla/internal/host/security"
	"ottla/internal/protocol"
	"ottla/internal/schema/budget"
	"ottla/internal/schema/registry"
	"ottla/internal/schema/registry/rest"
	"ottla/internal/schema/registry/state"
	"ottla/internal/schema/validate"
)

// The limits of the schema registry's listener.
const (
	registryConnections    = 1024 // further ones wait to be accepted
	registryHeaderBytes    = 64 << 10
	registryHeaderTimeout  = 5 * time.Second
	registryRequestTimeout = 30 * time.Second // also for an idle connection
)

// SchemaBudget returns the memory for work on schemas, which the console shares with the registry.
func (n *Node) SchemaBudget() budget.Budget { return n.schemaBudget }

// startSchemaRegistry binds the registry's listener. It accepts connections once the broker is in
// service.
func (b *brokerRole) startSchemaRegistry(ctx context.Context) (service, error) {
	const key = "ottla.schema.registry.listener"
	n := b.node
	b.SchemasLog = &hosting.SchemasLog{Cluster: b.cluster(), Replicas: b.Replicas, Topics: b.Topics}
	address := n.view.Static.String(key)
	if address == "" {
		b.Validator = validate.New(nil)
		return service{metrics: []prometheus.Collector{b.Validator}}, nil
	}
	listen := n.options.Listen
	if listen == nil {
		listen = loopback.Listen
	}
	plain, err := listen(ctx, "tcp", address)
	if err != nil {
		return service{}, fmt.Errorf("listen on %s %s (is another registry running?): %w", key, address, err)
	}
	logger, users := n.loggers.Named("registry"), security.NewRegistryUsers(n.consoleUsers, n.certs)
	listener, scheme := users.Secure(netutil.LimitListener(plain, registryConnections))
	b.schemaRegistryURL = scheme + "://" + plain.Addr().String()
	b.Schemas = registry.New(b.SchemasLog, registry.Memory{Stored: n.view.Trackers[capacity.Schemas], Budget: n.schemaBudget}, logger)
	b.Validator = validate.New(b.Schemas)
	register := auth.Write
	if strings.EqualFold(n.view.Static.String("ottla.schema.registry.register.operation"), "Alter") {
		register = auth.Alter
	}
	b.SchemasAPI = rest.New(rest.Options{
		Registry: b.Schemas, Authorize: n.authorizer.Allows, Audit: n.Audit(), RegisterOperation: register, ClusterID: n.view.ClusterID, Release: n.view.Release,
		HasTopic: func(name string) bool { return n.view.Image().TopicByName(name) != nil },
	})
	server := &http.Server{
		Handler: unlessRebound(n.registryNames(address), authenticated(users, n.Audit(), b.SchemasAPI)), MaxHeaderBytes: registryHeaderBytes, ErrorLog: slog.NewLogLogger(logger.Handler(), slog.LevelDebug),
		ReadHeaderTimeout: registryHeaderTimeout, ReadTimeout: registryRequestTimeout, WriteTimeout: registryRequestTimeout,
	}
	return service{
		name: "the schema registry",
		serve: func(ctx context.Context) error {
			n.tasks.start("follow _schemas", b.Schemas.Run)
			return serveHTTP(ctx, server, listener)
		},
		close: func() error {
			_ = listener.Close() // the server has closed it, if it ran
			return nil
		},
		metrics: []prometheus.Collector{b.Schemas, b.Validator},
	}, nil
}

// registryNames returns the host names at which browsers may use a registry that listens on an
// address.
func (n *Node) registryNames(address string) []string {
	names := append([]string{rebinding.HostOf(address)}, n.view.Static.List("ottla.console.hosts")...)
	for _, e := range n.listeners.Advertised(protocol.OnBroker) {
		names = append(names, e.Host)
	}
	return names
}

// unlessRebound refuses the requests that a web page may have sent after DNS rebinding. A GET of
// such a page has no header Origin.
func unlessRebound(names []string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if rebinding.Suspects(names, r) {
			rest.WriteError(w, state.Errorf(state.Forbidden, "This node is not known as %s, and a browser has sent the request. "+
				"Use the node's IP address, or add that name to ottla.console.hosts.", rebinding.HostOf(r.Host)))
			return
		}
		next.ServeHTTP(w, r)
	})
}

// authenticated gives each request the session of its client, or refuses it.
func authenticated(users *security.RegistryUsers, trail audit.Recorder, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		session, err := users.Authenticate(r)
		if err != nil {
			if header := r.Header.Get("Authorization"); header != "" || r.TLS != nil && len(r.TLS.PeerCertificates) > 0 {
				address, _, _ := net.SplitHostPort(r.RemoteAddr) // it has a port
				trail.Record(r.Context(), audit.SignInRefused(audit.Registry, "", address, audit.MethodOf(header), err.Error()))
			}
			w.Header().Set("WWW-Authenticate", `Basic realm="ottla", charset="UTF-8"`)
			rest.WriteError(w, state.Errorf(state.Unauthenticated, "Not authenticated: %v.", err))
			return
		}
		next.ServeHTTP(w, r.WithContext(auth.With(r.Context(), session)))
	})
}

// serveHTTP serves l until ctx ends, which also cancels the requests in progress. It gives those a
// second to respond.
func serveHTTP(ctx context.Context, server *http.Server, l net.Listener) error {
	server.BaseContext = func(net.Listener) context.Context { return ctx }
	failed := make(chan error, 1)
	go func() { failed <- server.Serve(l) }()
	select {
	case err := <-failed:
		return errors.Join(err, server.Close())
	case <-ctx.Done():
	}
	grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	if server.Shutdown(grace) != nil {
		_ = server.Close() // it can only fail to close the listener again
	}
	<-failed
	return nil
}
