package storage

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"ottla/internal/storage/integrity"
	"ottla/internal/storage/segment"
)

// TruncateTo cuts the log so that offset becomes its end, if it reaches that far; a batch that
// offset lies in goes whole. Producer state, leader epochs and the recovery point follow. What it
// removes is quarantined, and reported if that was committed: see [integrity.Truncation]. Source:
// Kafka's UnifiedLog.truncateTo.
func (l *Log) TruncateTo(offset int64) error {
	if err := l.lockBoth(); err != nil {
		return err
	}
	defer l.unlockBoth()
	segments := *l.segments.Load()
	if end := l.End().Offset; offset >= end {
		// An epoch that began here with a leader who then appended nothing is not the new leader's:
		// batches of an older one may follow.
		l.epochs.update(l.epochs.get().TruncateEnd(end))
		return nil
	}
	if offset < segments[0].Base {
		if offset > l.StartOffset() {
			return ErrRemote // what is before offset is not here, see StartBehind
		}
		return l.startAt(offset, nil)
	}
	return l.truncate(segments, offset)
}

// TruncateFullyAndStartAt empties the log and lets it begin at offset: what a follower does whose
// log has nothing in common with the leader's. All records are quarantined, and reported if offset
// is below the high watermark. Source: KIP-107, Kafka's UnifiedLog.truncateFullyAndStartAt.
func (l *Log) TruncateFullyAndStartAt(offset int64) error {
	if err := l.lockBoth(); err != nil {
		return err
	}
	defer l.unlockBoth()
	return l.startAt(offset, nil)
}

// startAt empties the log. What is new is made first, under names that recovery removes. If there
// is no room for it the log stays as it was, and this can be tried again.
func (l *Log) startAt(offset int64, past *Past) error {
	if offset > 0 { // a log that a crash takes away would begin again at 0
		if err := l.syncIdentity(); err != nil {
			return err
		}
	}
	committed := l.committedFrom(offset)
	files := l.segments.files(offset)
	files.Mark = ".tmp"
	state, epochs, err := l.recollect(files, past)
	if err != nil {
		return err
	}
	s, err := segment.Create(files, l.cache, l.Config().IndexInterval)
	if err == nil {
		_, err = l.takeBack(offset, -1)
	}
	if err != nil {
		return l.health.judge(fmt.Errorf("empty %s: %w", l.tp, err))
	}
	l.integrity.reportTruncation(committed)
	defer l.quarantined()
	if err = l.quarantine.addSegments(*l.segments.Load()); err == nil && past != nil {
		err = l.remember(files, epochs)
	}
	if err == nil {
		err = l.dir.putInPlace(s.Files)
	}
	if err != nil {
		return l.health.fail(fmt.Errorf("empty %s: %w", l.tp, err))
	}
	s.Mark = ""
	l.segments.Store(&[]*segment.Segment{s.Segment})
	l.start.Store(offset)
	if past != nil {
		l.start.Store(past.Start)
	}
	l.integrity.setStartEvidence(integrity.LogStart{Verified: l.StartOffset()})
	l.segments.publish(s, offset, noLastBatch)
	l.remote.truncated()
	l.producers.install(state)
	l.integrity.update(func(s *integrity.State) { s.TruncateEnd(0) })
	l.segments.beginActive(time.Now().UnixMilli())
	l.dir.unsynced.Or(unsyncedNames)
	if err := l.dir.syncNames(); err != nil {
		return l.health.judge(err)
	}
	l.setSynced(l.End()) // an empty log is on the disk
	if err := l.list.beginAt(l.VerifiedStart(), offset); err != nil && !segment.Exhausted(err) {
		return l.health.judge(err)
	}
	// If the disk is full, a later checkpoint saves the start.
	if err := l.prepareGap(); err != nil && !segment.Exhausted(err) {
		return err
	}
	return nil
}

// truncate cuts the log before the batch that holds offset. What needs room on the disk comes
// first: if there is none, nothing is cut.
func (l *Log) truncate(segments []*segment.Segment, offset int64) error {
	i := segmentAt(segments, offset)
	pos, end, err := l.truncatePos(segments, i, offset)
	var producers *producerReplay
	var committed *integrity.Truncation
	if err == nil {
		offset, committed = end, l.committedFrom(end)
		producers, err = l.takeBack(offset, offset)
	}
	if err != nil {
		return l.health.judge(fmt.Errorf("truncate %s to %d: %w", l.tp, offset, err))
	}
	l.segments.end.Store(logEnd{Position{Offset: offset, SegmentBase: segments[i].Base, Pos: int32(pos)}, noLastBatch})
	l.remote.truncated()
	l.producers.install(producers)
	l.integrity.reportTruncation(committed)
	defer l.quarantined()
	kept := slices.Clone(segments[:i+1])
	l.segments.Store(&kept)
	end, err = l.cutSegments(kept, segments[i+1:], pos, offset)
	if err != nil {
		return l.health.fail(fmt.Errorf("truncate %s to %d: %w", l.tp, offset, err))
	}
	l.integrity.update(func(s *integrity.State) { s.TruncateEnd(offset) })
	l.integrity.logUnresolved()
	l.segments.beginActive(time.Now().UnixMilli())
	if end < offset { // the last batches before the cut were unreadable
		if err := l.truncate(*l.segments.Load(), end); err != nil {
			// Else the log would go on behind a hole that nobody knows of. %v: it is no
			// ExhaustedError.
			return l.health.fail(fmt.Errorf("truncate unreadable records: %v", err)) //nolint:errorlint // see above
		}
	}
	return nil
}

// takeBack has what is kept beside the records forget what it says from offset on, before these are
// cut. Leader epochs, and the producer state that it returns, are kept up to offset known. If there
// is no room on the disk, the log is as it was.
//
// The epochs are written at once. They may lie below the recovery point that recovery will go by,
// and batches of older epochs that are appended next would count as theirs.
func (l *Log) takeBack(offset, known int64) (producers *producerReplay, err error) {
	start, evidence, epochs := l.start.Load(), l.integrity.startEvidence(), l.epochs.get()
	segments := *l.segments.Load()
	if err = l.voidEntries(); err == nil {
		err = l.list.remove(l.VerifiedStart(), segments[max(0, segmentAt(segments, known))].Base, math.MaxInt64)
	}
	if err == nil {
		err = l.lowerCheckpoints(offset)
	}
	if err == nil {
		producers, err = l.rebuildProducers(nil, known, known)
	}
	if err == nil {
		err = l.segments.arrivals.truncate(offset)
	}
	if err == nil {
		err = l.dir.syncNames() // else snapshots of what is cut could come back
	}
	if err == nil && l.epochs.update(l.epochs.get().TruncateEnd(known)) {
		err = l.epochs.save()
	}
	if err != nil {
		l.start.Store(start)
		l.integrity.setStartEvidence(evidence)
		l.epochs.set(epochs)
	}
	return producers, err
}

// truncatePos returns where to cut segment i, as [segment.Segment.TruncatePos] does. If a damaged
// header hides that, the segment is checked first, so that the search can pass over it.
func (l *Log) truncatePos(segments []*segment.Segment, i int, offset int64) (pos, end int64, err error) {
	s := segments[i]
	pos, end, err = s.TruncatePos(offset)
	if !headerDamaged(err) {
		return pos, end, err
	}
	p, err := s.Pin()
	if err != nil {
		return 0, 0, err
	}
	defer p.Release()
	if err := l.check(p, p.File(), segments, i, 0, s.Size(), integrity.Read); err != nil {
		return 0, 0, err
	}
	return s.TruncatePos(offset)
}

// cutSegments quarantines the segments that are gone, cuts the last of those that are kept to pos,
// and has it take the appends. It returns where the log ends then; see [segment.Segment.Truncate].
func (l *Log) cutSegments(kept, gone []*segment.Segment, pos, offset int64) (end int64, err error) {
	if err := l.quarantine.addSegments(gone); err != nil {
		return 0, err
	}
	if len(gone) > 0 {
		if err := l.fs.SyncDir(l.path); err != nil {
			return 0, err
		}
	}
	last := len(kept) - 1
	if err := l.quarantine.addTail(kept[last], pos); err != nil {
		return 0, err
	}
	active, end, damage, err := kept[last].Truncate(pos, offset, l.Config().IndexInterval)
	if err != nil {
		return 0, err
	}
	l.integrity.reportDamage(kept[last], integrity.Read, damage)
	l.segments.publish(active, offset, noLastBatch) // damage that was taken out made the file shorter
	l.segments.replace(func(segments []*segment.Segment) []*segment.Segment { return append(segments[:last], active.Segment) })
	return end, nil
}

// lowerCheckpoints takes the recovery point and the log start offset back to offset, in the Dir's
// checkpoints too, before anything is cut. A log that ends below its start would be set aside. Else
// what is appended behind offset would be trusted after a crash up to where the log once was
// durable, unread, and its leader epochs missed; and a log that is shorter now would count as one
// that lost its tail. Source: Kafka's LogManager.truncateTo, which writes the checkpoint once it
// has cut. The flush slot is held.
func (l *Log) lowerCheckpoints(offset int64) error {
	l.recoveryPoint.Store(min(l.recoveryPoint.Load(), offset))
	l.recovered = min(l.recovered, offset)
	l.durable.Store(Position{Offset: min(l.DurableOffset(), offset), Pos: -1})
	l.start.Store(min(l.start.Load(), offset))
	l.integrity.changeStartEvidence(func(s integrity.LogStart) integrity.LogStart { return s.AtMost(offset) })
	l.compaction.redoFrom(offset)
	if offset < l.segments.active().Base {
		l.segments.truncations.Add(1)
	}
	if l.retract == nil {
		return nil
	}
	return l.retract(l.tp, offset)
}

// Close writes out everything, so that the next OpenLog with Clean set has nothing to read again,
// and closes the files; readers that pinned a slice go on until they release it. On a failed
// directory it only closes.
func (l *Log) Close() error { return l.close(true) }

// abandon closes the log without writing anything more, as if the process had ended here.
func (l *Log) abandon() { _ = l.close(false) }

func (l *Log) close(complete bool) error {
	l.dir.appending <- struct{}{}
	l.flushing <- struct{}{}
	l.dir.gate.close()
	defer l.unlockBoth()
	return l.closeLocked(complete)
}

// closeLocked closes the log, and with complete set writes out everything first. Both slots are
// held.
func (l *Log) closeLocked(complete bool) error {
	if l.dir.closed.Load() {
		return nil
	}
	err := l.health.err()
	if complete && err == nil {
		if err = l.complete(); err != nil {
			err = l.health.judge(fmt.Errorf("close %s: %w", l.tp, err))
		}
	}
	l.dir.closed.Store(true)
	l.integrity.awaitSaved()
	for _, s := range *l.segments.Load() {
		s.Displaced(true) // a topic of the same name may get their paths
		s.Drop()
	}
	l.producers.release()
	return err
}

// complete makes everything durable, also what a flush would leave to later. Both slots are held.
func (l *Log) complete() error {
	end := l.End().Offset
	if err := l.syncIdentity(); err != nil {
		return err
	}
	l.producers.queueLastSnapshot()
	err := errors.Join(l.voidEntries(), l.epochs.save(), l.seal(*l.segments.Load()), l.segments.active().Complete(), l.dir.syncNames())
	if err == nil { // else a start would go by the snapshot, and lack what could not be written
		err = errors.Join(l.list.update(l.VerifiedStart(), *l.segments.Load()), l.producers.writeSnapshots(end), l.integrity.Save())
	}
	if err != nil {
		return err
	}
	l.setSynced(l.End())
	return l.saveArrivals()
}
