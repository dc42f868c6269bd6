package replica

import (
	"sync"

	"github.com/prometheus/client_golang/prometheus"
)

// otherTopics is the label of the topics beyond Options.MaxMetricTopics. No topic can have this
// name.
const otherTopics = "(other)"

// traffic has the counters of all topics. The first topics to get a replica here have series of
// their own, and all later ones share those of otherTopics. A topic keeps its series until it is
// deleted, so that no counter jumps or decreases.
type traffic struct {
	inBytes, inRecords, inBatches, outBytes *prometheus.CounterVec

	mu struct {
		sync.Mutex
		topics map[string]*topicMetrics
		room   int // for more topics with series of their own
	}
}

// topicMetrics has the counters of one label. The partitions of its topics share them.
type topicMetrics struct {
	label                         string
	inBytes, inRecords, inBatches prometheus.Counter
	toClients, toReplica          prometheus.Counter
}

func newTraffic(maxTopics int) *traffic {
	t := &traffic{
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
	}
	t.mu.topics, t.mu.room = map[string]*topicMetrics{}, maxTopics
	return t
}

// topic returns the counters of a topic, and creates them at the first call.
func (t *traffic) topic(name string) *topicMetrics {
	t.mu.Lock()
	defer t.mu.Unlock()
	if m := t.mu.topics[name]; m != nil {
		return m
	}
	label := t.labelLocked(name)
	if label == name {
		t.mu.room--
	}
	m := &topicMetrics{
		label:   label,
		inBytes: t.inBytes.WithLabelValues(label), inRecords: t.inRecords.WithLabelValues(label), inBatches: t.inBatches.WithLabelValues(label),
		toClients: t.outBytes.WithLabelValues(label, "client"), toReplica: t.outBytes.WithLabelValues(label, "replica"),
	}
	t.mu.topics[name] = m
	return m
}

// MetricLabel returns the value of the label topic under which /metrics counts a topic: its name,
// or "(other)" if it is beyond Options.MaxMetricTopics.
func (s *Set) MetricLabel(topic string) string {
	t := s.metrics.traffic
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.labelLocked(topic)
}

func (t *traffic) labelLocked(name string) string {
	if m := t.mu.topics[name]; m != nil {
		return m.label
	}
	if t.mu.room > 0 {
		return name
	}
	return otherTopics
}

// forget removes the series of a deleted topic, if it has its own.
func (t *traffic) forget(name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	m := t.mu.topics[name]
	delete(t.mu.topics, name)
	if m == nil || m.label == otherTopics {
		return
	}
	t.mu.room++
	t.inBytes.DeleteLabelValues(name) // DeletePartialMatch would search the series of all topics
	t.inRecords.DeleteLabelValues(name)
	t.inBatches.DeleteLabelValues(name)
	t.outBytes.DeleteLabelValues(name, "client")
	t.outBytes.DeleteLabelValues(name, "replica")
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
