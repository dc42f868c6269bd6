package tiered

import (
	"time"

	"ottla/internal/storage"
	"ottla/internal/tiered/state"
)

// noteHeldBack tells the log what its readers keep retention and compaction from doing. s is the
// replica's full snapshot, and plan the result for it.
func (t *Tier) noteHeldBack(r Replica, s *state.Replica, plan *state.Plan) {
	var retention, compaction int64
	now := time.Now()
	if r.Hold.IsNeeded() && r.Leads {
		t.o.RemoteMetadata.view(partitionOf(r.Log), func(p *state.Partition) { retention, compaction = p.DueWithoutHold(*s, now.UnixMilli()) })
	}
	r.Hold.Note(storage.Retention, retention, now)
	if !plan.CompactDisk { // else the log's own compaction notes it
		r.Hold.Note(storage.Compaction, compaction, now)
	}
}
