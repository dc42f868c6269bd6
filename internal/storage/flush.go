package storage

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"ottla/internal/storage/iosched"
	"ottla/internal/storage/segment"
)

// What may not be durable beside the records, as bits of Log.unsynced.
//
// The identity of a log, its directory and whose topic it is, must be durable before its first
// record: else the records could come up in a topic of the same name that is made later. So the
// first append syncs it, and so does a start at another offset than 0. To make many logs costs no
// fsync each: of those that nobody writes to, the flusher syncs it after the next look at
// retention.
//
// Names and leader epochs are made durable by a flush, before the records. Below the recovery point
// the files say what is, above it recovery reads the batches. So a leader takes over without an
// fsync.
const (
	unsyncedIdentity uint32 = 1 << iota // the directory's own name, partition.metadata, and the binding
	unsyncedTopicID                     // partition.metadata is to be written for that
	unsyncedNames                       // files were made or renamed in the directory
)

// syncIdentity makes durable whose records these are. The first append and a flush may come to it
// at the same time. It has a slot of its own, for an append may wait until others' segments are
// flushed.
func (l *Log) syncIdentity() error {
	if l.dir.unsynced.Load()&unsyncedIdentity == 0 {
		return nil
	}
	l.identifying <- struct{}{}
	defer func() { <-l.identifying }()
	unsynced := l.dir.unsynced.Load()
	if unsynced&unsyncedIdentity == 0 {
		return nil
	}
	var err error
	if l.committer != nil {
		err = l.binding.create(&l.dir, l.committer.ensureFile)
	}
	names := l.dir.unsynced.And(^unsyncedNames) & unsyncedNames // either branch syncs the directory
	switch {
	case err != nil:
	case unsynced&unsyncedTopicID != 0 && !l.topicID.IsZero():
		err = writeTopicID(l.fs, l.path, l.topicID) // never in part, which would keep an Apache broker from starting
	default:
		err = l.fs.SyncDir(l.path) // an earlier process need not have come to that
	}
	if err == nil {
		err = l.parent.sync()
	}
	if err != nil {
		l.dir.unsynced.Or(names)
		return l.health.judge(fmt.Errorf("sync identity of %s: %w", l.tp, err))
	}
	l.dir.unsynced.And(^(unsyncedIdentity | unsyncedTopicID))
	return nil
}

// Flush makes everything below upTo durable; what is behind it may become durable as well. It
// returns at once if nothing is missing. A failed fsync is not tried again: the directory has
// failed. Flush may run beside appends and reads.
func (l *Log) Flush(upTo int64) error {
	l.flushing <- struct{}{}
	return l.flush(upTo, l.flushClass)
}

// flush is Flush for who holds the flush slot, which it gives back. It takes its permits for the
// disk in a class.
func (l *Log) flush(upTo int64, class iosched.Class) error {
	defer l.unlockFlush()
	if err := l.dir.usable(); err != nil {
		return err
	}
	isSynced := func() bool { return upTo <= l.recoveryPoint.Load() && !l.segments.awaitsSeal() }
	if l.dir.unsynced.Load()&unsyncedIdentity == 0 && isSynced() {
		return nil
	}
	permit, bytes, err := l.unwritten.awaitSyncPermit(class)
	if err != nil {
		return l.flushFailed(err)
	}
	defer permit.End(bytes)
	if err := l.dir.usable(); err != nil { // the directory may have failed during the wait
		return err
	}
	if err := l.syncIdentity(); err != nil || isSynced() {
		return err
	}
	// First the end, then the segments, once: so they hold all that is below it. What is appended
	// or rolled meanwhile is synced in part, and does not count.
	end := l.End()
	if err := l.syncFiles(*l.segments.Load(), end.Offset, class); err != nil {
		return l.flushFailed(err)
	}
	wake := l.advanceDurable(end)
	l.recoveryPoint.Store(end.Offset)
	wake()
	return nil
}

// sealIf rolls the log if its active segment is due, and then flushes it, which seals all others.
func (l *Log) sealIf(due func(*segment.Active) bool) error {
	err := l.lock()
	if err != nil {
		return err
	}
	if due(l.segments.active()) {
		_, err = l.roll(l.End().Offset, time.Now().UnixMilli())
	}
	l.unlock()
	if err != nil {
		return err
	}
	return l.Flush(l.End().Offset)
}

// syncFiles makes the log's files durable, which are segments up to offset end. The flush slot is
// held.
func (l *Log) syncFiles(segments []*segment.Segment, end int64, class iosched.Class) error {
	if err := errors.Join(l.epochs.save(), l.seal(segments), l.dir.syncNames()); err != nil {
		return err
	}
	s, err := segments[len(segments)-1].Active().BeginSync()
	if err != nil {
		return err
	}
	begun := time.Now()
	err = s.File.Sync()
	if l.health.metrics.synced(begun); class == iosched.Append {
		l.flusher.awaited.add(time.Since(begun))
	}
	if err = s.Done(err); err == nil {
		err = l.list.update(l.VerifiedStart(), *l.segments.Load())
	}
	if err == nil {
		err = l.producers.writeSnapshots(end)
	}
	return err
}

// seal seals the log's segments but the last. The recovery point passes a segment's end only then:
// so recovery trusts what is wholly below it, and finishes a seal that a crash interrupted. The
// flush slot is held.
func (l *Log) seal(segments []*segment.Segment) error {
	for i := firstUnsealed(segments); i < len(segments)-1; i++ {
		if err := l.voidEntries(); err != nil { // a sealed segment may be rewritten
			return err
		}
		segments[i].Active().EndAt(segments[i+1].Base)
		sealed, err := segments[i].Active().Seal()
		if err != nil {
			return fmt.Errorf("seal segment of %s: %w", l.tp, err)
		}
		l.segments.replace(func(now []*segment.Segment) []*segment.Segment {
			now[i] = sealed
			return now
		})
		l.list.outdated.Store(true)
	}
	return nil
}

// flushFailed classifies the error of a flush, and returns it. The flush slot is held.
func (l *Log) flushFailed(err error) error {
	if segment.Exhausted(err) && l.DurableOffset() < l.recovered {
		err = cmp.Or(l.syncRecovered(), err)
	}
	return l.health.judge(err)
}

// syncRecovered makes the records durable that recovery has found and verified, and needs no free
// space for that. The flush slot is held.
//
// After a crash only the recovery point is known to be durable, although consumers may have read
// further. A flush also writes indexes, epochs and snapshots, so on a full disk those records would
// stay hidden. The next recovery can derive these files again, since the recovery point stays.
func (l *Log) syncRecovered() error {
	for _, s := range *l.segments.Load() {
		if a := s.Active(); a != nil {
			if err := a.SyncRecords(); err != nil {
				return err
			}
		}
	}
	if err := l.dir.syncNames(); err != nil {
		return err
	}
	l.advanceDurable(Position{Offset: l.recovered, Pos: -1})()
	return nil
}

// advanceDurable says that all records before a position are durable. The caller holds the flush
// slot or is in a commit, and another may have got further. It calls wake, which tells those who
// wait.
func (l *Log) advanceDurable(to Position) (wake func()) {
	if end := l.End().Offset; to.Offset > end {
		panic(fmt.Sprintf("storage: the durable offset of %s moves to %d, and the log ends at %d", l.tp, to.Offset, end))
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	was := l.DurableOffset()
	if to.Offset >= was {
		l.durable.Store(to)
	}
	if l.mu.onDurable == nil || to.Offset <= was {
		return func() {}
	}
	return l.mu.onDurable
}

// setSynced sets the recovery point and the durable offset of a log that has no entries in the
// journal. The flush slot is held.
func (l *Log) setSynced(to Position) {
	if l.binding.used {
		panic(fmt.Sprintf("storage: %s has entries in the journal, and its durable offset is set to %d", l.tp, to.Offset))
	}
	l.recoveryPoint.Store(to.Offset)
	l.durable.Store(to)
}
