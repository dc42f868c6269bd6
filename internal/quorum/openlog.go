package quorum

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/storage"
)

// openMetaLog opens the metadata log of a node. What a crash damaged at or behind offset synced, it
// repairs. Damage before that was not caused by a crash, and is left for [metaLog.findCorruption].
func openMetaLog(fsys vfs.FS, dir string, limits LogOptions, synced int64, logger *slog.Logger) (*metaLog, error) {
	limits = limits.withDefaults()
	if err := makeDir(fsys, dir); err != nil {
		return nil, err
	}
	if err := removeUnfinished(fsys, dir); err != nil {
		return nil, err
	}
	snapshots, err := listSnapshots(fsys, dir)
	if err != nil {
		return nil, err
	}
	log, err := openLog(fsys, dir, Topic, uuid.Metadata, limits.config(), &limits, synced, logger)
	if err != nil {
		return nil, err
	}
	if snapshots, err = dropCovered(fsys, dir, snapshots, log.StartOffset()); err != nil {
		return nil, errors.Join(err, log.Close())
	}
	m := newMetaLog(fsys, dir, log, limits, snapshots, logger)
	if newest, _ := newestOf(m); log.StartOffset() > newest.EndOffset {
		return nil, errors.Join(log.Close(), &damageError{dir, newest.EndOffset,
			fmt.Sprintf("the log begins at offset %d, and no snapshot covers what was before", log.StartOffset())})
	}
	return m, nil
}

// dropCovered removes the snapshots that end before the log begins. A crash came while they were
// being deleted. If no snapshot reaches up to the log, it removes none.
func dropCovered(fsys vfs.FS, dir string, snapshots []SnapshotID, start int64) ([]SnapshotID, error) {
	for len(snapshots) > 1 && snapshots[0].EndOffset < start && snapshots[len(snapshots)-1].EndOffset >= start {
		if err := fsys.Remove(checkpointPath(dir, snapshots[0])); err != nil {
			return nil, err
		}
		snapshots = snapshots[1:]
	}
	return snapshots, nil
}

// makeDir makes a directory and syncs its parent. Without that, a crash could take it with all
// files in it.
func makeDir(fsys vfs.FS, dir string) error {
	if err := fsys.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	return fsys.SyncDir(filepath.Dir(dir))
}

// openLog opens the metadata log or raft's.
func openLog(fsys vfs.FS, dir, topic string, id uuid.UUID, config storage.LogConfig, o *LogOptions, synced int64, logger *slog.Logger) (*storage.Log, error) {
	if err := makeDir(fsys, dir); err != nil {
		return nil, err
	}
	return storage.OpenLog(storage.LogOptions{
		FS: fsys, Path: dir, Topic: topic, TopicID: id, Config: config, RecoveryPoint: synced, LocalOnly: true, Logger: logger,
		QuarantineRetention: o.QuarantineAge, Disk: o.Disk,
	})
}

// close closes the files.
func (m *metaLog) close() error { return m.log.Close() }

// openObserverLog opens the metadata log of an observer. Readers see the newest snapshot only,
// until the leader says what else is committed.
func openObserverLog(o *ObserverOptions) (*metaLog, error) {
	m, err := openMetaLog(o.FS, filepath.Join(o.Dir, Topic+"-0"), o.Log, 0, o.Logger)
	if err != nil {
		return nil, err
	}
	for _, step := range []func() error{m.dropDamaged, m.cutAtDamage, m.prepareToFollow} {
		if err := step(); err != nil {
			return nil, errors.Join(err, m.close())
		}
	}
	return m, nil
}

// dropDamaged removes an observer's newest snapshot if it is corrupt, then the next, and so on. If
// the log cannot stand in for it, the log is quarantined, and the leader sends everything again.
func (m *metaLog) dropDamaged() error {
	for {
		v := m.view()
		newest, ok := v.newestSnapshot()
		if !ok {
			return nil
		}
		path, older, before := checkpointPath(m.dir, newest), v.snapshots[:len(v.snapshots)-1], bootstrapID
		if len(older) > 0 {
			before = older[len(older)-1]
		}
		err := checkSnapshot(m.fs, path)
		if err == nil {
			return nil
		}
		if m.log.StartOffset() > before.EndOffset {
			if !errors.Is(err, errCorruptSnapshot) { // the next start may be able to read it
				return err
			}
			if err := m.log.TruncateFullyAndStartAt(before.EndOffset); err != nil {
				return fmt.Errorf("empty %s: %w", m.dir, err)
			}
		}
		m.logger.Warn("a metadata snapshot is corrupt, continuing from the state before it", "error", err)
		if err := m.fs.Remove(path); err != nil {
			return err
		}
		m.update(func(v *view) { v.snapshots = older })
	}
}

// cutAtDamage ends an observer's log before the first records that it lacks. A power cut may take
// some that were not synced, and leave later ones. The leader sends them again.
func (m *metaLog) cutAtDamage() error {
	end := m.log.End().Offset
	for _, d := range m.log.Integrity().Ranges {
		end = min(end, d.From)
	}
	if end == m.log.End().Offset {
		return nil
	}
	m.logger.Info("the metadata log lacks records; fetching them again from the gap on", "dir", m.dir, "offset", end)
	return m.log.TruncateTo(end)
}

// prepareToFollow shows the newest snapshot and the last epoch in the log. If the log does not
// reach up to the snapshot, it begins anew behind it.
func (m *metaLog) prepareToFollow() error {
	m.update(func(v *view) {
		newest, _ := v.newestSnapshot()
		v.leader.epoch = max(newest.Epoch, m.log.Epochs().Latest())
	})
	v := m.view()
	newest, ok := v.newestSnapshot()
	if !ok {
		return nil
	}
	if m.log.End().Offset < newest.EndOffset || m.log.StartOffset() > newest.EndOffset {
		return m.beginBehind(newest)
	}
	head, err := readCheckpointHead(m.fs, m.dir, newest)
	if err != nil {
		return err
	}
	end, err := m.log.Position(newest.EndOffset)
	if err != nil {
		return err
	}
	m.update(func(v *view) { v.end, v.voters = end, head.voters })
	return nil
}
