package status

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"

	"ottla/internal/protocol"
)

var (
	mirrorState      = mirrorDesc("ottla_mirror_state", "1 for the state that a mirror is in, 0 for the others: mirroring, paused, promoted or failed-over.", "state")
	mirrorCopied     = mirrorDesc("ottla_mirror_copied_bytes_total", "Bytes of the record batches that this broker has copied from a mirror's source.")
	mirrorLagRecords = mirrorDesc("ottla_mirror_lag_records",
		"Records that the mirrored partitions led here lack, as of the source's last response. Absent unless one of them is being mirrored and has a known lag.")
	mirrorLagSeconds = mirrorDesc("ottla_mirror_lag_seconds",
		"Longest time since a mirrored partition led here had all records of the source: a failover loses what was written since. It also grows while the source is unreachable.")
	mirrorLagRatio = mirrorDesc("ottla_mirror_lag_limit_ratio",
		"Largest lag of a mirrored partition led here, as a share of its retention.ms or delete.retention.ms at the source. From 0.5 it is a problem; at 1 records or tombstones may be lost.")
	mirrorPartitions = mirrorDesc("ottla_mirror_partitions", "Mirrored partitions led here, by phase: claiming, claimed, truncating, mirroring, stopping, or stopped and so writable.", "phase")
	mirrorProblems   = mirrorDesc("ottla_mirror_problem_partitions",
		"Mirrored partitions led here that have a problem: source_truncated, source_recreated, source_deleted, blocked, lag_nears_limit, late_writes, older_at_source, missed_tombstones or source_stale.", "problem")
	mirrorLinkProblems = mirrorDesc("ottla_mirror_link_problems", "Lasting failures of a mirror on this broker that are not those of one partition, such as an unreachable source.")

	mirroredLagRecords = mirrorDesc("ottla_mirror_partition_lag_records", "Records that a mirrored partition led here lacks, as of the source's last response.", "topic", "partition")
	mirroredLagSeconds = mirrorDesc("ottla_mirror_partition_lag_seconds", "Time since a mirrored partition led here had all records of the source.", "topic", "partition")
	mirroredProblem    = mirrorDesc("ottla_mirror_partition_problem", "1 for the problem of a mirrored partition led here. Absent if it has none.", "topic", "partition", "problem")
)

func mirrorDesc(name, help string, labels ...string) *prometheus.Desc {
	return prometheus.NewDesc(name, help, append([]string{"mirror"}, labels...), nil)
}

// mirrors returns the mirrors, with the partitions that this broker leads.
func (s source) mirrors() []protocol.MirrorStatus {
	return s.Mirrors.Describe(new(protocol.DescribeMirrorsRequest))
}

// lagRecords returns how many records a partition has yet to copy; -1 if that is unknown, or if it
// copies no more.
func lagRecords(p *protocol.MirrorPartition) int64 {
	if p.Phase != protocol.PhaseMirroring || p.End < 0 || p.SourceEnd < 0 {
		return -1
	}
	return max(p.SourceEnd-p.End, 0)
}

// collectMirrors computes a fixed number of series for each mirror.
func (s source) collectMirrors(metrics chan<- prometheus.Metric) {
	for _, status := range s.mirrors() {
		collectMirror(metrics, &status)
	}
}

func collectMirror(metrics chan<- prometheus.Metric, m *protocol.MirrorStatus) {
	gauge := func(d *prometheus.Desc, value float64, labels ...string) {
		metrics <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, value, append([]string{m.Spec.Name}, labels...)...)
	}
	states := map[protocol.MirrorState]int{protocol.Mirroring: 0, protocol.Paused: 0, protocol.Promoted: 0, protocol.FailedOver: 0}
	phases := map[protocol.MirrorPhase]int{
		protocol.PhaseClaiming: 0, protocol.PhaseClaimed: 0, protocol.PhaseTruncating: 0, protocol.PhaseMirroring: 0, protocol.PhaseStopping: 0, protocol.PhaseStopped: 0,
	}
	problems := map[protocol.MirrorProblem]int{
		protocol.SourceTruncated: 0, protocol.SourceRecreated: 0, protocol.SourceDeleted: 0, protocol.MirrorBlocked: 0, protocol.LagNearsLimit: 0, protocol.LateWrites: 0,
		protocol.OlderAtSource: 0, protocol.MissedTombstones: 0, protocol.SourceStale: 0,
	}
	lags := map[*prometheus.Desc]float64{} // only the known ones
	states[m.State] = 1
	for i := range m.Partitions {
		p := &m.Partitions[i]
		phases[p.Phase]++
		if p.Problem != "" {
			problems[p.Problem]++
		}
		if records := lagRecords(p); records >= 0 {
			lags[mirrorLagRecords] += float64(records)
		}
		if p.LagMs >= 0 {
			lags[mirrorLagSeconds] = max(lags[mirrorLagSeconds], float64(p.LagMs)/1000)
		}
		if p.LagMs >= 0 && p.LimitMs > 0 {
			lags[mirrorLagRatio] = max(lags[mirrorLagRatio], float64(p.LagMs)/float64(p.LimitMs))
		}
	}
	for state, n := range states {
		gauge(mirrorState, float64(n), string(state))
	}
	for phase, n := range phases {
		gauge(mirrorPartitions, float64(n), string(phase))
	}
	for problem, n := range problems {
		gauge(mirrorProblems, float64(n), string(problem))
	}
	for d, value := range lags {
		gauge(d, value)
	}
	gauge(mirrorLinkProblems, float64(len(m.Problems)))
	metrics <- prometheus.MustNewConstMetric(mirrorCopied, prometheus.CounterValue, float64(m.Bytes), m.Spec.Name)
}

// collectMirroredPartitions computes the series of each mirrored partition.
func (s source) collectMirroredPartitions(metrics chan<- prometheus.Metric) {
	for _, status := range s.mirrors() {
		for i := range status.Partitions {
			p := &status.Partitions[i]
			labels := []string{status.Spec.Name, p.Topic, strconv.Itoa(int(p.Partition))}
			if records := lagRecords(p); records >= 0 {
				metrics <- prometheus.MustNewConstMetric(mirroredLagRecords, prometheus.GaugeValue, float64(records), labels...)
			}
			if p.LagMs >= 0 {
				metrics <- prometheus.MustNewConstMetric(mirroredLagSeconds, prometheus.GaugeValue, float64(p.LagMs)/1000, labels...)
			}
			if p.Problem != "" {
				metrics <- prometheus.MustNewConstMetric(mirroredProblem, prometheus.GaugeValue, 1, append(labels, string(p.Problem))...)
			}
		}
	}
}
