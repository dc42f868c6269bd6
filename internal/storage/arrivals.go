package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path/filepath"
	"slices"
	"sync/atomic"
	"time"

	"ottla/internal/storage/arrival"
	"ottla/internal/storage/segment"
)

// A log learns when its records have arrived in three ways, none of which costs an append anything:
//
//   - Each roll and each retention check note the time of the last append.
//   - A follower that catches up takes over its leader's times. Else each move of a replica would
//     begin the retention anew.
//   - A start reads the arrivalsFile. It dates later records by the modification time of their
//     segment, which is all that Apache Kafka leaves. A copy or a rewrite only makes that later.

// arrivalsFile is a checksummed file in a partition's directory that has its [arrival.Marks]. See
// docs/reference/format/files.md.
const arrivalsFile = "ottla-arrivals"

const (
	// A mark is saved once it is as old as maxUnsavedArrival, or as one part in unsavedArrivalParts
	// of the retention. Until then the modification time stands in for it. That bounds both the
	// writes of a busy log and the error after a copy that has lost the file times.
	maxUnsavedArrival   = time.Hour
	unsavedArrivalParts = 8
	// spareArrivals is how many marks a log keeps beyond two for each segment.
	spareArrivals = 16
)

// An Arrival says that all records below an offset had arrived in the cluster by a time.
type Arrival = arrival.Mark

// An arrivalState has the arrival times of a log's records, and keeps its arrivalsFile. Readers
// take no lock. The append lock orders the changes of the marks, and the flush lock those of the
// file.
type arrivalState struct {
	marks atomic.Pointer[arrival.Marks] // none is beyond the log end; nil if there are none
	saved arrival.Marks                 // what the file has

	dir *partitionDir
}

func (a *arrivalState) get() arrival.Marks {
	if marks := a.marks.Load(); marks != nil {
		return *marks
	}
	return nil
}

func (a *arrivalState) set(marks arrival.Marks) { a.marks.Store(&marks) }

func (a *arrivalState) path() string { return filepath.Join(a.dir.path, arrivalsFile) }

// by returns a time by which all records below end had arrived, ms.
func (a *arrivalState) by(end int64) int64 {
	if m, ok := a.get().Covering(end); ok {
		return m.Time
	}
	return time.Now().UnixMilli()
}

// add adds a mark to those of a log that has these segments.
func (a *arrivalState) add(m Arrival, segments []*segment.Segment) {
	marks := a.get().With(m)
	if len(marks) > 2*len(segments)+spareArrivals {
		bases := make([]int64, len(segments))
		for i, s := range segments {
			bases[i] = s.Base
		}
		marks = marks.Thin(bases)
	}
	a.set(marks)
}

// load dates the records of a log that has just been recovered, and ends at offset end. found are
// its segments as they were before the recovery. Errors are those of the disk.
func (a *arrivalState) load(found []foundSegment, end int64) error {
	b, err := readChecksummed(a.dir.fs, a.path())
	if err == nil {
		a.saved, err = arrival.Decode(b)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		a.dir.logger.Warn("the arrival times cannot be read; retention counts from the times of the segment files", "file", arrivalsFile, "error", err.Error())
	}
	marks, last, now := a.saved, a.saved.Last(), time.Now().UnixMilli()
	for i, f := range found {
		next := end
		if i+1 < len(found) {
			next = min(end, found[i+1].Base)
		}
		if f.size > 0 && next > last.End {
			// These records came after the saved ones, whatever a tool has done to the file times.
			marks = marks.With(Arrival{End: next, Time: min(max(f.modified, last.Time), now)})
		}
	}
	a.set(marks)
	return a.truncate(end)
}

// truncate forgets the arrival of the records from offset end on, since others will get their
// offsets. If the file has any of them it is removed, which needs no space, and a later save writes
// it again. The caller syncs the directory. Both locks are held.
func (a *arrivalState) truncate(end int64) error {
	a.set(a.get().TruncateEnd(end))
	if a.saved.Last().End <= end {
		return nil
	}
	if err := a.dir.remove(a.path()); err != nil {
		return err
	}
	a.saved = nil
	a.dir.unsynced.Or(unsyncedNames)
	return nil
}

// save writes the marks of the records below durable, if the file lacks one from before a time, ms.
// A crash may give the offsets of later records to others. A later call makes up for one that lacks
// space. The flush lock is held.
func (a *arrivalState) save(durable, before int64) error {
	marks := a.get().TruncateEnd(durable)
	if !slices.ContainsFunc(marks, func(m Arrival) bool { return m.Time < before && !a.saved.Implies(m) }) {
		return nil
	}
	err := writeChecksummed(a.dir.fs, a.path(), marks.Encode())
	if err == nil {
		a.saved = marks
		return nil
	}
	if segment.Exhausted(err) {
		// The file may be the old one or the new one. This mark implies no other, and has a
		// truncation remove either.
		a.saved = arrival.Marks{{End: max(a.saved.Last().End, marks.Last().End), Time: math.MaxInt64}}
		return nil
	}
	return fmt.Errorf("write the arrival times of %s: %w", a.dir.tp, err)
}

// noteArrivals dates the records that have no mark yet. The append lock is held.
func (ss *segmentSet) noteArrivals() {
	end := ss.end.Load().Offset
	if end <= ss.arrivals.get().Last().End {
		return
	}
	at := ss.active().Appended()
	if at.IsZero() {
		at = time.Now()
	}
	ss.arrivals.add(Arrival{End: end, Time: at.UnixMilli()}, *ss.Load())
}

// saveArrivals writes the arrivalsFile if that is due. The flush lock is held.
func (l *Log) saveArrivals() error {
	c, wait := l.Config(), maxUnsavedArrival
	if !c.CountsArrival {
		return nil
	}
	if c.Retention >= 0 {
		wait = min(wait, c.Retention/unsavedArrivalParts)
	}
	return l.segments.arrivals.save(l.DurableOffset(), time.Now().Add(-wait).UnixMilli())
}

// checkpointArrivals is saveArrivals for a caller without a lock. Appends go on meanwhile. It
// leaves a log that is being flushed to the next call.
func (l *Log) checkpointArrivals() error {
	if !l.tryLockFlush() {
		return nil
	}
	defer l.unlockFlush()
	if err := l.dir.usable(); err != nil {
		return err
	}
	return l.health.judge(l.saveArrivals())
}

// ArrivalOfSegment returns the arrival of the segment that has an offset, as far as that is noted,
// for a follower that copies it. It is zero if the record at offset is too new for that, as for a
// follower that keeps up. It takes no lock.
func (l *Log) ArrivalOfSegment(offset int64) Arrival {
	marks := l.segments.arrivals.get()
	if offset >= marks.Last().End {
		return Arrival{}
	}
	if m, ok := marks.Covering(l.segments.offsetAfter(offset)); ok {
		return m
	}
	return marks.Last()
}

// InheritArrival takes over a leader's [Log.ArrivalOfSegment], after a follower has appended
// records of that segment. Errors are those of the disk.
func (l *Log) InheritArrival(leader Arrival) error {
	if err := l.lock(); err != nil {
		return err
	}
	defer l.unlock()
	end := l.End().Offset
	l.segments.arrivals.add(Arrival{End: min(leader.End, end), Time: leader.Time}, *l.segments.Load())
	if end < leader.End {
		return nil
	}
	// The leader's segment ends here. If its records shared one with the next, they would be kept
	// as long as those.
	return l.rollOverdue(time.Now())
}
