// Package peak remembers how slow something has recently been. Failure detectors compare a node's
// delay with the peaks of its peers, so that they tolerate more while all nodes are slow.
package peak

import (
	"math"
	"slices"
	"time"
)

// halfLife is the time in which a peak decays to half.
const halfLife = 10 * time.Second

// A Duration is a maximum that decays exponentially. The zero value has observed nothing. It reads
// no clock, and one goroutine at a time may use it.
type Duration struct {
	value time.Duration
	at    time.Time
}

// Observe raises the peak to d.
func (p *Duration) Observe(d time.Duration, now time.Time) {
	if d > p.At(now) {
		p.value, p.at = d, now
	}
}

// At returns the peak as it has decayed by now.
func (p *Duration) At(now time.Time) time.Duration {
	return time.Duration(float64(p.value) * math.Exp2(-float64(now.Sub(p.at))/float64(halfLife)))
}

// Median sorts delays and returns the middle one, the higher of two. It returns 0 for none.
func Median(delays []time.Duration) time.Duration {
	if len(delays) == 0 {
		return 0
	}
	slices.Sort(delays)
	return delays[len(delays)/2]
}
