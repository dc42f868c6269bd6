package replica

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/protocol"
	"ottla/internal/record"
	"ottla/internal/replica/fetcher"
	"ottla/internal/replica/state"
	"ottla/internal/storage"
	"ottla/internal/storage/producerstate"
)

// Leader epochs show where two logs diverge, but only from the leader's log start on, and they say
// nothing of what compaction has removed. This file finds the followers whose logs cannot be
// continued for these reasons, and has them copy the leader's log from its start.
// [state.Continuation.Rebuild] decides; docs/explain/compaction.md has the whole picture.

// errFetchAgain says that the records of a response are of no use, and the next fetch follows after
// a pause.
var errFetchAgain = errors.New("the response does not continue the log")

// readLeased reads for a follower, and adds what it has to know about the compaction of the log.
func (p *Partition) readLeased(v *view, o *ReadOptions, follower int32) (ReadResult, error) {
	if !v.log.Config().CleanupCompact && v.log.Compaction().Marks().Compacted == 0 {
		return p.read(v, o)
	}
	lease := v.log.Compaction().RenewCopyLease(follower, o.Offset)
	r, err := p.read(v, o)
	if err != nil {
		return r, err
	}
	if v.log.Compaction().RenewCopyLease(follower, o.Offset) != lease {
		lease = 0
	}
	marks := v.log.Compaction().Marks() // after the read, so that they cover what was read
	r.Compaction = protocol.FetchCompaction{
		Present: true, Compacted: marks.Compacted, Purged: marks.Purged, Lease: uint64(lease),
		Electable: o.Offset < marks.Purged && p.electable(follower),
	}
	return r, nil
}

// continuation describes a follower's log that is to be continued at offset, for a leader whose log
// starts at leaderStart.
func (f *follower) continuation(log *storage.Log, offset, leaderStart int64) state.Continuation {
	c := state.Continuation{
		Offset: offset, LogStart: log.StartOffset(), HighWatermark: f.watermarks.high(), LeaderStart: leaderStart,
		Electable: f.electable(f.set.nodeID),
	}
	empty := log.LocalStart() == log.End().Offset
	switch {
	case empty && log.Remote().MayHaveCopies():
		// The log has just started after the records in remote storage. If its mark discarded it,
		// it would start at the same offset again, and never fetch.
	case f.view.Load().mirrored.IsReadOnly():
		// The mark may lie beyond the leader's log too, and any leader gets the same records from
		// the source. A follower at the high watermark may be joining the ISR by this very fetch.
	default:
		c.Compacted = log.Compaction().Marks().Compacted
	}
	if empty {
		_, open := log.Producers().FirstUnstable(c.HighWatermark)
		c.Blank = !open
	}
	return c
}

// admit decides whether a follower may append the records of a response, and prepares its log for
// them. It returns errFetchAgain if not; it may have emptied the log then. Other errors are those
// of appendAsFollower.
func (f *follower) admit(g *following, told fetcher.Position, leaderStart int64, leader protocol.FetchCompaction) error {
	f.following <- struct{}{}
	defer func() { <-f.following }()
	log, err := f.logIn(g.epoch)
	if err != nil {
		return err
	}
	end, own := log.End().Offset, log.Compaction().Marks()
	f.purged = leader.Purged
	if end > leaderStart && end >= max(own.Compacted, leader.Compacted) {
		// This is the usual case. The log ends after the leader's start, so the leader has compared
		// their epochs. And it ends after all that either has compacted, so it misses no tombstone.
		g.admitted(log, leader.Lease)
		return nil
	}
	// The log may be discarded below, which needs a response about the log as it is now. And below
	// the purged offset, records are of use only under a lease. Without one the leader may remove
	// the tombstone of a record that it has just sent, and this log would keep that record for
	// ever.
	if unleased := end < leader.Purged && leader.Lease == 0; unleased || !stillEnds(log, told) {
		return errFetchAgain
	}
	c := f.continuation(log, end, leaderStart)
	c.Verified = g.verified || told.LastEpoch == g.epoch
	c.Leased = leader.Lease != 0 && leader.Lease == f.lease
	c.LeaderPurged, c.LeaderCounts = leader.Purged, leader.Electable
	if cause := c.Rebuild(); cause != "" {
		if err := f.rebuild(log, leaderStart, cause); err != nil {
			return err
		}
		return errFetchAgain
	}
	if c.Electable && end < c.Compacted {
		// The log has all committed records, so its mark is a guess that replaced a corrupt one. It
		// would have the log discarded later, perhaps while the follower joins the ISR again.
		if err := log.Compaction().LimitMarks(); err != nil {
			return err
		}
	}
	// The marks are saved before the records are appended. After a crash in between, the log would
	// otherwise have compacted records, and no mark that says so.
	if err := log.Compaction().InheritMarks(storage.CompactionMarks{Compacted: leader.Compacted, Purged: leader.Purged}); err != nil {
		return err
	}
	g.admitted(log, leader.Lease)
	return nil
}

// admitted notes that the leader continues the log. The caller holds Partition.following.
func (g *following) admitted(log *storage.Log, lease uint64) {
	if !g.verified {
		log.EndDoubt()
	}
	g.follower.lease, g.verified = lease, true
}

// keptUnverified returns the offset up to which a follower may report a log as durable that its
// leader has not continued yet. The leader may commit by that report, or add the follower to the
// ISR. But a leader recovery leaves a doubted batch out, and the first response may discard a log
// that ends below its compaction mark.
func keptUnverified(log *storage.Log) int64 {
	if log.End().Offset < log.Compaction().Marks().Compacted {
		return 0
	}
	return log.DoubtedFrom()
}

// rebuild empties a follower's log, and starts it at the leader's log start offset. The caller
// holds the following lock.
func (f *follower) rebuild(log *storage.Log, leaderStart int64, cause state.RebuildCause) error {
	f.set.logger.Warn("a follower's log cannot be continued, and is copied from the leader again", "topic", f.topic, "partition", f.id,
		"cause", string(cause), "logEndOffset", log.End().Offset, "leaderLogStartOffset", leaderStart)
	f.lease = 0
	return f.watermarks.truncateLog(log, truncation{reason: copyAgain, offset: max(leaderStart, 0), restart: true})
}

// missesMarker reports whether a follower that starts at offset with the producer state of past may
// never get the marker of a transaction that is open there.
func (f *follower) missesMarker(past storage.Past, offset int64) bool {
	f.following <- struct{}{}
	purged := f.purged
	<-f.following
	open, err := producerstate.OldestOpenTxn(past.Producers)
	return err == nil && open < offset && offset < purged
}

// appendFetched appends the records of a leader's response, unless the log cannot be continued. See
// admit for the errors.
func (f *follower) appendFetched(g *following, told fetcher.Position, rp *kmsg.FetchResponseTopicPartition) error {
	leader := protocol.CompactionOf(rp)
	if err := f.admit(g, told, rp.LogStartOffset, leader); err != nil {
		return err
	}
	if err := f.inheritTxns(g.epoch, told, protocol.OpenTxnsOf(rp)); err != nil {
		return err
	}
	if err := f.appendAsFollower(&g.source.group, g.epoch, rp.RecordBatches, rp.HighWatermark, rp.LogStartOffset); err != nil {
		return err
	}
	if err := f.inheritArrival(g.epoch, protocol.ArrivalOf(rp)); err != nil {
		return err
	}
	// A leader that reports no compaction marks is Apache Kafka. A gap in its offsets is then the
	// only sign that it has compacted, and perhaps removed tombstones, which this log has to note.
	if leader.Present || !f.config.Load().Log.CleanupCompact {
		return nil
	}
	if _, found := record.FindGap(rp.RecordBatches, told.Offset); !found {
		return nil
	}
	log, err := f.logIn(g.epoch)
	if err != nil {
		return err
	}
	return log.Compaction().NoteForeign()
}
