package node

import (
	"context"
	"net/http"
	"strings"

	"github.com/prometheus/client_golang/prometheus"

	"ottla/internal/audit"
	"ottla/internal/auth"
	"ottla/internal/base/rebinding"
	"ottla/internal/broker/hosting"
	"ottla/internal/capacity"
	"ottla/internal/protocol"
	"ottla/internal/schema/budget"
	"ottla/internal/schema/registry"
	"ottla/internal/schema/registry/rest"
	"ottla/internal/schema/registry/state"
	"ottla/internal/schema/validate"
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
	listener, err := n.listenHTTP(ctx, key, "schema registry", audit.Registry)
	if err != nil {
		return service{}, err
	}
	logger := n.loggers.Named("registry")
	b.schemaRegistryURL = listener.url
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
	server := newHTTPServer(unlessRebound(n.registryNames(address), authenticated(listener, b.SchemasAPI)), logger)
	return service{
		name: "the schema registry",
		serve: func(ctx context.Context) error {
			n.tasks.start("follow _schemas", b.Schemas.Run)
			return serveHTTP(ctx, server, listener)
		},
		close:   listener.close,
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
func authenticated(l *httpListener, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		session, err := l.authenticate(r)
		if err != nil {
			w.Header().Set("WWW-Authenticate", `Basic realm="ottla", charset="UTF-8"`)
			rest.WriteError(w, state.Errorf(state.Unauthenticated, "Not authenticated: %v.", err))
			return
		}
		next.ServeHTTP(w, r.WithContext(auth.With(r.Context(), session)))
	})
}
