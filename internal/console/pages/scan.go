package pages

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/admin/query"
	"ottla/internal/base/sleep"
	"ottla/internal/base/topicpartition"
)

const (
	// A scan reads a window of offsets at a time. The first is small, for a quick first page. It
	// doubles until it holds windowRecords, which takes a wide window in a compacted partition.
	// The batch at the edge of two windows is read twice, so a window has to hold many.
	firstWindow, maxWindow, windowRecords = 128, 1 << 20, 50_000
	// stepBytes is about what a step takes in memory beside the text of its record.
	stepBytes = 256
	// A partition that cannot be read is tried so often, with a pause: it may get another leader.
	scanTries, retryPause = 8, time.Second
)

// A scan goes through one partition for a search, up or down. It is used by one goroutine.
type scan struct {
	*reader
	pacer       *pacer
	partition   int32
	oldestFirst bool
	// The offsets between at and goal are left. The higher of the two is not included.
	at, goal int64
	window   int64
	memory   int // bytes that steps may hold

	steps   []scanStep // that are read and not taken yet
	begun   bool       // a record was read
	reached time.Time  // of the last step that was taken, or of a record that was put off
	putOff  bool       // the next record is larger than memory, and is read again in its turn
}

// A scanStep passes records, of which only the last may match.
type scanStep struct {
	finding *finding  // nil if none matches
	time    time.Time // of the last record
	read    int64     // number of records
	at      int64     // of the scan, behind the step
}

// left returns the number of offsets that are left.
func (sc *scan) left() int64 { return max(sc.at-sc.goal, sc.goal-sc.at) }

// next returns the time of the next step, or an estimate if that is not read yet.
func (sc *scan) next() time.Time {
	if len(sc.steps) > 0 {
		return sc.steps[0].time
	}
	return sc.reached
}

// take takes the next step, which must exist.
func (sc *scan) take() scanStep {
	st := sc.steps[0]
	sc.steps[0], sc.steps = scanStep{}, sc.steps[1:]
	if sc.at = st.at; st.read > 0 {
		sc.reached = st.time
	}
	return st
}

// A window is the outcome of reading a range of offsets.
type window struct {
	low, high   int64
	matches     []match // in the order of their offsets
	size        int     // of the matches, in bytes
	full        bool    // matches were left out at the far end, for lack of memory
	read        int64   // number of records
	first, last time.Time
}

// A match is the nth record of a window, from 1.
type match struct {
	*finding
	n    int64
	time time.Time
	size int // in memory
}

// read reads the next window into steps, and widens the times of b. It returns false if the
// partition cannot be read.
func (sc *scan) read(ctx context.Context, b *Batch) (readable bool, err error) {
	w := &window{low: max(sc.goal, sc.at-sc.window), high: sc.at, first: sc.reached, last: sc.reached}
	if sc.oldestFirst {
		w.low, w.high = sc.at, sc.at+min(sc.window, sc.left())
	}
	sc.Tally = query.Tally{}
	if readable, err = sc.fill(ctx, w); !readable {
		return false, err
	}
	if w.read = sc.Tally.Records; w.read > 0 {
		sc.begun, w.first, w.last = true, time.UnixMilli(sc.Tally.First), time.UnixMilli(sc.Tally.Last)
		b.widen(sc.Tally.Oldest)
		b.widen(sc.Tally.Newest)
	}
	if w.size > sc.memory && !sc.putOff { // else each partition could hold a record of any size
		sc.putOff, sc.reached = true, w.matches[0].time
		return true, nil
	}
	if sc.putOff = false; sc.oldestFirst {
		sc.steps = w.stepsUp()
	} else {
		sc.steps = w.stepsDown()
	}
	if end := sc.steps[len(sc.steps)-1].at; w.full {
		sc.window = max(end-sc.at, sc.at-end)
	} else if w.read < windowRecords && w.size <= sc.memory/2 {
		sc.window = min(2*sc.window, maxWindow)
	}
	return true, nil
}

// collect adds a match to a window. It keeps those that are sent first, as far as there is memory,
// and at least one.
func (sc *scan) collect(w *window, found *query.Match) {
	m := match{new(sc.found(found)), sc.Tally.Records, found.Written.Timestamp, stepBytes}
	if m.record != nil {
		m.size += sizeOf(m.record)
	}
	w.matches, w.size = append(w.matches, m), w.size+m.size
	for w.size > sc.memory && len(w.matches) > 1 {
		var dropped match
		if last := len(w.matches) - 1; sc.oldestFirst {
			dropped, w.matches = w.matches[last], w.matches[:last]
		} else {
			dropped, w.matches[0], w.matches = w.matches[0], match{}, w.matches[1:]
		}
		w.full, w.size = true, w.size-dropped.size
	}
}

// stepsUp returns the steps from low to high, or to the last match if the window is full.
func (w *window) stepsUp() (steps []scanStep) {
	passed := int64(0)
	for _, m := range w.matches {
		steps, passed = append(steps, scanStep{m.finding, m.time, m.n - passed, m.offset + 1 + m.others}), m.n
	}
	if w.full {
		return steps
	}
	return append(steps, scanStep{nil, w.last, w.read - passed, w.high})
}

// stepsDown is stepsUp from high to low.
func (w *window) stepsDown() (steps []scanStep) {
	left := w.read
	for _, m := range slices.Backward(w.matches) {
		before := max(min(m.n-1, left), 0) // a corrupt batch is no record, and may have n = 0
		steps, left = append(steps, scanStep{m.finding, m.time, left - before, m.offset}), before
	}
	if w.full {
		return steps
	}
	return append(steps, scanStep{nil, w.first, left, w.low})
}

// fill collects the matches of a window. It returns false if the partition cannot be read.
func (sc *scan) fill(ctx context.Context, w *window) (readable bool, err error) {
	wantsMore := func() bool { return !w.full || !sc.oldestFirst }
	for at, tries := w.low, 0; at < w.high && wantsMore(); {
		next, _ := sc.Read(ctx, sc.topic, sc.partition, at, w.high, func(m *query.Match) bool { // the batch names a partition that keeps failing
			sc.collect(w, m)
			return wantsMore()
		})
		if err := sc.pacer.rest(ctx); err != nil {
			return false, err
		}
		if next == at { // retention may have been quicker
			now := sc.Ranges(ctx, kadm.TopicDetails{sc.query.Topic: sc.topic})
			next = now[topicpartition.ByName{Topic: sc.query.Topic, Partition: sc.partition}].Start
		}
		if next > at {
			at, tries = next, 0
			continue
		}
		if tries++; tries == scanTries {
			return false, nil
		}
		if err := sleep.For(ctx, retryPause); err != nil {
			return false, err
		}
		sc.pacer.resumed = time.Now()
		if err := sc.refresh(ctx); err != nil {
			return false, err
		}
	}
	return true, nil
}
