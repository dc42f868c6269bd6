package replica

import (
	"slices"
	"sync/atomic"

	"ottla/internal/base/invariant"
	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
	"ottla/internal/metadata"
	"ottla/internal/replica/state"
	"ottla/internal/storage"
)

// A partitionCore is the state that the parts of a [Partition] share: which replica this is, its
// log, its role, and the two locks. A part works on the core, and calls no method of the Partition.
//
// The role is kept three times. mu.target is what the metadata says. mu.state follows it once the
// log is prepared, and view publishes mu.state to the requests that take no lock. While mu.state is
// of an earlier leader epoch than mu.target, the view has an error, and the replica serves nothing.
type partitionCore struct {
	set     *Set
	topic   string
	topicID uuid.UUID
	id      int32

	dir    atomic.Pointer[directory] // its log directory
	config atomic.Pointer[Config]
	view   atomic.Pointer[view]

	// following is a lock that is held to append as a follower, to truncate the log, or to change
	// the role, also during file calls.
	following chan struct{}

	// mu also guards fields of the parts, which say so.
	mu struct {
		invariant.Mutex
		state  *state.Partition    // nil until the log is open
		log    *storage.Log        // nil until it is open
		target *metadata.Partition // the partition's state in the metadata, which state follows
		queued bool                // the directory's worker has a task that applies target
		since  int32               // leader epoch in which the present, unbroken leadership began
		move   *move               // to another log directory; nil if there is none
		gone   error               // why the replica no longer serves; nil while it does
		ready  chan struct{}       // closed when state has caught up with target; nil if it has
		// leaving is closed when this leadership ends; nil unless the partition is being handed
		// over, see HandOver.
		leaving chan struct{}
	}
}

// A view is what appends and reads need to know about the partition's role. It is immutable.
type view struct {
	log            *storage.Log
	err            error // why the replica does not serve
	role           state.Role
	leader         int32 // -1 for none
	leaderEpoch    int32
	partitionEpoch int32
	since          int32 // as in Partition.mu
	epochStart     int64 // log end offset when this leadership began
	isr, replicas  int
	underMinISR    bool
	minISR         int
	leaving        bool               // the leader is being replaced, and takes no records from clients any more
	mirrored       *metadata.Mirrored // nil if the partition was never mirrored
	check          func() error       // returns an error if this leadership has ended
	checkClient    func() error       // likewise, or if it takes no records from clients any more
}

// notLeader returns the error for a request that needs a leader.
func (v *view) notLeader() error {
	if v.err != nil {
		return v.err
	}
	return &NotLeaderError{Leader: v.leader, LeaderEpoch: v.leaderEpoch}
}

func (p *partitionCore) key() topicpartition.ByID {
	return topicpartition.ByID{TopicID: p.topicID, Partition: p.id}
}

func (p *partitionCore) topicPartition() topicpartition.ByName {
	return topicpartition.ByName{Topic: p.topic, Partition: p.id}
}

// IsLeader reports whether the local replica leads the partition and is ready to serve.
func (p *partitionCore) IsLeader() bool {
	v := p.view.Load()
	return v.err == nil && v.role == state.Leader
}

// LogEndOffset returns the offset that the next record will get; 0 before the log is open.
func (p *partitionCore) LogEndOffset() int64 {
	if log := p.view.Load().log; log != nil {
		return log.End().Offset
	}
	return 0
}

// unlockAndWake releases mu, and then calls the functions that were collected under it. A woken
// request may call the partition again at once, and so must not run under mu.
func (p *partitionCore) unlockAndWake(w *wakes) {
	p.mu.Unlock()
	w.run()
}

// servesLocked reports whether the log is open, the state has caught up with the metadata, and the
// replica is not gone.
func (p *partitionCore) servesLocked() bool {
	return p.mu.state != nil && p.mu.ready == nil && p.mu.gone == nil
}

func (p *partitionCore) ledSinceLocked(epoch int32) error {
	switch {
	case p.mu.gone != nil:
		return p.mu.gone
	case p.mu.state == nil || p.mu.state.Role() != state.Leader || epoch < p.mu.since || p.mu.target.Leader != p.set.nodeID:
		return p.view.Load().notLeader()
	}
	return nil
}

// isMember reports whether target has the replica in the ISR, the ELR or the last known ELR.
func (p *partitionCore) isMember(target *metadata.Partition) bool {
	return slices.Contains(slices.Concat(target.ISR, target.ELR, target.LastKnownELR), p.set.nodeID)
}

// isListedInSync reports whether the metadata has the replica in the ISR.
func (p *partitionCore) isListedInSync() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.target != nil && slices.Contains(p.mu.target.ISR, p.set.nodeID)
}

// electable reports whether a replica is in the ISR or the ELR, or proposed for the ISR, as far as
// this broker knows.
func (p *partitionCore) electable(broker int32) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if proposed := p.mu.state.Proposed(); proposed != nil && slices.Contains(proposed.ISR, broker) {
		return true
	}
	return slices.Contains(p.mu.state.Registration().ISR, broker) || slices.Contains(p.mu.target.ELR, broker)
}
