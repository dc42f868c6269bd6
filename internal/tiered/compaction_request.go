package tiered

import (
	"slices"
	"time"

	"ottla/internal/base/topicpartition"
	"ottla/internal/storage"
	"ottla/internal/tiered/state"
)

// CompactionWait returns what the object store waits for until it has no segment with a record that
// a later one below offset to replaces, except in its grace time. It is for a leader whose disk is
// done. held is as for [storage.Log.CompactionWait].
func (t *Tier) CompactionWait(log *storage.Log, to int64, held func(int64) storage.CompactionWait) storage.CompactionWait {
	r, ok := t.o.Replica(partitionOf(log))
	if !ok || !r.Leads || !t.isLoadedFor(r) {
		return storage.WaitFor("the list of its segments")
	}
	s, err := t.fullSnapshot(r)
	if err != nil {
		return storage.WaitFor("the leader's disk: %v", err)
	}
	var plan state.Plan
	var end int64
	t.o.RemoteMetadata.view(partitionOf(log), func(p *state.Partition) { plan, end = p.Next(s, time.Now().UnixMilli()), p.UncompactedTo(s, to) })
	switch {
	case plan.Lead: // until then a former leader may add segments
		return storage.WaitFor("the leader to record its epoch")
	case slices.ContainsFunc(plan.Deletion.Segments, func(s *Segment) bool { return s.BaseOffset < to }):
		return storage.CompactionWait{For: "the deletion of replaced segments", Working: true}
	case end == 0:
		return storage.CompactionWait{}
	case !s.Enabled || s.CopyDisabled:
		return storage.WaitFor("remote.storage.enable=true and remote.log.copy.disable=false, without which it is not compacted")
	case len(plan.Compact) > 0:
		return storage.CompactionWait{For: "its compaction", Working: true}
	case held(end).For != "":
		return held(end)
	case s.MinCompactionLag > 0:
		return storage.WaitForMinLag(s.MinCompactionLag)
	}
	return storage.WaitFor("segments that this leader cannot compact (see: ottla cluster health)")
}

// Failure returns an error of the last attempts at a partition, or at the store as a whole.
func (t *Tier) Failure(p topicpartition.ByID) error {
	t.tasks.mu.Lock()
	defer t.tasks.mu.Unlock()
	for m, k := range t.tasks.mu.all {
		if err := k.Err(); err != nil && (m.partition == p || m == claiming) {
			return err
		}
	}
	return nil
}
