package storage

import (
	"testing"
	"time"
)

// Commits follow each other without a pause for five minutes. They are spaced out only on a volume
// that is throttled, and there they hardly stall any more.
func TestCommitPace(t *testing.T) {
	const fast = 200 * time.Microsecond
	// A disk returns how long commit n takes that begins at a time.
	type disk func(n int, at time.Duration) time.Duration
	throttled := func(allowance int) disk {
		const slice = 100 * time.Millisecond
		var current time.Duration
		used := 0
		return func(_ int, at time.Duration) time.Duration {
			if at/slice != current {
				current, used = at/slice, 0
			}
			if used++; used > allowance {
				return slice - at%slice + fast
			}
			return fast
		}
	}
	every := func(commits int, stall time.Duration) disk {
		return func(n int, _ time.Duration) time.Duration {
			if n%commits == 0 {
				return stall
			}
			return fast
		}
	}
	for _, c := range []struct {
		name  string
		disk  disk
		paced bool
	}{
		{"throttled to 1,500 commits a second", throttled(150), true},
		{"throttled to 3,000", throttled(300), true},
		{"fast", every(1, fast), false},
		{"slow", every(1, 20*time.Millisecond), false},
		{"a long stall every second", every(5000, 500*time.Millisecond), false},
		{"frequent short stalls", every(500, 12*time.Millisecond), false},
	} {
		var p commitPace
		var at, stalled, delayed time.Duration
		zero := time.Unix(0, 0)
		for n := 0; at < 5*time.Minute; n++ {
			delay := p.delay(zero.Add(at))
			took := c.disk(n, at+delay)
			p.observe(zero.Add(at+delay), zero.Add(at+delay+took))
			if at, delayed = at+delay+took, delayed+delay; took >= stallTime {
				stalled += took
			}
		}
		if delayed > 0 != c.paced || c.paced && stalled > at/100 {
			t.Errorf("%s: in %v, commits were delayed for %v and stalled for %v", c.name, at, delayed, stalled)
		}
	}
}
