package storage

import (
	"fmt"
	"math"
	"sort"

	"ottla/internal/record"
	"ottla/internal/storage/integrity"
	"ottla/internal/storage/leaderepoch"
	"ottla/internal/storage/segment"
)

// No CRC covers the leader epoch of a batch. The log's leader epochs are its witness: their
// checkpoint has a checksum, and a flush writes it before the batches. A commit of the journal does
// not write it. The journal is the witness then, so the checkpoint is written before a log's
// entries are discarded.

// A savedEpochs is the leader-epoch checkpoint, as the witness during recovery.
type savedEpochs struct {
	leaderepoch.Cache
	// flushed is an offset below which the checkpoint has every epoch. After it, one that no flush
	// has covered may be missing.
	flushed int64
}

// WitnessEpoch implements [segment.EpochWitness].
func (l *Log) WitnessEpoch(offset int64) (epoch int32, exact bool) {
	if saved := l.recovering.Load(); saved != nil {
		epoch = saved.At(offset)
		return epoch, epoch >= 0 && offset < saved.flushed
	}
	epoch = l.EpochAt(offset)
	if epoch < 0 || offset >= l.DurableOffset() { // read second: a truncation lowers it before the epochs change
		return UnknownEpoch, false
	}
	return epoch, true
}

// witnessEpochs makes the checkpoint that recovery has read the witness, if its checksum matched.
func (r *recovery) witnessEpochs() {
	w := new(savedEpochs)
	if n := len(r.savedEpochs); n > 0 && r.epochsTrust != unverified {
		w.Cache, w.flushed = r.savedEpochs, max(r.point, r.savedEpochs[n-1].Offset)
		if n := len(r.snapshots); n > 0 { // a producer snapshot is written after the epochs below it
			w.flushed = max(w.flushed, r.snapshots[n-1])
		}
	}
	r.l.recovering.Store(w)
	r.l.epochs.saved = r.savedEpochs
	r.l.lastSaved.Store(lastEpoch(r.savedEpochs))
}

// neighbours returns the batches around a segment that is about to be recovered. Where no flush has
// saved the leader epochs, they are the only witnesses of its first and its last batch.
func (r *recovery) neighbours(f foundSegment) (n segment.Neighbours, err error) {
	if before := r.lastBatch; before.BaseOffset >= 0 && before.BaseOffset < f.Base {
		n.Before = &before
	}
	for _, next := range r.found[sort.Search(len(r.found), func(i int) bool { return r.found[i].Base > f.Base }):] {
		headers, err := next.FirstHeaders(next.size, segment.NeighboursAfter-len(n.After))
		if err != nil {
			return n, fmt.Errorf("read the first batches of a segment: %w", err)
		}
		if n.After = append(n.After, headers...); len(headers) == 0 || len(n.After) == segment.NeighboursAfter {
			break
		}
	}
	return n, nil
}

// lastEpoch returns a copy of the last entry of list, nil if it is empty.
func lastEpoch(list []EpochStart) *EpochStart {
	if len(list) == 0 {
		return nil
	}
	last := list[len(list)-1]
	return &last
}

// noteMaybeSaved raises lastSaved after a failed write, which may have left list in the checkpoint.
// The flush slot is held.
func (l *Log) noteMaybeSaved(list []EpochStart) {
	last := lastEpoch(list)
	if last == nil {
		return
	}
	if old := l.lastSaved.Load(); old != nil {
		last.Epoch, last.Offset = max(last.Epoch, old.Epoch), max(last.Offset, old.Offset)
	}
	l.lastSaved.Store(last)
}

// dropStaleEpochs writes the checkpoint before a batch is appended that contradicts its last entry,
// lastSaved. The log drops an epoch without batches in memory only. Recovery trusts the checkpoint
// up to that entry, and would overwrite the batch's epoch as corrupt. The append slot is held.
func (l *Log) dropStaleEpochs(h *record.Header) error {
	last := l.lastSaved.Load()
	if last == nil || h.LeaderEpoch < 0 || h.BaseOffset >= last.Offset && h.LeaderEpoch >= last.Epoch {
		return nil
	}
	l.flushing <- struct{}{}
	defer l.unlockFlush()
	if err := l.syncEpochs(); err != nil {
		return l.health.judge(err)
	}
	return nil
}

// endWitness makes the recovered epochs the witness, and notes what they cannot confirm. Below
// journaledTo, the journal's checksums have covered the batches.
func (r *recovery) endWitness(journaledTo int64) {
	l := r.l
	saved, list := l.recovering.Swap(nil), l.epochs.get()
	if len(list) == 0 {
		return
	}
	last := list[len(list)-1]
	before := saved.At(last.Offset)
	if len(list) > 1 {
		before = max(before, list[len(list)-2].Epoch)
	}
	if last.Offset == r.lastBatch.BaseOffset && last.Offset >= max(saved.flushed, r.point, journaledTo) && last.Epoch > before {
		doubted := &integrity.LastEpoch{Start: last, End: l.End().Offset, Before: before}
		l.integrity.update(func(s *integrity.State) { s.Unverified.LastEpoch = doubted })
	}
}

// DoubtedFrom returns the offset of the last batch if its leader epoch is unverified, and else
// math.MaxInt64. See [integrity.LastEpoch].
func (l *Log) DoubtedFrom() int64 {
	d := l.Integrity().Unverified.LastEpoch
	if !d.IsOpen(l.epochs.get(), l.End().Offset) {
		return math.MaxInt64
	}
	return d.Offset
}

// EndDoubt accepts the leader epoch of the last batch. A replica calls it before the batch can be
// committed: when it leads, or when its leader has the same epoch there.
func (l *Log) EndDoubt() {
	if l.Integrity().Unverified.LastEpoch != nil {
		l.integrity.update(func(s *integrity.State) { s.Unverified.LastEpoch = nil })
	}
}

// LimitEpoch tells the log the highest leader epoch in which its partition can have been written.
// If a crash has left a last batch whose epoch nothing confirms and that is higher, the field is
// corrupt: it gets the epoch before, or newest if there is none. Errors are those of the disk.
func (l *Log) LimitEpoch(newest int32) error {
	d := l.Integrity().Unverified.LastEpoch
	if d == nil || d.Epoch <= newest {
		return nil
	}
	if err := l.lockBoth(); err != nil {
		return err
	}
	defer l.unlockBoth()
	if l.EndDoubt(); d.End != l.End().Offset || l.LatestEpoch() != d.Epoch {
		return nil
	}
	epoch := d.Before
	if epoch < 0 { // the batch was never flushed
		epoch = newest
	}
	segments := *l.segments.Load()
	p, err := segments[max(0, segmentAt(segments, d.Offset))].Pin()
	if err != nil {
		return l.health.judge(err)
	}
	defer p.Release()
	l.epochs.update(l.epochs.get().TruncateEnd(d.Offset))
	l.assignEpoch(epoch, d.Offset)
	l.unsynced.Or(unsyncedEpochs)
	if _, err := p.RestoreEpoch(d.Offset, epoch); err != nil {
		return l.health.judge(fmt.Errorf("restore a leader epoch of %s: %w", l.tp, err))
	}
	return nil
}
