package producerstate

import (
	"math"
	"slices"

	"ottla/internal/record"
)

// A producer that the state does not know is either new or forgotten. A forgotten one continues its
// sequence, and must be accepted: librdkafka takes a refusal as fatal. A new one must begin with
// sequence 0. Otherwise a later batch could overtake its first ones while these hang at a former
// leader, and their retries would be refused or stored out of order.
//
// So the state has the set of tracked producer ids. If the log has ever had a batch with such an
// id, the state knows its producer. An id leaves the set when its producer is forgotten, or
// when its first batch is refused permanently. It is safe to track fewer ids, and a state whose
// history is in doubt tracks none.
//
// Apache Kafka 4.4 accepts any first sequence. KAFKA-15591 refuses one above 0 in a log that has
// never had a record.

// CheckFirst returns an *OutOfOrderSequenceError if a batch would overtake the first one of its
// producer.
func (s *State) CheckFirst(h *record.Header) error {
	if h.BaseSequence == 0 || s.byID[h.ProducerID] != nil || !s.tracked.has(h.ProducerID) {
		return nil
	}
	return &OutOfOrderSequenceError{ProducerID: h.ProducerID, Epoch: h.ProducerEpoch, Sequence: h.BaseSequence, Last: record.NoSequence}
}

// TrackFrom says that no producer with this id or a higher one has written to the log yet. It does
// nothing, and returns false, if the state tracks ids already.
func (s *State) TrackFrom(id int64) (began bool) {
	if began = len(s.tracked) == 0; began {
		s.tracked = idSet{{id, math.MaxInt64}}
	}
	return began
}

// UntrackBelow says that producers with lower ids may have written batches that the state has not
// seen.
func (s *State) UntrackBelow(id int64) {
	s.tracked = slices.DeleteFunc(s.tracked, func(r idRange) bool { return r.to <= id })
	if len(s.tracked) > 0 {
		s.tracked[0].from = max(s.tracked[0].from, id)
	}
}

// Untrack lets a producer that the state does not know begin with any sequence.
func (s *State) Untrack(id int64) {
	if s.byID[id] == nil {
		s.tracked = s.tracked.without(id)
	}
}

// UntrackAll says that any producer may have written batches that the state has not seen.
func (s *State) UntrackAll() { s.tracked = nil }

// An idSet is a set of producer ids: disjoint ranges, in ascending order.
type idSet []idRange

// An idRange has the ids from from up to to, which is not included.
type idRange struct{ from, to int64 }

// maxRanges bounds an idSet to 1 KiB.
const maxRanges = 64

// idBlock is how many ids a broker gets at once (KIP-730). It hands them out in ascending order.
const idBlock = 1000

// find returns the index of the range with an id.
func (s idSet) find(id int64) (i int, ok bool) {
	i = slices.IndexFunc(s, func(r idRange) bool { return id < r.to })
	return i, i >= 0 && s[i].from <= id
}

func (s idSet) has(id int64) bool {
	_, ok := s.find(id)
	return ok
}

// without returns the set without an id, in the memory of s. If that takes too many ranges, it
// drops the lowest one that ends in the block in which it begins. All ids of that range were handed
// out before a forgotten one, while a range that reaches the end of a block may have the ids of
// future producers. If there is no such range, it drops the lowest.
func (s idSet) without(id int64) idSet {
	i, ok := s.find(id)
	if !ok {
		return s
	}
	s = slices.Replace(s, i, i+1, idRange{s[i].from, id}, idRange{id + 1, s[i].to})
	if s = slices.DeleteFunc(s, func(r idRange) bool { return r.from == r.to }); len(s) <= maxRanges {
		return s
	}
	i = max(0, slices.IndexFunc(s, func(r idRange) bool { return r.from/idBlock == r.to/idBlock }))
	return slices.Delete(s, i, i+1)
}
