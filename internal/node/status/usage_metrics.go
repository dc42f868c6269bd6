package status

import (
	"cmp"
	"maps"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"ottla/internal/observe/usage"
)

// maxUsageSeries is how many users, clients and prefixes have series: the heaviest of each.
const maxUsageSeries = 100

// loadDescs describe the series of a user, or of a client.
type loadDescs struct{ requests, bytes, throttled *prometheus.Desc }

var (
	userLoad = loadDescs{
		prometheus.NewDesc("ottla_usage_user_requests_total", "Requests of each of the 100 heaviest users.", []string{"user"}, nil),
		prometheus.NewDesc("ottla_usage_user_bytes_total", "Bytes of record batches of those users, by direction: produced or fetched.", []string{"user", "direction"}, nil),
		prometheus.NewDesc("ottla_usage_user_throttled_seconds_total", "Throttle time imposed on those users.", []string{"user"}, nil),
	}
	clientLoad = loadDescs{
		prometheus.NewDesc("ottla_usage_client_requests_total", "Requests of each of the 100 heaviest clients.", []string{"user", "client_id"}, nil),
		prometheus.NewDesc("ottla_usage_client_bytes_total", "Bytes of record batches of those clients, by direction: produced or fetched.", []string{"user", "client_id", "direction"}, nil),
		prometheus.NewDesc("ottla_usage_client_throttled_seconds_total", "Throttle time imposed on those clients.", []string{"user", "client_id"}, nil),
	}
	legacyRequests = prometheus.NewDesc("ottla_usage_legacy_requests_total",
		"Requests that Apache Kafka 4 would refuse, for the 100 most frequent pairs of a client and what it uses, such as Produce 2.", []string{"user", "client_id", "uses"}, nil)
	fetchedByRack = prometheus.NewDesc("ottla_usage_fetched_bytes_total",
		"Bytes of record batches sent to a consumer or follower, by its rack compared with this broker's: same, other or unknown.", []string{"reader", "locality"}, nil)
	storedByPrefix = prometheus.NewDesc("ottla_usage_stored_bytes",
		"ottla_topic_size_bytes for the 100 largest prefixes of topic names. The rest are summed as (other).", []string{"prefix", "tier"}, nil)
)

// collectUsage reads the broker's [usage.Recorder].
func (s source) collectUsage(metrics chan<- prometheus.Metric) {
	load := s.Usage.Snapshot()
	for _, e := range load.Users[:min(len(load.Users), maxUsageSeries)] {
		userLoad.collect(metrics, e.Total, e.User)
	}
	for _, e := range load.Clients[:min(len(load.Clients), maxUsageSeries)] {
		clientLoad.collect(metrics, e.Total, e.User, e.ID)
	}
	for _, u := range load.Legacy[:min(len(load.Legacy), maxUsageSeries)] {
		metrics <- prometheus.MustNewConstMetric(legacyRequests, prometheus.CounterValue, float64(u.Requests), u.User, u.ID, u.Legacy.String())
	}
	for at, name := range []string{usage.UnknownRack: "unknown", usage.SameRack: "same", usage.OtherRack: "other"} {
		metrics <- prometheus.MustNewConstMetric(fetchedByRack, prometheus.CounterValue, float64(load.All.Total.Fetched[at]), "consumer", name)
		metrics <- prometheus.MustNewConstMetric(fetchedByRack, prometheus.CounterValue, float64(load.Followers.Total.Fetched[at]), "follower", name)
	}
	for tier, sizes := range s.storedBytes(usage.Prefix) {
		keepLargest(sizes, maxUsageSeries)
		for prefix, size := range sizes {
			metrics <- prometheus.MustNewConstMetric(storedByPrefix, prometheus.GaugeValue, float64(size), prefix, tier)
		}
	}
}

func (d loadDescs) collect(metrics chan<- prometheus.Metric, c usage.Counts, labels ...string) {
	metrics <- prometheus.MustNewConstMetric(d.requests, prometheus.CounterValue, float64(c.Requests), labels...)
	metrics <- prometheus.MustNewConstMetric(d.bytes, prometheus.CounterValue, float64(c.Produced), append(labels, "produced")...)
	metrics <- prometheus.MustNewConstMetric(d.bytes, prometheus.CounterValue, float64(c.Fetched.Sum()), append(labels, "fetched")...)
	metrics <- prometheus.MustNewConstMetric(d.throttled, prometheus.CounterValue, c.Throttled.Seconds(), labels...)
}

// keepLargest moves all but the n largest sizes to [usage.Other].
func keepLargest(sizes map[string]int64, n int) {
	names := slices.SortedFunc(maps.Keys(sizes), func(a, b string) int { return cmp.Or(cmp.Compare(sizes[b], sizes[a]), cmp.Compare(a, b)) })
	for _, name := range names[min(n, len(names)):] {
		sizes[usage.Other] += sizes[name]
		delete(sizes, name)
	}
}
