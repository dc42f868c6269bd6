package integrity

import (
	"fmt"
	"slices"
	"strings"
	"testing"
)

// hole is the range of these tests. The log has the offsets 0 to 40, in segments of 10.
var hole = Span{12, 16}

// withHole returns the state of a log whose replay has met the hole with an open transaction.
func withHole() *State {
	s := new(State)
	s.Report(Range{Span: hole, Kind: Corrupt, File: RangeName(10, hole)})
	p := s.PlanReplay(0, 0, 40)
	p.Holes = append(p.Holes, Range{Span: Span{12, 13}, Interrupts: true, OpenFrom: 11})
	s.FinishReplay(p)
	s.BeginRole(1, false)
	return s
}

// describe prints each range, with an ended one in brackets.
func describe(s *State) string {
	statuses := map[Status]string{Lost: " lost", ReplayDue: " replay-due", SnapshotDue: " snapshot-due", Deleted: " deleted"}
	var all []string
	for i, r := range s.All() {
		text := fmt.Sprintf("%d-%d%s", r.From, r.To, statuses[r.Status])
		if r.Unreplayed {
			text += " unreplayed"
		}
		if r.Interrupts {
			text += fmt.Sprint(" open-from=", r.OpenFrom)
		}
		if i >= len(s.Ranges) {
			text = "[" + text + "]"
		}
		all = append(all, text)
	}
	return strings.Join(all, ", ")
}

// TestLifetime ends the hole in each way, and then replays from the newest snapshot that is
// trusted.
func TestLifetime(t *testing.T) {
	isHole := func(r Range) bool { return r.Span == hole }
	for name, c := range map[string]struct {
		change            func(*State)
		start, first, end int64
		ended             string
		trusted           int64
		replayed          string
	}{
		"it stays": {func(*State) {}, 0, 0, 40, "12-16 unreplayed open-from=11", 40, "12-16 unreplayed open-from=11"},
		"repaired": {func(s *State) { s.MarkRepaired(isHole) }, 0, 0, 40, "12-16 replay-due unreplayed open-from=11", 12, ""},
		"repaired from the log start on": {func(s *State) { s.MarkRepaired(isHole) }, 14, 10, 40,
			"12-16 replay-due unreplayed open-from=11", 12, "[12-14 deleted open-from=11]"},
		"repaired before an election": {func(s *State) {
			s.MarkRepaired(isHole)
			s.SetStatus(hole, Lost, 1)
			s.BeginRole(2, false)
		}, 0, 0, 40, "12-16 replay-due unreplayed open-from=11", 12, ""},
		"repaired, and corrupt again": {func(s *State) {
			s.MarkRepaired(isHole)
			s.Report(Range{Span: hole})
		}, 0, 0, 40, "12-16 unreplayed open-from=11", 40, "12-16 unreplayed open-from=11"},
		"repaired in part": {func(s *State) {
			s.Report(Range{Span: Span{14, 15}})
			s.MarkRepaired(isHole)
		}, 0, 0, 40, "12-16 replay-due unreplayed open-from=11, 14-15", 12, "14-15 unreplayed"},
		"joined with its neighbour": {func(s *State) {
			s.Report(Range{Span: Span{12, 18}})
			s.MarkRepaired(isHole)
		}, 0, 0, 40, "12-18 unreplayed open-from=11", 40, "12-18 unreplayed open-from=11"},
		"readable at a start":  {func(s *State) { s.MarkReadable(isHole) }, 0, 0, 40, "[12-16 replay-due unreplayed open-from=11]", 12, ""},
		"deleted at a start":   {func(s *State) { s.MarkReadable(isHole) }, 17, 10, 40, "[12-16 replay-due unreplayed open-from=11]", 40, "[12-16 deleted open-from=11]"},
		"left to the store":    {func(s *State) { s.LeaveToStore(hole, 20) }, 0, 20, 40, "[12-16 snapshot-due unreplayed]", 12, ""},
		"no snapshot yet":      {func(s *State) { s.DoWithoutSnapshot(0, 20) }, 0, 20, 40, "12-16 unreplayed open-from=11", 12, "12-16"},
		"its segment is gone":  {func(s *State) { s.TruncateStart(20) }, 20, 20, 40, "", 40, ""},
		"the log is truncated": {func(s *State) { s.TruncateEnd(12) }, 0, 0, 12, "", 12, ""},
		"lost, and no snapshot exists": {func(s *State) {
			s.SetStatus(hole, Lost, s.Role.LeaderEpoch)
			s.DoWithoutSnapshot(0, 20)
		}, 0, 20, 40, "12-16 lost open-from=11", 40, "12-16 lost"},
		"a tail was lost before it": {func(s *State) {
			s.InterruptAtEnd(5, 12)
			s.TruncateEnd(12)
		}, 0, 0, 12, "[12-12 lost open-from=5]", 12, "[12-12 lost open-from=5]"},
	} {
		published := withHole()
		s := *published
		c.change(&s)
		s.CheckInvariants(name)
		if got := describe(&s); got != c.ended {
			t.Errorf("%s: the ranges are %q, want %q", name, got, c.ended)
		}
		p := s.PlanReplay(c.start, c.first, c.end)
		p.From = max(p.From, p.Trusted/10*10)
		s.FinishReplay(p)
		s.CheckInvariants(name)
		if got := describe(&s); p.Trusted != c.trusted || got != c.replayed {
			t.Errorf("%s: a replay trusts snapshots up to %d, and leaves %q; want %d and %q", name, p.Trusted, got, c.trusted, c.replayed)
		}
		if describe(published) != describe(withHole()) {
			t.Errorf("%s: the published state has become %q", name, describe(published))
		}
	}
}

// The records before the first segment need a snapshot also if they are a missing range. That gives
// the range no marker of an effect.
func TestRemoteRangeHasNoMarker(t *testing.T) {
	var s State
	first := Span{0, 20}
	s.Report(Range{Span: first})
	p := s.PlanReplay(0, 20, 40)
	p.Holes = append(p.Holes, Range{Span: first, Kind: Remote, Unreplayed: true})
	s.FinishReplay(p)
	if !s.NeedsSnapshot(0, 20) || s.NeedsSnapshot(20, 20) || len(s.Markers()) > 0 || s.PlanReplay(0, 20, 40).Filled {
		t.Errorf("the ranges are %q, and the markers %v", describe(&s), s.Markers())
	}
}

func TestBrokenInvariantsPanic(t *testing.T) {
	for rule, s := range map[string]State{
		"unresolved transactions have a range": {Ended: []Range{{Span: hole, Status: SnapshotDue, Interrupts: true}}},
		"unreplayed batches have a range":      {Ended: []Range{{Span: hole, Unreplayed: true}}},
		"one hole has one record":              {Ranges: []Range{{Span: hole}}, Ended: []Range{{Span: hole, Status: ReplayDue, Unreplayed: true}}},
		"a replay is due only":                 {Ranges: []Range{{Span: hole, Status: ReplayDue}}},
		"ordered and distinct":                 {Ranges: slices.Repeat([]Range{{Span: hole}}, 2)},
	} {
		func() {
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, rule) {
					t.Errorf("want a panic with %q, got %s", rule, got)
				}
			}()
			s.CheckInvariants("t-0")
		}()
	}
}
