package storage

import (
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"ottla/internal/base/invariant"
	"ottla/internal/storage/integrity"
	"ottla/internal/storage/segment"
)

// An IntegrityKeeper holds the one [integrity.State] of a log, and owns its marker files. This file
// has the ways in which the state changes, and integrity_markers.go loads and saves it. Many
// goroutines use a keeper, with or without the log's locks.
type IntegrityKeeper struct {
	dir    *partitionDir
	extent extent
	// savesCorrupt is false for a log without a Dir. That saves only ranges that are missing: its
	// owner reads all batches at each start.
	savesCorrupt bool

	state    atomic.Pointer[integrity.State] // never nil
	changing sync.Mutex                      // held to replace state; no other lock is taken under it
	// onChange is nil until a replica has the log, see [IntegrityKeeper.OnChange].
	onChange atomic.Pointer[func()]
	repairs  atomic.Int64 // how many segments a repair has replaced since the log was opened

	// saved are the markers that are durable in the log's directory; never nil.
	saved  atomic.Pointer[[]integrity.Marker]
	saving chan struct{} // one slot, held to change markers
}

// intact is the state that all logs begin with. It is never changed.
var intact integrity.State

func (k *IntegrityKeeper) init(dir *partitionDir, e extent, savesCorrupt bool) {
	k.dir, k.extent, k.savesCorrupt, k.saving = dir, e, savesCorrupt, make(chan struct{}, 1)
	k.state.Store(&intact)
	k.setSaved(nil)
}

// Integrity returns what is known of the log's integrity. It takes no lock. The caller must not
// change the result.
func (l *Log) Integrity() *integrity.State { return l.integrity.get() }

// IntegrityKeeper returns the part of the log that changes and saves its integrity.
func (l *Log) IntegrityKeeper() *IntegrityKeeper { return &l.integrity }

func (k *IntegrityKeeper) get() *integrity.State { return k.state.Load() }

// update publishes a changed copy of the state.
func (k *IntegrityKeeper) update(change func(*integrity.State)) {
	k.changing.Lock()
	defer k.changing.Unlock()
	next := *k.get()
	change(&next)
	if invariant.Enabled() {
		next.CheckInvariants(k.dir.path)
	}
	k.state.Store(&next)
}

// OnChange sets the one function that is called when a new range was found, an operator has
// accepted a loss, or a remedy has become due without either. The caller may hold any lock of the
// log but a mutex, so f must not block.
func (k *IntegrityKeeper) OnChange(f func()) { k.onChange.Store(&f) }

func (k *IntegrityKeeper) notify() {
	if f := k.onChange.Load(); f != nil {
		(*f)()
	}
}

// LostTo returns the offset up to which the log was once durable, if it now ends below that. A
// replica with such a log must not lead before it has caught up.
func (k *IntegrityKeeper) LostTo() (offset int64, ok bool) {
	return k.get().LostTail(k.extent.endOffset())
}

// Unresolved returns the log's first transactions whose outcome is unknown; ok is false if there
// are none.
func (k *IntegrityKeeper) Unresolved() (u integrity.UnresolvedTxns, ok bool) {
	return k.get().FirstUnresolved(k.extent.startOffset())
}

func (k *IntegrityKeeper) logUnresolved() {
	if u, ok := k.Unresolved(); ok {
		k.dir.logger.Error("read_committed consumers are stopped at unresolved transactions", "offset", u.First, "reason", u.String())
	}
}

// mayHideMarker reports whether a range may have held a transaction marker. Only the bytes that
// were kept of it can rule that out.
func (k *IntegrityKeeper) mayHideMarker(r integrity.Range) bool {
	return r.File == "" || segment.TornMayHideMarker(k.dir.fs, filepath.Join(k.dir.path, r.File))
}

// rangeOf describes what package segment has found in the segment with a base offset.
func (k *IntegrityKeeper) rangeOf(base int64, d segment.Damage, by integrity.Finder) integrity.Range {
	r := integrity.Range{Span: integrity.Span{From: d.From, To: d.To}, FoundBy: by, Reason: d.Reason}
	if d.Kept == "" {
		r.Kind = integrity.Corrupt
	}
	if d.Kept != "" || k.savesCorrupt {
		r.File = integrity.RangeName(base, r.Span)
	}
	return r
}

// report adds a range. It does no I/O, so a reader never waits for a marker: see
// [Log.maintainIntegrity].
//
// in is the segment where it was found, or nil. If that was truncated or deleted meanwhile, other
// records may have taken its offsets, and nothing is reported. That is checked within the update,
// since a repair first replaces the segment and then ends its ranges.
func (k *IntegrityKeeper) report(in *segment.Segment, r integrity.Range) {
	var isNew bool
	k.update(func(s *integrity.State) {
		if in == nil || slices.Contains(k.extent.list(), in) {
			isNew = s.Report(r)
		}
	})
	if isNew {
		k.dir.logger.Error("records are missing or unreadable; all others can be read", "foundBy", string(r.FoundBy), "from", r.From, "to", r.To, "reason", r.Reason, "kept", r.File)
		k.dir.health.metrics.foundCorruption()
		k.notify()
	}
}

// reportDamage reports what package segment has found in s.
func (k *IntegrityKeeper) reportDamage(s *segment.Segment, by integrity.Finder, found []segment.Damage) {
	for _, d := range found {
		k.report(s, k.rangeOf(s.Base, d, by))
	}
}

// reportUnreadable reports s if err says that the disk could not read a part of it. The segment is
// all that a repair has to know.
func (k *IntegrityKeeper) reportUnreadable(s *segment.Segment, by integrity.Finder, err error) {
	if segment.Unreadable(err) {
		r := k.rangeOf(s.Base, segment.Damage{From: s.Base, To: s.Base + 1, Reason: "the segment is not readable everywhere: " + err.Error()}, by)
		r.Kind = integrity.Unreadable
		k.report(s, r)
	}
}

// CheckComplete marks the log as incomplete if it lacks records. A replica calls it when it opens
// the log. On a full disk the mark is saved later; until then the next start would find the same.
// Errors are ErrClosed and *DirFailedError.
func (k *IntegrityKeeper) CheckComplete() error {
	if _, lost := k.LostTo(); !lost && !k.get().HasGaps() {
		return nil
	}
	k.update((*integrity.State).MarkIncomplete)
	return k.Save()
}

// MarkIncomplete durably notes that the log lacks records after its end, or is about to. After an
// error it must not be truncated: the next start would take the rest for intact. Errors are
// ErrClosed, *ExhaustedError and *DirFailedError.
func (k *IntegrityKeeper) MarkIncomplete() error {
	k.update((*integrity.State).MarkTailLacking)
	return k.save(integrity.IncompletePart)
}

// MarkComplete is [integrity.State.MarkComplete]. Errors are ErrClosed and *DirFailedError.
func (k *IntegrityKeeper) MarkComplete() error {
	k.update((*integrity.State).MarkComplete)
	return k.Save()
}

// hasUnsavedLoss reports whether the log has lost its tail, and the disk had no free space for the
// mark. Until it has, the recovery point in the checkpoint is the only evidence.
func (k *IntegrityKeeper) hasUnsavedLoss() bool {
	_, lost := k.LostTo()
	return lost && k.get().Incomplete && !k.isSaved(integrity.IncompleteName)
}

// BeginRole is [integrity.State.BeginRole].
func (k *IntegrityKeeper) BeginRole(leaderEpoch int32, lastResort bool) {
	k.update(func(s *integrity.State) { s.BeginRole(leaderEpoch, lastResort) })
}

// SetRangeStatus is [integrity.State.SetStatus].
func (k *IntegrityKeeper) SetRangeStatus(span integrity.Span, status integrity.Status, leaderEpoch int32) (changed bool) {
	k.update(func(s *integrity.State) { changed = s.SetStatus(span, status, leaderEpoch) })
	return changed
}

// ReportLoss notes that acknowledged records may be gone at an offset. It does no I/O; the marker
// follows within seconds, or by [IntegrityKeeper.Save].
func (k *IntegrityKeeper) ReportLoss(offset int64) {
	k.update(func(s *integrity.State) { s.AddLoss(offset) })
}

// LeaveToStore is [integrity.State.LeaveToStore]. Errors are ErrClosed and *DirFailedError.
func (k *IntegrityKeeper) LeaveToStore(span integrity.Span) error {
	k.update(func(s *integrity.State) { s.LeaveToStore(span, k.extent.firstSegment()) })
	return k.Save()
}

// maintainIntegrity takes in what an operator has done, forgets what is over, and saves what is
// new. A Dir calls it every few seconds. It costs an intact log no I/O.
func (l *Log) maintainIntegrity() {
	k := &l.integrity
	if k.hasNoMarkers() || l.dir.usable() != nil {
		return
	}
	k.reloadMarkers()
	k.update(func(s *integrity.State) { s.TruncateStart(k.extent.deletedTo()) })
	isDue := func(r integrity.Range) bool {
		return r.Status == integrity.ReplayDue || r.Kind == integrity.Corrupt && r.Status == integrity.Lost && r.To <= l.StartOffset()
	}
	if slices.ContainsFunc(k.get().All(), isDue) {
		k.notify()
	}
	k.endTruncations(func(s *integrity.State, t integrity.Truncation) bool {
		return s.IsRestored(t, l.epochs.get(), l.End().Offset, l.compaction.Marks().Compacted)
	})
	_ = k.Save() // the log is closed, or its directory has said why it is offline
}
