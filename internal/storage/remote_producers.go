package storage

import (
	"errors"

	"ottla/internal/storage/integrity"
	"ottla/internal/storage/producerstate"
)

// The producer state is rebuilt from a snapshot and the batches behind it. If no snapshot is intact
// and the first batches are in remote storage only, the state lacks their producers. So it does if
// it has skipped corrupt batches that local retention then deleted. It would refuse a retry, or
// append it again. Remote storage has a snapshot beside each segment. Until the log has one of
// these:
//
//   - It takes no batch of an idempotent producer as a leader.
//   - It writes no snapshot. So the next start comes to the same conclusion, and needs no file.

// ErrProducersLoading says that a log cannot check the batch of an idempotent producer before
// [Log.RestoreProducers], or before the repair of batches that its producer state has skipped.
// Clients see it as NOT_LEADER_OR_FOLLOWER (error code 6), and retry.
var ErrProducersLoading = errors.New("the producer state on the disk is incomplete, and is being restored from remote storage or another replica")

// NeedsSnapshot reports whether the state is incomplete until [Log.RestoreProducers].
func (p *Producers) NeedsSnapshot() bool {
	return p.integrity.get().NeedsSnapshot(p.extent.startOffset(), p.extent.firstSegment())
}

// RestoreProducers rebuilds the producer state from a snapshot as of offset, and the batches behind
// it. It does nothing unless offset is on the disk, from [Log.LocalStart] to [Log.RecoveryPoint].
// The caller has checked that the snapshot is of this log. Errors are those of the disk, or say
// that the snapshot is corrupt.
func (l *Log) RestoreProducers(snapshot []byte, offset int64) error {
	if _, err := producerstate.OpenTxns(snapshot); err != nil {
		return err
	}
	if err := l.lockBoth(); err != nil {
		return err
	}
	defer l.unlockBoth()
	if offset < l.LocalStart() || offset > l.RecoveryPoint() {
		return nil
	}
	if l.Integrity().PlanReplay(l.StartOffset(), l.FirstSegmentBase(), l.End().Offset).Filled { // the void snapshots go first
		if err := l.reloadProducers(); err != nil {
			return err
		}
	}
	if err := l.producers.writeSnapshot(offset, snapshot); err != nil {
		return l.health.judge(err)
	}
	if err := l.reloadProducers(); err != nil {
		return err
	}
	l.logger.Info("restored the producer state from remote storage", "offset", offset)
	return nil
}

// DoWithoutSnapshot ends the wait for [Log.RestoreProducers], when remote storage has no snapshot
// for the log and [integrity.State.DoWithoutSnapshot] expects none. The producers that have no
// batch on the disk then count as new ones.
func (p *Producers) DoWithoutSnapshot() {
	start, first := p.extent.startOffset(), p.extent.firstSegment()
	p.integrity.update(func(s *integrity.State) { s.DoWithoutSnapshot(start, first) })
	if !p.NeedsSnapshot() {
		p.dir.logger.Warn("neither the disk nor remote storage has a producer snapshot; retries of batches before the local log start are not recognised",
			"localLogStartOffset", max(start, first))
	}
}
