package storage

import (
	"errors"
	"fmt"

	"ottla/internal/base/vfs"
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

// LacksRemoteProducers reports whether the log needs [Log.RestoreProducers].
func (l *Log) LacksRemoteProducers() bool {
	return l.Integrity().Producers.NeedsStore(l.StartOffset(), l.LocalStart())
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
	if l.Integrity().Producers.HasSkipped(l.StartOffset(), l.LocalStart()) { // the snapshots that lack these batches go first
		if err := l.reloadProducers(nil); err != nil {
			return err
		}
	}
	if err := vfs.WriteFileAtomic(l.fs, l.snapshotPath(offset), snapshot); err != nil {
		return l.health.judge(fmt.Errorf("write producer snapshot: %w", err))
	}
	if err := l.reloadProducers(nil); err != nil {
		return err
	}
	l.logger.Info("restored the producer state from remote storage", "offset", offset)
	return nil
}

// ForgetRemoteProducers ends the wait for [Log.RestoreProducers], when remote storage has no
// snapshot for the log. The producers that have no batch on the disk then count as new ones.
func (l *Log) ForgetRemoteProducers() {
	l.integrity.update(func(s *integrity.State) { s.Producers.DoWithoutStore(l.StartOffset(), l.LocalStart()) })
	l.logger.Warn("neither the disk nor remote storage has a producer snapshot; retries of batches before the local log start are not recognised",
		"localLogStartOffset", l.LocalStart())
}
