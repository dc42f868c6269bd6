package replica

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/storage"
)

// When no replica of a partition is known to hold all acknowledged records, the controller elects
// the best log among those that the brokers report. This file is the replica's side: it describes
// the log, and remembers whether that is incomplete. A log is incomplete from the moment at which
// the broker finds that it has lost records until the replica is in the ISR again.

// reportedEpochs is how many of a log's last leader epochs the controller is told. They let it see
// that one log contains another although leaders have changed in between.
const reportedEpochs = 8

// lossReportedFor is how long health reports that an incomplete log was elected.
const lossReportedFor = 24 * time.Hour

// recoveries tracks the replicas that take part in a leader recovery.
type recoveries struct {
	began chan struct{} // of one slot; see [Set.RecoveryBegan]
	mu    struct {
		sync.Mutex
		waiting map[*Partition]struct{}  // their partitions have no leader
		lossy   map[*Partition]time.Time // see [Set.ElectedIncomplete], and when
		// withdrawing has the replicas that ask to leave the ISR, and in which leader epoch.
		withdrawing map[*Partition]int32
		leading     map[*Partition]struct{} // they may wait for their lineage
	}
}

func newRecoveries() *recoveries {
	r := &recoveries{began: make(chan struct{}, 1)}
	r.mu.waiting, r.mu.lossy = map[*Partition]struct{}{}, map[*Partition]time.Time{}
	r.mu.withdrawing, r.mu.leading = map[*Partition]int32{}, map[*Partition]struct{}{}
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
	if target == nil {
		delete(r.mu.lossy, p)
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
// whose logs are not ready yet.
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
		case ready:
			ends = append(ends, p.logEnd(log, target))
		default:
			opening = true
		}
	}
	return slices.Concat(s.recoveries.lineages(), ends, s.recoveries.withdrawals()), opening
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
	end.StartOffset, end.EndOffset, end.Corrupt = log.StartOffset(), log.End().Offset, len(log.Damage()) > 0
	if from := log.DoubtedFrom(); from < end.EndOffset {
		end.EndOffset, end.Doubted = from, true
	}
	end.Incomplete = end.Corrupt || p.incomplete.Load()
	for _, e := range lastEpochs(log.BatchEpochs()) {
		end.Epochs = append(end.Epochs, protocol.LogEndEpoch{Epoch: e.Epoch, StartOffset: e.Offset})
	}
	return end
}

// lastEpochs returns those that the controller is told.
func lastEpochs(all []storage.EpochStart) []storage.EpochStart {
	return all[max(0, len(all)-reportedEpochs):]
}

// checkComplete finds out whether the log that the replica has just opened is incomplete.
func (p *Partition) checkComplete(log *storage.Log) error {
	marked := log.MarkedIncomplete()
	p.foundIncomplete.Store(marked && !p.vanished) // else this process has just marked it
	if _, lost := log.LostTo(); !lost && len(log.Damage()) == 0 {
		p.incomplete.Store(marked)
		return nil
	}
	// On a full disk the log is served all the same. Its directory goes on trying to mark a lost
	// tail, and the next start finds the damage again.
	if err := p.markIncomplete(log); !errors.As(err, new(*storage.ExhaustedError)) {
		return err
	}
	return nil
}

// markIncomplete notes that the log lacks records, or is about to. After an error it must not be
// truncated: the next start would take the rest for intact.
func (p *Partition) markIncomplete(log *storage.Log) error {
	p.incomplete.Store(true)
	return log.MarkIncomplete()
}

// completeIfInSync has markComplete called if the metadata has put an incomplete replica into the
// ISR.
func (p *Partition) completeIfInSync(target *metadata.Partition) {
	if p.incomplete.Load() && slices.Contains(target.ISR, p.set.nodeID) {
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
	if !ready || !slices.Contains(target.ISR, p.set.nodeID) || !p.incomplete.Swap(false) {
		return
	}
	if err := log.MarkComplete(); err != nil {
		p.set.logger.Warn("a log stays marked as incomplete", "topic", p.topic, "partition", p.id, "error", err.Error())
	}
}

// noteElected reports the loss if a recovery or an unclean election makes an incomplete log lead.
func (p *Partition) noteElected(log *storage.Log, target *metadata.Partition) {
	if !p.incomplete.Load() && len(log.Damage()) == 0 || target.LeaderRecoveryState != metadata.Recovering {
		return
	}
	p.set.logger.Error("a replica that has lost records was elected: acknowledged records may be missing",
		"topic", p.topic, "partition", p.id, "logEndOffset", log.End().Offset)
	p.lastResort.Store(int64(target.LeaderEpoch) + 1)
	r := p.set.recoveries
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.lossy[p] = time.Now()
}

// ElectedIncomplete returns the partitions whose replica here was elected with an incomplete log,
// or found as the leader that it had lost a transaction marker, within the last day and since this
// broker started. They are ordered by topic and partition.
func (s *Set) ElectedIncomplete() []*Partition {
	r := s.recoveries
	r.mu.Lock()
	defer r.mu.Unlock()
	maps.DeleteFunc(r.mu.lossy, func(_ *Partition, at time.Time) bool { return time.Since(at) > lossReportedFor })
	return slices.SortedFunc(maps.Keys(r.mu.lossy), func(a, b *Partition) int {
		return cmp.Or(cmp.Compare(a.topic, b.topic), cmp.Compare(a.id, b.id))
	})
}
