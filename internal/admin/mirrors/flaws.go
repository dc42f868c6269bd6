package mirrors

import (
	"ottla/internal/base/topicpartition"
	"ottla/internal/protocol"
)

// A copy may be wrong although it has all offsets of its source. A promotion refuses it, and a
// failover reports it.

func hasMissedTombstones(p *Partition) bool { return p.MissedTombstones }

// flaws returns the obstacles that partitions may have missed tombstones, unless the plan accepts
// that, and that the source is a mirror which lacks records.
func (plan *Promotion) flaws(m *Mirror, source *protocol.ProbeMirrorResponse) (obstacles []string) {
	if names := m.partitionNames(hasMissedTombstones); len(names) > 0 && !plan.options.SkipTombstoneCheck {
		obstacles = append(obstacles, some(names)+" may have missed tombstones or transaction markers: "+
			"delete the topic here to have it copied again, or add --skip-tombstone-check if `ottla mirror verify` finds it equal")
	}
	var stale []string
	for _, p := range source.Partitions {
		if p.Stale {
			stale = append(stale, topicpartition.ByName{Topic: p.Topic, Partition: p.Partition}.String())
		}
	}
	if len(stale) > 0 {
		obstacles = append(obstacles, "the source is itself a mirror, which is paused, behind or has a problem in "+some(stale)+
			": let that mirror catch up, or fail it over")
	}
	return obstacles
}

// Flaws returns what may be wrong with the partitions besides the missing records, each a sentence.
func (f *Failover) Flaws() (flaws []string) {
	m := Mirror{Partitions: f.Partitions}
	if names := m.partitionNames(hasMissedTombstones); len(names) > 0 {
		flaws = append(flaws, some(names)+" may have missed tombstones or transaction markers, and so may have deleted keys and aborted records.")
	}
	if names := m.partitionNames(func(p *Partition) bool { return p.StaleSource }); len(names) > 0 {
		flaws = append(flaws, "The source was a stale mirror of "+some(names)+", so more may be missing than is known here.")
	}
	return flaws
}
