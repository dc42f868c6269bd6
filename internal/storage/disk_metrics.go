package storage

import (
	"github.com/prometheus/client_golang/prometheus"

	"ottla/internal/storage/iosched"
)

// A diskCollector says who uses the disk of a log directory. Directories on one device have the
// same figures.
type diskCollector struct {
	disk                                         *iosched.Scheduler
	bytes, operations, queued, congested, window *prometheus.Desc
}

func newDiskCollector(path string, disk *iosched.Scheduler) diskCollector {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, labels, prometheus.Labels{"dir": path})
	}
	return diskCollector{
		disk:       disk,
		bytes:      desc("ottla_disk_io_bytes_total", "Bytes that a class of work has read from or written to the disk of a log directory.", "class"),
		operations: desc("ottla_disk_io_operations_total", "Operations that a class of work has done at that disk.", "class"),
		queued:     desc("ottla_disk_io_queued_seconds_total", "Time that a class of work has waited for that disk. Commits never wait.", "class"),
		congested:  desc("ottla_disk_congested_seconds_total", "Time in which producers or consumers have waited for that disk. A rate near 1 says that the disk limits them."),
		window:     desc("ottla_disk_io_window_bytes", "Bytes of background work that may be in flight at that disk."),
	}
}

// Describe implements [prometheus.Collector].
func (c diskCollector) Describe(out chan<- *prometheus.Desc) { prometheus.DescribeByCollect(c, out) }

// Collect implements [prometheus.Collector].
func (c diskCollector) Collect(out chan<- prometheus.Metric) {
	stats := c.disk.Stats()
	for class, s := range stats.Classes {
		name := iosched.Class(class).String()
		out <- prometheus.MustNewConstMetric(c.bytes, prometheus.CounterValue, float64(s.Bytes), name)
		out <- prometheus.MustNewConstMetric(c.operations, prometheus.CounterValue, float64(s.Operations), name)
		out <- prometheus.MustNewConstMetric(c.queued, prometheus.CounterValue, s.Queued.Seconds(), name)
	}
	out <- prometheus.MustNewConstMetric(c.congested, prometheus.CounterValue, stats.Congested.Seconds())
	out <- prometheus.MustNewConstMetric(c.window, prometheus.GaugeValue, float64(stats.Window))
}
