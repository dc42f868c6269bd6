package storage

import (
	"slices"
	"sync/atomic"

	"ottla/internal/storage/integrity"
	"ottla/internal/storage/segment"
)

// A log has one [integrity.State]. This file has the ways in which it changes, and
// integrity_markers.go loads and saves it.

// An integrityKeeper holds the integrity of a log.
type integrityKeeper struct {
	state atomic.Pointer[integrity.State] // never nil
	// saved are the markers that are durable in the log's directory; nil if there are none.
	saved  atomic.Pointer[[]integrity.Marker]
	saving chan struct{} // one slot, held to change markers and to close the log
	// onChange is nil until a replica has the log, see [Log.OnIntegrity].
	onChange atomic.Pointer[func()]
	repairs  atomic.Int64 // how many segments a repair has replaced since the log was opened
}

// intact is the state that all logs begin with. It is never changed.
var intact integrity.State

// update publishes a changed copy of the state. change may be called several times.
func (k *integrityKeeper) update(change func(*integrity.State)) {
	for {
		was := k.state.Load()
		next := *was
		if change(&next); k.state.CompareAndSwap(was, &next) {
			return
		}
	}
}

func (k *integrityKeeper) notify() {
	if f := k.onChange.Load(); f != nil {
		(*f)()
	}
}

// Integrity returns what is known of the log's integrity. It takes no lock. The caller must not
// change the result.
func (l *Log) Integrity() *integrity.State { return l.integrity.state.Load() }

// OnIntegrity sets the one function that is called when a new range was found, an operator has
// accepted a loss, or the log start offset has passed lost batches that are still in their segment.
// The caller may hold any lock of the log but its mutex, so f must not block.
func (l *Log) OnIntegrity(f func()) { l.integrity.onChange.Store(&f) }

// LostTo returns the offset up to which the log was once durable, if it now ends below that. A
// replica with such a log must not lead before it has caught up.
func (l *Log) LostTo() (offset int64, ok bool) { return l.Integrity().LostTail(l.End().Offset) }

// rangeOf describes what package segment has found in the segment with a base offset. A log without
// a Dir saves only ranges that are missing: its owner reads all batches at each start.
func (l *Log) rangeOf(base int64, d segment.Damage, by integrity.Finder) integrity.Range {
	r := integrity.Range{Span: integrity.Span{From: d.From, To: d.To}, FoundBy: by, Reason: d.Reason}
	if d.Kept == "" {
		r.Kind = integrity.Corrupt
	}
	if d.Kept != "" || l.listsSegments {
		r.File = integrity.RangeName(base, r.Span)
	}
	return r
}

// report adds ranges to the log's integrity. It does no I/O, so a reader never waits for a marker:
// see [Log.maintainIntegrity].
//
// in is the segment where they were found, or nil. If that was truncated or deleted meanwhile,
// other records may have taken their offsets, and nothing is reported.
func (l *Log) report(in *segment.Segment, found ...integrity.Range) {
	var news []integrity.Range
	l.mu.Lock() // a repair changes the segments under it, and forgets their ranges afterwards
	if len(found) > 0 && (in == nil || slices.Contains(*l.segments.Load(), in)) {
		l.integrity.update(func(s *integrity.State) {
			news = slices.DeleteFunc(slices.Clone(found), func(r integrity.Range) bool { return !s.Report(r) })
		})
	}
	l.mu.Unlock()
	for _, r := range news {
		l.logger.Error("records are missing or unreadable; all others can be read", "foundBy", string(r.FoundBy), "from", r.From, "to", r.To, "reason", r.Reason, "kept", r.File)
		l.health.metrics.foundRot()
	}
	if len(news) > 0 {
		l.integrity.notify()
	}
}

// reportDamage reports what package segment has found in s.
func (l *Log) reportDamage(s *segment.Segment, by integrity.Finder, found []segment.Damage) {
	for _, d := range found {
		l.report(s, l.rangeOf(s.Base, d, by))
	}
}

// reportUnreadable reports s if err says that the disk could not read a part of it. The segment is
// all that a repair has to know.
func (l *Log) reportUnreadable(s *segment.Segment, by integrity.Finder, err error) {
	if segment.Unreadable(err) {
		r := l.rangeOf(s.Base, segment.Damage{From: s.Base, To: s.Base + 1, Reason: "the segment is not readable everywhere: " + err.Error()}, by)
		r.Kind = integrity.Unreadable
		l.report(s, r)
	}
}

// CheckComplete marks the log as incomplete if it lacks records. A replica calls it when it opens
// the log. On a full disk the mark is saved later; until then the next start would find the same.
// Errors are ErrClosed and *DirFailedError.
func (l *Log) CheckComplete() error {
	if _, lost := l.LostTo(); !lost && !l.Integrity().HasGaps() {
		return nil
	}
	l.integrity.update(func(s *integrity.State) { s.Incomplete = true })
	return l.saveIntegrity(integrity.NoPart)
}

// MarkIncomplete durably notes that the log lacks records after its end, or is about to. After an
// error it must not be truncated: the next start would take the rest for intact. Errors are
// ErrClosed, *ExhaustedError and *DirFailedError.
func (l *Log) MarkIncomplete() error {
	l.integrity.update(func(s *integrity.State) { s.Incomplete, s.LacksTail = true, true })
	return l.saveIntegrity(integrity.IncompletePart)
}

// MarkComplete is [integrity.State.MarkComplete]. Errors are ErrClosed and *DirFailedError.
func (l *Log) MarkComplete() error {
	l.integrity.update((*integrity.State).MarkComplete)
	return l.saveIntegrity(integrity.NoPart)
}

// hasUnsavedLoss reports whether the log has lost its tail, and the disk had no room for the mark.
// Until it has, the recovery point in the checkpoint is the only evidence.
func (l *Log) hasUnsavedLoss() bool {
	_, lost := l.LostTo()
	return lost && l.Integrity().Incomplete && !l.integrity.isSaved(integrity.IncompleteName)
}

// BeginRole is [integrity.State.BeginRole].
func (l *Log) BeginRole(leaderEpoch int32, lastResort bool) {
	l.integrity.update(func(s *integrity.State) { s.BeginRole(leaderEpoch, lastResort) })
}

// SetRangeStatus is [integrity.State.SetStatus].
func (l *Log) SetRangeStatus(span integrity.Span, status integrity.Status, leaderEpoch int32) (changed bool) {
	l.integrity.update(func(s *integrity.State) { changed = s.SetStatus(span, status, leaderEpoch) })
	return changed
}

// ReportLoss notes that acknowledged records may be gone at an offset. It does no I/O; the marker
// follows within seconds, or by [Log.SaveIntegrity].
func (l *Log) ReportLoss(offset int64) {
	l.integrity.update(func(s *integrity.State) { s.AddLoss(offset) })
}

// ForgetRange forgets a range before the first segment, and the transactions that it interrupted.
// It needs no repair, since its records are deleted or the object store has them.
// Errors are ErrClosed and *DirFailedError.
func (l *Log) ForgetRange(span integrity.Span) error {
	l.integrity.update(func(s *integrity.State) {
		s.Forget(func(r integrity.Range) bool { return r.Span == span })
		s.Producers.ResolveDeleted(l.FirstSegmentBase())
	})
	return l.saveIntegrity(integrity.NoPart)
}

// maintainIntegrity takes in what an operator has done, forgets what is over, and saves what is
// new. A Dir calls it every few seconds. It costs an intact log no I/O.
func (l *Log) maintainIntegrity() {
	if l.integrity.saved.Load() == nil && len(l.Integrity().Markers()) == 0 || l.usable() != nil {
		return
	}
	l.reloadMarkers()
	// A crash may lower the log start again, as far as the first segment.
	deletedTo := min(l.StartOffset(), (*l.segments.Load())[0].Base)
	l.integrity.update(func(s *integrity.State) { s.TruncateStart(deletedTo) })
	isDeleted := func(r integrity.Range) bool {
		return r.Kind == integrity.Corrupt && r.Status == integrity.Lost && r.To <= l.StartOffset()
	}
	if slices.ContainsFunc(l.Integrity().Ranges, isDeleted) {
		l.integrity.notify()
	}
	l.endTruncations(func(s *integrity.State, t integrity.Truncation) bool {
		return s.IsRestored(t, l.epochs.get(), l.End().Offset, l.CompactionMarks().Compacted)
	})
	_ = l.saveIntegrity(integrity.NoPart) // the log is closed, or its directory has said why it is offline
}
