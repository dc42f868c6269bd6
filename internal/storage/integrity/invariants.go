package integrity

import (
	"slices"

	"ottla/internal/base/invariant"
)

// CheckInvariants panics if the state of the log in directory path breaks one of its rules. The
// log calls it after each change, if invariant.Enabled.
func (s *State) CheckInvariants(path string) {
	must := func(holds bool, rule string, subject any) {
		if !holds {
			invariant.Violated("integrity of %s: %s: %+v; the ranges are %+v, and the ended ones %+v", path, rule, subject, s.Ranges, s.Ended)
		}
	}
	for i, r := range s.Ranges {
		must(i == 0 || s.Ranges[i-1].compare(r.Span) < 0, "ranges are ordered and distinct", r)
		must(r.Kind != Remote && r.Status != SnapshotDue && r.Status != Deleted, "a range in Ranges has not ended", r)
		must(r.Status != ReplayDue || r.hasEffects(), "a replay is due only for a range with effects", r)
		must(r.Status == Pending || r.Status == ReplayDue || s.Role.Begun, "only a replica with a role withdraws or reports a loss", r)
	}
	// No repair looks at an ended range. Something else has to remove each of its effects.
	for _, r := range s.Ended {
		isLostTail, isDue := r.From == r.To && r.Status == Lost, r.Status == ReplayDue || r.Status == Deleted
		must(r.hasEffects() && r.File == "", "an ended range is kept only for its effects", r)
		must(!r.Interrupts || isDue || isLostTail, "unresolved transactions have a range, a lost tail or a due replay", r)
		must(!r.Unreplayed || isDue || r.Status == SnapshotDue, "unreplayed batches have a range, a due replay or a due snapshot", r)
		must(r.Status != ReplayDue || !s.Covers(r.Span), "one hole has one record", r)
	}
	for _, r := range s.All() {
		must(r.From <= r.To, "a range does not end before it begins", r)
		must(!r.Interrupts || r.OpenFrom < r.To, "an interrupted transaction does not begin after its gap", r)
	}
	for i, offset := range s.Losses {
		must(slices.Index(s.Losses, offset) == i, "a loss is noted once", offset)
	}
	for _, t := range s.Truncations {
		must(t.From < t.To, "a truncation has removed records", t)
	}
}
