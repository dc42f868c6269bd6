package colocate

import (
	"context"
	"errors"
	"math"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/observe/latency"
)

// taking returns a view with a thousand Produce requests that took so many seconds each.
func taking(seconds float64) view {
	return view{latencies: [2]latency.Histogram{{seconds: 1000}}}
}

func TestStrain(t *testing.T) {
	for name, test := range map[string]struct {
		with, without view
		in            bool // the band
	}{
		"nothing is known":                 {view{}, view{}, true},
		"as without the job":               {taking(0.01), taking(0.01), true},
		"1.4 times as slow":                {taking(0.014), taking(0.01), true},
		"1.6 times as slow":                {taking(0.016), taking(0.01), false},
		"less than a millisecond more":     {taking(0.0009), taking(0.0001), true},
		"nobody knows how it was before":   {taking(0.1), view{}, true},
		"memory is short":                  {view{memory: 0.2}, view{}, false},
		"it does not answer in time":       {view{silent: true}, taking(0.01), false},
		"too few requests for a judgement": {view{latencies: [2]latency.Histogram{{1: 50}}}, taking(0.01), true},
		"one request in 200 is slow":       {view{latencies: [2]latency.Histogram{{0.01: 1990, 0.1: 10}}}, taking(0.01), true},
		"it stood still for a second":      {view{latencies: [2]latency.Histogram{{0.01: 1990, 1: 10}}}, taking(0.01), true},
		"it stood still for three":         {view{latencies: [2]latency.Histogram{{0.01: 1990, 3: 10}}}, taking(0.01), false},
	} {
		if s := strain(test.with, test.without); s <= 1 != test.in {
			t.Errorf("%s: strain %.2f, want at most 1: %t", name, s, test.in)
		}
	}
}

// TestNext: a strain slows the job down at once, and a large one stops it. It goes on slowly, and
// stops for longer if it disturbs again.
func TestNext(t *testing.T) {
	p := pace{speed: 1}
	for i, step := range []struct{ strain, want float64 }{
		{1, 1}, {1.1, 0.5}, {1.1, 0.25}, {0.9, 0.375}, {1.1, 0.1875}, {1.1, 0.09375},
		{1.1, 0}, {0, 0.125}, // stops for one second
		{1.1, 0}, {0, 0}, {0, 0.125}, {0, 0.25}, // for two
		{2.1, 0}, {0, 0}, {0, 0}, {0, 0}, {1.1, 0}, {0, 0.125}, // for four, and then until nothing else strains the broker
		{0, 0.25}, {0, 0.375}, {0, 0.5}, {0, 0.625}, {0, 0.75}, {0, 0.875}, {0, 1}, {math.Inf(1), 0}, {0, 0.125}, // for one again
	} {
		if p = p.next(step.strain); p.speed != step.want {
			t.Errorf("step %d, strain %v: %+v, want speed %v", i, step.strain, p, step.want)
		}
	}
}

// A disturber is a pretended job, and a broker that suffers whenever that runs.
type disturber struct {
	disturbs bool
	frozen   bool
	since    time.Time     // it is so
	ran      time.Duration // until then
	seen     time.Duration // ran, at the last look
}

func (d *disturber) freeze(frozen bool) {
	if !d.frozen {
		d.ran += time.Since(d.since)
	}
	d.frozen, d.since = frozen, time.Now()
}

func (d *disturber) look(context.Context) (view, error) {
	d.freeze(d.frozen) // counts
	ran := d.ran > d.seen
	d.seen = d.ran
	if d.disturbs && ran {
		return taking(0.1), nil
	}
	return taking(0.01), nil
}

// TestHold: a job that does not disturb the broker runs almost all the time, one that does hardly
// ever, and no job is frozen in the end.
func TestHold(t *testing.T) {
	for _, test := range []struct {
		disturbs    bool
		least, most float64 // share of the time for which the job runs
	}{{false, 0.9, 0.98}, {true, 0.001, 0.02}} {
		synctest.Test(t, func(t *testing.T) {
			d := &disturber{frozen: true, disturbs: test.disturbs}
			w := &watch{ask: d.look, note: t.Logf}
			w.alone(t.Context())
			d.frozen, d.since = false, time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
			defer cancel()
			w.hold(ctx, d)
			if d.frozen {
				t.Error("the job is still frozen")
			}
			if share := d.ran.Minutes() / 10; share < test.least || share > test.most {
				t.Errorf("disturbs: %t; the job ran for %.2f of the time", test.disturbs, share)
			}
		})
	}
}

// TestNoBroker: without a broker the job runs on, and people hear of it once, and of the end.
func TestNoBroker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var notes []string
		began := time.Now()
		w := &watch{note: func(format string, _ ...any) { notes = append(notes, format) }, ask: func(context.Context) (view, error) {
			if time.Since(began) < 5*time.Minute {
				return view{}, errors.New("connection refused")
			}
			return taking(0.01), nil
		}}
		w.alone(t.Context())
		d := &disturber{since: time.Now()}
		ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute)
		defer cancel()
		if w.hold(ctx, d); d.ran != 4*time.Minute {
			t.Errorf("the job ran for %s of 4 minutes", d.ran)
		}
		ctx, cancel = context.WithTimeout(t.Context(), 4*time.Minute)
		defer cancel()
		w.hold(ctx, d)
		if len(notes) != 2 || !strings.Contains(notes[0], "not throttled") || !strings.Contains(notes[1], "responds now") {
			t.Errorf("notes %q", notes)
		}
	})
}
