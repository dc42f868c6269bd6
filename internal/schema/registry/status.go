package registry

import (
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"ottla/internal/schema/registry/state"
)

// behindAfter is how long the log may be unreadable before that is a problem. Elections and the
// start of a cluster take less.
const behindAfter = 30 * time.Second

// A status is what is wrong with a registry. It is safe for concurrent use.
type status struct {
	// foreign is the offset of another registry's batch, if none of ottla's follows it. Only the
	// leader stops writing for it, so any later write of ottla shows that the stop has ended.
	foreign atomic.Pointer[int64]
	failure atomic.Pointer[failure] // nil while the log can be read; only Run changes it
	skipped atomic.Int64            // batches with a record that could not be used

	findings atomic.Pointer[Findings] // nil unless this broker leads, and has audited
}

type failure struct {
	err    error
	since  time.Time
	logged bool
}

func (s *status) noteWriter(offset int64, foreign bool, logger *slog.Logger) {
	if !foreign {
		s.foreign.Store(nil)
	} else if s.foreign.Swap(&offset) == nil {
		logger.Warn("the schema registry stops writing", "reason", s.foreignWrite())
	}
}

func (s *status) foreignWrite() error {
	offset := s.foreign.Load()
	if offset == nil {
		return nil
	}
	return fmt.Errorf("another registry has written to _schemas, at offset %d. Two writers could give one id to two schemas. "+
		"Stop the other registry, then run `ottla schema resume`", *offset)
}

func (s *status) noteFollowing(err error, logger *slog.Logger) {
	if err == nil {
		s.failure.Store(nil)
		return
	}
	f := failure{err: err, since: time.Now()}
	if last := s.failure.Load(); last != nil {
		f.since, f.logged = last.since, last.logged
	}
	if !f.logged && time.Since(f.since) > behindAfter {
		f.logged = true
		logger.Warn("the schema registry cannot read _schemas", "error", err)
	}
	s.failure.Store(&f)
}

func (s *status) noteSkipped(offset int64, err error, logger *slog.Logger) {
	const maxLogged = 100
	if s.skipped.Add(1) <= maxLogged {
		logger.Warn("the schema registry skips a record of _schemas", "batch", offset, "error", err)
	}
}

// Problem returns why the registry cannot read or write, or nil. Only the leader of _schemas knows
// the second.
func (r *Registry) Problem() error {
	if f := r.status.failure.Load(); f != nil && time.Since(f.since) > behindAfter {
		return f.err
	}
	if _, leads := r.log.Leadership(); leads {
		return r.checkWritable(false)
	}
	return nil
}

var (
	subjectsDesc = prometheus.NewDesc("ottla_schema_registry_subjects", "Subjects in the schema registry, including soft-deleted ones.", nil, nil)
	versionsDesc = prometheus.NewDesc("ottla_schema_registry_versions", "Versions in the schema registry, including soft-deleted ones.", nil, nil)
	skippedDesc  = prometheus.NewDesc("ottla_schema_registry_skipped_batches_total", "Batches of _schemas with a record that the schema registry could not use.", nil, nil)
)

// Describe implements [prometheus.Collector].
func (r *Registry) Describe(ch chan<- *prometheus.Desc) {
	ch <- subjectsDesc
	ch <- versionsDesc
	ch <- skippedDesc
}

// Collect implements [prometheus.Collector].
func (r *Registry) Collect(ch chan<- prometheus.Metric) {
	var subjects, versions int
	loaded, _ := r.view(func(s *state.State) error { // it returns no error
		subjects, versions = s.Size()
		return nil
	})
	if loaded {
		ch <- prometheus.MustNewConstMetric(subjectsDesc, prometheus.GaugeValue, float64(subjects))
		ch <- prometheus.MustNewConstMetric(versionsDesc, prometheus.GaugeValue, float64(versions))
	}
	ch <- prometheus.MustNewConstMetric(skippedDesc, prometheus.CounterValue, float64(r.status.skipped.Load()))
}
