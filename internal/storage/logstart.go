package storage

import "ottla/internal/storage/integrity"

// A log has three starts, see [integrity.LogStart]: VerifiedStart ≤ StartOffset ≤ ReadableStart.

// startEvidence returns how far the log's start is verified.
func (k *IntegrityKeeper) startEvidence() integrity.LogStart { return k.get().Unverified.Start }

// changeStartEvidence applies change, which may be called twice, to what startEvidence returns.
func (k *IntegrityKeeper) changeStartEvidence(change func(integrity.LogStart) integrity.LogStart) {
	if was := k.startEvidence(); change(was) != was {
		k.update(func(s *integrity.State) { s.SetLogStart(change(s.Unverified.Start)) })
	}
}

func (k *IntegrityKeeper) setStartEvidence(to integrity.LogStart) {
	k.changeStartEvidence(func(integrity.LogStart) integrity.LogStart { return to })
}

// verifyStartUpTo takes in a decision that the records below offset are to go.
func (k *IntegrityKeeper) verifyStartUpTo(offset int64) {
	k.changeStartEvidence(func(s integrity.LogStart) integrity.LogStart {
		return integrity.LogStart{Verified: max(s.Verified, offset), Claimed: s.Claimed}
	})
}

// dropClaimedStart forgets what an unverified checkpoint says.
func (k *IntegrityKeeper) dropClaimedStart() {
	k.changeStartEvidence(func(s integrity.LogStart) integrity.LogStart { return integrity.LogStart{Verified: s.Verified} })
}

// VerifiedStart returns the log start offset that other replicas may be told, and so delete by.
func (l *Log) VerifiedStart() int64 {
	if l.Config().Remote { // its start never comes from the names of segments
		return l.StartOffset()
	}
	return min(l.integrity.startEvidence().Verified, l.StartOffset())
}

// ReadableStart returns the first offset that clients may read. Records between [Log.StartOffset]
// and that are hidden by an unverified checkpoint; they are kept, and followers copy them.
// [Log.DeleteRecordsBefore] confirms such a checkpoint, and [Log.RejectUnverifiedStart] overrules
// it. In a tiered log they are the condemned ones instead, see [Log.SetRemoteStart].
func (l *Log) ReadableStart() int64 {
	start := max(l.StartOffset(), l.integrity.startEvidence().Claimed)
	if s := l.remote.start.Load(); s != nil && s.Offset > start {
		return max(start, min(s.Offset, l.End().Offset, l.epochs.FirstAbove(s.Epoch)))
	}
	return start
}

// RejectUnverifiedStart makes the records readable again that an unverified checkpoint hides.
func (l *Log) RejectUnverifiedStart() {
	l.integrity.dropClaimedStart()
	l.remote.start.Store(nil)
}

// beginAtFirstSegment raises the log start offset to the first segment. That verifies nothing.
func (l *Log) beginAtFirstSegment() { l.moveStart((*l.segments.Load())[0].Base) }

// raiseStart moves the log start offset up to offset, by a decision: of retention, of a client or
// of the leader. The append slot is held.
func (l *Log) raiseStart(offset int64) {
	l.moveStart(offset)
	l.integrity.verifyStartUpTo(offset)
}

// verifyStart sets o.StartOffset and o.claimedStart by the checkpoint and the segment list. The
// list only explains why segments are gone, so it deletes no record.
func (r *recovery) verifyStart(o *LogOptions) {
	r.verifyCheckpoint(o)
	if len(r.found) > 0 {
		listed := min(r.start, r.found[0].Base)
		o.StartOffset = max(o.StartOffset, listed)
		r.l.integrity.verifyStartUpTo(listed)
	}
}

// verifyCheckpoint sets o.StartOffset and o.claimedStart, if no guard vouches for the checkpoint.
// The first leader epoch is a second witness then: brokers move it along with the log start offset.
func (r *recovery) verifyCheckpoint(o *LogOptions) {
	if !o.startUnverified {
		r.l.integrity.setStartEvidence(integrity.LogStart{Verified: o.StartOffset})
		return
	}
	if len(r.savedEpochs) == 0 {
		return
	}
	witness := r.savedEpochs[0].Offset
	o.StartOffset = min(o.claimedStart, witness)
	// Apache's checkpoint has no entry if the log starts with its first segment.
	r.l.integrity.setStartEvidence(integrity.LogStart{Verified: witness})
	if r.clean && o.claimedStart > witness { // a clean shutdown writes both files
		r.l.logger.Warn("the log start offset in the checkpoint is corrupt, using the leader epochs instead", "checkpoint", o.claimedStart, "logStartOffset", witness)
		o.claimedStart = 0
	}
}

// claimStart hides the records below an unverified start. The log is complete.
func (r *recovery) claimStart(claimed int64) {
	l := r.l
	l.integrity.setStartEvidence(integrity.LogStart{Verified: min(l.integrity.startEvidence().Verified, l.LocalStart()), Claimed: min(claimed, l.End().Offset)})
	if l.ReadableStart() > l.LocalStart() && !l.remote.MayHaveCopies() {
		l.logger.Warn("the log start offset in the checkpoint is unverified: records below it are hidden from clients, and kept "+
			"(other replicas confirm or overrule it; `ottla topic trim` to that offset confirms it too, and `ottla log reset-start` overrules it)", "checkpoint", claimed, "logStartOffset", l.LocalStart())
	}
}
