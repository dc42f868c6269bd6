package integrity

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// A State is saved as markers: files in the log's directory whose names say all. An empty file fits
// on most disks that are full, and cannot be torn. Apache Kafka ignores markers, and so does a
// release of ottla that does not know one. See docs/reference/format/recovery.md.
//
// No marker has Unverified, Role, DurableTo or a Status. Each start finds those again.
const (
	// IncompleteName is the marker of [State].Incomplete.
	IncompleteName = "ottla-incomplete"

	unresolvedFormat = "ottla-unresolved-%d-%d-%d"   // First, From, To
	skippedFormat    = "ottla-skipped-%d-%d"         // From, To
	rangeFormat      = "%020d.log.%d-%d.torn"        // the segment's base offset, From, To
	lossFormat       = "ottla-loss-%d"               // the offset
	truncationFormat = "ottla-truncated.%d-%d.%d.%d" // From, To, Epoch, At in ms
	acceptedFormat   = "ottla-accepted-%d-%d"        // From, To
)

// A Marker is the file of one fact in a State.
type Marker struct {
	Part Part
	Name string
}

// A Part is a set of kinds of markers.
type Part uint8

// The parts of a State, in the order in which they have to be saved.
const (
	// IncompletePart must be durable before the evidence of a loss is overwritten.
	IncompletePart Part = 1 << iota
	// ProducersPart must be durable before a producer snapshot, which does not show the gaps.
	ProducersPart
	// RangesPart follows it: a start looks for unresolved transactions only at a range that is new.
	RangesPart
	// ReportsPart has the losses and truncations, which only health needs.
	ReportsPart
	// AcceptedPart is written by an operator's command, also while the broker runs.
	AcceptedPart

	NoPart Part = 0
)

// RangeName returns the File of a [Range] in the segment with a base offset.
func RangeName(base int64, span Span) string {
	return fmt.Sprintf(rangeFormat, base, span.From, span.To)
}

// AcceptedName returns the marker that accepts the loss of a span.
func AcceptedName(span Span) string { return fmt.Sprintf(acceptedFormat, span.From, span.To) }

// Name returns the marker of unresolved transactions.
func (u UnresolvedTxns) Name() string { return fmt.Sprintf(unresolvedFormat, u.First, u.From, u.To) }

// Name returns the marker of a truncation.
func (t Truncation) Name() string {
	return fmt.Sprintf(truncationFormat, t.From, t.To, t.Epoch, t.At.UnixMilli())
}

// Markers returns the files that hold the state, in the order of their parts. An intact log has
// none.
func (s *State) Markers() (all []Marker) {
	add := func(part Part, name string) { all = append(all, Marker{part, name}) }
	if s.Incomplete {
		add(IncompletePart, IncompleteName)
	}
	for _, r := range s.All() {
		if r.Interrupts {
			add(ProducersPart, r.Unresolved().Name())
		}
		if r.Unreplayed && r.Kind != Remote {
			add(ProducersPart, fmt.Sprintf(skippedFormat, r.From, r.To))
		}
	}
	for _, r := range s.Ranges {
		if r.File != "" {
			add(RangesPart, r.File)
		}
	}
	for _, offset := range s.Losses {
		add(ReportsPart, fmt.Sprintf(lossFormat, offset))
	}
	for _, t := range s.Truncations {
		add(ReportsPart, t.Name())
	}
	for _, span := range s.Accepted {
		add(AcceptedPart, AcceptedName(span))
	}
	return all
}

// Load adds what the file of a name says, and returns its part; NoPart if it is not a marker. A
// marker does not say the Kind of a range, so the range counts as Missing until it is read.
//
// A range has up to three markers: its own, and one for each effect. An effect goes to the range
// that covers its offsets, so Markers may return another name for it. Without such a range, a
// replay is due for it.
func (s *State) Load(name string) Part {
	if !strings.HasPrefix(name, "ottla-") && !strings.HasSuffix(name, ".torn") { // most are segments, and Sscanf is slow
		return NoPart
	}
	var n [4]int64
	switch {
	case name == IncompleteName:
		s.MarkTailLacking()
		return IncompletePart
	case scan(name, unresolvedFormat, n[:3]):
		s.Interrupt(UnresolvedTxns{n[0], Span{n[1], n[2]}})
		return ProducersPart
	case scan(name, skippedFormat, n[:2]):
		s.addEffects(Range{Span: Span{n[0], n[1]}, Unreplayed: true}, ReplayDue)
		return ProducersPart
	case scan(name, rangeFormat, n[:3]):
		s.Report(Range{Span: Span{n[1], n[2]}, FoundBy: EarlierStart, Reason: "they were found missing or corrupt before the last start", File: name})
		return RangesPart
	case scan(name, lossFormat, n[:1]):
		s.Losses = append(slices.Clip(s.Losses), n[0])
		return ReportsPart
	case scan(name, truncationFormat, n[:4]):
		s.AddTruncation(Truncation{Span{n[0], n[1]}, int32(n[2]), time.UnixMilli(n[3])})
		return ReportsPart
	case scan(name, acceptedFormat, n[:2]):
		s.Accept(Span{n[0], n[1]})
		return AcceptedPart
	}
	return NoPart
}

// scan reports whether name is exactly what format prints for some numbers, and stores them.
func scan(name, format string, numbers []int64) bool {
	pointers, values := make([]any, len(numbers)), make([]any, len(numbers))
	for i := range numbers {
		pointers[i] = &numbers[i]
	}
	if _, err := fmt.Sscanf(name, format, pointers...); err != nil {
		return false
	}
	for i, n := range numbers {
		values[i] = n
	}
	return fmt.Sprintf(format, values...) == name
}
