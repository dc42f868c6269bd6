// Package integrity is all that ottla knows of the integrity of a log: which records are missing or
// corrupt, what that has done to the producer state, and what no checksum has verified. Read
// [State].
//
// Recovery, reads, the scrub and followers report their findings to a log's State. Reads,
// elections, health and ottla log verify consult it, and nothing else. [State.Markers] says how it
// is saved, and function ChooseRemedy of package replica/state what is done about it.
//
// The package is pure. Package storage keeps the current State of each log, and does the I/O.
package integrity

import (
	"cmp"
	"slices"
)

// A State is the integrity of one log. The zero value is that of an intact log.
//
// A log publishes its State, and readers take no lock. So a change is made on a copy, and no method
// writes to the elements of a slice.
type State struct {
	// Ranges are the offsets between the log's start and its end that cannot be read, by From. Two
	// may overlap, but do not have the same offsets.
	Ranges []Range
	// Ended are the ranges that no repair is needed or possible for, but that still affect the
	// producer state. Their Status says why. A range is in one of the two lists; see producers.go.
	Ended []Range
	// Filled says that the producer state has batches that its predecessor lacked. They may have
	// opened a transaction below a last stable offset that was computed earlier. It is not saved.
	Filled bool

	// DurableTo is an offset up to which the log was once durable, if the log ended before that
	// when it was opened; else 0.
	DurableTo int64
	// Incomplete says that the log may lack records that it once had, and has not been in sync
	// since. A leader recovery then prefers other replicas. The evidence of a loss, such as the
	// recovery point, is overwritten while the broker runs; this mark outlives it.
	Incomplete bool
	// LacksTail says that the mark may stand for records after the log's end, and not only for
	// Ranges. A mark of an earlier process does not say which, so it counts for both.
	LacksTail bool
	// Recreated says that the partition's directory was missing. The log is, or will be, a new one.
	Recreated bool

	// Truncations have removed committed records that the log does not have again.
	Truncations []Truncation
	// Losses are offsets at which the log continues although acknowledged records may be gone: it
	// was elected without its tail, has lost a transaction marker, got a gap in place of records
	// that it had, or has passed a gap on to its followers. No repair can undo that.
	Losses []int64
	// Accepted are the losses that an operator has accepted. They are not reported, and hold up no
	// reader. A repair takes their corrupt batches out of the segment.
	Accepted []Span

	Unverified Unverified
	Role       Role
}

// A Span is the offsets [From, To). An empty one stands for the place between two records.
type Span struct{ From, To int64 }

// Overlaps reports whether the span has one of the offsets [from, to).
func (s Span) Overlaps(from, to int64) bool { return s.From < to && s.To > from }

// Contains reports whether the span has all offsets of another.
func (s Span) Contains(other Span) bool { return s.From <= other.From && other.To <= s.To }

func (s Span) compare(other Span) int {
	return cmp.Or(cmp.Compare(s.From, other.From), cmp.Compare(s.To, other.To))
}

// isTruncatedAt reports whether a truncation to offset end removes the span. An empty one at that
// offset stays.
func (s Span) isTruncatedAt(end int64) bool { return s.From >= end && s.To > end }

// Without returns what is left of the span without others, which are in order.
func (s Span) Without(others []Span) (left []Span) {
	for _, other := range others {
		if !other.Overlaps(s.From, s.To) {
			continue
		}
		if s.From < other.From {
			left = append(left, Span{s.From, other.From})
		}
		s.From = other.To
	}
	if s.From < s.To {
		left = append(left, s)
	}
	return left
}

// A Range is offsets whose records were written and cannot be read. The records after it can.
type Range struct {
	Span
	Kind    Kind
	FoundBy Finder
	Reason  string
	// File is the name of the marker in the log's directory; empty if the range is not saved. If
	// corrupt batches were taken out of their segment, it has their bytes.
	File   string
	Status Status

	// Unreplayed says that the producer state lacks the batches, and so does every later snapshot:
	// a retry of one would be appended again, and an abort marker would not cover it. So the state
	// is rebuilt from before them as soon as a repair or the object store supplies them.
	Unreplayed bool
	// Interrupts says that transactions were open at the range, see [UnresolvedTxns]. OpenFrom is
	// then the first offset of the oldest one.
	Interrupts bool
	OpenFrom   int64
}

// A Kind says what a read of a [Range] meets.
type Kind uint8

const (
	// Missing records are in no segment. A read passes over them without an error, so its caller
	// has to stop before them.
	Missing Kind = iota
	// Corrupt batches are still in their segment. A read of them fails.
	Corrupt
	// Unreadable stands for a segment of which the disk could not read a sector. The range is only
	// the segment's first offset. Nothing is skipped for it, since the next read may succeed.
	Unreadable
	// Remote records are before the first segment, and a replay has found no snapshot after them.
	// The range is an ended one. It has no marker: the log writes no snapshot meanwhile, so the
	// next start finds it again.
	Remote
)

// A Finder says what has found a [Range].
type Finder string

// The finders. Verification is a check that a replica or an upload has asked for.
const (
	EarlierStart   Finder = "an earlier start"
	Recovery       Finder = "recovery"
	Read           Finder = "read"
	Scrub          Finder = "scrub"
	Verification   Finder = "verification"
	ProducerReplay Finder = "replay"
)

// A Status says how far the remedy of a [Range] has come. It is not saved. Withdrawing and Lost
// hold for one leader epoch: in the next one, other replicas may have returned.
type Status uint8

const (
	// Pending records may still come from another replica or the object store. Readers wait.
	Pending Status = iota
	// Withdrawing says that the range cannot be repaired in place. The replica asks to leave the
	// ISR, and then copies the log again from there on.
	Withdrawing
	// Lost records have no intact copy anywhere. Readers skip them. A lost tail that interrupts
	// transactions is an ended, empty range with this status.
	Lost
	// ReplayDue says that the batches are back, and the producer state has yet to be rebuilt.
	ReplayDue
	// SnapshotDue says that an ended range is left to the object store, and the producer state
	// needs a snapshot from there.
	SnapshotDue
	// Deleted says that an ended range is below the log start offset, in a segment that a replay
	// may still read. It goes with that segment.
	Deleted
)

// A Role is what the replica has found in its current leader epoch.
type Role struct {
	// Begun is false until the log has led or followed for the first time since it was opened.
	Begun       bool
	LeaderEpoch int32
	// LastResort says that a leader recovery has elected the log although it was incomplete.
	LastResort bool
}

// LostTail returns the offset up to which the log was once durable, if that is after its end.
func (s *State) LostTail(end int64) (to int64, lost bool) { return s.DurableTo, s.DurableTo > end }

// All returns Ranges and Ended, in a new slice.
func (s *State) All() []Range { return slices.Concat(s.Ranges, s.Ended) }

// HasGaps reports whether the log has a range that no operator has accepted as lost.
func (s *State) HasGaps() bool {
	return slices.ContainsFunc(s.Ranges, func(r Range) bool { return !s.IsAccepted(r.Span) })
}

// IsIncomplete reports whether an election has to prefer other logs.
func (s *State) IsIncomplete() bool { return s.Incomplete || s.HasGaps() }

// HasShrunk reports whether this start has found that records are gone. The broker must then
// register as after a crash.
func (s *State) HasShrunk(end int64) bool {
	_, lost := s.LostTail(end)
	return lost || slices.ContainsFunc(s.Ranges, func(r Range) bool { return r.FoundBy == Recovery })
}

// Lacks reports whether any of the offsets [from, to) cannot be read.
func (s *State) Lacks(from, to int64) bool {
	return slices.ContainsFunc(s.Ranges, func(r Range) bool { return r.Overlaps(from, to) })
}

// LackedIn returns the part of each range that lies in one of the spans, which are in order.
func (s *State) LackedIn(spans []Span) (lacked []Span) {
	for _, span := range spans {
		for _, r := range s.Ranges {
			if r.Overlaps(span.From, span.To) {
				lacked = append(lacked, Span{max(r.From, span.From), min(r.To, span.To)})
			}
		}
	}
	return lacked
}

// Find returns the range with exactly these offsets.
func (s *State) Find(span Span) (r Range, ok bool) {
	if i := slices.IndexFunc(s.Ranges, func(r Range) bool { return r.Span == span }); i >= 0 {
		return s.Ranges[i], true
	}
	return r, false
}

// IsAccepted reports whether an operator has accepted the loss of a span.
func (s *State) IsAccepted(span Span) bool {
	return slices.ContainsFunc(s.Accepted, func(a Span) bool { return a == span || span.From < span.To && a.Contains(span) })
}

// IsGivenUp reports whether readers skip a range.
func (s *State) IsGivenUp(r Range) bool { return r.Status == Lost || s.IsAccepted(r.Span) }

// IsWrittenOff reports whether the offsets [from, to) have ranges, and each of them is both lost
// and accepted. No repair waits for those records.
func (s *State) IsWrittenOff(from, to int64) bool {
	isAwaited := func(r Range) bool { return r.Overlaps(from, to) && (r.Status != Lost || !s.IsAccepted(r.Span)) }
	return s.Lacks(from, to) && !slices.ContainsFunc(s.Ranges, isAwaited)
}

// MaySkipTo reports whether readers skip the corrupt batches that end at offset next.
func (s *State) MaySkipTo(next int64) bool {
	return slices.ContainsFunc(s.Ranges, func(r Range) bool { return r.To == next && s.IsGivenUp(r) })
}

// NextMissing returns the first missing range that ends after offset. Unless all is set, it leaves
// out those that are given up.
//
// Corrupt batches that the producer state has skipped count as missing. A repair makes them
// readable before it is known whether their transactions are open or aborted.
func (s *State) NextMissing(offset int64, all bool) (Range, bool) {
	for _, r := range s.Ranges {
		isMissing := r.Kind == Missing || r.Kind == Corrupt && r.Unreplayed
		if isMissing && r.To > offset && (all || !s.IsGivenUp(r)) {
			return r, true
		}
	}
	return Range{}, false
}

// Report adds a range, and returns whether its offsets are new. Otherwise it replaces the
// description of the known range, which keeps its status and its effects. Those of r are ignored.
// The batches of the range are not back, so it takes over from the due replays that it covers.
func (s *State) Report(r Range) (isNew bool) {
	i, known := slices.BinarySearchFunc(s.Ranges, r.Span, Range.compare)
	r = Range{Span: r.Span, Kind: r.Kind, FoundBy: r.FoundBy, Reason: r.Reason, File: r.File}
	if known && s.Ranges[i].Status != ReplayDue {
		r.Status = s.Ranges[i].Status
	}
	if known {
		s.Ranges = with(s.Ranges, i, r.withEffectsOf(s.Ranges[i]))
	} else {
		s.Ranges = slices.Insert(slices.Clone(s.Ranges), i, r)
	}
	isDue, ended := func(e Range) bool { return e.Status == ReplayDue }, s.Ended
	s.Ended = without(ended, isDue)
	for _, e := range ended {
		if isDue(e) {
			s.addEffects(e, ReplayDue)
		}
	}
	return !known
}

// MarkReadable ends the ranges for which readable returns true, without a repair.
func (s *State) MarkReadable(readable func(Range) bool) { s.end(readable, ReplayDue) }

// end takes ranges out of Ranges. It is the only way out for a range whose offsets stay in the log.
// The effects of each pass to a range that covers it, or else it stays in Ended with a status.
func (s *State) end(isOver func(Range) bool, status Status) {
	over := without(s.Ranges, func(r Range) bool { return !isOver(r) })
	s.Ranges = without(s.Ranges, isOver)
	for _, r := range over {
		s.addEffects(r, status)
	}
}

// SetStatus sets the status of a range, by evidence of a leader epoch. It does nothing if that has
// ended, and returns whether the status has changed.
func (s *State) SetStatus(span Span, status Status, leaderEpoch int32) (changed bool) {
	i := slices.IndexFunc(s.Ranges, func(r Range) bool { return r.Span == span })
	if i < 0 || s.Ranges[i].Status == status || s.Ranges[i].Status == ReplayDue || !s.Role.Begun || s.Role.LeaderEpoch != leaderEpoch {
		return false
	}
	s.Ranges = slices.Clone(s.Ranges)
	s.Ranges[i].Status = status
	return true
}

// BeginRole notes that the log leads or follows in a new leader epoch. The remedy of each range is
// chosen again.
func (s *State) BeginRole(leaderEpoch int32, lastResort bool) {
	s.Role = Role{Begun: true, LeaderEpoch: leaderEpoch, LastResort: lastResort}
	s.Ranges = slices.Clone(s.Ranges)
	for i, r := range s.Ranges {
		if r.Status != ReplayDue {
			s.Ranges[i].Status = Pending
		}
	}
}

// NoteLostTail notes that the log was once durable up to an offset after its end.
func (s *State) NoteLostTail(durableTo int64) { s.DurableTo, s.LacksTail = durableTo, true }

// MarkRecreated notes that the log replaces one whose directory was missing.
func (s *State) MarkRecreated() { s.Recreated = true }

// MarkIncomplete notes that the log lacks the records of its ranges, or of its lost tail.
func (s *State) MarkIncomplete() { s.Incomplete = true }

// MarkTailLacking is MarkIncomplete for a log that may lack records after its end.
func (s *State) MarkTailLacking() { s.Incomplete, s.LacksTail = true, true }

// MarkComplete notes that the replica is in the ISR. It has caught up with its leader, or has been
// elected, so that its log defines the partition. Its ranges stay.
func (s *State) MarkComplete() {
	s.Incomplete = false
	if s.Role.Begun { // else its first role still has to look for lost markers
		s.LacksTail, s.DurableTo = false, 0
	}
}

// AddLoss notes a new loss at an offset. The acceptance of an earlier one there does not cover it.
func (s *State) AddLoss(offset int64) {
	s.Accepted = without(s.Accepted, func(a Span) bool { return a == Span{offset, offset} })
	if !slices.Contains(s.Losses, offset) {
		s.Losses = append(slices.Clip(s.Losses), offset)
	}
}

// Accept notes that an operator has accepted the loss of a span.
func (s *State) Accept(span Span) {
	if !slices.Contains(s.Accepted, span) {
		s.Accepted = append(slices.Clip(s.Accepted), span)
	}
}

// JoinAcceptances accepts the loss of a span if an operator has accepted it piece by piece. A
// repair makes one range of adjacent ones.
func (s *State) JoinAcceptances(span Span) {
	pieces := slices.SortedFunc(slices.Values(s.Accepted), Span.compare)
	if span.From < span.To && len(span.Without(pieces)) == 0 && !s.IsAccepted(span) {
		s.Accept(span)
	}
}

// TruncateEnd notes that the log was truncated to offset end. Other records take those offsets.
func (s *State) TruncateEnd(end int64) {
	s.Ranges = without(s.Ranges, func(r Range) bool { return r.From >= end })
	s.Ended = without(s.Ended, func(r Range) bool { return r.isTruncatedAt(end) })
	s.dropUnusedAcceptances()
}

// TruncateStart forgets what lies before offset start, below which no crash can bring records back.
func (s *State) TruncateStart(start int64) {
	isDeleted := func(r Range) bool { return r.To <= start }
	s.Ranges, s.Ended = without(s.Ranges, isDeleted), without(s.Ended, isDeleted)
	s.Losses = without(s.Losses, func(offset int64) bool { return offset < start })
	s.dropUnusedAcceptances()
}

func (s *State) dropUnusedAcceptances() {
	all := s.spans()
	s.Accepted = without(s.Accepted, func(a Span) bool { return !slices.ContainsFunc(all, a.Contains) })
}

// spans returns the offsets of all that an operator can accept.
func (s *State) spans() (all []Span) {
	for _, r := range s.Ranges {
		all = append(all, r.Span)
	}
	for _, r := range s.Ended {
		if r.Interrupts {
			all = append(all, r.Span)
		}
	}
	for _, offset := range s.Losses {
		all = append(all, Span{offset, offset})
	}
	return all
}

// Unaccepted returns the offsets of the ranges, unresolved transactions and losses that no operator
// has accepted, each once and in order.
func (s *State) Unaccepted() []Span {
	all := slices.DeleteFunc(s.spans(), s.IsAccepted)
	slices.SortFunc(all, Span.compare)
	return slices.Compact(all)
}

// Reported returns the ranges that health reports for a log that starts at offset start.
func (s *State) Reported(start int64) []Range {
	return without(s.Ranges, func(r Range) bool { return r.To <= start || s.IsAccepted(r.Span) })
}

// MayHaveLostAcknowledged reports whether health says so of a log that starts at offset start: it
// has a loss, or leads as the last resort and is not repaired yet.
func (s *State) MayHaveLostAcknowledged(start int64) bool {
	isOpen := func(offset int64) bool { return offset >= start && !s.IsAccepted(Span{offset, offset}) }
	return slices.ContainsFunc(s.Losses, isOpen) || s.Role.LastResort && len(s.Reported(start)) > 0
}

// Inherit takes over what was known of a log before it was closed and opened again, as for a move
// to another disk. s is what its files say. sameEnd is false if the log has lost batches on the
// way.
func (s *State) Inherit(old *State, sameEnd bool) {
	found := *s
	*s = *old
	for _, r := range found.Ranges {
		s.Report(r)
	}
	for _, span := range found.Accepted { // the old log may not have seen an operator's marker yet
		s.Accept(span)
	}
	s.DurableTo, s.Unverified.TopicID = max(old.DurableTo, found.DurableTo), found.Unverified.TopicID
	if !sameEnd {
		s.Unverified.LastEpoch = found.Unverified.LastEpoch
		s.FinishReplay(Replay{Holes: found.All(), Filled: found.Filled})
	}
}

// with returns a copy of list that has r at index i.
func with(list []Range, i int, r Range) []Range { return slices.Replace(slices.Clone(list), i, i+1, r) }

// without returns list without the elements for which gone returns true. It does not change list.
func without[T any](list []T, gone func(T) bool) []T {
	if !slices.ContainsFunc(list, gone) {
		return list
	}
	return slices.DeleteFunc(slices.Clone(list), gone)
}

// GapEnd returns the first offset from the given one on that lies in no range. Adjacent ranges,
// such as those of several lost segments, are one gap: no batch in it shows its leader epoch.
func (s *State) GapEnd(offset int64) int64 {
	for _, r := range s.Ranges {
		if r.From <= offset && offset < r.To {
			offset = r.To
		}
	}
	return offset
}
