package storage

import "sync/atomic"

// A startEvidence says how far a log's start is verified. A log has three starts, which are equal
// unless the disk said something at a restart that no checksum covers:
//
//	VerifiedStart ≤ StartOffset ≤ ReadableStart
//
// StartOffset is above VerifiedStart if the first segments are missing and no file says why:
// another broker may have deleted them just before a crash, or the disk may have lost them.
// ReadableStart is above StartOffset if an unverified checkpoint says so: it may be another
// broker's DeleteRecords, or a flipped bit.
type startEvidence struct {
	verified atomic.Int64
	claimed  atomic.Int64 // by an unverified checkpoint; 0 if there is no such claim
}

// reset says that the log starts at offset, by a decision and not by what a disk says.
func (e *startEvidence) reset(offset int64) {
	e.verified.Store(offset)
	e.claimed.Store(0)
}

// raise takes in a decision that records below offset are to go. The append slot is held.
func (e *startEvidence) raise(offset int64) { e.verified.Store(max(e.verified.Load(), offset)) }

// lower takes in that the log is truncated to offset. The append slot is held.
func (e *startEvidence) lower(offset int64) {
	e.verified.Store(min(e.verified.Load(), offset))
	e.claimed.Store(min(e.claimed.Load(), offset))
}

// inherit takes over what was known earlier of the same log.
func (e *startEvidence) inherit(old *startEvidence) {
	e.verified.Store(old.verified.Load())
	e.claimed.Store(old.claimed.Load())
}

// VerifiedStart returns the log start offset that other replicas may be told, and so delete by.
func (l *Log) VerifiedStart() int64 {
	if l.Config().Remote { // its start never comes from the names of segments
		return l.StartOffset()
	}
	return min(l.evidence.verified.Load(), l.StartOffset())
}

// ReadableStart returns the first offset that clients may read. Records between [Log.StartOffset]
// and that are hidden by an unverified checkpoint; they are kept, and followers copy them.
// [Log.DeleteRecordsBefore] confirms such a checkpoint, and [Log.RejectUnverifiedStart] overrules
// it. In a tiered log they are the condemned ones instead, see [Log.SetRemoteStart].
func (l *Log) ReadableStart() int64 {
	start := max(l.StartOffset(), l.evidence.claimed.Load())
	if s := l.remote.start.Load(); s != nil && s.Offset > start {
		return max(start, min(s.Offset, l.End().Offset, l.FirstAbove(s.Epoch)))
	}
	return start
}

// RejectUnverifiedStart makes the records readable again that an unverified checkpoint hides.
func (l *Log) RejectUnverifiedStart() {
	l.evidence.claimed.Store(0)
	l.remote.start.Store(nil)
}

// beginAtFirstSegment raises the log start offset to the first segment. That verifies nothing.
func (l *Log) beginAtFirstSegment() { l.moveStart((*l.segments.Load())[0].Base) }

// raiseStart moves the log start offset up to offset, by a decision: of retention, of a client or
// of the leader. The append slot is held.
func (l *Log) raiseStart(offset int64) {
	l.moveStart(offset)
	l.evidence.raise(offset)
}

// verifyStart sets o.StartOffset and o.claimedStart by the checkpoint and the segment list. The
// list only explains why segments are gone, so it deletes no record.
func (r *recovery) verifyStart(o *LogOptions) {
	r.verifyCheckpoint(o)
	if len(r.found) > 0 {
		listed := min(r.start, r.found[0].Base)
		o.StartOffset = max(o.StartOffset, listed)
		r.l.evidence.raise(listed)
	}
}

// verifyCheckpoint sets o.StartOffset and o.claimedStart, if no guard vouches for the checkpoint.
// The first leader epoch is a second witness then: brokers move it along with the log start offset.
func (r *recovery) verifyCheckpoint(o *LogOptions) {
	if !o.startUnverified {
		r.l.evidence.reset(o.StartOffset)
		return
	}
	if len(r.savedEpochs) == 0 {
		return
	}
	witness := r.savedEpochs[0].Offset
	o.StartOffset = min(o.claimedStart, witness)
	r.l.evidence.reset(witness)              // Apache's checkpoint has no entry if the log starts with its first segment
	if r.clean && o.claimedStart > witness { // a clean shutdown writes both files
		r.l.logger.Warn("the log start offset in the checkpoint is corrupt, using the leader epochs instead", "checkpoint", o.claimedStart, "logStartOffset", witness)
		o.claimedStart = 0
	}
}

// claimStart hides the records below an unverified start. The log is complete.
func (r *recovery) claimStart(claimed int64) {
	l := r.l
	l.evidence.verified.Store(min(l.evidence.verified.Load(), l.LocalStart()))
	l.evidence.claimed.Store(min(claimed, l.End().Offset))
	if l.ReadableStart() > l.LocalStart() && !l.MayHaveCopies() {
		l.logger.Warn("the log start offset in the checkpoint is unverified: records below it are hidden from clients, and kept "+
			"(other replicas confirm or overrule it; `ottla topic trim` to that offset confirms it too)", "checkpoint", claimed, "logStartOffset", l.LocalStart())
	}
}
