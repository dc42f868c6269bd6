package storage

import (
	"slices"
	"time"

	"ottla/internal/storage/segment"
)

// DeleteRecordsBefore raises the log start offset to offset, which must lie between the log start
// and the log end, and deletes the segments that are all below it. Those with an open transaction
// may stay until a later retention check. It returns the log start offset then: an offset below it
// changes nothing. Source: KIP-107.
func (l *Log) DeleteRecordsBefore(offset int64) (start int64, err error) {
	if err := l.lockBoth(); err != nil {
		return 0, err
	}
	defer l.unlockBoth()
	if end := l.End().Offset; offset > end {
		return 0, &OffsetOutOfRangeError{Offset: offset, Start: l.StartOffset(), End: end}
	}
	l.raiseStart(offset)
	_, err = l.deleteOldest(l.segments.countRolledBelow(l.StartOffset()))
	return l.StartOffset(), err
}

// SaveStart returns when the log start offset is on the disk. Until then a crash may bring back
// what DeleteRecordsBefore has deleted. It writes the offsets of all logs in the directory at once,
// so who deletes from several logs calls it after the last.
func (l *Log) SaveStart() error {
	if l.saveStart == nil {
		return nil
	}
	return l.saveStart(l)
}

// moveStart moves the log start offset up to offset. See raiseStart.
func (l *Log) moveStart(offset int64) {
	if offset <= l.start.Load() {
		return
	}
	l.start.Store(offset)
	l.epochs.update(l.epochs.get().TruncateStart(offset))
}

// An expiry is what retention has chosen to delete of a log. It names offsets, not segments:
// compaction may replace those before the choice is confirmed.
type expiry struct {
	at    time.Time // of the choice
	hw    int64     // the high watermark then
	start int64     // up to where the log start may rise
	local int64     // segments that end at or below this offset may leave the disk; 0: none was chosen
}

// maintain forgets the producers that wrote nothing for producer.id.expiration.ms, rolls a log
// that no append rolls in time, and deletes the segments below the log start. It returns how many
// those were. None of this removes a record from the log, so it needs no confirmation.
func (l *Log) maintain(now time.Time) (deleted int, err error) {
	if err := l.lock(); err != nil {
		return 0, err
	}
	defer l.unlock()
	l.producers.expire(now.UnixMilli(), l.Config().ProducerIDExpiration.Milliseconds())
	if l.list.outdated.Load() && l.tryLockFlush() { // an idle log gets no flush that would do it
		err := l.health.judge(l.list.update(l.VerifiedStart(), *l.segments.Load()))
		l.unlockFlush()
		if err != nil {
			return 0, err
		}
	}
	if l.RecoveryPoint() < l.remote.CopiedTo() { // local retention waits for a flush, which flush.ms may never ask for
		l.flusher.scheduleAfter(l, soon)
	}
	if err := l.rollOverdue(now); err != nil {
		return 0, err
	}
	if err := l.rollIdle(now); err != nil && !segment.Exhausted(err) { // deleting frees space
		return 0, err
	}
	return l.deleteFirstSegments(l.segments.countRolledBelow(l.StartOffset()), 0, now)
}

// chooseExpired returns what retention no longer keeps below the high watermark hw. It changes
// nothing.
func (l *Log) chooseExpired(now time.Time, hw int64) (expiry, error) {
	e := expiry{at: now, hw: hw}
	if err := l.lock(); err != nil {
		return e, err
	}
	defer l.unlock()
	n, ended, err := l.countExpired(now, hw)
	if err != nil || n == l.segments.countRolledBelow(l.StartOffset()) {
		return e, err
	}
	segments := *l.segments.Load()
	if e.local = l.segments.nextOffset(segments, n-1); ended > 0 {
		e.start = l.segments.nextOffset(segments, ended-1)
	}
	return e, nil
}

// deleteExpired deletes the segments that were chosen and are still expired, and returns how many.
// The caller has had the choice confirmed.
func (l *Log) deleteExpired(e expiry) (deleted int, err error) {
	if err := l.lock(); err != nil {
		return 0, err
	}
	defer l.unlock()
	n, ended, err := l.countExpired(e.at, e.hw) // the log may have been truncated, or its copies deleted
	if err != nil {
		return 0, err
	}
	n, chosen := min(n, l.segments.countBelow(e.local)), l.segments.countBelow(e.start)
	if ended > chosen && !l.remote.isCopied(e.local) { // these were chosen as copied, and are so no longer
		n = min(n, chosen)
	}
	return l.deleteFirstSegments(n, min(ended, chosen), time.Now())
}

// countExpired returns how many of the first segments may leave the disk, all of them below the
// high watermark hw. The first ended of these also leave the log: they are below the log start, or
// the log is not tiered and its retention no longer keeps them. The others are in remote storage
// and past the local retention. The append slot is held.
func (l *Log) countExpired(now time.Time, hw int64) (n, ended int, err error) {
	c, ended := l.Config(), l.segments.countRolledBelow(l.StartOffset())
	switch n = ended; {
	case c.Remote:
		// The flush saves the leader epochs and the producer snapshot that outlast a segment. Only
		// the repair of skipped batches corrects the transaction indexes of later segments.
		upTo := min(hw, l.remote.CopiedTo(), l.RecoveryPoint(), l.Integrity().FirstAwaited(l.FirstSegmentBase()))
		n, err = l.past(ended, now, upTo, c.LocalRetentionBytes, c.LocalRetention)
		n = max(n, l.countRequestedCopies(upTo))
	case c.CleanupDelete && !l.remote.IsTiered():
		n, err = l.past(ended, now, hw, c.RetentionBytes, c.Retention)
		ended = n
	}
	return n, ended, err
}

// deleteFirstSegments deletes n segments, and raises the log start past the first ended of them.
// The others are copied ones. It returns how many [Log.deleteOldest] has deleted. The append lock
// is held.
func (l *Log) deleteFirstSegments(n, ended int, now time.Time) (int, error) {
	if n == 0 {
		return 0, nil
	}
	l.flushing <- struct{}{} // the usual case does not wait for a flush
	defer l.unlockFlush()
	if n == len(*l.segments.Load()) { // the active one too: a new one takes its place
		if _, err := l.roll(l.End().Offset, now.UnixMilli()); err != nil {
			return 0, err
		}
	}
	if ended > 0 {
		l.raiseStart((*l.segments.Load())[ended].Base)
	}
	return l.deleteOldest(n)
}

// past returns how many segments go, if the first n do anyway, by a retention of bytes and age.
// They are all below upTo.
func (l *Log) past(n int, now time.Time, upTo, bytes int64, age time.Duration) (int, error) {
	segments, excess := *l.segments.Load(), l.Size()-bytes
	for _, s := range segments[:n] {
		excess -= s.Size()
	}
	for ; n < len(segments) && l.segments.nextOffset(segments, n) <= upTo; n++ {
		if n == len(segments)-1 && segments[n].Size() == 0 {
			break // an empty one would take its place
		}
		if excess -= segments[n].Size(); bytes >= 0 && excess >= 0 {
			continue
		}
		dated := n // a segment whose records are lost expires with the next one
		for dated < len(segments)-1 && segments[dated].Size() == 0 && l.Integrity().Lacks(segments[dated].Base, segments[dated+1].Base) {
			dated++
		}
		if old, err := l.segments.expired(segments[dated], now, age); err != nil || !old {
			return n, err
		}
	}
	return n, nil
}

// rollIdle begins a new segment if all records of the active one are below the log start, so that
// it can be deleted. With remote storage it also does if that one was begun more than segment.ms
// ago, if all its records are past local retention, or if the uploads wait for its compaction. Else
// they would not be copied as long as nobody writes.
func (l *Log) rollIdle(now time.Time) error {
	if l.segments.active().Size() == 0 {
		return nil
	}
	c := l.Config()
	old, err := l.segments.expired(l.segments.active().Segment, now, c.LocalRetention)
	compactTo := l.remote.compactTo.Load()
	awaited := l.segments.active().Base < compactTo && compactTo <= l.End().Offset
	if err == nil && (c.Remote && (old || awaited || now.UnixMilli()-l.segments.begun > c.SegmentAge.Milliseconds()) || l.StartOffset() == l.End().Offset) {
		_, err = l.roll(l.End().Offset, now.UnixMilli())
	}
	return err
}

// deleteOldest takes up to n of the first segments, not all of them, out of the log and renames
// their files, to be removed later. Retention, a trim and a full disk all delete through it. It
// returns how many it has deleted. The others stay for a later call: those that
// [Log.saveStateBefore] keeps, and one whose .log file could not be renamed for lack of space. Both
// locks are held.
func (l *Log) deleteOldest(n int) (deleted int, err error) {
	if n, err = l.saveStateBefore(n); n == 0 || err != nil {
		return 0, err
	}
	if err := l.prepareGap(); err != nil && !segment.Exhausted(err) { // deleting frees space
		return 0, err
	}
	if err := l.list.beginAt(l.VerifiedStart(), (*l.segments.Load())[n].Base); err != nil {
		return 0, l.health.judge(err)
	}
	for i, s := range (*l.segments.Load())[:n] {
		l.segments.replace(func(now []*segment.Segment) []*segment.Segment { return now[1:] })
		err := l.segments.discard(s)
		if err == nil {
			continue
		}
		if _, gone := l.fs.Stat(s.Path(segment.LogSuffix)); gone == nil {
			l.segments.replace(func(now []*segment.Segment) []*segment.Segment { return slices.Insert(now, 0, s) })
		}
		return i, err
	}
	return n, nil
}

// saveStateBefore is called before the first n segments are deleted, and returns how many of them
// may be. A start cannot derive from deleted segments what outlasts them:
//
//   - The leader epochs and the producers of records that stay in remote storage.
//   - A transaction that begins in them and is still open. If a crash forgot it, a mirror's
//     failover would write no abort marker, and a copy that has the records could take them for
//     committed.
//
// In either case the segments must be sealed, and their leader epochs and a producer snapshot
// saved. Their flush does all that, so this writes only what a failed flush, a crash, corruption or
// compaction has left missing. Without space for it the last of the segments stay, which is an
// error only in the first case. Other errors are those of the disk. Both locks are held.
func (l *Log) saveStateBefore(n int) (deletable int, err error) {
	segments := *l.segments.Load()
	for ; n > 0; n-- {
		base := segments[n].Base
		staysRemote := base > l.StartOffset()
		if !staysRemote && !l.producers.hasTxnAcross(base) {
			return n, nil
		}
		if n > firstUnsealed(segments) {
			continue
		}
		if err = l.health.judge(l.epochs.saveBelow(base)); err == nil {
			err = l.producers.ensureSnapshot(n)
			if err == nil || segment.Exhausted(err) && l.producers.snapshotAt > base { // a start goes by that later one
				return n, nil
			}
		}
		if staysRemote || !segment.Exhausted(err) {
			return 0, err
		}
	}
	return 0, nil
}
