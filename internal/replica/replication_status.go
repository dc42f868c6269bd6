package replica

import (
	"ottla/internal/metadata"
	"ottla/internal/replica/state"
)

// A ReplicationStatus says how the replicas of a partition are doing that this broker leads. A
// leader knows this by itself, also while no controller answers.
type ReplicationStatus struct {
	*Partition
	LeaderEpoch int32
	MinISR      int // min.insync.replicas
	Followers   []FollowerStatus
	Adding      []int32 // the brokers whose replicas a reassignment is adding; shared
}

// A FollowerStatus says how a follower is doing.
type FollowerStatus struct {
	Broker int32
	InSync bool  // it is in the ISR, and the leader does not want to remove it
	Lag    int64 // records that it lacks
}

// InSync returns how many replicas are in sync, the leader included.
func (s *ReplicationStatus) InSync() int {
	n := 1
	for _, f := range s.Followers {
		if f.InSync {
			n++
		}
	}
	return n
}

// Replicas returns the number of replicas.
func (s *ReplicationStatus) Replicas() int { return 1 + len(s.Followers) }

// OutOfSync returns the brokers whose replicas make the partition under-replicated.
func (s *ReplicationStatus) OutOfSync() []int32 {
	var lagging []int32
	for _, f := range s.Followers {
		if !f.InSync {
			lagging = append(lagging, f.Broker)
		}
	}
	return metadata.OutOfSync(lagging, nil, s.Adding)
}

// Shortage compares the replicas in sync with those that should be, and with min.insync.replicas. A
// partition is atMinISR if acks=all is refused once another replica drops out.
func (s *ReplicationStatus) Shortage() (underReplicated, underMinISR, atMinISR bool) {
	inSync, wanted := s.InSync(), min(s.MinISR, s.Replicas())
	underReplicated = len(s.OutOfSync()) > 0
	return underReplicated, inSync < wanted, underReplicated && inSync == wanted
}

// ReplicationStatuses yields the partitions that this broker leads, in no order. What it yields is
// valid until the next one.
func (s *Set) ReplicationStatuses(yield func(*ReplicationStatus) bool) {
	var status ReplicationStatus
	for p := range s.Partitions {
		if p.replicationStatus(&status) && !yield(&status) {
			return
		}
	}
}

// replicationStatus fills in how a partition is doing, and returns false if this broker does not
// lead it.
func (p *Partition) replicationStatus(s *ReplicationStatus) bool {
	if !p.IsLeader() {
		return false
	}
	s.Partition, s.MinISR, s.Followers = p, p.view.Load().minISR, s.Followers[:0]
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.state.Role() != state.Leader {
		return false
	}
	s.LeaderEpoch, s.Adding = p.mu.state.Registration().LeaderEpoch, p.mu.target.Adding
	followers := p.mu.state.Followers()
	for i := range followers {
		f := &followers[i]
		s.Followers = append(s.Followers, FollowerStatus{Broker: f.ID, InSync: p.mu.state.InSync(f.ID), Lag: p.mu.state.Lag(f)})
	}
	return true
}
