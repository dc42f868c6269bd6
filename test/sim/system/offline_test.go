//go:build slow

package system

import (
	"cmp"
	"errors"
	"log/slog"
	"math/rand/v2"
	"path"
	"slices"
	"syscall"

	"ottla/internal/base/vfs"
	"ottla/internal/storage"
)

// The commands that an operator runs on the disk of a broker that is down.

func drawLogRepair(d *draw) string { return drawNodeFault(d) + when(d.chance(50), " "+drawTopic(d)) }

// repairLogs runs `ottla log repair` after a power failure: for all log directories of a node, or
// for partition 0 of a topic. It does nothing once the leader epoch of a last batch was corrupted:
// the command would take that for verified, see docs/reference/format/checksums.md#limits.
func repairLogs(r *run, s step) {
	partitions, hasCorruptEpoch := r.history.livePartitions(), func(p *partition) bool { return len(p.corruptEpochs) > 0 }
	if get(r.history, func() bool { return slices.ContainsFunc(partitions, hasCorruptEpoch) }) {
		r.logf("skipped, as a leader epoch is corrupt: %v", s)
		return
	}
	runOffline(r, s, func(m *machine) {
		paths := m.logDirs()
		if topic := s.text("topic"); topic != "" {
			paths = []string{cmp.Or(partitionDir(m, topic), paths[0])}
		}
		if err := r.repairPaths(m, paths); err != nil {
			r.logf("log repair: error %v", err) // the disk may be full or new
		}
	})
}

func (r *run) repairPaths(m *machine, paths []string) (err error) {
	logger := slog.New(slog.NewTextHandler(writerFunc(func(line []byte) {
		r.logf("log repair on node %d: %s", m.id, line)
		r.warned(string(line))
	}), &slog.HandlerOptions{Level: slog.LevelWarn}))
	for _, p := range paths {
		err = errors.Join(err, storage.Repair(r.ctx, m.disk, p, logger))
	}
	return err
}

// adoptLogs runs `ottla log adopt` for each stray partition of a node, after a power failure. It
// first gives them back the id that corruptTopicID has changed. The command may refuse.
func adoptLogs(r *run, s step) {
	runOffline(r, s, func(m *machine) {
		for _, dir := range m.logDirs() {
			strays, err := storage.ListSetAside(m.disk, dir)
			must(err)
			for _, stray := range strays {
				stray.TopicID = r.topic(stray.Partition.Topic).partition(0).topicID
				writeTopicID(m.disk, stray.Path, stray.TopicID)
				r.logf("adopt %s: error %v", stray.Path, stray.Adopt(m.disk))
			}
		}
	})
}

// runOffline cuts the power of a broker, and calls command under its machine's lock. That must cost
// the disk no acknowledged record that a start would have found.
func runOffline(r *run, s step, command func(*machine)) {
	m := r.target(s)
	if !m.isBroker() {
		return
	}
	defer m.count(&m.faults.down)()
	r.powerCycle(m, s)
	var before, after *vfs.Mem
	m.update(func() {
		before = m.disk.Crash(1, nil)
		command(m)
		after = m.disk.Crash(0, nil)
	})
	had, has := r.recoverDisk(m, before), r.recoverDisk(m, after)
	for _, e := range r.history.acknowledged() {
		if get(r.history, func() bool { return had.has(e) && !has.has(e) }) {
			r.fail("command-loses", "%s has cost node %d %v", s.verb, m.id, e)
		}
	}
	r.sleep(s.duration("for"))
}

// breakJournal makes a sector of a broker's first journal unreadable. `ottla log repair` has to get
// past that, and to put the journal aside.
func breakJournal(r *run, s step) {
	damage(r, s, r.target(s), harm{replicas: true}, func(m *machine, rng *rand.Rand) string {
		dir := m.logDirs()[0]
		journal := path.Join(dir, "ottla-journal")
		info, err := m.disk.Stat(journal)
		if err != nil || info.Size() == 0 {
			return ""
		}
		at := rng.Int64N(min(info.Size(), 64<<10))
		m.disk = m.disk.Crash(0, nil)
		r.notePowerLoss()
		r.history.noteDamage(false, true)
		m.disk.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpRead && op.Path == journal && op.Off <= at && at < op.Off+int64(op.Bytes) {
				return syscall.EIO
			}
			return nil
		})
		if err := r.repairPaths(m, []string{dir}); errors.Is(err, syscall.EIO) {
			r.fail("stuck", "log repair fails on node %d: %v", m.id, err)
		}
		return journal + " has an unreadable sector"
	})
}
