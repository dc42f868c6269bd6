package storage

import (
	"fmt"
	"path/filepath"

	"ottla/internal/record"
	"ottla/internal/storage/integrity"
	"ottla/internal/storage/leaderepoch"
	"ottla/internal/storage/segment"
)

// epochs reads the leader-epoch checkpoint; one that is damaged or gone is derived from the
// batches. What it says of offsets that will be read again is left to the batches there: after a
// crash it may name an epoch that was taken back.
func (r *recovery) epochs() error {
	c, err := readGuarded(r.l.fs, filepath.Join(r.l.path, epochFile))
	if err != nil {
		return fmt.Errorf("read leader epochs: %w", err)
	}
	r.rewriteEpochs = r.needsGuard(epochFile, c.trust)
	r.epochsTrust = c.trust
	if len(c.data) == 0 {
		r.deriveEpochs = len(r.found) > 0
		return nil
	}
	if r.savedEpochs, err = ReadEpochs(c.data); err != nil {
		r.l.logger.Warn("leader-epoch-checkpoint is corrupt, deriving it from the log", "reason", err.Error())
		r.deriveEpochs, r.rewriteEpochs = true, true
		return nil
	}
	r.deriveEpochs = len(r.savedEpochs) == 0 && len(r.found) > 0 // startAt may have been about to empty the log
	readFrom := r.point
	if len(r.found) > 0 {
		readFrom = max(readFrom, r.found[0].Base) // what is before is in remote storage, if anywhere
	}
	trusted, _ := r.savedEpochs.TruncateEnd(readFrom)
	r.l.epochs.set(trusted)
	return nil
}

// trustCheckpoint lets the checkpoint that recovery has read verify the batches, if its checksum
// has matched. It has all epochs below the recovery point, and below its own last entry. No other
// file extends that, be it a producer snapshot or the segment list: from there on the checkpoint is
// only a lower bound, and the batches are read.
func (r *recovery) trustCheckpoint() {
	v := new(verifiedEpochs)
	if n := len(r.savedEpochs); n > 0 && r.epochsTrust != unverified {
		v.Cache, v.flushed = r.savedEpochs, max(r.point, r.savedEpochs[n-1].Offset)
	}
	r.l.epochs.recovering.Store(v)
	r.l.epochs.noteSaved(r.savedEpochs)
}

// finishEpochs lets the recovered epochs verify the batches, and notes a last one that is
// unverified. Below journaledTo, the journal's checksums have covered the batches.
func (r *recovery) finishEpochs(journaledTo int64) {
	l := r.l
	saved, list := l.epochs.recovering.Swap(nil), l.epochs.get()
	if len(list) == 0 {
		return
	}
	last := list[len(list)-1]
	before := saved.At(last.Offset)
	if len(list) > 1 {
		before = max(before, list[len(list)-2].Epoch)
	}
	if last.Offset == r.lastBatch.BaseOffset && last.Offset >= max(saved.flushed, r.point, journaledTo) && last.Epoch > before {
		epoch := &integrity.LastEpoch{Start: last, End: l.End().Offset, Before: before}
		l.integrity.update(func(s *integrity.State) { s.MarkLastEpochUnverified(epoch) })
	}
}

func (r *recovery) noteEpoch(h *record.Header) {
	r.lastBatch = *h
	if known := r.l.epochs.get(); len(known) > 0 && h.BaseOffset >= known[len(known)-1].Offset && h.LeaderEpoch < known[len(known)-1].Epoch {
		r.wrongEpochs = true // in a log they never fall
	}
	if h.LeaderEpoch > r.l.epochs.Latest() {
		r.l.epochs.update(r.l.epochs.get().Assign(h.LeaderEpoch, h.BaseOffset))
	}
}

// keepEpochsOfRanges takes the leader epochs that began among missing batches from the verified
// checkpoint. The batches show a later start, up to which a follower would keep diverging records.
// If no batch follows the missing ones, nothing else shows those epochs at all.
func (r *recovery) keepEpochsOfRanges() {
	epochs := &r.l.epochs
	for _, gap := range r.l.Integrity().Ranges {
		for _, e := range epochs.recovering.Load().Between(gap.From, gap.To) {
			if r.lastBatch.BaseOffset < gap.From && e.Epoch > epochs.Latest() {
				epochs.assign(e.Epoch, e.Offset)
			} else {
				epochs.update(epochs.get().Insert(e, r.l.Integrity().GapEnd(gap.To)))
			}
		}
	}
}

// deriveFirstEpochs adds the leader epochs of the batches before the first known one, in a log that
// ends at offset end. A trim cuts the epochs at once, so their checkpoint may reach the disk before
// the log start offset does. A crash then brings back batches without their epochs. A leader would
// name its first known epoch's start as the end of all older ones, and a follower would keep
// diverging records up to there.
func (r *recovery) deriveFirstEpochs(end int64) error {
	known, start := r.l.epochs.get(), r.l.StartOffset()
	to := min(known.FirstAbove(UnknownEpoch), end)
	var epochs leaderepoch.Cache
	for _, s := range r.segments[max(0, segmentAt(r.segments, start)):] {
		if max(s.Base, start) >= to {
			break
		}
		p, err := s.Pin()
		if err != nil {
			return err
		}
		w := p.Walk(0, s.Size())
		h, _, err := w.Next()
		for ; err == nil && h.BaseOffset < to && h.LeaderEpoch >= 0; h, _, err = w.Next() {
			epochs, _ = epochs.Assign(max(h.LeaderEpoch, epochs.Latest()), h.BaseOffset)
		}
		w.Close()
		p.Release()
		s.Drop()
		if err == nil { // it has reached to, or batches that are older than leader epochs
			break
		}
	}
	for _, e := range known {
		epochs, _ = epochs.Assign(e.Epoch, e.Offset)
	}
	r.l.epochs.set(epochs)
	return nil
}

// rebuildEpochs derives the leader epochs from the batches, as their unverified checkpoint is
// corrupt. By wrong epochs a leader would have its followers cut their logs.
func (r *recovery) rebuildEpochs() error {
	r.l.logger.Warn("leader-epoch-checkpoint does not match the batches, deriving it from the log")
	r.l.epochs.set(nil)
	for _, s := range r.segments {
		p, err := s.Pin()
		if err != nil {
			return err
		}
		r.readEpochs(p)
		p.Release()
		s.Drop()
	}
	return nil
}

// readEpochs notes the leader epochs of a segment's batches, up to damage that a reader will meet.
func (r *recovery) readEpochs(p *segment.Pin) {
	p.RestoreHeaders(0, p.Segment().Size())
	w := p.Walk(0, p.Segment().Size())
	defer w.Close()
	for h, _, err := w.Next(); err == nil; h, _, err = w.Next() {
		r.noteEpoch(&h)
	}
}
