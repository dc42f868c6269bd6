package replica

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
)

var (
	replicasDesc        = prometheus.NewDesc("ottla_replicas", "Replicas on this broker.", nil, nil)
	leadersDesc         = prometheus.NewDesc("ottla_leaders", "Partitions that this broker leads.", nil, nil)
	underReplicatedDesc = prometheus.NewDesc("ottla_under_replicated_partitions", "Partitions led here whose replicas are not all in sync. One that a reassignment is adding does not count.", nil, nil)
	underMinISRDesc     = prometheus.NewDesc("ottla_under_min_isr_partitions", "Partitions led here with fewer than min.insync.replicas in sync.", nil, nil)
	atMinISRDesc        = prometheus.NewDesc("ottla_at_min_isr_partitions",
		"Under-replicated partitions led here with just min.insync.replicas in sync: one less, and acks=all is refused.", nil, nil)
	lagDesc = prometheus.NewDesc("ottla_replica_max_lag_records",
		"Most records that a follower lacks of a partition led here, by follower.", []string{"follower"}, nil)
	followedDesc = prometheus.NewDesc("ottla_followed_partitions",
		"Partitions that this broker follows, by leader and by whether it fetches them or waits after an error.", []string{"leader", "state"}, nil)
)

// replicationCollector computes the metrics of the partitions led here when Prometheus asks for
// them.
type replicationCollector struct{ set *Set }

// Describe implements prometheus.Collector.
func (replicationCollector) Describe(descs chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{replicasDesc, leadersDesc, underReplicatedDesc, underMinISRDesc, atMinISRDesc, lagDesc} {
		descs <- d
	}
}

// Collect implements prometheus.Collector.
func (c replicationCollector) Collect(metrics chan<- prometheus.Metric) {
	count := map[*prometheus.Desc]int{replicasDesc: 0, leadersDesc: 0, underReplicatedDesc: 0, underMinISRDesc: 0, atMinISRDesc: 0}
	for range c.set.Partitions {
		count[replicasDesc]++
	}
	lag := map[int32]int64{}
	for s := range c.set.ReplicationStatuses {
		count[leadersDesc]++
		underReplicated, underMinISR, atMinISR := s.Shortage()
		if underReplicated {
			count[underReplicatedDesc]++
		}
		if underMinISR {
			count[underMinISRDesc]++
		}
		if atMinISR {
			count[atMinISRDesc]++
		}
		for _, f := range s.Followers {
			lag[f.Broker] = max(lag[f.Broker], f.Lag)
		}
	}
	for desc, n := range count {
		metrics <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, float64(n))
	}
	for follower, records := range lag {
		metrics <- prometheus.MustNewConstMetric(lagDesc, prometheus.GaugeValue, float64(records), strconv.Itoa(int(follower)))
	}
}

// followed computes the metrics of the fetchers when Prometheus asks for them.
type followed struct{ set *Set }

// Describe implements prometheus.Collector.
func (followed) Describe(descs chan<- *prometheus.Desc) { descs <- followedDesc }

// Collect implements prometheus.Collector.
func (c followed) Collect(metrics chan<- prometheus.Metric) {
	type labels struct {
		leader int32
		state  string
	}
	count := map[labels]int32{}
	fetchers := &c.set.fetchers.mu
	fetchers.Lock()
	for l, f := range fetchers.lanes {
		all, paused := f.fetcher.Count()
		count[labels{l.leader, "fetching"}] += all - paused
		count[labels{l.leader, "waiting"}] += paused
	}
	fetchers.Unlock()
	for l, n := range count {
		metrics <- prometheus.MustNewConstMetric(followedDesc, prometheus.GaugeValue, float64(n), strconv.Itoa(int(l.leader)), l.state)
	}
}
