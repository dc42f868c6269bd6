package storage

import "time"

// A volume whose requests are limited by a control group or a hypervisor serves them at full speed
// until its allowance for a slice of time is spent, and then stalls until the next slice. A
// committer that never pauses spends it early in each slice.
const (
	// A commit that takes stallTime is a stall.
	stallTime = 10 * time.Millisecond
	// A slice, from the end of one stall to the end of the next, looks throttled if it lasts at
	// most longestSlice, has a commit each slowestInterval on average, and its stall takes
	// stallShare of it.
	longestSlice, slowestInterval, stallShare = 250 * time.Millisecond, time.Millisecond, 0.25
	// After throttledSlices in a row, commits are spaced out for paceTime, by paceMargin times the
	// interval that the volume has sustained.
	throttledSlices, paceTime, paceMargin = 3, time.Minute, 1.25
)

// A commitPace spaces commits out on a throttled volume. Each then takes more appends, and none
// meets a stall. On any other disk it delays nothing. The zero value is ready for one goroutine.
type commitPace struct {
	sliceBegan time.Time
	commits    int // since sliceBegan
	throttled  int // slices in a row
	interval   time.Duration
	until      time.Time // when interval lapses
	lastBegan  time.Time
}

// observe takes in when a commit began and ended.
func (p *commitPace) observe(began, ended time.Time) {
	p.lastBegan = began
	p.commits++
	took := ended.Sub(began)
	if took < stallTime {
		return
	}
	slice := ended.Sub(p.sliceBegan)
	sustained := slice / time.Duration(p.commits)
	p.sliceBegan, p.commits = ended, 0
	if slice > longestSlice || sustained > slowestInterval || float64(took) < stallShare*float64(slice) {
		p.throttled = 0
		return
	}
	if p.throttled++; p.throttled >= throttledSlices {
		p.interval, p.until = time.Duration(paceMargin*float64(sustained)), ended.Add(paceTime)
	}
}

// delay returns how long the next commit waits; 0 if it need not.
func (p *commitPace) delay(now time.Time) time.Duration {
	if now.After(p.until) {
		return 0
	}
	return max(0, p.interval-now.Sub(p.lastBegan))
}
