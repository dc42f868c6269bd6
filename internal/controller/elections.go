package controller

import (
	"log/slog"
	"slices"
	"sync/atomic"

	"ottla/internal/base/topicpartition"
	"ottla/internal/metadata"
)

// Elections has the numbers of leaders that a controller elected since it started.
type Elections struct {
	Clean     int64 // a replica that has all acknowledged records took over
	Preferred int64 // the first replica took over from a leader that was well
	Unclean   int64 // a replica took over that may lack acknowledged records
}

// elected counts elections. The loop counts, and others read.
type elected struct{ clean, preferred, unclean atomic.Int64 }

// Elections returns how many leaders this controller elected.
func (c *Controller) Elections() Elections {
	return Elections{c.elected.clean.Load(), c.elected.preferred.Load(), c.elected.unclean.Load()}
}

// count counts the elections among committed changes, and logs those that may have lost records.
func (e *elected) count(d *metadata.Delta, recoveries recoveries, logger *slog.Logger) {
	for topic := range d.Topics() {
		for p := range topic.Partitions() {
			if p.Old == nil || p.New == nil || p.New.Leader == p.Old.Leader || p.New.Leader == metadata.NoLeader {
				continue
			}
			switch leader := p.New.Leader; {
			case recoveries.electedIntact(topicpartition.ByID{TopicID: topic.ID(), Partition: p.ID}, p.Old.LeaderEpoch):
				e.clean.Add(1)
				logger.Info("leader recovery: elected the best log", "topic", topic.Name(), "partition", p.ID, "leader", leader)
			case isUncleanElection(p.Old, p.New):
				e.unclean.Add(1)
				logger.Warn("unclean election: the new leader may lack acknowledged records",
					"topic", topic.Name(), "partition", p.ID, "leader", leader)
			case leader == p.New.PreferredLeader() && slices.Contains(p.Old.ISR, leader) && slices.Contains(p.New.ISR, p.Old.Leader):
				e.preferred.Add(1)
			default:
				e.clean.Add(1)
			}
		}
	}
}

// isUncleanElection reports whether a new leader may lack acknowledged records, unless leader
// recovery has found its log intact.
func isUncleanElection(was, is *metadata.Partition) bool {
	if len(was.Replicas) == 1 && slices.Contains(was.LastKnownELR, is.Leader) {
		return false // the only replica is back; its broker reports what it has lost
	}
	// The old lists alone do not tell: one delta can add a replica to the ISR and elect it, as at
	// the end of a reassignment.
	return is.LeaderRecoveryState == metadata.Recovering && !slices.Contains(was.ISR, is.Leader) && !slices.Contains(was.ELR, is.Leader)
}
