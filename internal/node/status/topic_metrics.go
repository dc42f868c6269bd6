package status

import "github.com/prometheus/client_golang/prometheus"

var topicSize = prometheus.NewDesc("ottla_topic_size_bytes",
	"Bytes of a topic's record batches, by where they are: local is what replicas have in this node's log directories, remote what tiered storage has of partitions led here.",
	[]string{"topic", "tier"}, nil)

// collectTopics computes the sizes of topics.
func (s source) collectTopics(metrics chan<- prometheus.Metric) {
	for tier, sizes := range s.storedBytes(s.Replicas.MetricLabel) {
		for topic, size := range sizes {
			metrics <- prometheus.MustNewConstMetric(topicSize, prometheus.GaugeValue, float64(size), topic, tier)
		}
	}
}

// storedBytes sums the sizes of topics by tier, and then by a label that follows from their names.
func (s source) storedBytes(label func(topic string) string) map[string]map[string]int64 {
	local, remote := map[string]int64{}, map[string]int64{}
	for _, d := range s.dirs.Data() {
		for _, l := range d.Logs() {
			local[label(l.Topic())] += l.Size()
		}
	}
	if s.Remote != nil {
		for r := range s.Remote.Replicas {
			if r.Leads {
				remote[label(r.Log.Topic())] += s.Remote.Bytes(r.Log.TopicID(), r.Log.Partition())
			}
		}
	}
	return map[string]map[string]int64{"local": local, "remote": remote}
}
