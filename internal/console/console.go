// Package console is a node's HTTP side: metrics, health, and pages for people. The root package
// starts it before the broker, which it then knows as a [Node]. It changes nothing in the node and
// reads no disk. So it answers while the broker is still starting, and when a disk hangs. What it
// shows of the cluster, and what it changes there, it asks for as a client does, within the rights
// of the visitor; see visitor.go and package pages.
//
// Paths, at the address ottla.console.listener:
//
//   - /metrics is for Prometheus. /metrics/partitions has what is known of each partition, and
//     /metrics/kafka has all that under the names of Apache Kafka; see kafka.go.
//   - /livez is 503 if a restart would help. A broken disk or a lost quorum does not make it so.
//   - /readyz is 503 if the node should get no new clients, and a rolling update should wait for
//     it. Its body lists every problem that the node knows of, also with 200.
//   - /api/v1/spare is what the machine can give to others, as JSON; see [sysinfo.Spare].
//   - /api/v1/autoscale, and the API external.metrics.k8s.io, say how many brokers there should be.
//   - /api/v1/… is what the pages show, as JSON, with the names that the command line prints with
//     -o json; see api.go.
//   - /debug/log has the last warnings and errors of the node's log, and /debug/pprof/… profiles of
//     its process; see debug.go.
//   - POST /api/v1/… changes the cluster; see changes.go. Only …/read does not; see records.go.
//   - /iceberg/v1/… is the read-only REST catalog of the tables; see catalog.go.
//   - /sign-in and /sign-out begin and end the session of a browser; see sign_in.go.
//   - / and the addresses in files.go are pages for people.
//
// ottla.console.tls.listener has the same paths by HTTPS, which Kubernetes insists on.
package console

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/sasl"

	"ottla/internal/audit"
	"ottla/internal/base/errno"
	"ottla/internal/base/loopback"
	"ottla/internal/base/rebinding"
	"ottla/internal/base/sysinfo"
	"ottla/internal/console/pages"
	"ottla/internal/console/sso"
	"ottla/internal/observe/health"
	"ottla/internal/schema/budget"
)

// A Node is the broker or controller that the console belongs to. Each request calls its methods,
// so many goroutines do at a time. They must not block.
type Node interface {
	// Problems lists what is wrong, the worst first.
	Problems() []health.Problem
	// Live says why the node should be restarted, or nil.
	Live() error
	// State is what the broker is doing, by Kafka's names of BrokerState in lower case, such as
	// running; see brokerStates.
	State() string
	// DesiredBrokers is how many brokers an autoscaler should keep; 0 if that is not known yet.
	DesiredBrokers() int
}

// Info describes a node. It does not change while the node runs.
type Info struct {
	Version  string // of ottla
	Revision string // of its source, empty if not known
	NodeID   int32
	Rack     string   // broker.rack, empty if not set
	Roles    []string // broker, controller
}

// Options configure a Server. All fields are required but those that may be empty.
type Options struct {
	Node     Node
	Info     Info
	Registry *prometheus.Registry // served, and given the collectors of the process and the node
	// Partitions has the metrics of each partition, which are too many for most.
	Partitions prometheus.Gatherer
	Logger     *slog.Logger
	// Audit gets the sign-ins, and the changes that no broker records. It may be nil.
	Audit audit.Recorder
	// Cluster returns host:port of a broker that the console asks about the cluster, or an empty
	// text while there is none. It is nil for a console without pages.
	Cluster func() string
	// SchemaRegistry is the URL of the schema registry to use; empty for the cluster's own.
	SchemaRegistry string
	// SchemaBudget is the node's memory for work on schemas.
	SchemaBudget budget.Budget
	// TableCatalog serves the Iceberg catalog to the session in a request's context. It may be nil.
	TableCatalog http.HandlerFunc
	// Dial connects to brokers, TLS included; nil for net.Dialer.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Hosts are the names of this machine by which a browser may open the pages, beside localhost
	// and addresses in numbers.
	Hosts []string
	// Closed reports whether the cluster asks for a login now; nil if it never does.
	Closed func() bool
	// Users checks who logs in while the cluster is closed.
	Users Users
	// SSO is the identity provider by which users sign in; nil if there is none.
	SSO *sso.Provider
	// Proxy describes the reverse proxies in front of the console, if there are any.
	Proxy Proxy
	// ClusterName tells the cluster from others on each page. It may be empty.
	ClusterName string
	// Certificates returns those that HTTPS may show. It may be nil, or return none.
	Certificates func() []tls.Certificate
	// Login is how the pages log in to brokers; nil if that is not asked for.
	Login sasl.Mechanism
	// ReadOnly has the console refuse all changes.
	ReadOnly bool
}

func (o Options) closed() bool { return o.Closed != nil && o.Closed() }

const (
	// Limits on clients. These are scrapers and people, so they are few and quick.
	headerTimeout  = 5 * time.Second
	requestTimeout = 30 * time.Second
	idleTimeout    = 2 * time.Minute
	// A client that continues a tail by GET says how far it was in each partition. So much is
	// enough for 60,000 of them.
	maxHeaderBytes = 1 << 20
	// closeTimeout is how long Close waits for answers under way.
	closeTimeout = time.Second
)

// Listen listens on address, which is host:port. If the port is in use, that is an error for an
// address that was configured. For the default address, Listen logs a warning and returns nil and
// nil, so that a second node can start on the same machine.
func Listen(address string, isDefault bool, logger *slog.Logger) (net.Listener, error) {
	bind := address
	if isDefault {
		bind = loopback.Both(address)
	}
	l, err := loopback.Listen(context.Background(), "tcp", bind)
	switch {
	case err == nil:
		return l, nil
	case isDefault && errno.Is(err, syscall.EADDRINUSE):
		logger.Warn("no metrics, health and console: the default port is in use; set ottla.console.listener", "address", address)
		return nil, nil
	case errno.Is(err, syscall.EADDRINUSE):
		return nil, fmt.Errorf("ottla.console.listener %s: the port is in use (by another node?); choose another, or an empty value to do without metrics, health and console: %w", address, err)
	default:
		return nil, fmt.Errorf("listen on ottla.console.listener %s: %w", address, err)
	}
}

// A Server answers HTTP requests until Close. Before Open it says that the node is starting.
type Server struct {
	http    http.Server
	handler atomic.Pointer[http.Handler]
	address net.Addr
	logger  *slog.Logger
	served  sync.WaitGroup

	connected, large crowd // all connections, and those with a large request; see connections.go

	options atomic.Pointer[Options] // nil before Open

	recent    recent        // of the log
	profiling chan struct{} // full while a profile is made

	machine sysinfo.Watch
	cluster *pages.Source   // nil before Open, and if there is none to ask
	ctx     context.Context // ends with Close
	cancel  context.CancelFunc
	wait    sync.WaitGroup // for what ends with ctx
}

// Start serves l, which it takes over. closed says that the cluster may turn out to ask for a
// login.
func Start(l net.Listener, closed bool, logger *slog.Logger) *Server {
	s := &Server{address: l.Addr(), logger: logger, profiling: make(chan struct{}, 1)}
	s.ctx, s.cancel = context.WithCancel(context.Background())
	s.answer(s.starting(closed))
	s.http = http.Server{
		BaseContext:       func(net.Listener) context.Context { return s.ctx },
		Handler:           http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { (*s.handler.Load()).ServeHTTP(w, r) }),
		ReadHeaderTimeout: headerTimeout, ReadTimeout: requestTimeout, WriteTimeout: requestTimeout, IdleTimeout: idleTimeout,
		MaxHeaderBytes: maxHeaderBytes,
		ConnContext:    withConnection,
		ConnState:      s.trackConnection,
		ErrorLog:       slog.NewLogLogger(logger.Handler(), slog.LevelDebug),
	}
	s.serve(doorway{l, s})
	return s
}

// ServeTLS serves a second address, host:port, by HTTPS, and returns its URL. A client gets the
// first of Options.Certificates that fits the name it asks for, or else the first. While there are
// none it gets a self-signed one.
func (s *Server) ServeTLS(address string) (url string, err error) {
	certificate, err := selfSigned()
	if err != nil {
		return "", fmt.Errorf("create a certificate for ottla.console.tls.listener: %w", err)
	}
	current := func(*tls.ClientHelloInfo) (*tls.Config, error) {
		config := &tls.Config{Certificates: []tls.Certificate{certificate}}
		if o := s.options.Load(); o != nil {
			o.configureTLS(config)
		}
		return config, nil
	}
	l, err := loopback.Listen(context.Background(), "tcp", address)
	if err != nil {
		return "", fmt.Errorf("listen on ottla.console.tls.listener: %w", err)
	}
	s.serve(tls.NewListener(doorway{l, s}, &tls.Config{GetConfigForClient: current}))
	return "https://" + l.Addr().String(), nil
}

// configureTLS sets the node's certificates, and asks for the client's. That is verified with each
// request and not in the handshake: Kubernetes presents one of its own at the paths that are open.
func (o Options) configureTLS(config *tls.Config) {
	if o.Certificates != nil {
		if own := o.Certificates(); len(own) > 0 {
			config.Certificates = own
		}
	}
	if o.closed() {
		if pool, asks := o.Users.ClientCAs(); asks {
			config.ClientAuth, config.ClientCAs = tls.RequestClientCert, pool
		}
	}
}

func (s *Server) serve(l net.Listener) {
	s.served.Go(func() {
		if err := s.http.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			s.logger.Error("the console has stopped", "address", l.Addr().String(), "error", err)
		}
	})
}

// Open registers the metrics of the process and of the node, and answers for the node from now on.
// It fails if the registry has such metrics already.
func (s *Server) Open(o Options) error {
	if err := register(o.Registry, o.Node, o.Info, &s.machine); err != nil {
		return fmt.Errorf("register the metrics of the process: %w", err)
	}
	s.wait.Go(func() { watchMachine(s.ctx, &s.machine) })
	if o.Cluster != nil {
		cluster, err := pages.Open(o.Cluster, o.Dial, o.Login, o.SchemaRegistry, pages.Served{Version: o.Info.Version, NodeID: o.Info.NodeID})
		if err != nil {
			return err
		}
		cluster.SetSchemaBudget(o.SchemaBudget)
		s.cluster = cluster
		s.wait.Go(func() { cluster.Watch(s.ctx) })
	}
	if o.SSO != nil {
		s.wait.Go(func() { o.SSO.Sessions.Share(s.ctx, o.Logger) })
	}
	s.options.Store(&o)
	s.answer(s.opened(o))
	return nil
}

func (s *Server) answer(h http.Handler) { s.handler.Store(&h) }

// starting answers while the node opens its log directories, or waits for the other controllers of
// a new cluster. No password can be checked yet, so a closed cluster has no /debug.
func (s *Server) starting(closed bool) http.Handler {
	mux := http.NewServeMux()
	if !closed {
		s.debug(mux, nil)
	}
	mux.Handle("GET /livez", plain(func(*http.Request) (string, error) { return "", nil }))
	mux.Handle("GET /", plain(func(*http.Request) (string, error) {
		return "", errors.New("the node is starting; its log says what it waits for")
	}))
	return secure(mux)
}

// URL returns the address of the console, such as http://127.0.0.1:9644.
func (s *Server) URL() string { return "http://" + s.address.String() }

// Close ends the server. It waits a second for requests in progress, and then cuts them off.
func (s *Server) Close() error {
	s.cancel()
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	err := s.http.Shutdown(ctx)
	if errors.Is(err, context.DeadlineExceeded) {
		err = s.http.Close()
	}
	s.served.Wait()
	s.wait.Wait()
	if s.cluster != nil {
		s.cluster.Close()
	}
	return err
}

// opened answers for a node that is open.
func (s *Server) opened(o Options) http.Handler {
	mux := http.NewServeMux()
	o.Hosts = slices.Concat(o.Hosts, o.Proxy.Hosts)
	g := &gate{closed: o.closed, users: o.Users, sso: o.SSO, hosts: o.Hosts, clusterName: o.ClusterName, logger: o.Logger, audit: o.Audit}
	g.handleSignIn(mux)
	s.debug(mux, o.Hosts)
	for path, from := range map[string]prometheus.Gatherer{
		"/metrics":            o.Registry,
		"/metrics/partitions": o.Partitions,
		"/metrics/kafka":      kafkaNames{prometheus.Gatherers{o.Registry, o.Partitions}, new(requestTimes)},
	} {
		mux.Handle("GET "+path, unlessRebound(o.Hosts, scrape(from, o.Logger)))
	}
	withholds := func(r *http.Request) bool { return o.closed() || rebinding.Suspects(o.Hosts, r) }
	mux.Handle("GET /livez", plain(func(r *http.Request) (string, error) {
		err := o.Node.Live()
		if err != nil && withholds(r) {
			return withheld, err
		}
		return "", err
	}))
	mux.Handle("GET /readyz", plain(func(r *http.Request) (string, error) {
		problems := o.Node.Problems()
		if withholds(r) {
			return unreadyKind(problems), health.Ready(problems)
		}
		return list(problems), health.Ready(problems)
	}))
	mux.Handle("GET /api/v1/spare", spare(&s.machine))
	handleAutoscalers(mux, o.Node)
	running := newStreams()
	mux.Handle("POST /api/v1/topics/{name}/read", onlyAt(o.Hosts, onlyLocal(onlyFromHere(records(&asked{o.Node, s.cluster}, running)))))
	for path, h := range api(o.Node, s.cluster, running, o.ClusterName) {
		mux.Handle("GET /api/v1/"+path, onlyAt(o.Hosts, h))
	}
	if o.TableCatalog != nil {
		mux.Handle(catalogPath+"/", unlessRebound(o.Hosts, catalog(o.TableCatalog)))
	}
	handleChanges(mux, &asked{o.Node, s.cluster}, o)
	for path, h := range files() {
		mux.Handle("GET "+path, onlyAt(o.Hosts, h))
	}
	return secure(o.Proxy.resolve(g.onlyVisitors(withDotNames(mux))))
}

// plain answers "ok" with status 200, or "not ok" with status 503 if check fails. The details
// follow, or the error if there are none.
func plain(check func(*http.Request) (details string, err error)) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		details, err := check(r)
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
		w.Header().Set("Cache-Control", "no-store")
		verdict := "ok\n"
		if err != nil {
			w.WriteHeader(http.StatusServiceUnavailable)
			verdict = "not ok\n"
			if details == "" {
				details = err.Error() + "\n"
			}
		}
		_, _ = io.WriteString(w, verdict+details) // the reader has gone: nobody is left to tell
	})
}

// withheld is what strangers are told instead of a reason, which may name topics.
const withheld = "ottla cluster health and the node's log say why\n"

// unreadyKind names the kind of the first problem that takes the node out of service, if any does.
func unreadyKind(problems []health.Problem) string {
	for _, p := range problems {
		if p.Unready {
			return string(p.Kind) + ": " + withheld
		}
	}
	return ""
}

// list formats problems, one a line.
func list(problems []health.Problem) string {
	var b strings.Builder
	for _, p := range problems {
		fmt.Fprintf(&b, "%s: %s. %s\n", p.Severity, p.What, p.Means)
	}
	return b.String()
}
