package integrity

import (
	"fmt"
	"math"
	"slices"
)

// A start, a truncation and a repair rebuild the producer state from a snapshot and the batches
// after it. Such a replay cannot read the batches of a [Range], which has two effects: see its
// fields Unreplayed and Interrupts. A range with an effect outlives its corruption:
//
//	            repaired: ReplayDue ────────────────────▶ gone, by a replay
//	 Ranges ─┬─ readable again ──▶ Ended: ReplayDue ────▶ gone, by a replay
//	         ├─ left to the store ▶ Ended: SnapshotDue ─▶ gone, by a snapshot from the store
//	         └─ truncated, or its segment is deleted ───▶ gone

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

// Unresolved returns the transactions that the range interrupts, if Interrupts is set.
func (r Range) Unresolved() UnresolvedTxns { return UnresolvedTxns{r.OpenFrom, r.Span} }

// NeedsSnapshot reports whether the producer state lacks batches of the range that only the object
// store has: those between the log start offset and the base offset of the first segment.
func (r Range) NeedsSnapshot(start, firstSegment int64) bool {
	return r.Unreplayed && start < firstSegment && r.Overlaps(start, firstSegment)
}

func (r Range) hasEffects() bool { return r.Unreplayed || r.Interrupts }

// withEffectsOf returns r with the effects of other added to its own.
func (r Range) withEffectsOf(other Range) Range {
	r.Unreplayed = r.Unreplayed || other.Unreplayed
	if other.Interrupts && (!r.Interrupts || other.OpenFrom < r.OpenFrom) {
		r.Interrupts, r.OpenFrom = true, other.OpenFrom
	}
	return r
}

// Covers reports whether a range that needs a repair has all offsets of a span.
func (s *State) Covers(span Span) bool { return s.covering(span) >= 0 }

// covering returns the index of such a range, of the one with exactly these offsets if there is
// one; else -1. No range covers a lost tail, whose records no repair brings back.
func (s *State) covering(span Span) (index int) {
	index = -1
	for i, r := range s.Ranges {
		if span.From < span.To && r.Status != ReplayDue && r.Contains(span) && (index < 0 || r.Span == span) {
			index = i
		}
	}
	return index
}

// addEffects gives the effects of r to the range that covers it. Without one, r becomes an ended
// range with a status.
func (s *State) addEffects(r Range, status Status) {
	if r.From == r.To {
		r.Unreplayed, status = false, Lost
	}
	if !r.hasEffects() {
		return
	}
	if i := s.covering(r.Span); i >= 0 && r.Kind != Remote {
		s.Ranges = with(s.Ranges, i, s.Ranges[i].withEffectsOf(r))
	} else if i := slices.IndexFunc(s.Ended, func(e Range) bool { return e.Span == r.Span && e.Status == status }); i >= 0 {
		s.Ended = with(s.Ended, i, s.Ended[i].withEffectsOf(r))
	} else {
		r.File, r.Status = "", status
		s.Ended = append(slices.Clip(s.Ended), r)
	}
}

// removeEffects has remove take effects from each range. A range that was kept only for its effects
// goes with the last one.
func (s *State) removeEffects(remove func(*Range)) {
	s.Ranges, s.Ended = slices.Clone(s.Ranges), slices.Clone(s.Ended)
	for _, list := range [][]Range{s.Ranges, s.Ended} {
		for i := range list {
			remove(&list[i])
		}
	}
	s.Ranges = without(s.Ranges, func(r Range) bool { return r.Status == ReplayDue && !r.hasEffects() })
	s.Ended = without(s.Ended, func(r Range) bool { return !r.hasEffects() })
}

// Interrupt adds unresolved transactions to the range of their gap.
func (s *State) Interrupt(u UnresolvedTxns) {
	s.addEffects(Range{Span: u.Span, Interrupts: true, OpenFrom: u.First}, ReplayDue)
}

// InterruptAtEnd notes that transactions from offset first on were open when the log lost its tail,
// and now ends at offset end. The acceptance of an earlier loss there does not cover them.
func (s *State) InterruptAtEnd(first, end int64) {
	span := Span{end, end}
	s.Accepted = without(s.Accepted, func(a Span) bool { return a == span })
	s.Interrupt(UnresolvedTxns{first, span})
}

// MarkRepaired ends the ranges that a repair has replaced. What it could not fetch has been
// reported as new ranges. A range with effects stays in Ranges until the replay, and keeps readers
// away: its batches are readable before it is known whether their transactions are open or aborted.
func (s *State) MarkRepaired(replaced func(Range) bool) {
	s.Ranges = slices.Clone(s.Ranges)
	for i, r := range s.Ranges {
		if replaced(r) {
			s.Ranges[i].Status = ReplayDue
		}
	}
	s.end(func(r Range) bool { return r.Status == ReplayDue && (!r.hasEffects() || s.Covers(r.Span)) }, ReplayDue)
}

// LeaveToStore ends a range before the first segment, whose records are deleted or in the object
// store. So is the outcome of all transactions that have no record in a local segment.
func (s *State) LeaveToStore(span Span, firstSegment int64) {
	s.end(func(r Range) bool { return r.Span == span }, SnapshotDue)
	s.removeEffects(func(r *Range) { r.Interrupts = r.Interrupts && r.From > firstSegment })
}

// NeedsSnapshot reports whether [Range.NeedsSnapshot] holds for any range.
func (s *State) NeedsSnapshot(start, firstSegment int64) bool {
	needs := func(r Range) bool { return r.NeedsSnapshot(start, firstSegment) }
	return slices.ContainsFunc(s.Ranges, needs) || slices.ContainsFunc(s.Ended, needs)
}

// DoWithoutSnapshot ends the need for a snapshot, since the object store has none either. The need
// stays while records before the first segment await their repair: another replica may have them,
// and upload them with their snapshot later.
func (s *State) DoWithoutSnapshot(start, firstSegment int64) {
	if slices.ContainsFunc(s.Ranges, func(r Range) bool { return r.Overlaps(start, firstSegment) && !s.IsGivenUp(r) }) {
		return
	}
	s.removeEffects(func(r *Range) { r.Unreplayed = r.Unreplayed && !r.NeedsSnapshot(start, firstSegment) })
}

// FirstUnresolved returns the first unresolved transactions that have records from offset start on,
// and that no operator has accepted.
func (s *State) FirstUnresolved(start int64) (u UnresolvedTxns, ok bool) {
	for _, list := range [...][]Range{s.Ranges, s.Ended} {
		for _, r := range list {
			if r.Interrupts && r.From > start && !s.IsAccepted(r.Span) && (!ok || r.From < u.From || r.From == u.From && r.OpenFrom < u.First) {
				u, ok = r.Unresolved(), true
			}
		}
	}
	return u, ok
}

// HasUnresolved reports whether any range interrupts transactions, even if they are accepted.
func (s *State) HasUnresolved() bool {
	return slices.ContainsFunc(s.All(), func(r Range) bool { return r.Interrupts })
}

// AwaitsProducers reports whether a repair may still bring back batches that the producer state
// lacks.
func (s *State) AwaitsProducers() bool { return s.FirstAwaited(0) < math.MaxInt64 }

// AwaitsProducersIn reports whether the producer state lacks batches of the offsets [from, to) that
// a repair, a replay or the object store will still supply. A snapshot at to then lacks them too.
func (s *State) AwaitsProducersIn(from, to int64) bool {
	return slices.ContainsFunc(s.All(), func(r Range) bool { return r.Unreplayed && r.Overlaps(from, to) && !s.IsGivenUp(r) })
}

// FirstAwaited returns where the first range of such batches begins at or after offset from;
// math.MaxInt64 if there is none.
func (s *State) FirstAwaited(from int64) int64 {
	for _, r := range s.Ranges {
		if r.From >= from && r.Unreplayed && !s.IsGivenUp(r) {
			return r.From
		}
	}
	return math.MaxInt64
}

// A Replay is one rebuild of the producer state. [State.PlanReplay] begins it, package storage adds
// what it meets in the log, and [State.FinishReplay] takes in the result. The zero value is that of
// an empty log.
type Replay struct {
	// Span is the offsets that the replay reads: from its snapshot, once that is chosen, to the
	// end.
	Span
	// Trusted is the offset after which snapshots are void. They are of truncated records, or lack
	// batches that can be had again.
	Trusted int64
	// Filled says that such batches exist. Transactions may have begun or ended in them, so all
	// that was derived after them is derived again, also the transaction indexes.
	Filled bool
	// Holes are the ranges that affect the new state.
	Holes []Range

	logStart int64
}

// PlanReplay begins a replay up to offset end, of a log with a start offset and a first segment.
func (s *State) PlanReplay(start, firstSegment, end int64) Replay {
	p := Replay{Span: Span{max(start, firstSegment), end}, Trusted: end, logStart: start}
	for _, r := range s.All() {
		// A transaction stays interrupted at a gap below the log start, as long as a replay can
		// pass it.
		r.Interrupts = r.Interrupts && r.From > firstSegment
		r.Unreplayed = r.Unreplayed && r.To > start
		switch {
		case !r.hasEffects() || r.isTruncatedAt(end) || r.Kind == Remote:
		case r.Status == ReplayDue && r.To > start || r.NeedsSnapshot(start, firstSegment):
			p.Filled, p.Trusted = true, min(p.Trusted, r.From)
			if r.Interrupts && max(r.From, r.OpenFrom) < start { // no repair fetches deleted batches
				p.Holes = append(p.Holes, Range{Span: Span{r.From, start}, Interrupts: true, OpenFrom: r.OpenFrom})
			}
		default:
			p.Holes = append(p.Holes, r)
		}
	}
	return p
}

// FinishReplay replaces the effects of all ranges by those on the new producer state. Only this
// removes a range whose replay is due.
func (s *State) FinishReplay(p Replay) {
	s.Filled = p.Filled
	s.removeEffects(func(r *Range) { r.Unreplayed, r.Interrupts = false, false })
	for _, r := range s.Ranges {
		if r.Kind != Unreadable && r.Overlaps(p.From, p.To) {
			s.addEffects(Range{Span: r.Span, Unreplayed: true}, ReplayDue)
		}
	}
	for _, r := range p.Holes {
		switch {
		case r.Kind == Remote:
			s.addEffects(r, SnapshotDue)
		case r.To <= p.logStart || r.Status == Deleted:
			s.addEffects(r, Deleted)
		default:
			s.addEffects(r, ReplayDue)
		}
	}
}
