package health

import (
	"cmp"
	"iter"
	"math"
	"slices"
	"time"
)

const (
	forecastSpan  = time.Hour        // whose rates a forecast goes by
	forecastStep  = time.Minute      // between two forecasts
	forecastLeast = 10 * time.Minute // there is none before
	// horizon is how far a forecast looks. A disk that lasts longer does not count as filling.
	horizon = 365 * 24 * time.Hour
)

// NeverFull is the forecast for a disk that does not fill, or on which retention keeps up. A
// forecast of 0 says that it is too early to tell.
const NeverFull time.Duration = -1

// A LogUse is the size of a log on a disk, and what limits it.
type LogUse struct {
	ID    any // comparable, and the same in each look
	Bytes int64
	// Copying says that the log catches up with its leader, and so grows faster than it will.
	Copying bool
	// KeptBytes and KeptFor are the retention on this disk; negative if there is no such limit.
	KeptBytes int64
	KeptFor   time.Duration
	Compacted bool
	// A segment rolls at either limit, and retention deletes only whole segments.
	SegmentBytes int64
	SegmentAge   time.Duration
}

// A Forecaster tells when a file system will be full. Each log grows at its recent rate until it
// has the size that its retention allows at that rate. All else on the file system grows without a
// limit. The zero value is ready for one goroutine.
type Forecaster struct {
	logs   map[any]logGrowth
	looked time.Time
	rest   []restLook // one for each forecastStep
	fullIn time.Duration
}

// logGrowth has sums in which older looks count less.
type logGrowth struct {
	bytes          int64 // at the last look
	grown, seconds float64
}

// A restLook has the free bytes that there would be without the logs.
type restLook struct {
	at   time.Time
	free int64
}

// Add takes in a look at a file system, and returns how long it will take until nothing is free:
// a time, [NeverFull] or 0. It is called every few seconds.
func (f *Forecaster) Add(now time.Time, free int64, logs iter.Seq[LogUse]) time.Duration {
	before, seconds, due := f.logs, now.Sub(f.looked).Seconds(), len(f.rest) == 0 || now.Sub(f.rest[len(f.rest)-1].at) >= forecastStep
	f.logs, f.looked = make(map[any]logGrowth, len(before)), now
	var courses []course
	withoutLogs := free
	for l := range logs {
		g, known := before[l.ID]
		// A deletion hides what was appended beside it, so that look says nothing of the rate.
		// What compaction removes, however, is part of the rate: nothing else limits such a log.
		if grown := l.Bytes - g.bytes; known && !l.Copying && (grown >= 0 || l.Compacted) {
			fading := math.Exp(-seconds / (forecastSpan / 2).Seconds())
			g.grown, g.seconds = g.grown*fading+float64(grown), g.seconds*fading+seconds
		}
		g.bytes, withoutLogs = l.Bytes, withoutLogs+l.Bytes
		if f.logs[l.ID] = g; due && g.grown > 0 && g.seconds > 0 {
			courses = append(courses, l.course(g.grown/g.seconds))
		}
	}
	if !due {
		return f.fullIn
	}
	f.rest = append(slices.DeleteFunc(f.rest, func(l restLook) bool { return now.Sub(l.at) > forecastSpan }), restLook{now, withoutLogs})
	if f.fullIn = 0; now.Sub(f.rest[0].at) >= forecastLeast {
		f.fullIn = timeToFill(float64(free), f.restRate(), courses)
	}
	return f.fullIn
}

// restRate returns by how many bytes a second all but the logs grows. The files of deleted segments
// stay for a minute, so it compares the best of a few looks at each end.
func (f *Forecaster) restRate() float64 {
	n := min(3, len(f.rest)/2)
	best := func(looks []restLook) int64 {
		return slices.MaxFunc(looks, func(a, b restLook) int { return cmp.Compare(a.free, b.free) }).free
	}
	last := f.rest[len(f.rest)-n:]
	return max(float64(best(f.rest[:n])-best(last))/last[0].at.Sub(f.rest[0].at).Seconds(), 0)
}

// A course is how the size of a log will change: at rate, in bytes a second, by change bytes.
type course struct {
	rate, change float64
	swing        float64 // how far the size then moves around its mean, in each direction
}

func (l *LogUse) course(rate float64) course {
	kept := math.Inf(1)
	if l.KeptBytes >= 0 {
		kept = float64(l.KeptBytes)
	}
	if l.KeptFor >= 0 {
		kept = min(kept, rate*l.KeptFor.Seconds())
	}
	swing := min(float64(l.SegmentBytes), rate*l.SegmentAge.Seconds()) / 2
	return course{rate: rate, change: kept + swing - float64(l.Bytes), swing: swing}
}

// timeToFill returns when logs and a further rate have taken the free bytes, or NeverFull.
func timeToFill(free, rate float64, logs []course) time.Duration {
	if len(logs) > 0 { // the swings of many logs cancel out, but there must be space for the largest
		slices.SortFunc(logs, func(a, b course) int { return cmp.Compare(b.swing, a.swing) })
		logs[0].change += logs[0].swing
	}
	ends := func(c course) float64 { return min(math.Abs(c.change)/c.rate, horizon.Seconds()) }
	slices.SortFunc(logs, func(a, b course) int { return cmp.Compare(ends(a), ends(b)) })
	for _, c := range logs {
		rate += math.Copysign(c.rate, c.change)
	}
	// The rate is constant from one log's end to the next. The last course only marks the horizon.
	var at float64
	for _, c := range append(logs, course{rate: 1, change: math.Inf(1)}) {
		taken := rate * (ends(c) - at)
		if taken > 0 && taken >= free {
			return max(time.Duration((at+free/rate)*float64(time.Second)), time.Second)
		}
		free, at, rate = free-taken, ends(c), rate-math.Copysign(c.rate, c.change)
	}
	return NeverFull
}
