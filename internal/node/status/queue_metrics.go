package status

import (
	"cmp"
	"slices"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"

	"ottla/internal/queue"
)

var (
	shareUnfinished = prometheus.NewDesc("ottla_share_unfinished_records",
		"Records of a share group in the partitions that this broker leads: acquired by a member, available again, delayed by their header or a backoff, "+
			"or archiving until the dead-letter topic has them.", []string{"group", "topic", "state"}, nil)
	shareOldest = prometheus.NewDesc("ottla_share_oldest_seconds",
		"Longest time since this broker first delivered a record that a share group has not finished; 0 if there is none.", []string{"group", "topic"}, nil)
)

// queueSeries is the number of series for each topic of a share group.
const queueSeries = 5

// queueMetrics computes what share groups have in flight when Prometheus asks for it.
type queueMetrics struct{ source }

// Describe implements prometheus.Collector.
func (queueMetrics) Describe(descs chan<- *prometheus.Desc) {
	descs <- shareUnfinished
	descs <- shareOldest
}

// Collect implements prometheus.Collector. What is beyond ottla.metrics.max.series is reported as
// one group.
func (m queueMetrics) Collect(metrics chan<- prometheus.Metric) {
	type labels struct{ group, topic string }
	all, sums := m.Queues.Statuses(), map[labels]queue.PartitionStatus{}
	slices.SortFunc(all, func(a, b queue.PartitionStatus) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Topic, b.Topic))
	})
	room := m.view.Config().Int("ottla.metrics.max.series") / queueSeries
	for _, s := range all {
		l := labels{s.Group, s.Topic}
		if _, named := sums[l]; !named && (len(sums) >= room || !utf8.ValidString(s.Group)) {
			l = labels{other, other}
		}
		sum := sums[l]
		sum.Acquired += s.Acquired
		sum.Available += s.Available
		sum.Delayed += s.Delayed
		sum.Archiving += s.Archiving
		sum.Oldest = max(sum.Oldest, s.Oldest)
		sums[l] = sum
	}
	for l, s := range sums {
		for state, n := range map[string]int64{"acquired": s.Acquired, "available": s.Available, "delayed": s.Delayed, "archiving": s.Archiving} {
			metrics <- prometheus.MustNewConstMetric(shareUnfinished, prometheus.GaugeValue, float64(n), l.group, l.topic, state)
		}
		metrics <- prometheus.MustNewConstMetric(shareOldest, prometheus.GaugeValue, s.Oldest.Seconds(), l.group, l.topic)
	}
}
