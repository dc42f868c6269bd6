package integrity

import (
	"fmt"
	"maps"
	"slices"
	"testing"

	"pgregory.net/rapid"

	_ "ottla/test/rapidseed"
)

// The names are those that release 0.10.0 writes, and the two that are new.
func TestMarkerNames(t *testing.T) {
	names := []string{
		"ottla-incomplete", "ottla-unresolved-120-131-140", "ottla-skipped-131-140", "00000000000000000100.log.131-140.torn",
		"ottla-loss-200", "ottla-truncated.5-9.-1.1798273358151", "ottla-accepted-131-140",
	}
	var s State
	for _, name := range slices.Backward(names) {
		if s.Load(name) == NoPart {
			t.Errorf("%s is not taken for a marker", name)
		}
	}
	if got := markerNames(&s); !slices.Equal(got, names) {
		t.Errorf("saved as %q", got)
	}
	for _, name := range []string{"00000000000000000100.log", "00000000000000000100.log.4096.torn", "ottla-remote", "ottla-skipped-1-2.tmp", "ottla-loss-07"} {
		if s.Load(name) != NoPart {
			t.Errorf("%s is taken for a marker", name)
		}
	}
}

func markerNames(s *State) (names []string) {
	for _, m := range s.Markers() {
		names = append(names, m.Name)
	}
	return names
}

// TestModel holds a State against a set of offsets. Whatever happens to it, no unreadable offset is
// forgotten or skipped without cause, a restart keeps all, and no published value changes.
func TestModel(t *testing.T) {
	const size = 12
	rapid.Check(t, func(t *rapid.T) {
		s, bad, epoch := new(State), map[Span]bool{}, int32(0) // bad: whether it is given up in this epoch
		accepted := map[int64]bool{}
		offset := rapid.Int64Range(0, size)
		known := func(t *rapid.T) Span {
			if len(s.Ranges) == 0 {
				t.Skip("no range")
			}
			return rapid.SampledFrom(s.Ranges).Draw(t, "range").Span
		}
		change := func(f func(*State)) {
			before, next := fmt.Sprintf("%+v", *s), *s
			if f(&next); fmt.Sprintf("%+v", *s) != before {
				t.Fatalf("a change has written to the published value %s", before)
			}
			next.CheckInvariants("t-0")
			s = &next
		}
		restart := func() {
			for span := range bad {
				bad[span] = false
			}
			epoch++
			change(func(s *State) { s.BeginRole(epoch, false) })
		}
		restart()
		t.Repeat(map[string]func(*rapid.T){
			"report": func(t *rapid.T) {
				from := offset.Draw(t, "from")
				span := Span{from, from + rapid.Int64Range(1, 3).Draw(t, "length")}
				if _, known := bad[span]; !known {
					bad[span] = false
				}
				change(func(s *State) { s.Report(Range{Span: span, File: RangeName(0, span)}) })
			},
			"give up": func(t *rapid.T) {
				span, stale := known(t), rapid.Int32Range(0, 1).Draw(t, "stale")
				bad[span] = bad[span] || stale == 0
				change(func(s *State) { s.SetStatus(span, Lost, epoch-stale) })
			},
			"accept": func(t *rapid.T) {
				span := known(t)
				for at := span.From; at < span.To; at++ {
					accepted[at] = true
				}
				change(func(s *State) { s.Accept(span) })
			},
			"truncate": func(t *rapid.T) {
				end := offset.Draw(t, "end")
				maps.DeleteFunc(bad, func(span Span, _ bool) bool { return span.From >= end })
				change(func(s *State) { s.TruncateEnd(end) })
			},
			"trim": func(t *rapid.T) {
				start := offset.Draw(t, "start")
				maps.DeleteFunc(bad, func(span Span, _ bool) bool { return span.To <= start })
				change(func(s *State) { s.TruncateStart(start) })
			},
			"new epoch": func(*rapid.T) { restart() },
			"restart": func(t *rapid.T) {
				names, loaded := markerNames(s), new(State)
				for _, name := range names {
					loaded.Load(name)
				}
				if s = loaded; !slices.Equal(markerNames(s), names) {
					t.Fatalf("%q is saved again as %q", names, markerNames(s))
				}
				restart()
			},
			"": func(t *rapid.T) {
				if len(s.Ranges) != len(bad) {
					t.Fatalf("the ranges are %+v, want %v", s.Ranges, bad)
				}
				for span, givenUp := range bad {
					r, ok := s.Find(span)
					isAccepted := s.IsAccepted(span)
					if !ok || s.IsGivenUp(r) != (givenUp || isAccepted) || isAccepted && !(accepted[span.From] && accepted[span.To-1]) {
						t.Fatalf("%v is %+v, accepted: %t; want it given up: %t", span, r, isAccepted, givenUp)
					}
					if first, ok := s.NextMissing(span.From, false); !s.IsGivenUp(r) && (!ok || first.From > span.From) {
						t.Fatalf("a reader at %d stops only at %+v", span.From, first)
					}
					if reported := slices.Contains(s.Reported(0), r); reported == isAccepted || !isAccepted && !s.IsIncomplete() {
						t.Fatalf("%v is reported: %t, and accepted: %t", span, reported, isAccepted)
					}
				}
			},
		})
	})
}

func TestLossIsReportedUntilItEnds(t *testing.T) {
	var s State
	s.AddLoss(7)
	if !s.MayHaveLostAcknowledged(7) || s.MayHaveLostAcknowledged(8) {
		t.Error("the report does not end when the log start passes the loss")
	}
	if s.Accept(s.Unaccepted()[0]); s.MayHaveLostAcknowledged(0) {
		t.Error("an accepted loss is reported")
	}
	if s.AddLoss(7); !s.MayHaveLostAcknowledged(0) {
		t.Error("an old acceptance covers a new loss")
	}
}

func TestSpanWithout(t *testing.T) {
	got := Span{10, 20}.Without([]Span{{0, 5}, {8, 12}, {14, 15}, {25, 30}})
	if want := []Span{{12, 14}, {15, 20}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
