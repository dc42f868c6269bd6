package storage

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"

	"ottla/internal/storage/iosched"
)

// metrics are those of one log directory.
type metrics struct {
	all                      *prometheus.Registry // registered as one, so that they go as one
	fsync                    prometheus.Histogram
	commits, journaled       prometheus.Counter
	scrubbed                 prometheus.Counter
	rotten                   prometheus.Counter
	compacted, compactedAway prometheus.Counter
}

func newMetrics(path string, disk *iosched.Scheduler) metrics {
	all := prometheus.NewRegistry()
	all.MustRegister(newDiskCollector(path, disk))
	metric, dir := promauto.With(all), prometheus.Labels{"dir": path}
	return metrics{
		all: all,
		fsync: metric.NewHistogram(prometheus.HistogramOpts{
			Name: "ottla_log_fsync_duration_seconds", ConstLabels: dir, Help: "Time an fsync of records took, in the journal or in a segment.",
			Buckets: prometheus.ExponentialBuckets(0.0001, 2, 17), // 0.1 ms to 6.5 s
		}),
		commits: metric.NewCounter(prometheus.CounterOpts{
			Name: "ottla_journal_commits_total", ConstLabels: dir, Help: "Group commits of the write-ahead journal.",
		}),
		journaled: metric.NewCounter(prometheus.CounterOpts{
			Name: "ottla_journal_written_bytes_total", ConstLabels: dir, Help: "Bytes of journal commits, with their padding.",
		}),
		scrubbed: metric.NewCounter(prometheus.CounterOpts{
			Name: "ottla_log_scrubbed_bytes_total", ConstLabels: dir, Help: "Bytes of cold segments that were read to check for corruption.",
		}),
		compacted: metric.NewCounter(prometheus.CounterOpts{
			Name: "ottla_log_compacted_bytes_total", ConstLabels: dir, Help: "Bytes of segments that compaction has rewritten.",
		}),
		compactedAway: metric.NewCounter(prometheus.CounterOpts{
			Name: "ottla_log_compacted_away_bytes_total", ConstLabels: dir, Help: "Bytes by which compaction has made logs smaller.",
		}),
		rotten: metric.NewCounter(prometheus.CounterOpts{
			Name: "ottla_log_rotten_batches_total", ConstLabels: dir, Help: "Ranges of corrupt batches that were found on the disk.",
		}),
	}
}

// foundCorruption counts a range of corrupt batches.
func (m *metrics) foundCorruption() {
	if m != nil {
		m.rotten.Inc()
	}
}

// synced counts an fsync that began at the given time.
func (m *metrics) synced(begun time.Time) {
	if m != nil {
		m.fsync.Observe(time.Since(begun).Seconds())
	}
}

// committed counts a journal commit that began at the given time.
func (m *metrics) committed(begun time.Time, bytes int64) {
	m.synced(begun)
	m.commits.Inc()
	m.journaled.Add(float64(bytes))
}
