package replica

import (
	"context"

	"ottla/internal/replica/state"
	"ottla/internal/storage"
)

// DeleteRecords raises the log start offset to offset, or to the high watermark if offset is -1. It
// returns that offset, and the low watermark: the smallest log start offset of all live replicas.
// The request is done when the low watermark is at least the offset. Until then the caller
// subscribes to the partition and calls [Partition.LowWatermark].
//
// After the last of several partitions, the caller has each [Partition.SaveLogStart]. Before that a
// crash may bring the records back.
//
// Errors are ErrNotDeletable, and those of Append and of awaitDeletable. DeleteRecords waits for
// the disk. For a tiered log it waits for [Remote.Trim] until ctx ends, and has its errors too.
// Source: KIP-107, Kafka's Partition.deleteRecordsOnLeader.
func (p *Partition) DeleteRecords(ctx context.Context, offset int64) (meant, low int64, err error) {
	v, err := p.serve(-1, true)
	if err != nil {
		return 0, 0, err
	}
	if v.mirrored.IsReadOnly() || v.mirrored.IsClaim() {
		return 0, 0, v.readOnly()
	}
	if !p.config.Load().Log.CleanupDelete {
		return 0, 0, ErrNotDeletable
	}
	if offset, err = p.awaitDeletable(ctx, v, offset); err != nil {
		return 0, 0, err
	}
	if err := p.raiseStart(ctx, v, offset); err != nil {
		return 0, 0, err
	}
	low, err = p.LowWatermark()
	return offset, low, err
}

// awaitDeletable returns the offset that DeleteRecords means, once it is committed.
//
// If the high watermark waits for the disks, any offset up to the log end is waited for, with the
// errors of [Partition.AwaitDurable]. For -1 a new leader returns ErrOffsetNotAvailable, as in
// ListOffsets. Any other offset beyond the high watermark is a *storage.OffsetOutOfRangeError.
func (p *Partition) awaitDeletable(ctx context.Context, v *view, offset int64) (int64, error) {
	if p.set.disks(p.config.Load()) == state.EveryoneWaits {
		awaited := offset
		if offset == -1 {
			pending := p.PendingSync()
			if pending.Await(ctx); v.lags(p, ReadUncommitted) {
				return 0, ErrOffsetNotAvailable
			}
			awaited = pending.offset // unlike a reader, a trim does not settle for less
		}
		if p.HighWatermark() < awaited && awaited <= v.log.End().Offset {
			if err := p.AwaitDurable(ctx, v.leaderEpoch, awaited); err != nil {
				return 0, err
			}
		}
	}
	hw := p.HighWatermark()
	if offset == -1 {
		offset = hw
	}
	if offset < 0 || offset > hw {
		return 0, &storage.OffsetOutOfRangeError{Offset: offset, Start: v.log.StartOffset(), End: hw}
	}
	return offset, v.check()
}

// raiseStart raises a leader's log start offset to one that is committed.
func (p *Partition) raiseStart(ctx context.Context, v *view, offset int64) (err error) {
	switch remote := p.set.o.Remote; {
	case !v.log.Remote().IsTiered():
		_, err = v.log.DeleteRecordsBefore(offset)
	case remote == nil:
		err = errNoRemote
	default:
		err = remote.Trim(ctx, v.log, v.leaderEpoch, offset)
	}
	if err != nil {
		return err
	}
	p.watermarks.publishStable()
	p.watermarks.logStartMoved()
	return nil
}

// UndeletableOffset returns the lowest offset to which the log start offset can move back. The
// records in between are hidden and kept, as within the grace time of a tiered log. It is 0 before
// the log is open.
func (p *Partition) UndeletableOffset() int64 {
	if log := p.view.Load().log; log != nil {
		return log.StartOffset()
	}
	return 0
}

// SaveLogStart returns when the log start offset is on the disk.
func (p *Partition) SaveLogStart() error {
	v, err := p.serve(-1, false)
	if err != nil {
		return err
	}
	return v.log.SaveStart()
}

// LowWatermark returns the smallest log start offset of all live replicas; -1 if one of them has
// not fetched yet. Only the leader answers.
func (p *Partition) LowWatermark() (int64, error) {
	v, err := p.serve(-1, true)
	if err != nil {
		return 0, err
	}
	img := p.set.Image()
	alive := func(id int32) bool {
		b := img.Broker(id)
		return b != nil && !b.Fenced
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.gone != nil || p.mu.state.Role() != state.Leader {
		return 0, p.view.Load().notLeader()
	}
	return p.mu.state.LowWatermark(v.log.ReadableStart(), alive), nil
}
