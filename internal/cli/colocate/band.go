package colocate

import (
	"fmt"
	"math"

	"ottla/internal/observe/latency"
)

const (
	// tolerance is by what factor the broker may do worse than without the job.
	tolerance = 1.5
	// noise is a difference that nobody notices, in seconds of a request.
	noise = 0.001
	// maxMemory is for which share of the time somebody may wait for memory, with the job or
	// without.
	maxMemory = 0.1
	// step is by how much the job gets faster in a second, and its lowest speed but 0.
	step = 1.0 / 8
	// longestRest is for how many seconds the job is frozen at most, before it may try again.
	longestRest = 60
	// fade is what is left of the latencies with the job after a second, and keep what is left of
	// those without it after a look.
	fade, keep = 0.8, 0.95
)

// A view is how a broker did for some time. The zero value is of none.
type view struct {
	// latencies are of Produce requests, and of the work for Fetch requests, without the time for
	// which they wait for records.
	latencies [2]latency.Histogram
	memory    float64 // share of the time in which somebody waited for memory, lately
	silent    bool    // it did not answer in time
}

// known reports whether there are enough requests to say something about one in a hundred.
func known(h latency.Histogram) bool { return h.Count() >= 100 }

// add adds what was seen in the last second. Earlier seconds count less.
func (v *view) add(last view) {
	for i := range v.latencies {
		v.latencies[i] = v.latencies[i].Scaled(fade).Plus(last.latencies[i])
	}
	v.memory, v.silent = last.memory, last.silent
}

// learn takes a look into account that says what is usual.
func (v *view) learn(look view) {
	for i, l := range look.latencies {
		if !known(l) {
			continue
		}
		const size = 1000 // requests that v has, so that a look counts the same whatever it has
		l = l.Scaled(size / l.Count())
		if known(v.latencies[i]) {
			l = v.latencies[i].Scaled(keep).Plus(l.Scaled(1 - keep))
		}
		v.latencies[i] = l
	}
}

// String describes v in a few words.
func (v view) String() string {
	if v.silent {
		return "no response"
	}
	text := fmt.Sprintf("memory pressure %.0f %% of the time", 100*v.memory)
	for i, api := range []string{"Produce", "Fetch"} {
		if l := v.latencies[i]; known(l) {
			text += fmt.Sprintf(", %s takes %.1f ms, p99 %.1f ms", api, 1000*l.Mean(), 1000*l.Quantile(0.99))
		}
	}
	return text
}

// strain returns how badly the broker does with the job, compared to how it does without: up to 1
// it is within its band.
func strain(with, without view) float64 {
	if with.silent {
		return math.Inf(1)
	}
	worst := with.memory / maxMemory
	compare := func(now, usual float64) { worst = max(worst, now/max(tolerance*usual, usual+noise)) }
	for i, now := range with.latencies {
		if usual := without.latencies[i]; known(now) && known(usual) {
			compare(now.Quantile(0.99), usual.Quantile(0.99))
			// While the broker stands still, clients wait with their next requests. So only a few
			// requests are slow, but the mean shows them.
			compare(now.Mean(), usual.Mean())
		}
	}
	return worst
}

// A pace is how fast the job may be.
type pace struct {
	speed  float64 // share of the time for which it runs, from 0 for frozen to 1
	frozen int     // seconds that it has yet to stay so
	rest   int     // for how many it was frozen last; 0 once it has been at full speed again
}

// next returns the pace for the next second. Out of the band the job gets slower at once. Far out,
// or if that does not help, it stops. Back in the band it gets faster step by step. If it has to
// stop again before it is at full speed, it stops for twice as long.
func (p pace) next(strain float64) pace {
	switch {
	case p.speed > 0 && (strain > 2 || strain > 1 && p.speed <= step):
		p.rest = min(max(1, 2*p.rest), longestRest)
		p.speed, p.frozen = 0, p.rest
	case p.frozen > 1:
		p.frozen--
	case strain > 1:
		p.speed /= 2
	case p.speed+step < 1:
		p.speed += step
	default:
		p = pace{speed: 1}
	}
	return p
}
