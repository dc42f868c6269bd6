package replica

import (
	"time"

	"ottla/internal/base/invariant"
	"ottla/internal/metadata"
	"ottla/internal/storage"
)

// An election takes for granted that a member of the ISR or the ELR has all committed records,
// unless its log is marked as incomplete. A replica that truncates or empties its log can break
// that premise. So watermarks.truncateLog is the only function that does either, and its callers
// state their reason. checkTruncation has what each reason permits.

// A truncationReason says why a replica removes the end of its log, or all of it.
type truncationReason string

const (
	// startMoved: the log restarts where the log of its leader or of a mirror's source begins, or
	// after the records in remote storage. It has no record from there on.
	startMoved truncationReason = "the log start has moved"
	// leaderDiffers: the leader lacks the records, or has others at their offsets.
	leaderDiffers truncationReason = "the leader's log differs"
	// copyAgain: the replica cannot use its records, and fetches them from the leader again.
	copyAgain truncationReason = "the records are copied again"
	// storeDiffers: a leader that was elected uncleanly continues after remote storage.
	storeDiffers truncationReason = "remote storage has other records"
	// mirrorEnds: the metadata has the offset at which all replicas of a mirrored partition end.
	mirrorEnds truncationReason = "the mirrored records end"
	// compactedBeyondCut: a reversal truncates records that have replaced earlier ones, and its
	// plan has not foreseen that. See [metadata.Mirrored.MayEmptySomeReplicas].
	compactedBeyondCut truncationReason = "compaction has used records that a reversal truncates"
)

// A truncation makes an offset the end of a log, if the log is longer or restarts.
type truncation struct {
	reason truncationReason
	offset int64
	// restart empties the log, which then begins at offset. If past is set, the records before
	// offset are in remote storage, and the log takes over their producers and leader epochs.
	restart bool
	past    *storage.Past
	// target is the metadata that calls for the truncation; nil if the reason needs none.
	target *metadata.Partition
}

// truncateLog truncates or restarts the replica's log, and brings the high watermark in line with
// it. The caller holds the following lock. Errors are those of [storage.Log.TruncateTo] and
// [storage.IntegrityKeeper.MarkIncomplete].
func (m *watermarks) truncateLog(log *storage.Log, t truncation) (err error) {
	if invariant.Enabled() {
		m.checkTruncation(log, t)
	}
	end := log.End().Offset
	if t.reason == copyAgain && t.offset < end {
		// The records that are to be copied again may be committed. If all replicas crash before
		// they are back, a leader recovery must not take what is left for all that this replica
		// had. The mark is saved first, since a crash between the two steps would otherwise leave a
		// short log that passes for complete.
		if err := log.IntegrityKeeper().MarkIncomplete(); err != nil {
			return err
		}
	}
	switch {
	case t.past != nil:
		err = log.StartBehind(*t.past, t.offset)
	case t.restart:
		err = log.TruncateFullyAndStartAt(t.offset)
	default:
		err = log.TruncateTo(t.offset)
	}
	// A disk can fail or fill up after the log has become shorter. The offsets have to follow even
	// then, or the high watermark would stay beyond the log end, and cover whatever is appended
	// next.
	if err == nil || log.End().Offset != end {
		m.truncated(log, t.restart)
	}
	return err
}

// truncated updates the partition's offsets after its log was truncated, or has restarted.
func (m *watermarks) truncated(log *storage.Log, restarted bool) {
	var w wakes
	m.mu.Lock()
	end := log.End().Offset
	m.ends = nil
	if restarted {
		m.ages.Begin(end, time.Since(m.set.started))
		m.mu.state.StartedAt(end)
	} else {
		m.ages.Truncate(end)
		m.mu.state.Truncated(end)
	}
	m.publishBoundsLocked(&w)
	m.unlockAndWake(&w)
}
