package integrity

import (
	"cmp"
	"fmt"
	"math"
	"slices"
)

// ProducerGaps are the effects of missing records on the producer state. They arise when a start,
// a truncation or a repair rebuilds that state from the log.
type ProducerGaps struct {
	// Unresolved are ordered by their gaps.
	Unresolved []UnresolvedTxns
	// Skipped are the batches that the rebuild could not read. The state lacks them, and so does
	// every snapshot of it: a retry of one would be appended again, and an abort marker would not
	// cover it. So the state is rebuilt from before them as soon as a repair or the object store
	// supplies them.
	Skipped []Span
	// KnownFrom is the offset below which the state has seen neither the batches nor a snapshot.
	KnownFrom int64
	// Filled says that the state has batches that its predecessor lacked. They may have opened a
	// transaction below a last stable offset that was computed earlier. It is not saved.
	Filled bool
}

// UnresolvedTxns are the transactions that were open where records are missing from a log.
//
// Such a transaction may have ended in the gap. To carry it on would give it the outcome of its
// producer's next transaction: committed records would be hidden, or aborted ones served. So it
// ends at the gap with an unknown outcome:
//
//   - The last stable offset stays at its first record. That also holds back compaction and copies
//     to the object store. A read_committed reader that gets there is told why.
//   - No follower copies the log across the gap, since it could not tell that anything is missing.
//   - Transactions after the gap are tracked as usual.
//
// It is resolved when the gap is repaired or left to the object store, when the log is truncated
// below it, or when the log start offset reaches it. An operator may also accept the loss. Then it
// counts as committed, unless the transaction index lists it as aborted.
type UnresolvedTxns struct {
	First int64 // the first offset of the oldest one
	Span        // the missing offsets; empty if the log's tail was lost and other records follow
}

// String returns the cause and the remedies, for an operator.
func (u UnresolvedTxns) String() string {
	return fmt.Sprintf("it is unknown whether the transactions between offsets %d and %d were committed, since their markers may be among lost records. "+
		"Unless another replica repairs that, delete the records before offset %d, "+
		"or accept them as committed: run `ottla log accept-loss` on the partition's directory", u.First, u.From, u.From)
}

// AddUnresolved adds transactions, each once.
func (g *ProducerGaps) AddUnresolved(more ...UnresolvedTxns) {
	all := slices.Concat(g.Unresolved, more)
	slices.SortFunc(all, func(a, b UnresolvedTxns) int {
		return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.First, b.First), cmp.Compare(a.To, b.To))
	})
	g.Unresolved = slices.Compact(all)
}

// ResolveDeleted forgets the transactions that have no record from offset firstSegment on, where
// the local log begins. They are deleted, or the object store has them and their outcome.
func (g *ProducerGaps) ResolveDeleted(firstSegment int64) {
	g.Unresolved = without(g.Unresolved, func(u UnresolvedTxns) bool { return u.From <= firstSegment })
}

// Skip notes that the producer state has not seen the batches of a span.
func (g *ProducerGaps) Skip(span Span) {
	if !slices.Contains(g.Skipped, span) {
		g.Skipped = append(slices.Clip(g.Skipped), span)
	}
}

// NeedsStore reports whether the state lacks batches that only the object store has: those between
// the log start offset and localStart.
func (g *ProducerGaps) NeedsStore(start, localStart int64) bool {
	return start < g.KnownFrom || g.HasSkipped(start, localStart)
}

// HasSkipped reports whether the state has skipped any of the offsets [from, to).
func (g *ProducerGaps) HasSkipped(from, to int64) bool {
	return from < to && slices.ContainsFunc(g.Skipped, func(s Span) bool { return s.Overlaps(from, to) })
}

// DoWithoutStore forgets what NeedsStore reports, since the object store has no snapshot either.
func (g *ProducerGaps) DoWithoutStore(start, localStart int64) {
	g.KnownFrom = 0
	g.Skipped = without(g.Skipped, func(s Span) bool { return start < localStart && s.Overlaps(start, localStart) })
}

// FirstUnresolved returns the first unresolved transactions that have records from offset start on,
// and that no operator has accepted.
func (s *State) FirstUnresolved(start int64) (UnresolvedTxns, bool) {
	for _, u := range s.Producers.Unresolved {
		if u.From > start && !s.IsAccepted(u.Span) {
			return u, true
		}
	}
	return UnresolvedTxns{}, false
}

// InterruptAtEnd notes that transactions from offset first on were open when the log lost its tail,
// and now ends at offset end. The acceptance of an earlier loss there does not cover them.
func (s *State) InterruptAtEnd(first, end int64) {
	span := Span{end, end}
	s.Accepted = without(s.Accepted, func(a Span) bool { return a == span })
	s.Producers.AddUnresolved(UnresolvedTxns{first, span})
}

// AwaitsProducers reports whether a repair may still bring back batches that the producer state has
// skipped.
func (s *State) AwaitsProducers() bool {
	return s.FirstAwaited(0) < math.MaxInt64
}

// FirstAwaited returns where the first range of such batches begins at or after offset from;
// math.MaxInt64 if there is none.
func (s *State) FirstAwaited(from int64) int64 {
	for _, r := range s.Ranges {
		if r.From >= from && !s.IsGivenUp(r) && s.Producers.HasSkipped(r.From, r.To) {
			return r.From
		}
	}
	return math.MaxInt64
}
