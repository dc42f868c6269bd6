package replica

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/metadata"
	"ottla/internal/storage"
)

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

// followStart takes over the log start offset of a fetch response. The following lock is held.
func (f *follower) followStart(log *storage.Log, leaderStart, leaderHW int64) error {
	if leaderStart > log.VerifiedStart() && leaderStart <= log.End().Offset {
		if _, err := log.DeleteRecordsBefore(leaderStart); err != nil {
			return err
		}
		f.watermarks.publishStable()
	}
	// The leader confirms a start only up to its high watermark. Beyond that, its lower start does
	// not contradict this disk yet, and the claim stays until the leader can decide.
	claimed := log.ReadableStart()
	if overruled := leaderStart < claimed && claimed <= leaderHW; claimed > log.StartOffset() && overruled && !log.Remote().IsTiered() {
		f.set.logger.Warn("the leader does not confirm this replica's unverified log start offset, using the leader's",
			"topic", f.topic, "partition", f.id, "checkpoint", claimed, "leaderLogStartOffset", leaderStart)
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

// A leader cannot compare its log with one that has neither records nor a leader epoch. Without
// durable acks at the time, a power failure may have kept a trim on one replica and taken the
// trimmed records on all. The leader has then given their offsets to other records, which that
// replica's log start would delete.
//
// So such a follower first probes: it fetches from offset 0, which claims nothing, and learns the
// leader's log start offset. Mostly that is its own, as in a topic whose records have all expired.

// mustProbe reports whether a replica begins the leader epoch of target with a probe. A member of a
// leader recovery does not: nothing was committed without it, and the partition may depend on its
// log end. Neither does a tiered log, whose start is the same for all replicas.
func (f *follower) mustProbe(log *storage.Log, target *metadata.Partition) bool {
	start := log.StartOffset()
	incomparable := start == log.End().Offset && log.Epochs().Latest() == storage.UnknownEpoch
	return start > 0 && incomparable && !log.Remote().IsTiered() && !f.isMember(target)
}

// endProbe handles the response to a probe. It returns errFetchAgain if that has succeeded.
func (g *following) endProbe(ctx context.Context, rp *kmsg.FetchResponseTopicPartition) (err error) {
	start := FoundOffset{Offset: rp.LogStartOffset}
	if start.Offset < 0 { // Apache Kafka sends none with OFFSET_OUT_OF_RANGE
		if start, err = g.listOffset(ctx, EarliestTimestamp); err != nil {
			return err
		}
	}
	if err := g.follower.resetEmptyLog(g.epoch, start.Offset); err != nil {
		return err
	}
	return errFetchAgain
}

// resetEmptyLog ends a probe. The log starts again at the leader's log start if that is lower.
func (f *follower) resetEmptyLog(epoch int32, leaderStart int64) error {
	f.following <- struct{}{}
	defer func() { <-f.following }()
	log, err := f.logIn(epoch)
	if err != nil || !f.probing.Load() {
		return err
	}
	if 0 <= leaderStart && leaderStart < log.StartOffset() {
		if err := f.watermarks.truncateLog(log, truncation{reason: startMoved, offset: leaderStart, restart: true}); err != nil {
			return err
		}
	}
	f.probing.Store(false)
	return nil
}
