package replica

import (
	"cmp"
	"math"

	"github.com/prometheus/client_golang/prometheus"
)

// metrics has the replicas' metrics. Gauges are computed when Prometheus asks for them.
type metrics struct {
	registerer prometheus.Registerer // or nil
	collectors []prometheus.Collector
	traffic    *traffic

	shrinks, expands prometheus.Counter     // of ISRs
	fetchErrors      *prometheus.CounterVec // by leader
	evictions        *prometheus.CounterVec // by follower and cause
}

func newMetrics(s *Set, r prometheus.Registerer) *metrics {
	t := newTraffic(cmp.Or(s.o.MaxMetricTopics, math.MaxInt))
	m := &metrics{
		registerer: r,
		traffic:    t,
		shrinks: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "ottla_isr_shrinks_total", Help: "Times that replicas left the ISR of a partition led here.",
		}),
		expands: prometheus.NewCounter(prometheus.CounterOpts{
			Name: "ottla_isr_expands_total", Help: "Times that replicas joined the ISR of a partition led here.",
		}),
		fetchErrors: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "ottla_replica_fetch_errors_total", Help: "Errors of this broker's fetches from the leaders of partitions, by leader.",
		}, []string{"leader"}),
		evictions: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "ottla_follower_evictions_total", Help: "Times that this broker evicted a follower from its ISRs early, by cause: late, slow or disk_full.",
		}, []string{"follower", "cause"}),
	}
	m.collectors = []prometheus.Collector{t.inBytes, t.inRecords, t.inBatches, t.outBytes, m.shrinks, m.expands, m.fetchErrors, m.evictions, replicationCollector{s}, followed{s}}
	if r != nil {
		r.MustRegister(m.collectors...)
	}
	return m
}

func (m *metrics) unregister() {
	if m.registerer == nil {
		return
	}
	for _, c := range m.collectors {
		m.registerer.Unregister(c)
	}
}
