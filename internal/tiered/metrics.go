package tiered

import (
	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
)

// metrics count what goes to the object store and comes back.
type metrics struct {
	all    *prometheus.Registry // registered as one
	copied prometheus.Counter
	fetch  prometheus.Histogram
	errors *prometheus.CounterVec
}

func newMetrics() *metrics {
	m := &metrics{all: prometheus.NewRegistry()}
	metric := promauto.With(m.all)
	m.copied = metric.NewCounter(prometheus.CounterOpts{
		Name: "ottla_tier_copied_bytes_total", Help: "Bytes of segments that were copied to remote storage.",
	})
	m.fetch = metric.NewHistogram(prometheus.HistogramOpts{
		Name: "ottla_tier_fetch_duration_seconds", Help: "Time to fetch up to 8 MiB of records from remote storage.",
		Buckets: prometheus.ExponentialBuckets(0.001, 2, 17), // 1 ms to 65 s
	})
	m.errors = metric.NewCounterVec(prometheus.CounterOpts{
		Name: "ottla_tier_errors_total", Help: "Errors of remote storage, by operation: copy, delete or fetch.",
	}, []string{"op"})
	return m
}

// failed counts err, if it is one, and returns it.
func (m *metrics) failed(op string, err error) error {
	if err != nil {
		m.errors.WithLabelValues(op).Inc()
	}
	return err
}

// Describe implements prometheus.Collector.
func (t *Tier) Describe(descs chan<- *prometheus.Desc) {
	t.metrics.all.Describe(descs)
	descs <- pendingBytes
}

// Collect implements prometheus.Collector.
func (t *Tier) Collect(metrics chan<- prometheus.Metric) {
	t.metrics.all.Collect(metrics)
	metrics <- prometheus.MustNewConstMetric(pendingBytes, prometheus.GaugeValue, float64(t.Pending()))
}

// Pending returns the bytes of full segments that this broker is to copy to the object store.
func (t *Tier) Pending() (n int64) {
	for r := range t.o.Replicas {
		if c := r.Log.Config(); r.Leads && c.Remote && !c.CopyDisabled {
			n += r.Log.Remote().NotCopied()
		}
	}
	return n
}

var pendingBytes = prometheus.NewDesc("ottla_tier_pending_bytes", "Bytes of full segments of partitions led here that remote storage does not have yet.", nil, nil)
