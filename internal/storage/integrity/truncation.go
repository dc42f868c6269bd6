package integrity

import (
	"cmp"
	"slices"
	"time"

	"ottla/internal/storage/leaderepoch"
)

// A Truncation reports that a log was truncated below its high watermark, so that committed records
// left it. The quarantine has them for a while.
type Truncation struct {
	Span        // To was the high watermark
	Epoch int32 // the leader epoch of the last of these records; leaderepoch.Unknown if not known
	At    time.Time
}

// AddTruncation adds t, and keeps the oldest offsets first.
func (s *State) AddTruncation(t Truncation) {
	all := append(slices.Clone(s.Truncations), t)
	slices.SortFunc(all, func(a, b Truncation) int { return cmp.Or(cmp.Compare(a.From, b.From), a.At.Compare(b.At)) })
	s.Truncations = slices.Compact(all)
}

// ForgetTruncations drops the truncations for which over returns true.
func (s *State) ForgetTruncations(over func(Truncation) bool) {
	s.Truncations = without(s.Truncations, over)
}

// NoteGap takes in that a leader has sent no records for a span, although compaction has not been
// there. If this log had them before a truncation, they are lost.
func (s *State) NoteGap(gap Span) {
	if slices.ContainsFunc(s.Truncations, func(t Truncation) bool { return t.Overlaps(gap.From, gap.To) }) {
		s.AddLoss(gap.From)
	}
}

// IsRestored reports whether a log has the records of t again. That is how it ends when a replica
// was truncated only to fetch them again. Two logs with the same leader epoch at an offset are
// equal up to there (KIP-101), except for records that one has lost. end is the log end offset, and
// compactedTo the offset up to which the log was compacted.
func (s *State) IsRestored(t Truncation, epochs leaderepoch.Cache, end, compactedTo int64) bool {
	epoch := epochs.At(t.To - 1)
	if epoch == leaderepoch.Unknown && t.To <= compactedTo {
		epoch = 0 // compaction keeps the first batch of each epoch but this one
	}
	hasLoss := slices.ContainsFunc(s.Losses, func(offset int64) bool { return t.Overlaps(offset, offset+1) })
	return t.Epoch != leaderepoch.Unknown && end >= t.To && epoch == t.Epoch && !hasLoss
}
