package storage

import (
	"ottla/internal/base/invariant"
	"ottla/internal/storage/segment"
)

// This file states the invariants of a Log. Tests check them each time the append lock or the flush
// lock is released, so a broken one shows at the change that broke it, without a crash.
//
// A check does no I/O and waits for no lock that is held across I/O. It reads what the lock that
// its caller holds guards, and values that can only rise meanwhile. A log that is closed or has
// failed is not checked: a change may have stopped halfway, and the next start completes it.

// checkAppendInvariants checks what appends, rolls and truncations maintain. The append lock is
// held.
func (l *Log) checkAppendInvariants() {
	if l.dir.usable() != nil {
		return
	}
	l.checkOffsets()
	end, active := l.End(), l.segments.active()
	switch {
	case active == nil:
		invariant.Violated("%s: the last segment is sealed", l.path)
	case active.Size() > 0 && (end.SegmentBase != active.Base || int64(end.Pos) != active.Size()):
		invariant.Violated("%s: the log ends at %+v, and its active segment %d at byte %d", l.path, end, active.Base, active.Size())
	}
	if epochs := l.epochs.get(); len(epochs) > 0 && epochs[len(epochs)-1].Offset > end.Offset {
		invariant.Violated("%s: leader epoch %v begins after the log end offset %d", l.path, epochs[len(epochs)-1], end.Offset)
	}
	if copiedTo := l.remote.CopiedTo(); copiedTo > end.Offset {
		invariant.Violated("%s: records up to %d count as copied, and the log ends at %d", l.path, copiedTo, end.Offset)
	}
	l.compaction.checkInvariants()
}

// checkFlushInvariants checks what flushes and removals of segments maintain. The flush lock is
// held.
func (l *Log) checkFlushInvariants() {
	if l.dir.usable() != nil {
		return
	}
	l.checkOffsets()
	l.foundFlushed = min(l.foundFlushed, l.flushedTo()) // a truncation has lowered it
	segments := *l.segments.Load()
	sealedBelow := int64(0)
	if point := l.RecoveryPoint(); point > l.foundFlushed {
		sealedBelow = point
	}
	l.segments.checkInvariants(sealedBelow)
	l.list.checkInvariants(segments)
	l.epochs.checkInvariants()
	// A start derives neither the epochs that a flush has passed, nor those of remote segments.
	if e, ok := l.epochs.firstUnsaved(l.foundFlushed, l.flushedTo()); ok {
		invariant.Violated("%s: leader epoch %v is not saved, below the recovery point %d or the producer snapshot %d", l.path, e, l.RecoveryPoint(), l.producers.snapshotAt)
	}
	if e, ok := l.epochs.firstUnsaved(0, segments[0].Base); ok && l.StartOffset() < segments[0].Base {
		invariant.Violated("%s: leader epoch %v is not saved, below the first local segment %d", l.path, e, segments[0].Base)
	}
}

// flushedTo returns the offset below which the files claim that a flush has done its work: the
// recovery point, or the newest producer snapshot if the flush failed after writing that.
func (l *Log) flushedTo() int64 { return max(l.RecoveryPoint(), l.producers.snapshotAt) }

// checkOffsets checks the order of the log's offsets. Only a holder of both locks lowers one, so
// they are read from the lowest to the highest.
func (l *Log) checkOffsets() {
	start, point, durable, end := l.StartOffset(), l.RecoveryPoint(), l.DurableOffset(), l.End().Offset
	if start > end || point > durable || durable > end {
		invariant.Violated("%s: want log start offset %d and recovery point %d ≤ durable offset %d, and all ≤ log end offset %d", l.path, start, point, durable, end)
	}
}

// checkInvariants checks that the segments are in order, and are sealed in order. Those that end
// below an offset must be sealed.
func (ss *segmentSet) checkInvariants(sealedBelow int64) {
	segments := *ss.Load()
	for i, s := range segments[:len(segments)-1] {
		switch next := segments[i+1]; {
		case s.Base >= next.Base:
			invariant.Violated("%s: segment %d is followed by segment %d", ss.dir.path, s.Base, next.Base)
		case s.Active() != nil && next.Active() == nil:
			invariant.Violated("%s: segment %d is sealed before segment %d", ss.dir.path, next.Base, s.Base)
		case s.Active() != nil && next.Base < sealedBelow:
			invariant.Violated("%s: the recovery point %d has passed segment %d, which is not sealed", ss.dir.path, sealedBelow, s.Base)
		}
	}
}

// checkInvariants checks that the list names only segments that the log has.
func (sl *segmentList) checkInvariants(segments []*segment.Segment) {
	for _, base := range sl.bases {
		if i := segmentAt(segments, base); i < 0 || segments[i].Base != base {
			invariant.Violated("%s: segment %d has left the log before the segment list", sl.dir.path, base)
		}
	}
}

// checkInvariants checks that the leader epochs and their start offsets rise.
func (e *Epochs) checkInvariants() {
	epochs := e.get()
	for i := 1; i < len(epochs); i++ {
		if epochs[i-1].Epoch >= epochs[i].Epoch || epochs[i-1].Offset >= epochs[i].Offset {
			invariant.Violated("%s: the leader epochs %v do not rise", e.dir.path, epochs)
		}
	}
}

// checkInvariants checks the order of the marks, and that no follower holds a lease on tombstones
// or markers that are being removed.
func (c *CompactionState) checkInvariants() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.marks.Purged > c.marks.Compacted {
		invariant.Violated("%s: the compaction marks are %+v", c.dir.path, c.marks)
	}
	for follower, lease := range c.leases {
		if lease.offset < c.purging {
			invariant.Violated("%s: follower %d holds a lease from offset %d while compaction purges up to %d", c.dir.path, follower, lease.offset, c.purging)
		}
	}
}
