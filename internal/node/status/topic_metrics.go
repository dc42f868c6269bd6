package status

import "github.com/prometheus/client_golang/prometheus"

var topicSize = prometheus.NewDesc("ottla_topic_size_bytes",
	"Bytes of a topic's record batches, by where they are: local is what replicas have in this node's log directories, remote what tiered storage has of partitions led here.",
	[]string{"topic", "tier"}, nil)

// topicMetrics computes the sizes of topics when Prometheus asks for them.
type topicMetrics struct{ source }

// Describe implements prometheus.Collector.
func (topicMetrics) Describe(descs chan<- *prometheus.Desc) { descs <- topicSize }

// Collect implements prometheus.Collector.
func (m topicMetrics) Collect(metrics chan<- prometheus.Metric) {
	sizes := map[string]int64{}
	for _, d := range m.dirs.Data() {
		for _, l := range d.Logs() {
			sizes[m.Replicas.MetricLabel(l.Topic())] += l.Size()
		}
	}
	for topic, size := range sizes {
		metrics <- prometheus.MustNewConstMetric(topicSize, prometheus.GaugeValue, float64(size), topic, "local")
	}
	if m.Remote == nil {
		return
	}
	clear(sizes)
	for r := range m.Remote.Replicas {
		if r.Leads {
			sizes[m.Replicas.MetricLabel(r.Log.Topic())] += m.Remote.Bytes(r.Log.TopicID(), r.Log.Partition())
		}
	}
	for topic, size := range sizes {
		metrics <- prometheus.MustNewConstMetric(topicSize, prometheus.GaugeValue, float64(size), topic, "remote")
	}
}
