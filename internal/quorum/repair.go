package quorum

import (
	"errors"
	"slices"

	"ottla/internal/record"
	"ottla/internal/storage"
)

// A voter has its recent metadata twice, so a start repairs one corrupt file from the others:
//
//	corrupt                     is replaced by
//	the metadata log            the newest snapshot and raft's log
//	the newest snapshot         the one before it and the metadata log
//	raft's log, up to the mark  the metadata log
//
// Its votes and the entries after the mark have no second copy.

// findCorruption reads the log below offset synced, which was on the disk. It returns a
// *damageError for the first batch there that is corrupt or missing. Other errors are the disk's.
func (m *metaLog) findCorruption(synced int64) error {
	for _, d := range m.log.Integrity().Ranges {
		if d.From < synced {
			return &damageError{m.dir, d.From, d.Reason}
		}
	}
	next, done := m.log.StartOffset(), errors.New("done")
	if next >= synced {
		return nil
	}
	err := m.scan(next, m.log.End(), func(h record.Header, _ []byte) error {
		if next = h.NextOffset(); next >= synced {
			return done
		}
		return nil
	})
	if errors.Is(err, done) {
		return nil
	}
	if errors.As(err, new(*storage.CorruptError)) {
		return &damageError{m.dir, next, err.Error()}
	}
	return err
}

// repair has a corrupt metadata log built again from raft's log, which has checksums of its own.
// The old segments are quarantined. If raft's log and the newest snapshot do not have all of it,
// repair changes nothing and returns corruption. epoch is that of quorum-state.
func (vs *voterStore) repair(corruption error, epoch int32) error {
	_, hasSnapshot := vs.raftSnapshot()
	damage, isCorrupt := errors.AsType[*damageError](corruption)
	// Raft's log lacks what is before its base, and what another program has written. Building the
	// metadata log again without those records would lose them silently.
	hasAll := (hasSnapshot || vs.state.base.index == 0) && !vs.state.precedes(epoch)
	if !isCorrupt || !hasAll {
		return corruption
	}
	if err := vs.rebuild(epoch); err != nil {
		return errors.Join(corruption, err)
	}
	vs.o.Logger.Error("the metadata log is corrupt, and is built again from raft's log (check the disk)", "dir", damage.dir,
		"offset", damage.offset, "reason", damage.reason)
	return nil
}

// raftSnapshot returns the newest snapshot. ok is false unless raft's log continues it.
func (vs *voterStore) raftSnapshot() (id SnapshotID, ok bool) {
	s := vs.state.snapshot
	id, ok = newestOf(vs.log)
	return id, ok && s.index > 0 && id == SnapshotID{EndOffset: s.offset, Epoch: s.epoch}
}

// repairFromLog drops a corrupt newest snapshot, and corrupt entries of raft's log, if the
// metadata log has all that they had. Otherwise it changes nothing, and the start fails later.
// epoch is that of quorum-state.
func (vs *voterStore) repairFromLog(entries *storage.Log, epoch int32) (repaired bool, err error) {
	s, log := vs.state, vs.log.log
	// The metadata log is a second copy of raft's entries only up to the mark, and only if no other
	// program has had it since.
	spansMark := s.mark.index > 0 && log.StartOffset() <= s.mark.offset && s.mark.offset <= log.End().Offset
	if !spansMark || s.precedes(epoch) {
		return false, nil
	}
	snapshots, snapshotErr := vs.log.intactSnapshots()
	entriesErr := findCorruptEntry(entries, s.base.index, s.mark.index)
	// A corrupt file is dropped only after the copy that replaces it has been verified. Otherwise
	// the repair would delete what is left of the only copy.
	allIntact := snapshotErr == nil && entriesErr == nil
	if allIntact || !vs.log.continues(snapshots) || vs.log.findCorruption(s.mark.offset) != nil {
		return false, nil
	}
	// If raft's log does not span the mark, it may also have lost entries after it. Moving its base
	// to the mark would hide that loss from the checks that follow.
	next := int64(s.mark.index) + 1
	dropsEntries := entriesErr != nil && entries.StartOffset() <= next && next <= entries.End().Offset
	if snapshotErr == nil && !dropsEntries {
		return false, nil
	}
	if s.snapshot = (raftMark{}); dropsEntries {
		s.base = s.mark
		vs.o.Logger.Error("raft's log is corrupt, and continues after what the metadata log has (check the disk)", "dir", vs.log.dir, "error", entriesErr)
	}
	if err := vs.saveState(); err != nil {
		return false, err
	}
	return true, vs.log.dropDamaged()
}

// intactSnapshots returns the snapshots up to the newest intact one, and why the newest is corrupt.
func (m *metaLog) intactSnapshots() (ids []SnapshotID, corruption error) {
	ids = m.view().snapshots
	for i, id := range slices.Backward(ids) {
		err := checkSnapshot(m.fs, checkpointPath(m.dir, id))
		if err == nil {
			return ids[:i+1], corruption
		}
		corruption = errors.Join(corruption, err)
	}
	return nil, corruption
}

// continues reports whether the log has all that follows some snapshots.
func (m *metaLog) continues(ids []SnapshotID) bool {
	return m.log.StartOffset() == 0 || len(ids) > 0 && m.log.StartOffset() <= ids[len(ids)-1].EndOffset
}

// findCorruptEntry returns why an entry of raft's log in (from, to] cannot be read; nil if all can.
func findCorruptEntry(log *storage.Log, from, to uint64) error {
	r := raftLog{log: log}
	for from < to {
		entries, err := r.load(from+1, scanBytes)
		if err != nil {
			return err
		}
		from += uint64(len(entries))
	}
	return nil
}
