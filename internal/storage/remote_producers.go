package storage

import (
	"errors"
	"fmt"
	"slices"

	"ottla/internal/base/vfs"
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
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.lacksRemoteProducersLocked()
}

func (l *Log) lacksRemoteProducersLocked() bool {
	return l.StartOffset() < l.mu.producers.knownFrom || slices.ContainsFunc(l.mu.producers.skipped, l.isRemoteOnly)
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
	if slices.ContainsFunc(l.skippedRanges(), l.isRemoteOnly) { // the snapshots that lack these batches go first
		state, err := l.loadProducers(l.End().Offset)
		if err != nil {
			return l.health.judge(err)
		}
		l.setProducers(state)
	}
	if err := vfs.WriteFileAtomic(l.fs, l.snapshotPath(offset), snapshot); err != nil {
		return l.health.judge(fmt.Errorf("write producer snapshot: %w", err))
	}
	state, err := l.loadProducers(l.End().Offset)
	if err != nil {
		return l.health.judge(err)
	}
	l.setProducers(state)
	l.logger.Info("restored the producer state from remote storage", "offset", offset)
	return nil
}

// ForgetRemoteProducers ends the wait for [Log.RestoreProducers], when remote storage has no
// snapshot for the log. The producers that have no batch on the disk then count as new ones.
func (l *Log) ForgetRemoteProducers() {
	l.mu.Lock()
	l.mu.producers.knownFrom = 0
	l.mu.producers.skipped = slices.DeleteFunc(slices.Clone(l.mu.producers.skipped), l.isRemoteOnly)
	l.mu.Unlock()
	l.logger.Warn("neither the disk nor remote storage has a producer snapshot; retries of batches before the local log start are not recognised",
		"localLogStartOffset", l.LocalStart())
}
