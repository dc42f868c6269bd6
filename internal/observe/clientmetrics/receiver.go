// Package clientmetrics takes the metrics that clients push to a broker (KIP-714), and shows the
// last push of each client to Prometheus. Apache Kafka leaves that to a plug-in.
//
// The broker tells a [Receiver] the cluster's subscriptions, and hands it GetTelemetrySubscriptions
// and PushTelemetry. Any client may send these, so all that it can make the broker keep is bounded:
// the clients, their series, and the size of each. Nothing is kept that no subscription asks for.
//
// Read subscription.go, then [Receiver.Push], then series.go.
package clientmetrics

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/config"
	"ottla/internal/record"
)

// Limits bound a Receiver.
type Limits struct {
	PushBytes int // of one push, compressed or not; telemetry.max.bytes
	Series    int // of all clients together; ottla.metrics.max.series
}

// A Receiver keeps what clients have pushed, and is the prometheus.Collector of that. Many
// goroutines may use it, and it starts none.
type Receiver struct {
	limits        Limits
	subscriptions atomic.Pointer[[]config.ClientMetrics]
	decoding      chan struct{} // has room for one: a decoded push may take 100 times its bytes
	pushes        *prometheus.CounterVec
	dropped       prometheus.Counter

	mu struct {
		sync.Mutex
		last   map[instance]*push // each has a series at least
		series int                // of all of last; at most limits.Series
		ofUser map[string]int     // the same for each user who has any
		swept  time.Time
	}
}

// An instance is one running client. Clients name their ids, so another user's is another instance.
type instance struct {
	user string
	id   uuid.UUID
}

// A push is what a client has sent. It is immutable.
type push struct {
	series       []prometheus.Metric
	subscription int32
	terminating  bool
	at, expires  time.Time
}

// NewReceiver returns a Receiver without subscriptions.
func NewReceiver(limits Limits) *Receiver {
	r := &Receiver{
		limits: limits, decoding: make(chan struct{}, 1),
		pushes: prometheus.NewCounterVec(prometheus.CounterOpts{Name: "ottla_telemetry_pushes_total",
			Help: "Pushes of clients' own metrics, by the error code of the response."}, []string{"error"}),
		dropped: prometheus.NewCounter(prometheus.CounterOpts{Name: "ottla_telemetry_dropped_series_total",
			Help: "Series that clients pushed and that are not shown: malformed ones, and those beyond ottla.metrics.max.series."}),
	}
	r.mu.last, r.mu.ofUser = map[instance]*push{}, map[string]int{}
	r.pushes.WithLabelValues(noError)
	r.SetSubscriptions(nil)
	return r
}

const noError = "NONE"

// SetSubscriptions replaces the subscriptions. The Receiver owns the slice from then on.
func (r *Receiver) SetSubscriptions(all []config.ClientMetrics) { r.subscriptions.Store(&all) }

// HasSubscriptions reports whether the cluster has any.
func (r *Receiver) HasSubscriptions() bool { return len(*r.subscriptions.Load()) > 0 }

// GetSubscriptions tells a client what to push and how often, and gives it an id if it has none.
// It keeps nothing, and so does not refuse a client that asks again too early, as Apache does.
func (r *Receiver) GetSubscriptions(c Client, req *kmsg.GetTelemetrySubscriptionsRequest) *kmsg.GetTelemetrySubscriptionsResponse {
	id := uuid.UUID(req.ClientInstanceID)
	if id.IsZero() {
		id = uuid.Random()
	}
	s := subscriptionOf(c, id, *r.subscriptions.Load())
	resp := req.ResponseKind().(*kmsg.GetTelemetrySubscriptionsResponse)
	resp.ClientInstanceID, resp.SubscriptionID, resp.RequestedMetrics = id, s.id, s.prefixes
	resp.PushIntervalMillis, resp.TelemetryMaxBytes = int32(s.interval.Milliseconds()), int32(r.limits.PushBytes)
	resp.AcceptedCompressionTypes = []int8{int8(record.Zstd), int8(record.LZ4), int8(record.Gzip), int8(record.Snappy)}
	resp.DeltaTemporality = false // Prometheus wants sums since the start, and then a lost push costs nothing
	return resp
}

// Push replaces the series of a client by those in req, of whose bytes it keeps none. It waits
// a little while others are decoded. Source of the errors: Kafka's ClientMetricsManager.
func (r *Receiver) Push(c Client, req *kmsg.PushTelemetryRequest) *kmsg.PushTelemetryResponse {
	resp := req.ResponseKind().(*kmsg.PushTelemetryResponse)
	outcome := noError
	if err := r.take(c, req, time.Now()); err != nil {
		resp.ErrorCode, outcome = err.Code, err.Message
	}
	r.pushes.WithLabelValues(outcome).Inc()
	return resp
}

// leastKept is for how long a push is shown at least, so that Prometheus sees a client's last.
const leastKept = time.Minute

// longestWait is for how long a push waits while others are decoded. The client's next requests on
// the connection wait with it.
const longestWait = 250 * time.Millisecond

func (r *Receiver) take(c Client, req *kmsg.PushTelemetryRequest, now time.Time) *kerr.Error {
	who, codec := instance{c.User, req.ClientInstanceID}, record.Codec(req.CompressionType)
	s := subscriptionOf(c, who.id, *r.subscriptions.Load())
	last := r.lastPush(who)
	switch {
	case who.id.IsReserved(), last.terminating:
		return kerr.InvalidRequest
	case req.SubscriptionID != s.id:
		return kerr.UnknownSubscriptionID
	case !req.Terminating && last.subscription == s.id && now.Sub(last.at) < s.interval/2:
		return kerr.ThrottlingQuotaExceeded // a client that has subscribed again may come after half
	case codec < record.None || codec > record.Zstd:
		return kerr.UnsupportedCompressionType
	case len(req.Metrics) > r.limits.PushBytes:
		return kerr.TelemetryTooLarge
	case len(req.Metrics) == 0 || len(s.prefixes) == 0:
		return nil
	}
	select {
	case r.decoding <- struct{}{}:
		defer func() { <-r.decoding }()
	case <-time.After(longestWait):
		return kerr.ThrottlingQuotaExceeded // the next push has all that this one has
	}
	otlp, err := record.Decompress(codec, req.Metrics, r.limits.PushBytes)
	if len(otlp) > r.limits.PushBytes {
		return kerr.TelemetryTooLarge
	} else if err != nil {
		return kerr.InvalidRecord
	}
	d := decoder{asked: s, most: max(r.limits.Series/shareOfOne, 1),
		own: prometheus.Labels{"client_id": c.ID, "client_instance_id": who.id.String(), "user": c.User}}
	if err := d.decode(otlp); err != nil {
		return kerr.InvalidRecord
	}
	p := &push{series: d.series, subscription: s.id, terminating: req.Terminating, at: now, expires: now.Add(leastKept)}
	if !p.terminating {
		p.expires = now.Add(max(leastKept, 3*s.interval))
	}
	if !r.keep(who, p) {
		d.dropped += len(p.series)
	}
	r.dropped.Add(float64(d.dropped))
	return nil
}

// shareOfOne says that one client may have a tenth of all series.
const shareOfOne = 10

// lastPush returns the zero push if none is kept.
func (r *Receiver) lastPush(who instance) push {
	r.mu.Lock()
	defer r.mu.Unlock()
	if p := r.mu.last[who]; p != nil {
		return *p
	}
	return push{}
}

// keep replaces the last push of a client, and reports whether the new one had room. A client is
// shown whole or not at all.
func (r *Receiver) keep(who instance, p *push) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if p.at.Sub(r.mu.swept) >= time.Second {
		r.sweepLocked(p.at)
	}
	r.forgetLocked(who)
	if len(p.series) == 0 || !r.makeRoomLocked(who.user, len(p.series)) {
		return false
	}
	r.mu.last[who] = p
	r.mu.series += len(p.series)
	r.mu.ofUser[who.user] += len(p.series)
	return true
}

// makeRoomLocked reports whether there is room for n more series of a user. If there is none, it
// forgets clients of users who have more series than this one would have.
func (r *Receiver) makeRoomLocked(user string, n int) bool {
	fits := func() bool { return r.mu.series+n <= r.limits.Series }
	wanted := r.mu.ofUser[user] + n
	for other := range r.mu.last {
		if fits() || r.mu.series-r.mu.ofUser[user] <= wanted { // then no other user has more
			break
		}
		if r.mu.ofUser[other.user] > wanted {
			r.forgetLocked(other)
		}
	}
	return fits()
}

func (r *Receiver) forgetLocked(who instance) {
	if p := r.mu.last[who]; p != nil {
		r.mu.series -= len(p.series)
		delete(r.mu.last, who)
		if r.mu.ofUser[who.user] -= len(p.series); r.mu.ofUser[who.user] == 0 {
			delete(r.mu.ofUser, who.user)
		}
	}
}

// sweepLocked forgets the clients that have stopped pushing.
func (r *Receiver) sweepLocked(now time.Time) {
	r.mu.swept = now
	for who, p := range r.mu.last {
		if now.After(p.expires) {
			r.forgetLocked(who)
		}
	}
}

// Describe implements prometheus.Collector. It leaves out the series of clients, whose names nobody
// knows beforehand. Only a pedantic registry minds that.
func (r *Receiver) Describe(to chan<- *prometheus.Desc) {
	r.pushes.Describe(to)
	r.dropped.Describe(to)
}

// Collect implements prometheus.Collector.
func (r *Receiver) Collect(to chan<- prometheus.Metric) {
	r.pushes.Collect(to)
	r.dropped.Collect(to)
	r.mu.Lock()
	r.sweepLocked(time.Now())
	all := make([]prometheus.Metric, 0, r.mu.series)
	for _, p := range r.mu.last {
		all = append(all, p.series...)
	}
	r.mu.Unlock()
	for _, m := range all {
		to <- m
	}
}
