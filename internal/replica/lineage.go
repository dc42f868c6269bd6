package replica

import (
	"maps"
	"slices"

	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/storage"
)

// A new leader whose uncommitted records may have a rival of a later leader epoch reports its
// [metadata.Lineage]. Its high watermark stands still until the metadata has that. After a single
// failover there is no such epoch, and no wait.

// followLineageLocked decides at the start of a leadership whether it has to wait for its lineage,
// and ends the wait once target has it. The state is yet to step to target.
func (p *progress) followLineageLocked(target *metadata.Partition, w *wakes) {
	switch {
	case target.Leader != p.set.nodeID || target.Lineage.IsOf(target.LeaderEpoch):
		p.lineage = nil
	case target.LeaderEpoch > p.mu.state.Registration().LeaderEpoch:
		if p.lineage = p.neededLineageLocked(target); p.lineage == nil {
			return
		}
		r := p.set.recoveries
		r.mu.Lock()
		r.mu.leading[p] = struct{}{}
		r.mu.Unlock()
		w.add(r.wake)
	}
}

// neededLineageLocked returns the lineage of the leadership that begins with target, or nil if its
// records can be committed without one. A mirror's batches have the epochs of its source.
func (p *progress) neededLineageLocked(target *metadata.Partition) *metadata.Lineage {
	hw, end := p.mu.state.HighWatermark(), p.mu.log.End().Offset
	if hw >= end || len(target.Replicas) == 1 || target.Mirrored.Follows() || !p.set.Image().AllOttla() {
		return nil
	}
	// It replaces an earlier lineage, so it goes back to the last committed batch.
	l := &metadata.Lineage{LeaderEpoch: target.LeaderEpoch}
	epochs := p.mu.log.Epochs().Between(hw-1, end)
	for _, e := range lastEpochs(epochs) {
		if e.Epoch < target.LeaderEpoch {
			l.Epochs = append(l.Epochs, e.Epoch)
		}
	}
	// The gap that an earlier lineage leaves in this log may lie before the last epochs.
	excluded := slices.ContainsFunc(epochs, func(e storage.EpochStart) bool { return target.Lineage.Excludes(e.Epoch) })
	if !l.HasGap() && !excluded {
		return nil
	}
	return l
}

// awaitsLineageLocked reports whether the high watermark has to stand still. The controller takes
// no lineage any more once a node of Apache Kafka has registered.
func (p *progress) awaitsLineageLocked() bool {
	return p.lineage != nil && p.set.Image().AllOttla()
}

// lineages returns the reports of the leaders that wait for their lineage, and forgets the others.
func (r *recoveries) lineages() (reports []protocol.LogEnd) {
	r.mu.Lock()
	leading := slices.Collect(maps.Keys(r.mu.leading))
	r.mu.Unlock()
	for _, p := range leading {
		p.mu.Lock()
		lineage := p.lineage
		if lineage == nil || p.mu.gone != nil {
			r.mu.Lock()
			delete(r.mu.leading, p)
			r.mu.Unlock()
			lineage = nil
		}
		p.mu.Unlock()
		if lineage == nil {
			continue
		}
		report := protocol.LogEnd{TopicID: p.topicID, Partition: p.id, LeaderEpoch: lineage.LeaderEpoch}
		for _, epoch := range lineage.Epochs {
			report.Epochs = append(report.Epochs, protocol.LogEndEpoch{Epoch: epoch})
		}
		reports = append(reports, report)
	}
	return reports
}
