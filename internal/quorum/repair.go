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
func (v *Voter) repair(corruption error, epoch int32) error {
	_, hasSnapshot := v.raftSnapshot()
	damage, isCorrupt := errors.AsType[*damageError](corruption)
	if !isCorrupt || uint64(max(0, epoch)) > v.state.term || !hasSnapshot && v.state.base.index > 0 {
		return corruption
	}
	if err := v.rebuild(epoch); err != nil {
		return errors.Join(corruption, err)
	}
	v.o.Logger.Error("the metadata log is corrupt, and is built again from raft's log (check the disk)", "dir", damage.dir,
		"offset", damage.offset, "reason", damage.reason)
	return nil
}

// raftSnapshot returns the newest snapshot. ok is false unless raft's log continues it.
func (v *Voter) raftSnapshot() (id SnapshotID, ok bool) {
	s := v.state.snapshot
	id, ok = newestOf(v.log)
	return id, ok && s.index > 0 && id == SnapshotID{EndOffset: s.offset, Epoch: s.epoch}
}

// repairFromLog gives up a corrupt newest snapshot, and corrupt entries of raft's log, if the
// metadata log has all that they had. Otherwise it changes nothing, and the start fails later.
// epoch is that of quorum-state.
func (v *Voter) repairFromLog(entries *storage.Log, epoch int32) (repaired bool, err error) {
	s, log := v.state, v.log.log
	if s.mark.index == 0 || uint64(max(0, epoch)) > s.term || log.StartOffset() > s.mark.offset || log.End().Offset < s.mark.offset {
		return false, nil
	}
	snapshots, snapshotErr := v.log.intactSnapshots()
	entriesErr := findCorruptEntry(entries, s.base.index, s.mark.index)
	if snapshotErr == nil && entriesErr == nil || !v.log.continues(snapshots) || v.log.findCorruption(s.mark.offset) != nil {
		return false, nil
	}
	// A log that does not span the mark may also have lost entries after it.
	next := int64(s.mark.index) + 1
	dropsEntries := entriesErr != nil && entries.StartOffset() <= next && next <= entries.End().Offset
	if snapshotErr == nil && !dropsEntries {
		return false, nil
	}
	if s.snapshot = (raftMark{}); dropsEntries {
		s.base = s.mark
		v.o.Logger.Error("raft's log is corrupt, and continues after what the metadata log has (check the disk)", "dir", v.log.dir, "error", entriesErr)
	}
	if err := v.saveState(); err != nil {
		return false, err
	}
	return true, v.log.dropDamaged()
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
