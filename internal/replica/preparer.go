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
// It runs on the directory's worker, with the following lock held and the view hidden, so no request
// and no fetcher changes the log meanwhile. A full disk or remote storage can interrupt it after any
// step, and it then runs again from the start. So each step must be safe to repeat.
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
	// Assigning no epoch takes the append slot and gives it back: an append that began before the
	// view was hidden is over.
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
	lastResort := target.Leader == p.set.nodeID && target.LeaderRecoveryState == metadata.Recovering && log.Integrity().IsIncomplete()
	switch {
	case target.Leader < 0: // the log stays as it is, for it may be the only copy
		return nil
	case target.Leader == p.set.nodeID:
		err = p.prepareLeader(log, target, lastResort)
	default:
		err = p.prepareFollower(log, target)
	}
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
	if err := log.Compaction().LimitMarks(); err != nil {
		return err
	}
	log.EndDoubt()
	end := log.End().Offset
	if p.config.Load().isDurable() {
		log.SyncTo(end) // an earlier leader may have acknowledged it
	}
	if target.Mirrored.Follows() { // the source supplies epochs, markers, and a tail that was lost
		return nil
	}
	if err := log.AssignEpoch(target.LeaderEpoch, end); err != nil {
		return err
	}
	if err := abortForeign(log, target); err != nil {
		return err
	}
	if err := p.abortOrphans(log, target); err != nil || log.Integrity().Role.Begun || len(target.Replicas) > 1 {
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
	// A leader recovery may need the batch of a member.
	if !v.Electable && !slices.Contains(target.LastKnownELR, p.set.nodeID) && !log.Integrity().Role.Begun {
		to = min(to, log.DoubtedFrom())
	}
	if to >= end {
		return nil
	}
	p.set.logger.Info("a follower's log lacks records; fetching them again from the gap on", "topic", p.topic, "partition", p.id, "offset", to, "logEndOffset", end)
	restart := to <= log.LocalStart()
	if restart { // the producer state of that offset may be lost too; remote storage has it, if it matters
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
