package transport

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"ottla/internal/auth"
	"ottla/internal/base/sleep"
	"ottla/internal/protocol"
)

// Options configure a Server. Handler, Budget and Logger must be set; the zero
// value of anything else means what its comment says.
type Options struct {
	Handler Handler
	Budget  *Budget
	Logger  *slog.Logger
	// Registerer takes the metrics of transport; nil for none.
	Registerer prometheus.Registerer
	// Limits on connections; see [Server.SetLimits].
	Limits Limits
	// HostRate returns how many connections a second an address may begin; 0 for any number. See
	// the quota connection_creation_rate. It may be nil, and is called under a lock.
	HostRate func(host string) float64

	MaxRequestBytes int // socket.request.max.bytes; 0 is Kafka's 100 MiB
	// MaxIdle is connections.max.idle.ms: for how long a client may send no request, or read
	// nothing of a response. 0 is Kafka's 10 min, negative is never.
	MaxIdle time.Duration
	// SendBufferBytes and ReceiveBufferBytes are socket.send.buffer.bytes and
	// socket.receive.buffer.bytes; 0 or less leaves the choice to the system.
	SendBufferBytes, ReceiveBufferBytes int
	// FarRoundTrip is the round trip from which the system sizes a connection's buffers, whatever
	// those two say: a connection carries at most one buffer in a round trip. 0 is never.
	FarRoundTrip time.Duration

	// Progress is the time within which a login must get on, and a handshake of TLS must end. 0 is
	// 10 s.
	Progress time.Duration
	// FrameProgress is the time within which a begun frame must get on after the login. 0 is
	// MaxIdle.
	FrameProgress time.Duration

	observe func(phases) // for tests: called for each answered request
}

// never is a timeout that does not end, and to which time can be added.
const never = 100 * 365 * 24 * time.Hour

// withDefaults fills what is zero.
func (o Options) withDefaults() Options {
	o.MaxRequestBytes = cmp.Or(o.MaxRequestBytes, 100<<20)
	o.MaxIdle = cmp.Or(o.MaxIdle, 10*time.Minute)
	if o.MaxIdle < 0 || o.MaxIdle > never {
		o.MaxIdle = never
	}
	o.Progress = cmp.Or(o.Progress, 10*time.Second)
	o.FrameProgress = cmp.Or(o.FrameProgress, o.MaxIdle)
	if o.Registerer == nil {
		o.Registerer = prometheus.NewRegistry()
	}
	return o
}

// A Listener says what the connections accepted from one net.Listener are for.
type Listener struct {
	Name string            // such as PLAINTEXT, a label of metrics
	Kind protocol.Listener // which APIs it serves
	// Internal: the listener is for other nodes (inter.broker.listener.name or a
	// controller listener, used by nothing else). Its connections draw from their own
	// part of the budget and are let in beyond max.connections.
	Internal bool
	// IsNode reports whether a peer at an internal listener is a node, once it is known who it is.
	// Others draw from the clients' part of the budget. Nil: all are.
	IsNode func(*auth.Session) bool
	// Secure returns a listener that gives out the connections of another as *tls.Conn; nil without
	// TLS. Each connection's own reader does the handshake. sendfile is used on plain TCP only.
	Secure func(net.Listener) net.Listener
	// Logins say how clients log in; nil if the listener has no SASL.
	Logins *Logins
	// User returns the name of the user that a client is by its TLS certificate, or an empty one.
	// An error closes the connection. Nil: certificates say nothing of users here.
	User func(tls.ConnectionState) (string, error)
	// Untrusted returns an error if a chain that a client has shown at a time is no longer trusted.
	// It may be nil, and is called by many goroutines. See [Server.DisconnectUntrusted].
	Untrusted func(chain []*x509.Certificate, shown time.Time) error
}

// A Server accepts connections and serves requests on them. It may be used by
// many goroutines.
type Server struct {
	options Options
	metrics *metrics
	limiter *limiter
	hints   hints
	writers writers
	ciphers cipherMemory

	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	wait   sync.WaitGroup // of accept loops, connections and writers

	mu struct {
		sync.Mutex
		listeners map[net.Listener]struct{}
		conns     map[*Conn]struct{}
		callers   []*caller // the idle ones
	}
}

// NewServer returns a server that does nothing yet. Close ends it.
func NewServer(options Options) *Server {
	s := &Server{options: options.withDefaults(), metrics: newMetrics()}
	s.limiter = &limiter{limits: options.Limits, perIP: make(map[string]int), hostRate: options.HostRate, hosts: make(map[string]*pace), room: make(chan struct{})}
	s.options.Registerer.MustRegister(s.metrics)
	s.ctx, s.cancel = context.WithCancel(context.Background())
	for _, p := range []*pool{&options.Budget.clients, &options.Budget.nodes} {
		p.giveWay = func() { s.closeSlowest(p) }
		p.reservations.giveWay = func() { s.closeSlowestReader(p) }
	}
	s.ciphers.limit = options.Budget.clients.capacity / cipherShare
	s.writers.next = make(chan *answers)
	s.mu.listeners = make(map[net.Listener]struct{})
	s.mu.conns = make(map[*Conn]struct{})
	return s
}

// ErrClosed is returned by Serve after Close.
var ErrClosed = errors.New("transport: server closed")

// Serve accepts connections from l until Close, which it reports as [ErrClosed]. It takes l over.
// Errors of accept are logged and retried.
func (s *Server) Serve(l net.Listener, as Listener) error {
	if !s.track(l) {
		return errors.Join(ErrClosed, l.Close())
	}
	defer s.wait.Done()
	if as.Secure != nil {
		l = as.Secure(cipherListener{l, &s.ciphers})
	}
	listener := &listener{Listener: as, connections: s.metrics.connections.WithLabelValues(as.Name)}
	backoff := sleep.Backoff{Min: 5 * time.Millisecond, Max: time.Second}
	for {
		nc, err := l.Accept()
		if err == nil {
			backoff.Reset()
			s.admit(nc, listener)
			continue
		}
		if s.ctx.Err() != nil {
			return ErrClosed
		}
		s.metrics.acceptErrors.Inc()
		if n := s.hints.due("accept", hintClient{}); n > 0 {
			s.options.Logger.Warn("accepting connections fails; raise the limit of open files if it says so",
				"listener", as.Name, "error", err, "times", n)
		}
		if backoff.Wait(s.ctx) != nil {
			return ErrClosed
		}
	}
}

// track notes l as one to be closed, unless the server is closed already.
func (s *Server) track(l net.Listener) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil {
		return false
	}
	s.mu.listeners[l] = struct{}{}
	s.wait.Add(1)
	return true
}

// admit starts serving nc, when and if the limits let it in. Waiting here keeps the
// listener from accepting more, as Apache does.
func (s *Server) admit(nc net.Conn, listener *listener) {
	host := hostOf(nc.RemoteAddr())
	err := s.awaitDescriptors(listener)
	if err == nil {
		err = s.limiter.enter(s.ctx, listener, host)
	}
	if err == nil {
		c := newConn(s, nc, listener, host)
		if s.start(c) {
			return
		}
		s.limiter.leave(listener, host)
		err = ErrClosed
	}
	s.noteEnd(listener.Name, host, protocol.RequestHeader{}, err)
	nc.Close() // nothing was sent: there is nothing to lose by an error
}

// awaitDescriptors waits while only the descriptors kept for logs and metadata are left, so that no
// number of connections can stop those. Other nodes do not wait: at their listeners a stranger
// gives way instead.
func (s *Server) awaitDescriptors(listener *listener) error {
	if listener.Internal && descriptorsShort() {
		s.closeStranger()
	}
	for !listener.Internal && descriptorsShort() {
		if n := s.hints.due("descriptors", hintClient{}); n > 0 {
			s.DisconnectSlowReaders("the process has too many open files")
			s.options.Logger.Warn("accepting connections pauses: the process has too many open files; raise its limit (ulimit -n)", "listener", listener.Name)
		}
		if sleep.For(s.ctx, 100*time.Millisecond) != nil {
			return ErrClosed
		}
	}
	return nil
}

// start runs c unless the server is closed.
func (s *Server) start(c *Conn) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ctx.Err() != nil {
		return false
	}
	s.mu.conns[c] = struct{}{}
	s.wait.Add(1)
	c.listener.connections.Inc()
	go c.run()
	return true
}

// answered counts a request whose answer was sent at the given time.
func (s *Server) answered(r *slot, sent time.Time) {
	p := r.phases(sent)
	s.metrics.answered(r.req.API, fromNode(&r.req), p, r.req.ErrorCode)
	if s.options.observe != nil {
		s.options.observe(p)
	}
}

// ended is called by a connection's reader as its last act, with why it ended.
func (s *Server) ended(c *Conn, why error) {
	s.mu.Lock()
	delete(s.mu.conns, c)
	s.mu.Unlock()
	c.listener.connections.Dec()
	s.limiter.leave(c.listener, c.host)
	s.noteEnd(c.listener.Name, c.host, c.peer.lastHeader, why)
	s.wait.Done()
}

// closeOldest closes the connection that has been quiet for longest, among those that
// are not internal.
func (s *Server) closeOldest() {
	now := time.Now()
	s.closeWorst(refuse("max_connections", "max.connections is reached and another node is connecting; this connection was the least recently used"), func(c *Conn) float64 {
		if c.listener.Internal {
			return 0
		}
		return 1 + now.Sub(time.Unix(0, c.lastActive.Load())).Seconds()
	})
}

// fewStrangers is how many connections at internal listeners may be logging in while descriptors
// are short. Nodes that connect at the same time must not end each other's logins.
const fewStrangers = 32

// closeStranger closes the quietest connection at an internal listener that has not logged in,
// unless there are only a few.
func (s *Server) closeStranger() {
	now, strangers := time.Now(), 0
	quietest := s.worst(func(c *Conn) float64 {
		if !c.listener.Internal || c.known.Load() || c.ctx.Err() != nil {
			return 0
		}
		strangers++
		return 1 + now.Sub(time.Unix(0, c.lastActive.Load())).Seconds()
	})
	if quietest != nil && strangers > fewStrangers {
		quietest.fail(refuse("not_logged_in", "the process has too many open files, and this connection has not authenticated; raise the limit (ulimit -n)"))
	}
}

// closeSlowest closes the connection whose idle frame, or answer that is not read, has kept the
// most memory of a pool from others for the longest time.
func (s *Server) closeSlowest(p *pool) {
	now := time.Now()
	s.closeWorst(refuse(reasonSlowFrame, "memory for requests is short, and this frame, or an unread response, has held the most for the longest"), func(c *Conn) float64 {
		if c.pool() != p {
			return 0
		}
		return c.frames.idle.cost(now) + c.answers.cost(now)
	})
}

// endLargestFetch has the Fetch answered that keeps the most of a pool while it waits for records.
// It reports false if none keeps more than n bytes.
func (s *Server) endLargestFetch(p *pool, n int64) bool {
	c := s.worst(func(c *Conn) float64 {
		if c.pool() != p {
			return 0
		}
		return float64(c.answers.fetchKeeps() - n)
	})
	if c == nil {
		return false
	}
	if h, ok := c.answers.endFetch(); ok {
		c.note(earlyFetch, h)
	}
	return true
}

// closeWorst closes the connection for which cost is highest, if that is above 0 for any.
func (s *Server) closeWorst(why error, cost func(*Conn) float64) {
	if c := s.worst(cost); c != nil {
		c.fail(why)
	}
}

// worst returns the connection for which cost is highest, or nil if that is above 0 for none.
func (s *Server) worst(cost func(*Conn) float64) *Conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	var worst *Conn
	highest := 0.0
	for c := range s.mu.conns {
		if n := cost(c); n > highest && c.ctx.Err() == nil {
			worst, highest = c, n
		}
	}
	return worst
}

// SetLimits changes the limits on connections. Those there already stay.
func (s *Server) SetLimits(limits Limits) { s.limiter.setLimits(limits) }

// Connections returns how many connections are open.
func (s *Server) Connections() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.mu.conns)
}

// Close closes listeners and connections, cancels what waits, and returns when
// nothing runs any more. Requests under way get no answer.
func (s *Server) Close() error {
	s.mu.Lock()
	s.cancel() // under the lock, so that nothing is added any more
	listeners, conns := slices.Collect(maps.Keys(s.mu.listeners)), slices.Collect(maps.Keys(s.mu.conns))
	clear(s.mu.listeners)
	s.mu.Unlock()

	var errs []error
	for _, l := range listeners {
		errs = append(errs, l.Close())
	}
	for _, c := range conns {
		c.fail(ErrClosed)
	}
	s.wait.Wait()
	s.options.Registerer.Unregister(s.metrics)
	return errors.Join(errs...)
}

// hostOf returns the host of an address, without port.
func hostOf(addr net.Addr) string {
	host, _, err := net.SplitHostPort(addr.String())
	if err != nil {
		return addr.String()
	}
	return host
}
