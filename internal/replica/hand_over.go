package replica

import (
	"context"
	"errors"

	"ottla/internal/replica/state"
	"ottla/internal/storage"
)

// ErrHandingOver says that the partition is about to get another leader. [Partition.Ready] waits
// for that. Clients see NOT_LEADER_OR_FOLLOWER (6).
var ErrHandingOver = errors.New("another broker is about to lead the partition")

// HandOver prepares the partitions that this broker leads for other leaders. From now on it takes
// no records from clients for those that have other replicas in sync, also if it comes to lead them
// later. It returns when these replicas have all records, so that the next leader lacks none, also
// of acks=1. If one of them is slow, it returns when ctx ends.
func (s *Set) HandOver(ctx context.Context) {
	done := make(chan struct{})
	s.start(func() { // a disk may hang
		defer close(done)
		s.handOver(ctx)
	})
	select {
	case <-done:
	case <-ctx.Done():
	}
}

func (s *Set) handOver(ctx context.Context) {
	s.leaving.Store(true)
	var led []*Partition
	for p := range s.Partitions {
		if p.stopTaking() {
			led = append(led, p)
		}
	}
	replicated := make(chan struct{}, len(led))
	waiters := make([]Waiter, len(led))
	for i, p := range led {
		if p.awaitReplicated(&waiters[i], func() { replicated <- struct{}{} }) {
			replicated <- struct{}{}
		}
	}
	for range led {
		select {
		case <-replicated:
		case <-ctx.Done():
			for i := range waiters {
				waiters[i].Cancel()
			}
			return
		}
	}
}

// stopTaking has the replica take no more records from clients, if it leads and others are in sync.
func (p *Partition) stopTaking() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.servesLocked() || !p.stopTakingLocked() {
		return false
	}
	p.showLocked()
	return true
}

// stopTakingLocked is stopTaking for a caller that then shows the state.
func (p *Partition) stopTakingLocked() bool {
	if p.mu.leaving == nil && p.mu.state.Role() == state.Leader && len(p.mu.state.Registration().ISR) >= 2 {
		p.mu.leaving = make(chan struct{})
	}
	return p.mu.leaving != nil
}

// handedOverLocked ends what stopTaking began: the leadership is over.
func (p *Partition) handedOverLocked() {
	if p.mu.leaving != nil {
		close(p.mu.leaving)
		p.mu.leaving = nil
	}
}

// awaitReplicated begins to wait until the replicas in sync have the whole log. It returns true if
// they do already, or if there is nothing to wait for any more.
func (p *Partition) awaitReplicated(w *Waiter, woken func()) (over bool) {
	v := p.view.Load()
	// Assigning no epoch takes the append slot and gives it back: appends that began before
	// stopTaking are over then.
	if v.log == nil || v.log.AssignEpoch(storage.UnknownEpoch, storage.UnknownOffset) != nil {
		return true
	}
	return p.Await(w, v.leaderEpoch, v.log.End().Offset, woken)
}
