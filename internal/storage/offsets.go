package storage

import (
	"fmt"
	"maps"
	"path/filepath"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/vfs"
)

// offsetFiles are the offset checkpoints of a log directory.
var offsetFiles = []string{recoveryPointFile, highWatermarkFile, logStartFile, cleanerFile}

// A savedOffsets is what one of a log directory's offset checkpoints holds on the disk.
type savedOffsets struct {
	trust   trust
	offsets map[topicpartition.ByName]int64
	vouched map[topicpartition.ByName]int64 // by the guard; empty if the file is unverified
}

// readOffsets reads an offset checkpoint with its guard. One that is not there holds nothing.
func readOffsets(fsys vfs.FS, path string) (s savedOffsets, err error) {
	c, err := readGuarded(fsys, path)
	if err != nil {
		return s, fmt.Errorf("read checkpoint: %w", err)
	}
	s.trust = c.trust
	if s.offsets, err = parseOffsets(path, c.data); err != nil {
		return savedOffsets{}, err
	}
	if s.vouched, err = parseOffsets(path, c.vouched); err != nil {
		return savedOffsets{}, err
	}
	return s, nil
}

// writeOffsets replaces an offset checkpoint, all of which its guard vouches for.
func writeOffsets(fsys vfs.FS, path string, offsets map[topicpartition.ByName]int64) error {
	b := encodeOffsets(offsets)
	return writeGuarded(fsys, path, b, b)
}

// loadCheckpoint reads an offset checkpoint. One that is unreadable is as good as none: without it
// a start does more work and hides fewer records, and deletes nothing.
func (d *Dir) loadCheckpoint(name string) savedOffsets {
	path := filepath.Join(d.o.Path, name)
	s, err := readOffsets(d.o.FS, path)
	if err != nil {
		d.o.Logger.Warn("checkpoint is not readable, using the logs instead", "error", err.Error())
		return savedOffsets{trust: unverified, offsets: map[topicpartition.ByName]int64{}}
	}
	if s.trust == repaired {
		d.o.Logger.Error("checkpoint is corrupt, using the checksummed copy beside it (check the disk)", "path", path)
	}
	return s
}

// setStart tells OpenLog what s, the checkpoint of log start offsets, has of the log.
func (s savedOffsets) setStart(o *LogOptions) {
	tp := topicpartition.ByName{Topic: o.Topic, Partition: o.Partition}
	o.StartOffset, o.claimedStart, o.startUnverified = s.vouched[tp], s.offsets[tp], s.trust == unverified || s.trust == absent
}

// checkpoint writes the offset checkpoints that changed, or that are not verified.
func (d *Dir) checkpoint() error {
	d.checkpointing <- struct{}{}
	defer func() { <-d.checkpointing }()
	if err := d.health.err(); err != nil {
		return err
	}
	points, marks, compacted := map[topicpartition.ByName]int64{}, map[topicpartition.ByName]int64{}, map[topicpartition.ByName]int64{}
	starts, verifiedStarts := map[topicpartition.ByName]int64{}, map[topicpartition.ByName]int64{}
	hw := d.HighWatermarks()
	for _, l := range append(d.comingLogs(), d.Logs()...) {
		if !l.retiring.Load() {
			points[l.tp] = l.checkpointedRecoveryPoint()
		}
		if start := l.VerifiedStart(); start > 0 {
			verifiedStarts[l.tp] = start
		}
		if start := l.ReadableStart(); start > 0 { // a power cut may bring back segments before it
			starts[l.tp] = start
		}
		if offset, ok := hw[l.tp]; ok {
			marks[l.tp] = offset
		}
		if offset := l.compaction.CompactedTo(); offset > 0 {
			compacted[l.tp] = offset
		}
	}
	d.mu.Lock()
	maps.Copy(points, d.mu.missing) // so that the next start misses them too
	d.mu.Unlock()
	for _, c := range []struct {
		name             string
		offsets, vouched map[topicpartition.ByName]int64
	}{{recoveryPointFile, points, points}, {logStartFile, starts, verifiedStarts}, {highWatermarkFile, marks, marks}, {cleanerFile, compacted, compacted}} {
		if w := d.written[c.name]; w.trust == verified && maps.Equal(w.offsets, c.offsets) && maps.Equal(w.vouched, c.vouched) {
			continue
		}
		if err := writeGuarded(d.o.FS, filepath.Join(d.o.Path, c.name), encodeOffsets(c.offsets), encodeOffsets(c.vouched)); err != nil {
			return d.health.judge(err)
		}
		d.written[c.name] = savedOffsets{verified, c.offsets, c.vouched}
	}
	return nil
}

// retract makes sure that no checkpoint on the disk has more than offset for a partition, before
// the log is truncated there or created again.
func (d *Dir) retract(tp topicpartition.ByName, offset int64) error {
	d.checkpointing <- struct{}{}
	more := false
	for _, w := range d.written {
		known, ok := w.offsets[tp]
		more = more || ok && known > offset
	}
	<-d.checkpointing
	if !more {
		return nil
	}
	return d.checkpoint()
}

// saveStart makes sure that the checkpoint on the disk has the log start offset of a log.
func (d *Dir) saveStart(l *Log) error {
	d.checkpointing <- struct{}{}
	w := d.written[logStartFile]
	saved := w.offsets[l.tp] == l.ReadableStart() && w.vouched[l.tp] >= l.VerifiedStart()
	<-d.checkpointing
	if saved {
		return nil
	}
	return d.checkpoint()
}
