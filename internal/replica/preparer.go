package replica

import (
	"fmt"
	"slices"
	"sync/atomic"

	"ottla/internal/metadata"
	"ottla/internal/replica/repair"
	"ottla/internal/storage"
)

// A preparer is the part of a [Partition] that makes the log fit a new leader epoch, before the
// replica leads or follows in it.
//
// It runs on the directory's worker, with the following lock held and the view hidden, so no
// request and no fetcher changes the log meanwhile. A full disk or remote storage can interrupt it
// after any step, and it then runs again from the start. So each step must be safe to repeat.
type preparer struct {
	*partitionCore
	watermarks *watermarks
	follower   *follower
	// cutIsTiered says that the log was not truncated for its mirror, see [ErrCutIsTiered].
	cutIsTiered atomic.Bool
}

// prepare makes the log ready for target: no append of an older leadership is in flight any more,
// and the epoch of a leadership of ours is noted. After an error it can be called again.
func (p *preparer) prepare(log *storage.Log, target *metadata.Partition) error {
	// A leader's append does not take the following lock, so one that began before the view was
	// hidden may still be writing. Assigning no epoch takes the append lock and releases it. After
	// that the log end stands still, since each later append finds its leadership ended.
	if err := log.AssignEpoch(storage.UnknownEpoch, storage.UnknownOffset); err != nil {
		return err
	}
	if err := log.LimitEpoch(target.LeaderEpoch); err != nil {
		//nolint:errorlint // The cause is hidden to prevent a retry: the log checks that epoch only once.
		return fmt.Errorf("check the leader epoch of the last batch: %v", err)
	}
	if err := p.prepareMirrored(log, target); err != nil {
		return err
	}
	log.Producers().SetFirstID(p.set.Image().FirstProducerID(p.topic, p.id))
	var err error
	leads := target.Leader == p.set.nodeID
	lastResort := leads && target.LeaderRecoveryState == metadata.Recovering && log.Integrity().IsIncomplete()
	switch {
	case target.Leader < 0:
		// Without a leader there is no log to copy from, and this one may be the only copy. It
		// stays as it is for the leader recovery. No role begins, so the checks that are due once
		// after the log was opened are left for the first real role.
		return nil
	case leads:
		err = p.prepareLeader(log, target, lastResort)
	default:
		err = p.prepareFollower(log, target)
	}
	// The role begins only after all steps have succeeded. Some of them run only before the first
	// role, such as the check for lost transaction markers, and a second attempt would skip those.
	if err == nil {
		log.IntegrityKeeper().BeginRole(target.LeaderEpoch, lastResort)
		p.follower.probing.Store(p.follower.mustProbe(log, target))
	}
	return err
}

// prepareLeader is the part of prepare for a replica that is to lead. lastResort says that a leader
// recovery or an unclean election has chosen it although its log is incomplete.
func (p *preparer) prepareLeader(log *storage.Log, target *metadata.Partition, lastResort bool) error {
	if err := p.recover(log, target); err != nil {
		return err
	}
	if err := p.reportElection(log, target, lastResort); err != nil {
		return err
	}
	// This log now defines the partition. Compaction marks beyond its end refer to records that are
	// lost, and whose offsets others will get. And its last batch may be committed from here on, so
	// that batch must not be left out of a later leader recovery as unverified.
	if err := log.Compaction().LimitMarks(); err != nil {
		return err
	}
	log.EndDoubt()
	end := log.End().Offset
	if p.config.Load().isDurable() {
		log.SyncTo(end) // an earlier leader may have acknowledged it
	}
	if target.Mirrored.Follows() {
		// A mirrored log must stay a prefix of its source's, so it gets no epoch and no marker of
		// this cluster. The source supplies those, and also a tail that was lost.
		return nil
	}
	if err := log.AssignEpoch(target.LeaderEpoch, end); err != nil {
		return err
	}
	if err := abortForeign(log, target); err != nil {
		return err
	}
	// A tail that was lost while the broker was down may have had transaction markers, which no
	// coordinator sends again. The only replica has no other log to get them from, so it has to
	// treat its open transactions as unresolved before its first append.
	loneAndJustOpened := len(target.Replicas) <= 1 && !log.Integrity().Role.Begun
	if err := p.abortOrphans(log, target); err != nil || !loneAndJustOpened {
		return err
	}
	return log.InterruptTxnsOfLostTail()
}

// prepareFollower is the part of prepare for a replica that is to follow. It truncates the log
// where that has to be fetched again: at a range that cannot be repaired in place, or at a last
// batch whose leader epoch is unverified, since a corrupt epoch could hide that the log diverges. A
// replica that may be elected keeps its log, as it has to have what was acknowledged.
func (p *preparer) prepareFollower(log *storage.Log, target *metadata.Partition) error {
	v, end := p.repairView(log, target, p.watermarks.high()), log.End().Offset
	to := repair.CopyAgainFrom(&v)
	// A member keeps an unverified last batch, and so does one of the last known ELR. The batch may
	// be acknowledged, and a leader recovery relies on the members for such records.
	if isMember := v.Electable || slices.Contains(target.LastKnownELR, p.set.nodeID); !isMember && !log.Integrity().Role.Begun {
		to = min(to, log.DoubtedFrom())
	}
	if to >= end {
		return nil
	}
	p.set.logger.Info("a follower's log lacks records; fetching them again from the gap on", "topic", p.topic, "partition", p.id, "offset", to, "logEndOffset", end)
	restart := to <= log.LocalStart()
	if restart {
		// No local record is left, and the producer state of that offset may be lost too. So the
		// log goes back to its start. If remote storage has the records from there on, the leader
		// says so, and the follower restores the producer state from the store.
		to = log.StartOffset()
	}
	return p.watermarks.truncateLog(log, truncation{reason: copyAgain, offset: to, restart: restart})
}

// reportElection reports the loss if a log leads that may lack its tail: as the last resort, or as
// the only replica. Missing ranges need no report of their own, since their repair may follow.
func (p *preparer) reportElection(log *storage.Log, target *metadata.Partition, lastResort bool) error {
	known, end := log.Integrity(), log.End().Offset
	_, lostTail := known.LostTail(end)
	loneLoss := len(target.Replicas) == 1 && !known.Role.Begun && (lostTail || known.Recreated)
	if !lastResort && !loneLoss {
		return nil
	}
	p.set.logger.Error("a replica that has lost records was elected: acknowledged records may be missing", "topic", p.topic, "partition", p.id, "logEndOffset", end)
	if known.LacksTail {
		log.IntegrityKeeper().ReportLoss(end)
	}
	return log.IntegrityKeeper().Save()
}
