package storage

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"ottla/internal/base/duty"
	"ottla/internal/base/sleep"
)

// A compactionRequest is what administrators have asked of a log since it was opened. It lifts only
// the thresholds that put work off: when a segment rolls, min.cleanable.dirty.ratio, and for a log
// that is compacted in the object store the lag of its copies and its local retention. The usual
// passes do the work, with all their guards. The append lock orders the changes of the offsets.
type compactionRequest struct {
	to      atomic.Int64   // the records below it are to be compacted
	storeTo atomic.Int64   // likewise in the object store; at most to
	failure duty.LastError // of the last round of compaction, or of its barrier
}

// RequestCompaction rolls the segment that has the offsets below to, which are committed, and has
// them compacted at once. With again that takes a round even if they are compacted already. With
// store it also concerns the object store. It reports whether that is new work. Errors are those of
// the disk.
func (l *Log) RequestCompaction(to int64, again, store bool) (changed bool, err error) {
	if err := l.lock(); err != nil {
		return false, err
	}
	defer l.unlock()
	if end := l.End().Offset; l.segments.active().Base < to && to <= end {
		if _, err := l.roll(end, time.Now().UnixMilli()); err != nil {
			return false, err
		}
	}
	if again && to > l.StartOffset() && !l.Config().compactsInStore() {
		l.compaction.redoFrom(to - 1)
	}
	if l.Config().compactsInStore() && to <= l.FirstSegmentBase() { // else a power failure could bring segments back
		if err := l.health.judge(l.fs.SyncDir(l.path)); err != nil {
			return false, err
		}
	}
	was, wasStore := l.RequestedCompaction()
	if l.request.to.Store(max(was, to)); store {
		l.request.storeTo.Store(max(wasStore, to))
	}
	sleep.Wake(l.requested)
	return again || to > was || store && to > wasStore, nil
}

// RequestedCompaction returns the highest offsets that [Log.RequestCompaction] was called with, at
// all and for the object store.
func (l *Log) RequestedCompaction() (to, storeTo int64) {
	return l.request.to.Load(), l.request.storeTo.Load()
}

// compactsInStore reports whether segments are copied as they were written, and compacted there.
func (c *LogConfig) compactsInStore() bool { return c.CleanupCompact && c.Remote && !c.CopyDisabled }

// countRequestedCopies returns how many of the first segments are to leave the disk for a requested
// compaction in the object store, which stands in for them up to an offset.
func (l *Log) countRequestedCopies(copiedTo int64) int {
	to := l.request.to.Load()
	if to == 0 || !l.Config().compactsInStore() {
		return 0
	}
	return min(segmentAt(*l.segments.Load(), to-1)+1, l.segments.countRolledBelow(copiedTo))
}

// awaitRequest waits for some time, or until a compaction is requested. If that needs segments to
// leave the disk, they do not wait for the next pass of retention.
func (d *Dir) awaitRequest(ctx context.Context, wait time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(wait):
	case <-d.requested:
		if slices.ContainsFunc(d.Logs(), func(l *Log) bool { return l.countRequestedCopies(l.remote.CopiedTo()) > 0 }) {
			_ = d.retain(ctx) // the next regular pass meets the same error, and reports it
		}
	}
}

// A CompactionWait says what a requested compaction waits for. It is zero if that is done.
type CompactionWait struct {
	For     string // completes "the replica waits for"
	Working bool   // that is work which is under way, and has not failed
	// CopyTo is the offset up to which the object store needs the records, if the wait is for that.
	CopyTo int64
}

// WaitFor returns a wait for something that is not under way.
func WaitFor(format string, args ...any) CompactionWait {
	return CompactionWait{For: fmt.Sprintf(format, args...)}
}

// CompactionWait returns what the disk waits for until it has no record that a later one below
// offset to replaces. hw is the high watermark. held returns the wait for a table or a share group
// that needs records below an offset.
func (l *Log) CompactionWait(to, hw int64, held func(int64) CompactionWait) CompactionWait {
	if l.Integrity().HasGaps() { // first, since a repair lowers CompactedTo before its range ends
		return WaitFor("the repair of corrupt or missing records (see: ottla cluster health)")
	}
	c, all, inStore := l.Config(), *l.segments.Load(), l.Config().compactsInStore()
	if to <= all[0].Base || !inStore && to <= max(l.compaction.CompactedTo(), l.StartOffset()) {
		return CompactionWait{}
	}
	if owed := l.remote.compactTo.Load(); inStore && owed > max(l.compaction.CompactedTo(), all[0].Base) { // the uploads wait for it
		to, inStore = owed, false
	}
	last := segmentAt(all, to-1)
	if last == len(all)-1 || all[last].Active() != nil || l.RecoveryPoint() < all[last+1].Base {
		return WaitFor("the sync of its last segment")
	}
	end := all[last+1].Base
	switch open, isOpen := l.producers.FirstUnstable(hw); {
	case hw < end:
		return WaitFor("the replication of its last segment")
	case isOpen && open.Offset < end:
		return WaitFor("the end of the transaction that is open from offset %d (see: ottla txn list)", open.Offset)
	case inStore && l.remote.CopiedTo() < end:
		return CompactionWait{For: "the upload of its segments to the object store", CopyTo: end}
	case inStore:
		return WaitFor("the deletion of the segments that the object store has")
	}
	for _, s := range all[:last+1] {
		if c.MinCompactionLag <= 0 {
			break
		}
		if t, err := l.segments.retentionTime(s); err != nil || t > time.Now().Add(-c.MinCompactionLag).UnixMilli() {
			return WaitForMinLag(c.MinCompactionLag)
		}
	}
	if w := held(end); w.For != "" {
		return w
	}
	if err := l.request.failure.Get(); err != nil {
		return WaitFor("a retry of its compaction: %v", err)
	}
	if l.remote.IsTiered() && !l.remote.mayCompact.Load() {
		return WaitFor("the list of the segments in the object store")
	}
	return CompactionWait{For: "its compaction", Working: true}
}

// WaitForMinLag returns the wait for records that are younger than min.compaction.lag.ms.
func WaitForMinLag(lag time.Duration) CompactionWait {
	return WaitFor("its newest records to be as old as min.compaction.lag.ms, %d", lag.Milliseconds())
}
