package storage

import (
	"fmt"
	"math"

	"ottla/internal/storage/integrity"
)

// This file has what a log does with its [Epochs] together with its other parts.

// BatchEpochs returns the leader epochs of the log's batches, the oldest first. An epoch in which
// nothing was appended is not among them. Neither is the epoch of a last batch that is unverified:
// if that is real, no flush has covered a record of it. The caller owns the slice.
func (l *Log) BatchEpochs() []EpochStart {
	return l.epochs.Between(l.StartOffset(), min(l.End().Offset, l.DoubtedFrom()))
}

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
	l.epochs.assign(epoch, start)
	return nil
}

// ForgetRemoteEpochs removes the old leader epochs that end before an offset, and before the first
// local segment. Errors are ErrClosed and *DirFailedError.
func (l *Log) ForgetRemoteEpochs(before int64) error {
	if err := l.lock(); err != nil {
		return err
	}
	defer l.unlock()
	c := l.epochs.get()
	l.epochs.update(c.Forget(c.OldEnd(min(before, l.LocalStart())), nil))
	return nil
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
		l.integrity.update((*integrity.State).ConfirmLastEpoch)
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
	l.EndDoubt()
	if d.End != l.End().Offset || l.epochs.Latest() != d.Epoch {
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
	l.epochs.assign(epoch, d.Offset)
	if _, err := p.RestoreEpoch(d.Offset, epoch); err != nil {
		return l.health.judge(fmt.Errorf("restore a leader epoch of %s: %w", l.tp, err))
	}
	return nil
}

// saveEpochs saves the leader epochs ahead of a flush. The append lock is held.
func (l *Log) saveEpochs() error {
	l.flushing <- struct{}{}
	defer l.unlockFlush()
	return l.health.judge(l.epochs.save())
}
