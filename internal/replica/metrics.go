package replica

import (
	"sync"

	"github.com/prometheus/client_golang/prometheus"
)

// metrics has the replicas' metrics. Gauges are computed when Prometheus asks for them.
type metrics struct {
	registerer prometheus.Registerer // or nil
	collectors []prometheus.Collector
	inBytes    *prometheus.CounterVec
	inRecords  *prometheus.CounterVec
	inBatches  *prometheus.CounterVec
	outBytes   *prometheus.CounterVec

	shrinks, expands prometheus.Counter     // of ISRs
	fetchErrors      *prometheus.CounterVec // by leader
	evictions        *prometheus.CounterVec // by follower and cause

	mu struct {
		sync.Mutex
		topics map[string]*topicMetrics
	}
}

// topicMetrics has the counters of one topic. Its partitions share them.
type topicMetrics struct {
	inBytes, inRecords, inBatches prometheus.Counter
	toClients, toReplica          prometheus.Counter
}

func newMetrics(s *Set, r prometheus.Registerer) *metrics {
	m := &metrics{
		registerer: r,
		inBytes: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "ottla_topic_received_bytes_total", Help: "Bytes of record batches that producers wrote to the topic's partitions led here.",
		}, []string{"topic"}),
		inRecords: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "ottla_topic_received_records_total", Help: "Records that producers wrote to the topic's partitions led here.",
		}, []string{"topic"}),
		inBatches: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "ottla_topic_received_batches_total",
			Help: "Record batches that producers wrote to the topic's partitions led here. Few records in each cost much CPU.",
		}, []string{"topic"}),
		outBytes: prometheus.NewCounterVec(prometheus.CounterOpts{
			Name: "ottla_topic_sent_bytes_total", Help: "Bytes of record batches read from the topic, by reader: client or replica.",
		}, []string{"topic", "to"}),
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
	m.mu.topics = map[string]*topicMetrics{}
	m.collectors = []prometheus.Collector{m.inBytes, m.inRecords, m.inBatches, m.outBytes, m.shrinks, m.expands, m.fetchErrors, m.evictions, standings{s}, followed{s}}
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

func (m *metrics) topic(name string) *topicMetrics {
	m.mu.Lock()
	defer m.mu.Unlock()
	t := m.mu.topics[name]
	if t == nil {
		t = &topicMetrics{
			inBytes: m.inBytes.WithLabelValues(name), inRecords: m.inRecords.WithLabelValues(name), inBatches: m.inBatches.WithLabelValues(name),
			toClients: m.outBytes.WithLabelValues(name, "client"), toReplica: m.outBytes.WithLabelValues(name, "replica"),
		}
		m.mu.topics[name] = t
	}
	return t
}

// forget removes the counters of a deleted topic.
func (m *metrics) forget(name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.mu.topics, name)
	m.inBytes.DeleteLabelValues(name) // DeletePartialMatch would search the series of all topics
	m.inRecords.DeleteLabelValues(name)
	m.inBatches.DeleteLabelValues(name)
	m.outBytes.DeleteLabelValues(name, "client")
	m.outBytes.DeleteLabelValues(name, "replica")
}

// received counts a batch.
func (t *topicMetrics) received(bytes, records int) {
	t.inBytes.Add(float64(bytes))
	t.inRecords.Add(float64(records))
	t.inBatches.Inc()
}

func (t *topicMetrics) sent(bytes int, replica bool) {
	switch {
	case bytes == 0:
	case replica:
		t.toReplica.Add(float64(bytes))
	default:
		t.toClients.Add(float64(bytes))
	}
}
