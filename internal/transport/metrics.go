package transport

import (
	"context"
	"errors"
	"io"
	"sync"
	"syscall"
	"time"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	dto "github.com/prometheus/client_model/go"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/errno"
	"ottla/internal/observe/latency"
	"ottla/internal/protocol"
)

// metrics are those of a server. Series of the hot path are looked up once per API.
type metrics struct {
	all           *prometheus.Registry   // registered as one, so that they go as one
	connections   *prometheus.GaugeVec   // listener
	started       *prometheus.CounterVec // listener, software
	closed        *prometheus.CounterVec // listener, reason
	denied        *prometheus.CounterVec // mechanism
	acceptErrors  prometheus.Counter
	duration      *prometheus.HistogramVec // api, from
	phaseDuration *prometheus.HistogramVec // api, from, phase
	responses     *prometheus.CounterVec   // api, error

	mu       sync.Mutex
	software map[string]struct{}           // values of that label in use
	apis     [2][protocol.Slots]apiMetrics // of clients and of nodes
}

// The bounds of the classic buckets beside the native histograms, in seconds. Queries name them, so
// none may be removed.
var (
	// durationBuckets end at the default of request.timeout.ms. Each is at most 5/3 of the one
	// before, which bounds the error of a quantile.
	durationBuckets = []float64{
		.0005, .00075,
		.001, .0015, .0025, .0035, .005, .0075,
		.01, .015, .025, .035, .05, .075,
		.1, .15, .25, .35, .5, .75,
		1, 1.5, 2.5, 3.5, 5, 7.5,
		10, 15, 20, 30,
	}
	// phaseBuckets are fewer, because each request has five phases.
	phaseBuckets = []float64{.0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1, 2.5, 5, 10}
)

// maxSoftware is how many client libraries are told apart; clients choose the name.
const maxSoftware = 64

func newMetrics() *metrics {
	all := prometheus.NewRegistry()
	metric := promauto.With(all)
	histogram := func(name, help string, buckets []float64, labels ...string) *prometheus.HistogramVec {
		return metric.NewHistogramVec(prometheus.HistogramOpts{
			Name: name, Help: help, Buckets: buckets,
			NativeHistogramBucketFactor: 1.1, NativeHistogramMaxBucketNumber: 100, NativeHistogramMinResetDuration: time.Hour,
		}, labels)
	}
	counter := func(name, help string, labels ...string) *prometheus.CounterVec {
		return metric.NewCounterVec(prometheus.CounterOpts{Name: name, Help: help}, labels)
	}
	return &metrics{
		all:           all,
		connections:   metric.NewGaugeVec(prometheus.GaugeOpts{Name: "ottla_connections", Help: "Open client and node connections."}, []string{"listener"}),
		started:       counter("ottla_connections_total", "Connections by the client library they named, once they sent a request.", "listener", "software"),
		closed:        counter("ottla_connections_closed_total", "Connections refused or closed, by reason.", "listener", "reason"),
		denied:        counter("ottla_auth_failures_total", "Failed authentications, by SASL mechanism.", "mechanism"),
		acceptErrors:  metric.NewCounter(prometheus.CounterOpts{Name: "ottla_connection_accept_errors_total", Help: "Failed attempts to accept a connection, such as too many open files."}),
		duration:      histogram("ottla_request_duration_seconds", "Time from a request's last byte read to its response's last byte written. The label from separates clients and other nodes.", durationBuckets, "api", "from"),
		phaseDuration: histogram("ottla_request_phase_duration_seconds", "Parts of a request's time: queue, local, remote, throttle, send.", phaseBuckets, "api", "from", "phase"),
		responses:     counter("ottla_responses_total", "Responses by error code.", "api", "error"),
		software:      make(map[string]struct{}),
	}
}

// apiMetrics are the series of one API, made when it is first asked.
type apiMetrics struct {
	once     sync.Once
	duration prometheus.Observer
	phases   [len(phaseNames)]prometheus.Observer
	ok       prometheus.Counter
	mu       struct {
		sync.Mutex
		pending []phases // of requests that the histograms lack yet
	}
}

// maxPending is how many requests of an API wait for the histograms. Those take much memory, which
// would miss the processor's cache for each request of a broker that is lightly loaded.
const maxPending = 64

// observe counts a request. The histograms have it after the next flush.
func (a *apiMetrics) observe(p phases) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.mu.pending = append(a.mu.pending, p); len(a.mu.pending) >= maxPending {
		a.flushLocked()
	}
}

func (a *apiMetrics) flush() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.flushLocked()
}

func (a *apiMetrics) flushLocked() {
	for _, p := range a.mu.pending {
		a.duration.Observe(p.total.Seconds())
		for i, d := range [len(phaseNames)]time.Duration{p.queue, p.local, p.remote, p.throttle, p.send} {
			a.phases[i].Observe(d.Seconds())
		}
	}
	a.mu.pending = a.mu.pending[:0]
}

// flush brings all histograms up to date.
func (m *metrics) flush() {
	for from := range m.apis {
		for i := range m.apis[from] {
			m.apis[from][i].flush()
		}
	}
}

// Describe implements prometheus.Collector.
func (m *metrics) Describe(to chan<- *prometheus.Desc) { m.all.Describe(to) }

// Collect implements prometheus.Collector.
func (m *metrics) Collect(to chan<- prometheus.Metric) {
	m.flush()
	m.all.Collect(to)
}

var phaseNames = [...]string{"queue", "local", "remote", "throttle", "send"}

// fromNode reports whether a request counts as another node's. The listener does not tell: nodes
// and clients may share one. Apache Kafka's nodes have other client IDs, and are recognized by
// their fetches, by the APIs that only nodes use, and at a controller listener.
func fromNode(r *Request) bool {
	c := r.Conn
	return c.node.Load() || r.Header.ClientID != nil && protocol.IsNodeClientID(*r.Header.ClientID) ||
		r.API.Operation == kmsg.ACLOperationClusterAction || c.listener.Kind == protocol.OnController && c.insider.Load()
}

// api returns the series of an API as clients ask it, or other nodes.
func (m *metrics) api(api *protocol.API, ofNode bool) *apiMetrics {
	apis, from := &m.apis[0], "client"
	if ofNode {
		apis, from = &m.apis[1], "node"
	}
	a := &apis[api.Slot()]
	a.once.Do(func() {
		a.duration, a.ok = m.duration.WithLabelValues(api.Name, from), m.responses.WithLabelValues(api.Name, "NONE")
		for i, name := range phaseNames {
			a.phases[i] = m.phaseDuration.WithLabelValues(api.Name, from, name)
		}
	})
	return a
}

// phases are the spans of a request's life, with Kafka's names and meanings, and the whole of it.
type phases struct {
	queue  time.Duration // from the frame's last byte to Handle: waiting for earlier answers and for memory
	local  time.Duration // in Handle
	remote time.Duration // from then until the answer was known
	// throttle is for how long a quota held the answer back. If the client throttles itself, it is
	// for how long nothing was read, and no part of total.
	throttle time.Duration
	send     time.Duration // from the answer known, and no longer held back, to its last byte written
	total    time.Duration // from the frame's last byte read to the answer's last byte written
}

// phases returns those of a request whose answer was sent at the given time.
func (s *slot) phases(sent time.Time) phases {
	p := phases{
		queue:  s.handling.Sub(s.req.Received),
		local:  s.handled.Sub(s.handling),
		remote: s.known.Sub(s.handled),
		send:   sent.Sub(s.known),
		total:  sent.Sub(s.req.Received),
	}
	if s.heldUntil.IsZero() {
		p.throttle = s.throttle
	} else {
		p.throttle = max(0, s.heldUntil.Sub(s.known))
		p.send -= p.throttle
	}
	return p
}

func (m *metrics) answered(api *protocol.API, ofNode bool, p phases, errorCode int16) {
	a := m.api(api, ofNode)
	a.observe(p)
	if errorCode == 0 {
		a.ok.Inc()
		return
	}
	m.responses.WithLabelValues(api.Name, kerr.TypedErrorForCode(errorCode).Message).Inc()
}

// Took returns how long the requests of clients to an API have taken since the server was made.
func (s *Server) Took(api kmsg.Key) latency.Histogram {
	var m dto.Metric
	s.metrics.flush()
	if err := s.metrics.duration.WithLabelValues(api.Name(), "client").(prometheus.Metric).Write(&m); err != nil {
		panic(err) // it only copies numbers
	}
	return latency.FromNative(m.Histogram)
}

// softwareLabel returns what stands for a client's software in labels. It keeps their number
// bounded, and what is no text out of them: prometheus would panic.
func (m *metrics) softwareLabel(name string) string {
	if name == "" {
		return "unknown"
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, ok := m.software[name]; ok {
		return name
	}
	if len(m.software) >= maxSoftware || len(name) > 64 || !utf8.ValidString(name) {
		return "other"
	}
	m.software[name] = struct{}{}
	return name
}

// errorCodeOf returns the top-level error code of an answer, 0 if it has none.
func errorCodeOf(resp Response) int16 {
	if r, ok := resp.(kmsg.Response); ok {
		return protocol.TopLevelError(r)
	}
	return 0
}

func reasonOf(why error) string {
	var r *refusal
	switch {
	case errors.As(why, &r):
		return r.reason
	case errors.Is(why, ErrClosed), errors.Is(why, context.Canceled):
		return "shutdown"
	case errors.Is(why, errIdle):
		return "idle"
	case errors.Is(why, io.EOF), errors.Is(why, io.ErrUnexpectedEOF), errno.Is(why, syscall.ECONNRESET, syscall.EPIPE):
		return "peer"
	default:
		return "error"
	}
}
