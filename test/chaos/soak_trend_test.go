//go:build chaos

package chaos

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
	"golang.org/x/sys/unix"
)

// A tolerance is how much a figure may grow from the first window of a soak to the last.
type tolerance struct {
	share float64 // of the first value
	plus  float64 // in the figure's unit
}

// A figure is a measurement of which less is better.
type figure struct {
	name  string // with the unit
	value float64
	tolerance
}

// figures are those of one round. All rounds have the same names, in the same order.
type figures []figure

func (all figures) String() string {
	var words []string
	for _, f := range all {
		words = append(words, fmt.Sprintf("%s %.4g", f.name, f.value))
	}
	return strings.Join(words, ", ")
}

// measure lets the recovered cluster run for a time, and returns its figures.
func (s *soak) measure(calm time.Duration) figures {
	s.t.Helper()
	before := s.usage()
	s.audit.check()
	_, first := s.audit.acknowledged()
	s.probe.percentile(50)
	for end := s.now() + calm; s.now() < end; s.audit.check() {
		pause(s.t.Context(), min(time.Second, end-s.now()))
	}
	_, last := s.audit.acknowledged()
	latency, after := s.probe.percentile(50), s.usage()

	cpu := 0.0
	for n := range after {
		cpu += after[n].cpuSeconds - before[n].cpuSeconds
	}
	all := figures{
		{"median latency ms", latency.Seconds() * 1000, tolerance{0.5, 2}},
		{"CPU ms a record", cpu * 1000 / float64(max(1, last-first)), tolerance{0.3, 0}},
	}
	for _, n := range s.allNodes() {
		name := fmt.Sprintf("node %d ", n.host)
		if u := after[n]; slices.Contains(s.survivors(), n) {
			all = append(all, figure{name + "resident MB", u.residentBytes / 1e6, tolerance{0.2, 8}},
				figure{name + "goroutines", u.goroutines, tolerance{0.1, 20}}, figure{name + "descriptors", u.descriptors, tolerance{0.1, 20}})
		}
		var disk unix.Statfs_t
		if err := unix.Statfs(n.dir, &disk); err != nil {
			s.t.Fatal(err)
		}
		all = append(all, figure{name + "disk MB", float64(disk.Blocks-disk.Bfree) * float64(disk.Bsize) / 1e6, tolerance{0.2, 4}})
	}
	_, stored, err := s.store.list()
	if err != nil {
		s.t.Fatal(err)
	}
	var own runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&own)
	return append(all, figure{"store MB", float64(stored) / 1e6, tolerance{0.2, 0}}, figure{"the test's heap MB", float64(own.HeapAlloc) / 1e6, tolerance{0.5, 32}})
}

// A usage is what the metrics of a node say about its process.
type usage struct{ cpuSeconds, residentBytes, goroutines, descriptors float64 }

func (s *soak) usage() map[*node]usage {
	s.t.Helper()
	all := map[*node]usage{}
	for _, n := range s.allNodes() {
		s.await("a node serves its metrics", func(context.Context) error {
			page, err := s.console(n, "/metrics")
			if err == nil {
				all[n], err = parseUsage(page)
			}
			return err
		})
	}
	return all
}

func parseUsage(page []byte) (u usage, err error) {
	parser := expfmt.NewTextParser(model.LegacyValidation)
	families, err := parser.TextToMetricFamilies(bytes.NewReader(page))
	for name, value := range map[string]*float64{
		"process_cpu_seconds_total": &u.cpuSeconds, "process_resident_memory_bytes": &u.residentBytes, "go_goroutines": &u.goroutines, "process_open_fds": &u.descriptors,
	} {
		series := families[name].GetMetric()
		if len(series) != 1 {
			return u, errors.Join(err, fmt.Errorf("%s has %d series", name, len(series)))
		}
		*value = series[0].GetGauge().GetValue() + series[0].GetCounter().GetValue() // it is one of the two
	}
	return u, err
}

// A trend keeps the figures of two windows: the first after the warm-up, and the last of the run.
type trend struct {
	from, to    time.Duration // the beginning of the first window, and the end of the last
	window      time.Duration
	first, last []figures
}

// newTrend returns the trend of a run. Its windows have ten minutes, or less in a short run.
func newTrend(began, lasts time.Duration) *trend {
	return &trend{from: began + warmUp, to: began + lasts, window: min(10*time.Minute, (lasts-warmUp)/2)}
}

func (tr *trend) add(now time.Duration, round figures) {
	switch {
	case now < tr.from:
	case now < tr.from+tr.window:
		tr.first = append(tr.first, round)
	case now >= tr.to-tr.window:
		tr.last = append(tr.last, round)
	}
}

// check compares the medians of the two windows.
func (tr *trend) check(t *testing.T) {
	t.Helper()
	const minRounds = 3
	if min(len(tr.first), len(tr.last)) < minRounds {
		t.Logf("speed and size are NOT COMPARED: the windows have %d and %d rounds, and need %d each after a warm-up of %v", len(tr.first), len(tr.last), minRounds, warmUp)
		return
	}
	t.Logf("medians of the first and the last %v after the warm-up, of %d and %d rounds:", tr.window, len(tr.first), len(tr.last))
	for i, f := range tr.first[0] {
		first, last := median(tr.first, i), median(tr.last, i)
		limit := first*(1+f.share) + f.plus
		t.Logf("%-22s %8.2f %8.2f  limit %8.2f", f.name, first, last, limit)
		if last > limit {
			t.Errorf("%s has grown beyond its limit", f.name)
		}
	}
}

// median returns the median of figure i.
func median(rounds []figures, i int) float64 {
	var values []float64
	for _, round := range rounds {
		values = append(values, round[i].value)
	}
	slices.Sort(values)
	return values[len(values)/2]
}
