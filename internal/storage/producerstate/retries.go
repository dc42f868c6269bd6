package producerstate

import (
	"slices"

	"ottla/internal/record"
)

// A producer has at most five batches in flight on a connection, so Kafka recognises a retry of the
// last five. That is too few after a change of the leader. The Java client writes on to the new
// leader while its requests to the old one hang, and retries those when they fail. The new leader
// may have them from replication, and any number of batches after them.
// OUT_OF_ORDER_SEQUENCE_NUMBER would then stall the partition's writes until delivery.timeout.ms
// (KAFKA-9199).
//
// So the batches that are a producer's last five when a leader epoch begins stay known after later
// ones have overtaken them.

// keptOvertaken is how many overtaken batches a producer has at most: those of two leaders.
const keptOvertaken = 2 * keptBatches

// noteLeaderEpoch finds where the latest leader epoch begins. A snapshot does not say that, so the
// first batch after one counts as a beginning.
func (s *State) noteLeaderEpoch(h *record.Header) {
	if h.LeaderEpoch != s.leaderEpoch {
		s.leaderEpoch, s.leaderEpochStart = h.LeaderEpoch, h.BaseOffset
	}
}

// addBatch makes b the last batch of a producer.
func (s *State) addBatch(id int64, p *producer, b sentBatch) {
	switch oldest := p.batches[0]; {
	case p.count == 0:
		s.setOvertaken(id, nil)
	case p.count == keptBatches && oldest.lastOffset < s.leaderEpochStart:
		s.setOvertaken(id, append(s.overtaken[id], oldest))
	}
	p.add(b)
}

// retriable returns a new slice with the batches of a producer whose retry is recognised, the
// oldest first.
func (s *State) retriable(id int64, p *producer) []sentBatch {
	return slices.Concat(s.overtakenOf(id, p), p.batches[:p.count])
}

// setRetriable is the inverse of [State.retriable].
func (s *State) setRetriable(id int64, p *producer, batches []sentBatch) {
	overtaken := max(len(batches)-keptBatches, 0)
	s.setOvertaken(id, batches[:overtaken])
	p.count = uint8(copy(p.batches[:], batches[overtaken:]))
}

// findRetry returns the batch of a producer's current epoch that h repeats, or nil.
func (s *State) findRetry(p *producer, h *record.Header) *sentBatch {
	first, last := h.BaseSequence, h.LastSequence()
	for _, batches := range [...][]sentBatch{p.batches[:p.count], s.overtakenOf(h.ProducerID, p)} {
		for i := range batches {
			if b := &batches[i]; b.lastSequence == last && b.firstSequence() == first {
				return b
			}
		}
	}
	return nil
}

// overtakenOf returns a producer's overtaken batches. They are void once it has forgotten its last
// ones, as in a new producer epoch.
func (s *State) overtakenOf(id int64, p *producer) []sentBatch {
	if p.count == 0 {
		return nil
	}
	return s.overtaken[id]
}

// setOvertaken keeps a copy of the newest of batches. They count in the budget as one more
// producer, which takes about as much memory.
func (s *State) setOvertaken(id int64, batches []sentBatch) {
	before := len(s.overtaken)
	if len(batches) == 0 {
		delete(s.overtaken, id)
	} else {
		if s.overtaken == nil {
			s.overtaken = map[int64][]sentBatch{}
		}
		s.overtaken[id] = slices.Clone(batches[max(len(batches)-keptOvertaken, 0):])
	}
	if change := len(s.overtaken) - before; change != 0 && s.budget != nil {
		s.budget.Add(int64(change))
	}
}
