package storage

import (
	"math"
	"sync/atomic"

	"ottla/internal/storage/leaderepoch"
)

// UnknownEpoch and UnknownOffset are the result of [Log.EpochEndOffset] for an unknown epoch.
const (
	UnknownEpoch  = leaderepoch.Unknown
	UnknownOffset = leaderepoch.UnknownOffset
)

// An EpochStart says at which offset a leader epoch began.
type EpochStart = leaderepoch.Start

// currentEpochs holds the leader epochs of a log. Readers take no lock; the append lock orders the
// changes.
type currentEpochs struct {
	cache atomic.Pointer[leaderepoch.Cache]
	saved leaderepoch.Cache // what the checkpoint is known to have; the flush lock guards it
}

// firstUnsaved returns the first epoch that begins at or after offset from, and that the checkpoint
// lacks. The flush lock is held.
func (e *currentEpochs) firstUnsaved(from int64) (first EpochStart, ok bool) {
	for _, s := range e.get() {
		if s.Offset >= from && e.saved.At(s.Offset) < s.Epoch {
			return s, true
		}
	}
	return first, false
}

func (e *currentEpochs) get() leaderepoch.Cache {
	if c := e.cache.Load(); c != nil {
		return *c
	}
	return nil
}

func (e *currentEpochs) set(c leaderepoch.Cache) { e.cache.Store(&c) }

// update takes the results of a method that changes a cache, and returns changed.
func (e *currentEpochs) update(next leaderepoch.Cache, changed bool) bool {
	if changed {
		e.set(next)
	}
	return changed
}

// updateEpochs is [currentEpochs.update] for a change that the next flush has to save.
func (l *Log) updateEpochs(next leaderepoch.Cache, changed bool) bool {
	if l.epochs.update(next, changed) {
		l.unsynced.Or(unsyncedEpochs)
	}
	return changed
}

// ReadEpochs decodes a leader-epoch checkpoint, such as [Indexes].Epochs.
func ReadEpochs(b []byte) (leaderepoch.Cache, error) { return readEpochs(b) }

// LatestEpoch returns the newest leader epoch known, UnknownEpoch if there is none.
func (l *Log) LatestEpoch() int32 { return l.epochs.get().Latest() }

// EpochEndOffset is [leaderepoch.Cache.End] of the log's epochs.
func (l *Log) EpochEndOffset(requested int32, leo int64) (epoch int32, end int64) {
	return l.epochs.get().End(requested, leo)
}

// EpochAt returns the leader epoch in which the batch at offset was written, UnknownEpoch if that
// is not known.
func (l *Log) EpochAt(offset int64) int32 { return l.epochs.get().At(offset) }

// EpochsBetween returns the leader epochs of the offsets [from, to), the oldest first. The caller
// owns the slice.
func (l *Log) EpochsBetween(from, to int64) []EpochStart { return l.epochs.get().Between(from, to) }

// BatchEpochs returns the leader epochs of the log's batches, the oldest first. An epoch in which
// nothing was appended is not among them. Neither is the epoch of a last batch that is unverified:
// if that is real, no flush has covered a record of it. The caller owns the slice.
func (l *Log) BatchEpochs() []EpochStart {
	return l.EpochsBetween(l.StartOffset(), min(l.End().Offset, l.DoubtedFrom()))
}

// FirstAbove returns the offset at which the first leader epoch above another begins,
// math.MaxInt64 if there is none.
func (l *Log) FirstAbove(epoch int32) int64 { return l.epochs.get().FirstAbove(epoch) }

// Skips reports whether the log has older leader epochs than one, and not that one.
func (l *Log) Skips(epoch int32) bool { return l.epochs.get().Skips(epoch) }

// AssignEpoch notes that a leader epoch began at offset start. A new leader calls it with the log
// end offset before its first append. It does nothing if the epoch is already known to start there
// or earlier.
func (l *Log) AssignEpoch(epoch int32, start int64) error {
	if err := l.lock(); err != nil {
		return err
	}
	defer l.unlock()
	if l.producers.crossesReset(epoch) {
		l.producers.forget()
	}
	l.assignEpoch(epoch, start)
	return nil
}

func (l *Log) assignEpoch(epoch int32, start int64) {
	l.updateEpochs(l.epochs.get().Assign(epoch, start))
}

// A compacted log keeps its log start offset, so no retention removes its leader epochs. Each would
// cost an entry of the checkpoint and the header of its first batch for ever. So compaction removes
// an old epoch with its last record, as it removes a tombstone: the mark Purged passes the epoch,
// and a follower that ends before that mark copies the log again. A tiered log forgets those before
// its first local segment, where a follower continues after remote storage in any case.

// HasOldEpochs reports whether the log has more leader epochs than it always keeps.
func (l *Log) HasOldEpochs() bool { return len(l.epochs.get()) > leaderepoch.Recent+1 }

// HasForgotten reports whether a leader epoch is old, and the log does not have it.
func (l *Log) HasForgotten(epoch int32) bool {
	c := l.epochs.get()
	return c.Skips(epoch) && c.FirstAbove(epoch) <= c.OldEnd(math.MaxInt64)
}

// ForgetRemoteEpochs removes the old leader epochs that end before an offset, and before the first
// local segment. Errors are ErrClosed and *DirFailedError.
func (l *Log) ForgetRemoteEpochs(before int64) error {
	if err := l.lock(); err != nil {
		return err
	}
	defer l.unlock()
	c := l.epochs.get()
	l.updateEpochs(c.Forget(c.OldEnd(min(before, l.LocalStart())), nil))
	return nil
}
