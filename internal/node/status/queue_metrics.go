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

// collectQueues computes what share groups have in flight. What is beyond ottla.metrics.max.series
// is reported as one group.
func (s source) collectQueues(metrics chan<- prometheus.Metric) {
	type labels struct{ group, topic string }
	all, sums := s.Queues.Statuses(), map[labels]queue.PartitionStatus{}
	slices.SortFunc(all, func(a, b queue.PartitionStatus) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.Topic, b.Topic))
	})
	room := s.view.Config().Int("ottla.metrics.max.series") / queueSeries
	for _, status := range all {
		l := labels{status.Group, status.Topic}
		if _, named := sums[l]; !named && (len(sums) >= room || !utf8.ValidString(status.Group)) {
			l = labels{other, other}
		}
		sum := sums[l]
		sum.Acquired += status.Acquired
		sum.Available += status.Available
		sum.Delayed += status.Delayed
		sum.Archiving += status.Archiving
		sum.Oldest = max(sum.Oldest, status.Oldest)
		sums[l] = sum
	}
	for l, status := range sums {
		for state, n := range map[string]int64{"acquired": status.Acquired, "available": status.Available, "delayed": status.Delayed, "archiving": status.Archiving} {
			metrics <- prometheus.MustNewConstMetric(shareUnfinished, prometheus.GaugeValue, float64(n), l.group, l.topic, state)
		}
		metrics <- prometheus.MustNewConstMetric(shareOldest, prometheus.GaugeValue, status.Oldest.Seconds(), l.group, l.topic)
	}
}
