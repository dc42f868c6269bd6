package quorum

import (
	"errors"

	"ottla/internal/record"
	"ottla/internal/storage"
)

// findCorruption reads the log below offset synced, which was on the disk. It returns a
// *damageError for the first batch there that is corrupt or missing. Other errors are the disk's.
func (m *metaLog) findCorruption(synced int64) error {
	for _, d := range m.log.Damage() {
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
