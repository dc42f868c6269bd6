package storage

import (
	"fmt"
	"math"
	"path/filepath"
	"sync/atomic"

	"ottla/internal/base/seqlock"
	"ottla/internal/record"
	"ottla/internal/storage/leaderepoch"
)

// UnknownEpoch and UnknownOffset are the result of [Epochs.End] for an unknown epoch.
const (
	UnknownEpoch  = leaderepoch.Unknown
	UnknownOffset = leaderepoch.UnknownOffset
)

// An EpochStart says at which offset a leader epoch began.
type EpochStart = leaderepoch.Start

// Epochs are the leader epochs of a log, and their file leader-epoch-checkpoint. Readers take no
// lock. The append lock orders the changes, and the flush lock the writes of the file.
//
// A change is made in memory, so a leader takes over without an fsync. A start derives the epochs
// from the batches that it reads again, and takes all others from the checkpoint. So that is saved:
//
//   - by a flush, before the recovery point passes the batches or their segment may leave the disk;
//   - before a truncation, and before an append that contradicts its last entry;
//   - before the log's entries in the journal are discarded.
//
// No CRC covers the leader epoch of a batch. The checkpoint has a checksum, and verifies that field
// once it is saved. Until then the journal's checksums cover it.
type Epochs struct {
	cache   atomic.Pointer[leaderepoch.Cache]
	unsaved atomic.Bool       // the checkpoint may differ from cache, or lacks its guard
	saved   leaderepoch.Cache // as of the last read or successful write; the flush lock guards it
	// lastSaved is an upper bound of the checkpoint's last entry, also after a failed write; nil if
	// it has none.
	lastSaved  atomic.Pointer[EpochStart]
	recovering atomic.Pointer[verifiedEpochs] // nil once the log is open

	dir     *partitionDir
	durable *seqlock.Value[Position] // the log's durable offset
}

// verifiedEpochs are the entries of a checkpoint whose checksum has matched, during recovery.
type verifiedEpochs struct {
	leaderepoch.Cache
	// flushed is an offset below which the checkpoint has every epoch. After it, one that no flush
	// has covered may be missing.
	flushed int64
}

// Latest returns the newest leader epoch, UnknownEpoch if there is none.
func (e *Epochs) Latest() int32 { return e.get().Latest() }

// End is [leaderepoch.Cache.End].
func (e *Epochs) End(requested int32, leo int64) (epoch int32, end int64) {
	return e.get().End(requested, leo)
}

// At is [leaderepoch.Cache.At].
func (e *Epochs) At(offset int64) int32 { return e.get().At(offset) }

// Between is [leaderepoch.Cache.Between].
func (e *Epochs) Between(from, to int64) []EpochStart { return e.get().Between(from, to) }

// FirstAbove is [leaderepoch.Cache.FirstAbove].
func (e *Epochs) FirstAbove(epoch int32) int64 { return e.get().FirstAbove(epoch) }

// Skips is [leaderepoch.Cache.Skips].
func (e *Epochs) Skips(epoch int32) bool { return e.get().Skips(epoch) }

// A compacted log keeps its log start offset, so no retention removes its leader epochs. Each would
// cost an entry of the checkpoint and the header of its first batch for ever. So compaction removes
// an old epoch with its last record, as it removes a tombstone: the mark Purged passes the epoch,
// and a follower that ends before that mark copies the log again. A tiered log forgets those before
// its first local segment, where a follower continues after remote storage in any case.

// HasOld reports whether there are more leader epochs than a log always keeps.
func (e *Epochs) HasOld() bool { return len(e.get()) > leaderepoch.Recent+1 }

// HasForgotten reports whether a leader epoch is old, and the log does not have it.
func (e *Epochs) HasForgotten(epoch int32) bool {
	c := e.get()
	return c.Skips(epoch) && c.FirstAbove(epoch) <= c.OldEnd(math.MaxInt64)
}

// VerifiedEpoch implements [segment.EpochSource].
func (e *Epochs) VerifiedEpoch(offset int64) (epoch int32, exact bool) {
	if saved := e.recovering.Load(); saved != nil {
		epoch = saved.At(offset)
		return epoch, epoch >= 0 && offset < saved.flushed
	}
	epoch = e.At(offset)
	if epoch < 0 || offset >= e.durable.Load().Offset { // read second: a truncation lowers it before the epochs change
		return UnknownEpoch, false
	}
	return epoch, true
}

func (e *Epochs) get() leaderepoch.Cache { return *e.cache.Load() }

// set replaces the epochs in memory. It is for recovery, and to undo a change.
func (e *Epochs) set(c leaderepoch.Cache) { e.cache.Store(&c) }

// update takes the results of a method that changes a cache, and leaves them to the next save. It
// returns changed.
func (e *Epochs) update(next leaderepoch.Cache, changed bool) bool {
	if changed {
		e.set(next)
		e.unsaved.Store(true)
	}
	return changed
}

func (e *Epochs) assign(epoch int32, start int64) { e.update(e.get().Assign(epoch, start)) }

func (e *Epochs) path() string { return filepath.Join(e.dir.path, epochFile) }

// save writes the checkpoint, if it is outdated. The flush lock is held.
func (e *Epochs) save() error {
	if !e.unsaved.Swap(false) {
		return nil
	}
	list := e.get()
	b := encodeEpochs(list)
	err := writeGuarded(e.dir.fs, e.path(), b, b)
	if err == nil {
		e.noteSaved(list)
		return nil
	}
	e.unsaved.Store(true)
	if len(list) > 0 { // the file may be the old one or the new one
		last := list[len(list)-1]
		if old := e.lastSaved.Load(); old != nil {
			last = EpochStart{Epoch: max(last.Epoch, old.Epoch), Offset: max(last.Offset, old.Offset)}
		}
		e.lastSaved.Store(&last)
	}
	return fmt.Errorf("write leader epochs of %s: %w", e.dir.tp, err)
}

// noteSaved notes what the checkpoint has.
func (e *Epochs) noteSaved(list leaderepoch.Cache) {
	e.saved = list
	if len(list) == 0 {
		e.lastSaved.Store(nil)
		return
	}
	e.lastSaved.Store(&list[len(list)-1])
}

// firstUnsaved returns the first epoch that begins in offsets [from, to), and that the checkpoint
// lacks. The flush lock is held.
func (e *Epochs) firstUnsaved(from, to int64) (first EpochStart, ok bool) {
	for _, s := range e.get() {
		if from <= s.Offset && s.Offset < to && e.saved.At(s.Offset) < s.Epoch {
			return s, true
		}
	}
	return first, false
}

// saveBelow is save, if the checkpoint lacks an epoch below an offset. Later ones need no space.
func (e *Epochs) saveBelow(offset int64) error {
	if _, ok := e.firstUnsaved(0, offset); ok {
		return e.save()
	}
	return nil
}

// contradictsSaved reports whether the checkpoint has to be saved before a batch is appended. An
// epoch without batches is dropped in memory only. Recovery trusts the checkpoint up to its last
// entry, and would take the batch's epoch for corrupt.
func (e *Epochs) contradictsSaved(h *record.Header) bool {
	last := e.lastSaved.Load()
	return last != nil && h.LeaderEpoch >= 0 && (h.BaseOffset < last.Offset || h.LeaderEpoch < last.Epoch)
}

// insert durably adds epochs that began among missing batches, which end at offset gapEnd. They may
// lie below the recovery point, so after an error none is added. Both locks are held.
func (e *Epochs) insert(starts []EpochStart, gapEnd int64) error {
	before := e.get()
	for _, s := range starts {
		e.update(e.get().Insert(s, gapEnd))
	}
	err := e.save()
	if err != nil {
		e.set(before)
	}
	return err
}

// stagedSuffix marks a checkpoint and its guard that are not in place yet. Recovery removes them.
const stagedSuffix = ".staged.tmp"

// stage writes a checkpoint that is to replace an empty one, so that adopt needs no space.
func (e *Epochs) stage(list leaderepoch.Cache) error {
	path, b := e.path(), encodeEpochs(list)
	err := stage(e.dir.fs, path+stagingSuffix, path+guardSuffix+stagedSuffix, encodeGuard(b, b, guardedContent{trust: verified, data: encodeEpochs(nil)}))
	if err == nil {
		err = stage(e.dir.fs, path+stagingSuffix, path+stagedSuffix, b)
	}
	return err
}

// adopt puts what stage has written in place. The caller holds both locks, and syncs the directory.
func (e *Epochs) adopt(list leaderepoch.Cache) error {
	for _, path := range []string{e.path() + guardSuffix, e.path()} {
		if err := e.dir.awaitSpace(func() error { return e.dir.fs.Rename(path+stagedSuffix, path) }); err != nil {
			return err
		}
	}
	e.set(list)
	e.noteSaved(list)
	return nil
}
