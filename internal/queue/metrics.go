package queue

import (
	"github.com/prometheus/client_golang/prometheus"

	"ottla/internal/queue/state"
)

var sessionsOpen = prometheus.NewDesc("ottla_share_sessions", "Members of share groups that have a session with this broker.", nil, nil)

// metrics has the counters of a Set.
type metrics struct {
	records         *prometheus.CounterVec
	writes, letters prometheus.Counter
}

func newMetrics() metrics {
	m := metrics{
		records: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "ottla_share_records_total",
			Help: "Records of share groups that were delivered, accepted, released, rejected or renewed; expired if their lock timed out, exhausted after their last delivery.",
		}, []string{"event"}),
		writes: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "ottla_share_state_writes_total", Help: "Writes that this broker has sent to share coordinators. One has many acknowledgements.",
		}),
		letters: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "ottla_share_dead_letters_total", Help: "Records that this broker has written to the dead-letter topics of share groups.",
		}),
	}
	m.count(state.Events{})
	return m
}

func (m *metrics) count(e state.Events) {
	add := func(event string, n int64) { m.records.WithLabelValues(event).Add(float64(n)) }
	add("delivered", e.Delivered)
	add("accepted", e.Accepted)
	add("released", e.Released)
	add("rejected", e.Rejected)
	add("renewed", e.Renewed)
	add("expired", e.Expired)
	add("exhausted", e.Exhausted)
}

// Describe implements prometheus.Collector.
func (s *Set) Describe(descs chan<- *prometheus.Desc) { prometheus.DescribeByCollect(s, descs) }

// Collect implements prometheus.Collector.
func (s *Set) Collect(out chan<- prometheus.Metric) {
	for _, p := range s.loaded() {
		p.mu.Lock()
		p.countLocked()
		p.mu.Unlock()
	}
	s.mu.Lock()
	sessions := len(s.mu.sessions)
	s.mu.Unlock()
	out <- prometheus.MustNewConstMetric(sessionsOpen, prometheus.GaugeValue, float64(sessions))
	out <- s.metrics.writes
	out <- s.metrics.letters
	s.metrics.records.Collect(out)
}

// countLocked adds what has happened in the partition to the counters.
func (p *partition) countLocked() {
	if p.mu.state != nil {
		p.set.metrics.count(p.mu.state.TakeEvents())
	}
}
