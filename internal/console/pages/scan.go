package pages

import (
	"context"
	"maps"
	"slices"
	"time"

	"ottla/internal/admin"
	"ottla/internal/base/sleep"
)

const (
	// A scan reads a window of offsets at a time. The first is small, for a quick first page. It
	// doubles until it holds windowRecords, which takes a wide window in a compacted partition.
	firstWindow, maxWindow, windowRecords = 128, 1 << 20, 4000
	// stepBytes is about what a step takes in memory beside the text of its record.
	stepBytes = 256
	// A partition that cannot be read is tried so often, with a pause: it may get another leader.
	scanTries, retryPause = 8, time.Second
)

// A scan goes through one partition for a search, up or down. It is used by one goroutine.
type scan struct {
	*reader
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
	record  *admin.Record // nil if none matches
	time    time.Time     // of the last record
	read    int64         // number of records
	at      int64         // of the scan, behind the step
	omitted bool          // the record is too large, and has only its position and time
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
	record  *admin.Record
	n       int64
	omitted bool // see scanStep
}

// read reads the next window into steps, and widens the times of b. It returns false if the
// partition cannot be read.
func (sc *scan) read(ctx context.Context, b *Batch) (readable bool, err error) {
	w := &window{low: max(sc.goal, sc.at-sc.window), high: sc.at, first: sc.reached, last: sc.reached}
	if sc.oldestFirst {
		w.low, w.high = sc.at, sc.at+min(sc.window, sc.left())
	}
	readable, err = sc.each(ctx, w.low, w.high, func(r fetchedRecord) bool {
		b.widen(r.Timestamp)
		sc.collect(ctx, w, r)
		return !w.full || !sc.oldestFirst
	})
	if !readable {
		return false, err
	}
	sc.begun = sc.begun || w.read > 0
	if w.size > sc.memory && !sc.putOff { // else each partition could hold a record of any size
		sc.putOff, sc.reached = true, w.matches[0].record.Timestamp
		return true, nil
	}
	if sc.putOff = false; sc.oldestFirst {
		sc.steps = w.stepsUp()
	} else {
		sc.steps = w.stepsDown()
	}
	if end := sc.steps[len(sc.steps)-1].at; w.full {
		sc.window = max(end-sc.at, sc.at-end)
	} else if w.read < windowRecords {
		sc.window = min(2*sc.window, maxWindow)
	}
	return true, nil
}

// collect adds a record to a window. Of the matches it keeps those that are sent first, as far as
// there is memory, and at least one.
func (sc *scan) collect(ctx context.Context, w *window, r fetchedRecord) {
	if w.read++; w.read == 1 {
		w.first = r.Timestamp
	}
	w.last = r.Timestamp
	readable, by := sc.guard.readable(ctx, r.Record)
	if !r.tooLarge && !sc.query.matches(readable) {
		return
	}
	record := new(admin.RecordOf(readable, by))
	omitted := r.tooLarge || sizeOf(record) > sc.maxRecord
	if omitted {
		record = &admin.Record{Partition: r.Partition, Offset: r.Offset, Timestamp: record.Timestamp}
	}
	w.matches, w.size = append(w.matches, match{record, w.read, omitted}), w.size+sizeOf(record)+stepBytes
	for w.size > sc.memory && len(w.matches) > 1 {
		var dropped match
		if last := len(w.matches) - 1; sc.oldestFirst {
			dropped, w.matches = w.matches[last], w.matches[:last]
		} else {
			dropped, w.matches[0], w.matches = w.matches[0], match{}, w.matches[1:]
		}
		w.full, w.size = true, w.size-sizeOf(dropped.record)-stepBytes
	}
}

// stepsUp returns the steps from low to high, or to the last match if the window is full.
func (w *window) stepsUp() (steps []scanStep) {
	passed := int64(0)
	for _, m := range w.matches {
		steps, passed = append(steps, scanStep{m.record, m.record.Timestamp, m.n - passed, m.record.Offset + 1, m.omitted}), m.n
	}
	if w.full {
		return steps
	}
	return append(steps, scanStep{nil, w.last, w.read - passed, w.high, false})
}

// stepsDown is stepsUp from high to low.
func (w *window) stepsDown() (steps []scanStep) {
	left := w.read
	for _, m := range slices.Backward(w.matches) {
		steps, left = append(steps, scanStep{m.record, m.record.Timestamp, left - m.n + 1, m.record.Offset, m.omitted}), m.n-1
	}
	if w.full {
		return steps
	}
	return append(steps, scanStep{nil, w.first, left, w.low, false})
}

// each calls visit for the committed records from offset low to before high, while it returns true.
// It returns false if the partition cannot be read.
func (sc *scan) each(ctx context.Context, low, high int64, visit func(fetchedRecord) bool) (readable bool, err error) {
	for at, tries := low, 0; at < high; {
		got := maps.Collect(sc.fetch(ctx, Position{sc.partition: at}))[sc.partition]
		if got.err != nil || got.next == at {
			if start := sc.offsets(ctx, sc.admin().ListStartOffsets)[sc.partition]; start > at { // retention was quicker
				at = start
				continue
			}
			if tries++; tries == scanTries {
				return false, nil
			}
			if err := sleep.For(ctx, retryPause); err != nil {
				return false, err
			}
			if err := sc.refresh(ctx); err != nil {
				return false, err
			}
			continue
		}
		for _, r := range got.records {
			if r.Offset >= high || !visit(r) {
				return true, nil
			}
		}
		at, tries = got.next, 0
	}
	return true, nil
}
