package replica

import "ottla/internal/storage"

// A log start offset that one disk asserts without a checksum hides records from clients, and does
// no more: see [storage.Log.ReadableStart]. The replicas settle it through their fetches, which
// carry a log start offset each way. A follower reports its readable start. If the leader's disk
// says the same, two disks agree, and the leader deletes as for DeleteRecords. The leader responds
// with its verified start. If that is lower, the follower's disk stands alone and is overruled.
// The replicas of a tiered partition settle nothing: package tiered gives them that offset.

// confirmStart verifies a leader's unverified log start as far as a follower reports the same.
func (p *Partition) confirmStart(log *storage.Log, followerStart int64) error {
	agreed := min(log.ReadableStart(), followerStart)
	if agreed <= log.StartOffset() || agreed > p.HighWatermark() || log.Remote().IsTiered() {
		return nil
	}
	if _, err := log.DeleteRecordsBefore(agreed); err != nil {
		return err
	}
	p.watermarks.logStartMoved()
	return nil
}

// followStart takes over the log start offset of a fetch response. The following slot is held.
func (p *Partition) followStart(log *storage.Log, leaderStart, leaderHW int64) error {
	if leaderStart > log.VerifiedStart() && leaderStart <= log.End().Offset {
		if _, err := log.DeleteRecordsBefore(leaderStart); err != nil {
			return err
		}
		p.watermarks.publishStable()
	}
	// Below its high watermark only can the leader have confirmed the start.
	if claimed := log.ReadableStart(); claimed > log.StartOffset() && leaderStart < claimed && claimed <= leaderHW && !log.Remote().IsTiered() {
		p.set.logger.Warn("the leader does not confirm this replica's unverified log start offset, using the leader's",
			"topic", p.topic, "partition", p.id, "checkpoint", claimed, "leaderLogStartOffset", leaderStart)
		log.RejectUnverifiedStart()
	}
	return nil
}

// startFor returns the first offset that a replica or a client may see.
func (v *view) startFor(replica bool) int64 {
	if replica {
		return v.log.StartOffset()
	}
	return v.log.ReadableStart()
}

// hidden returns a *storage.OffsetOutOfRangeError if an unverified start hides what a reader wants.
func (v *view) hidden(o *ReadOptions) error {
	if start := v.startFor(o.keepsCopy()); o.Offset < start {
		return &storage.OffsetOutOfRangeError{Offset: o.Offset, Start: start, End: v.log.End().Offset}
	}
	return nil
}
