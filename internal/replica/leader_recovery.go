package replica

import (
	"maps"
	"slices"
	"sync"

	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/storage"
)

// When no replica of a partition is known to hold all acknowledged records, the controller elects
// the best log among those that the brokers report. This file is the replica's side: it describes
// the log by its integrity. A log is incomplete from the moment at which the broker finds that it
// has lost records until the replica is in the ISR again.

// reportedEpochs is how many of a log's last leader epochs the controller is told. They let it see
// that one log contains another although leaders have changed in between.
const reportedEpochs = 8

// recoveries tracks the replicas that take part in a leader recovery.
type recoveries struct {
	began chan struct{} // of one slot; see [Set.RecoveryBegan]
	mu    struct {
		sync.Mutex
		waiting map[*Partition]struct{} // their partitions have no leader
		// withdrawing has the replicas that ask to leave the ISR, and in which leader epoch.
		withdrawing map[*Partition]int32
		leading     map[*progress]struct{} // they may wait for their lineage
	}
}

func newRecoveries() *recoveries {
	r := &recoveries{began: make(chan struct{}, 1)}
	r.mu.waiting = map[*Partition]struct{}{}
	r.mu.withdrawing, r.mu.leading = map[*Partition]int32{}, map[*progress]struct{}{}
	return r
}

// follow notes whether a replica's partition waits for a leader recovery or an unclean election.
// A nil target means that the replica is gone.
func (r *recoveries) follow(p *Partition, target *metadata.Partition) {
	waits := target != nil && target.Leader == metadata.NoLeader
	r.mu.Lock()
	if waits {
		r.mu.waiting[p] = struct{}{}
	} else {
		delete(r.mu.waiting, p)
	}
	if target == nil || target.LeaderEpoch != r.mu.withdrawing[p] {
		delete(r.mu.withdrawing, p)
	}
	r.mu.Unlock()
	if waits {
		r.wake()
	}
}

func (r *recoveries) wake() {
	select {
	case r.began <- struct{}{}:
	default:
	}
}

// RecoveryBegan receives when [Set.LogEnds] may have more to return.
func (s *Set) RecoveryBegan() <-chan struct{} { return s.recoveries.began }

// LogEnds describes the logs of the replicas whose partitions have no leader, of those that
// withdraw, and of leaders that wait for their lineage. opening is true if there are more of them,
// whose logs are not ready or not synced yet. It does not block.
func (s *Set) LogEnds() (ends []protocol.LogEnd, opening bool) {
	s.recoveries.mu.Lock()
	waiting := slices.Collect(maps.Keys(s.recoveries.mu.waiting))
	s.recoveries.mu.Unlock()
	for _, p := range waiting {
		p.mu.Lock()
		target, log, offline := p.mu.target, p.mu.log, p.mu.gone != nil
		vanished, ready := p.awaitsLeaderLocked(), p.mu.ready == nil
		p.mu.Unlock()
		switch {
		case offline || target.Leader != metadata.NoLeader:
		case vanished:
			ends = append(ends, p.logEnd(nil, target))
		case ready && p.mustSyncToReport(log, target):
			log.SyncTo(log.End().Offset)
			opening = true
		case ready:
			ends = append(ends, p.logEnd(log, target))
		default:
			opening = true
		}
	}
	return slices.Concat(s.recoveries.lineages(), ends, s.recoveries.withdrawals()), opening
}

// mustSyncToReport reports whether a log has to be synced before it takes part in a leader
// recovery. The winner becomes an intact member, which is trusted to keep all acknowledged records
// through a power failure. A replica that is not one yet may have them only in its page cache.
func (p *Partition) mustSyncToReport(log *storage.Log, target *metadata.Partition) bool {
	if !p.config.Load().isDurable() || p.isMember(target) && !log.Integrity().IsIncomplete() {
		return false
	}
	return log.DurableOffset() < min(log.End().Offset, log.DoubtedFrom())
}

// logEnd describes a log that takes no appends in target's leader epoch. A nil log has vanished.
func (p *Partition) logEnd(log *storage.Log, target *metadata.Partition) protocol.LogEnd {
	end := protocol.LogEnd{
		TopicID: p.topicID, Partition: p.id, LeaderEpoch: target.LeaderEpoch, PartitionEpoch: target.PartitionEpoch,
		EndOffset: protocol.NoLog, Incomplete: true,
		DurableAcks: p.config.Load().isDurable(),
	}
	if log == nil {
		return end
	}
	known := log.Integrity()
	end.StartOffset, end.EndOffset, end.Corrupt = log.StartOffset(), log.End().Offset, known.HasGaps()
	if from := log.DoubtedFrom(); from < end.EndOffset {
		end.EndOffset, end.Doubted = from, true
	}
	end.Incomplete = known.IsIncomplete()
	for _, e := range lastEpochs(log.BatchEpochs()) {
		end.Epochs = append(end.Epochs, protocol.LogEndEpoch{Epoch: e.Epoch, StartOffset: e.Offset})
	}
	return end
}

// lastEpochs returns those that the controller is told.
func lastEpochs(all []storage.EpochStart) []storage.EpochStart {
	return all[max(0, len(all)-reportedEpochs):]
}

// completeIfInSync has markComplete called if the metadata has put an incomplete replica into the
// ISR.
func (p *Partition) completeIfInSync(target *metadata.Partition) {
	if p.Integrity().Incomplete && slices.Contains(target.ISR, p.set.nodeID) {
		p.dir.Load().do(p.markComplete)
	}
}

// markComplete ends the incompleteness of a replica that is in the ISR. It has caught up with its
// leader, or has been elected, so that its log defines the partition. The directory's worker runs
// it.
func (p *Partition) markComplete() {
	p.mu.Lock()
	target, log, ready := p.mu.target, p.mu.log, p.mu.ready == nil && p.mu.gone == nil
	p.mu.Unlock()
	if !ready || !slices.Contains(target.ISR, p.set.nodeID) || !log.Integrity().Incomplete {
		return
	}
	if err := log.IntegrityKeeper().MarkComplete(); err != nil {
		p.set.logger.Warn("a log stays marked as incomplete", "topic", p.topic, "partition", p.id, "error", err.Error())
	}
}

// withdrawals returns the requests of the replicas that withdraw, and forgets those that are over.
func (r *recoveries) withdrawals() (requests []protocol.LogEnd) {
	r.mu.Lock()
	asking := maps.Clone(r.mu.withdrawing)
	r.mu.Unlock()
	for p, epoch := range asking {
		p.mu.Lock()
		target, log, gone := p.mu.target, p.mu.log, p.mu.gone != nil
		p.mu.Unlock()
		if !gone && target.LeaderEpoch == epoch && target.Leader >= 0 && len(log.Integrity().Ranges) > 0 {
			request := p.logEnd(log, target)
			request.Withdraws = true
			requests = append(requests, request)
			continue
		}
		r.mu.Lock()
		if r.mu.withdrawing[p] == epoch {
			delete(r.mu.withdrawing, p)
		}
		r.mu.Unlock()
	}
	return requests
}
