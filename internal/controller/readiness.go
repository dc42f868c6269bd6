package controller

import (
	"cmp"
	"slices"

	"ottla/internal/protocol"
)

// A broker that has just started may be in the ISR before followers and clients can reach it. Its
// heartbeats say so, by a [protocol.Readiness]. That never decides whether a partition gets a
// leader, only which of several replicas becomes it, and whether a leader that could stay is
// replaced.
//
// The readiness is not in the metadata. A new controller has it again with the first heartbeats,
// and puts off voluntary transfers until then.

// readiness returns that of a broker's last heartbeat.
func (t *turn) readiness(broker int32) protocol.Readiness {
	if t.sessions.isAwaited(broker, t.now) {
		return protocol.Unchecked
	}
	if s := t.sessions.of[broker]; s != nil {
		return s.readiness
	}
	return protocol.Ready
}

// awaitsHeartbeats reports whether this controller is so new that it lacks the readiness of an
// active broker.
func (t *turn) awaitsHeartbeats() bool {
	for b := range t.image().UnfencedBrokers() {
		if !b.InControlledShutdown && t.sessions.isAwaited(b.ID, t.now) {
			return true
		}
	}
	return false
}

// readiest returns the first of the brokers with the best readiness. There must be at least one.
func readiest(brokers []int32, readiness func(int32) protocol.Readiness) int32 {
	return slices.MinFunc(brokers, func(a, b int32) int { return cmp.Compare(readiness(a), readiness(b)) })
}

// firstLeader returns the leader of a new partition. A check that is under way does not count
// against a broker: it takes milliseconds, and the first topics of a new cluster would be lopsided.
func (t *turn) firstLeader(isr []int32) int32 {
	return readiest(isr, func(broker int32) protocol.Readiness { return max(t.readiness(broker), protocol.Unchecked) })
}
