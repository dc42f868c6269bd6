//go:build slow

package system

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
	"ottla/internal/storage"
	"ottla/internal/storage/segment"
)

// A recoveredDisk is what a start would find of the plan's topics on the disk of a broker.
type recoveredDisk struct {
	logs     map[partitionID][]recoveredLog // one for each log directory that has the partition
	warnings []string
	err      error // of the log directories that do not open
}

// A recoveredLog is a log on such a disk.
type recoveredLog struct {
	localStart int64
	incomplete bool
	// batches lacks one whose leader epoch is in doubt: leader recovery would not count that.
	batches []record.Header
}

// recoverDisk opens the log directories on a copy of a machine's disk, which that changes.
func (r *run) recoverDisk(m *machine, disk *vfs.Mem) recoveredDisk {
	disk.SetCapacity(0)
	found := recoveredDisk{logs: map[partitionID][]recoveredLog{}}
	for _, path := range m.logDirs() {
		var lines strings.Builder // the handler has a lock
		dir, err := storage.OpenDir(context.Background(), storage.DirOptions{
			FS: disk, Path: path, NodeID: m.id, LogConfig: r.logConfig,
			Logger: slog.New(slog.NewTextHandler(&lines, &slog.HandlerOptions{Level: slog.LevelWarn})),
		})
		if err == nil {
			var logs []*storage.Log
			logs, err = dir.Load(context.Background())
			for _, l := range logs {
				found.add(disk, l)
			}
			must(dir.Close(context.Background(), -1, false))
		}
		found.err = errors.Join(found.err, err)
		found.warnings = slices.AppendSeq(found.warnings, strings.Lines(lines.String()))
	}
	return found
}

// logConfig returns the one setting of a topic that recovery goes by: whether its logs may have
// gaps.
func (r *run) logConfig(name string) storage.LogConfig {
	c := storage.DefaultLogConfig()
	c.CleanupCompact = r.topics[name] == nil || get(r.history, func() bool { return r.topics[name].everHadPolicy("compact") })
	return c
}

func (d *recoveredDisk) add(disk *vfs.Mem, l *storage.Log) {
	found, end := recoveredLog{localStart: l.LocalStart(), incomplete: l.Integrity().Incomplete}, min(l.End().Offset, l.DoubtedFrom())
	for _, f := range filesIn(disk, l.Path()) {
		if !strings.HasSuffix(f.path, segment.LogSuffix) {
			continue
		}
		data, err := vfs.ReadFile(disk, f.path)
		must(err)
		for _, batch := range intactBatches(data) {
			if h, _ := record.ParseHeader(batch); h.NextOffset() <= end { // it is intact
				found.batches = append(found.batches, h)
			}
		}
	}
	id := partitionID{l.TopicPartition().Topic, l.TopicID(), l.Partition()}
	d.logs[id] = append(d.logs[id], found)
}

// has reports whether a log on the disk has the batch of a record. The history is locked.
func (d recoveredDisk) has(e *entry) bool {
	return slices.ContainsFunc(d.logs[e.partition.partitionID], func(l recoveredLog) bool {
		return e.offset >= l.localStart && slices.ContainsFunc(l.batches, func(h record.Header) bool {
			return h.BaseOffset <= e.offset && e.offset < h.NextOffset() && (e.posted || h.ProducerID == e.producer)
		})
	})
}
