package replica

import (
	"context"
	"maps"
	"slices"

	"ottla/internal/base/topicpartition"
	"ottla/internal/metadata"
	"ottla/internal/storage"
)

// SetStraysAside renames the directories of partitions that the metadata gives to other brokers, to
// none, or to another log directory that has them. No record is deleted. It must only be called
// once the first image was applied, which a quorum had committed. It waits for the disks' workers,
// for ctx, or for the Set to close.
//
// That a partition was not opened is no evidence: its disk may have failed, or the broker is
// stopping. So it asks the metadata about each.
func (s *Set) SetStraysAside(ctx context.Context) error {
	s.straysExamined.Store(true)
	done := make(chan struct{}, len(s.placement.dirs))
	for _, d := range s.placement.dirs {
		d.do(func() {
			d.setStraysAside(s.Image())
			done <- struct{}{}
		})
	}
	for range s.placement.dirs {
		select {
		case <-done:
		case <-ctx.Done():
			return ctx.Err()
		case <-s.stopped.Done():
			return ErrClosed
		}
	}
	return nil
}

// revisitStrays examines again the logs that SetStraysAside has left, if a delta changes their
// partitions. The second copy of a partition becomes a stray only once the metadata names the
// directory of the first, or places the partition elsewhere.
func (s *Set) revisitStrays(delta *metadata.Delta) {
	if !s.straysExamined.Load() {
		return
	}
	for _, d := range s.placement.dirs {
		if d.holdsAnyOf(delta) {
			d.do(func() { d.setStraysAside(s.Image()) })
		}
	}
}

// holdsAnyOf reports whether a delta changes the partition of an unclaimed log.
func (d *directory) holdsAnyOf(delta *metadata.Delta) bool {
	for c := range delta.Topics() {
		for pc := range c.Partitions() {
			if d.holds(topicpartition.ByName{Topic: c.Name(), Partition: pc.ID}, c.ID()) {
				return true
			}
		}
	}
	return false
}

func (d *directory) setStraysAside(img *metadata.Image) {
	if d.failure.Load() != nil || d.set.stopped.Err() != nil {
		return
	}
	for tp := range d.dir.Missing() {
		if !hosts(img.PartitionByName(tp.Topic, tp.Partition), d.set.nodeID) {
			d.dir.ForgetMissing(tp)
		}
	}
	for _, tp := range d.dir.Unfinished() {
		if !hosts(img.PartitionByName(tp.Topic, tp.Partition), d.set.nodeID) {
			d.deleteUnfinished(tp)
		}
	}
	for _, tp := range d.dir.Ignored() {
		if img.PartitionByName(tp.Topic, tp.Partition) != nil { // else it may be another program's
			d.dir.RemoveIfEmpty(tp)
		}
	}
	var strays []*storage.Log
	for _, log := range d.unclaimed() {
		if belongsTo(log, img, d.set.nodeID) && !d.isOutdated(log, img) {
			d.reportUnclaimed(log)
			continue
		}
		if p, err := d.set.GetByName(log.Topic(), log.Partition()); err == nil && p.placed.Recreated && !p.opened.Load() {
			continue // by this the next start knows that the replica has vanished
		}
		log.ExpectRetirement()
		strays = append(strays, log)
	}
	for _, log := range strays {
		d.claim(log.TopicPartition())
		if err := d.dir.MarkStray(log); err != nil {
			d.set.logger.Error("marking a replica as stray", "topic", log.Topic(), "partition", log.Partition(), "error", err.Error())
			return
		}
	}
	if len(strays) > 0 {
		d.set.logger.Warn("partitions that the metadata does not place here were marked as stray (see: ottla log adopt, ottla log discard)",
			"path", d.path, "directories", len(strays))
	}
}

// unclaimed returns the logs that were found and that no replica has claimed.
func (d *directory) unclaimed() []*storage.Log {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Collect(maps.Values(d.mu.found))
}

// belongsTo reports whether the metadata places a log's partition on the broker.
func belongsTo(log *storage.Log, img *metadata.Image, broker int32) bool {
	topic := img.Topic(log.TopicID())
	if log.TopicID().IsZero() { // the log is older than topic ids
		topic = img.TopicByName(log.Topic())
	}
	return topic != nil && hosts(topic.Partition(log.Partition()), broker)
}

// isOutdated reports whether another log directory serves the partition of a log, and the metadata
// names that one. So it is if this disk was missing while the partition was made anew there. If the
// log stayed, it would be served when that other disk is missing, without its newer records.
func (d *directory) isOutdated(log *storage.Log, img *metadata.Image) bool {
	p, err := d.set.GetByName(log.Topic(), log.Partition())
	if err != nil || p.dir.Load() == d {
		return false
	}
	named, _ := img.PartitionByName(log.Topic(), log.Partition()).Directory(d.set.nodeID)
	return named == p.dir.Load().id && p.dir.Load().failure.Load() == nil
}

// reportUnclaimed tells of a log that is not served although its partition belongs here.
func (d *directory) reportUnclaimed(log *storage.Log) {
	p, err := d.set.GetByName(log.Topic(), log.Partition())
	if err != nil || p.dir.Load() == d {
		return // its open failed, which was reported
	}
	d.set.logger.Warn("a partition is in two log directories; the other is served, this one is left alone",
		"topic", log.Topic(), "partition", log.Partition(), "served", p.dir.Load().path, "ignored", d.path)
}
