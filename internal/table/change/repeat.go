package change

// A connector that restarts repeats its log from some point on. That converges, unless the table
// has got past a migration by other means: a rebuild, or a record that a user has skipped.

// Superseded is the part of a [State] that tells the changes from before a rebuild, whose rows
// include them. It is zero if the table was not rebuilt.
type Superseded struct {
	// Moment is that of the rebuild's blocking snapshot, or else of its first change from the log.
	Moment
	// Settled says that no unread partition has an earlier one.
	Settled bool `json:"settled,omitempty"`
	// Resending says that the rebuild has read a row which may be of a snapshot.
	Resending bool `json:"resending,omitempty"`
}

// add takes an event of a rebuild. starts says that it begins the snapshot.
func (s *Superseded) add(e *event, starts bool) {
	s.Resending = s.Resending || len(e.changes) > 0 && e.origin != fromLog && !e.layout.keyOnly
	switch {
	case starts:
		s.Moment, s.Settled = Moment{min(e.at.Ms, e.sentMs), e.at.Position}, true
	case s.Settled || len(e.changes) == 0 || e.origin != fromLog:
	case s.Ms == 0:
		s.Moment, s.Settled = e.at, e.options.Partitions == 1
	default:
		s.Moment = Moment{min(s.Ms, e.at.Ms), min(s.Position, e.at.Position)}
	}
}

// superseded reports whether the event is from before the table's rebuild, and so has no effect. In
// doubt it is not: a repeated change may pause the table, but a dropped one is lost unnoticed. So
// none of Canal's is, whose times are those of the statements' starts.
func (e *event) superseded(m Mark) bool {
	s := e.State.Superseded
	switch {
	case s.Ms <= 0 || e.State.Merged || e.options.Rebuilding && !s.Settled:
		return false
	case e.origin == fromNowhere: // A tombstone follows its delete.
		return e.layout != nil && e.layout.keyOnly && m.SupersededTo != 0 && m.SupersededTo == e.offset
	case e.origin != fromLog || e.at.Position == 0 || e.at.Position >= s.Position:
		return false
	case e.serial: // The time only tells another server's positions.
		return e.at.Ms <= s.Ms+snapshotSlackMs
	}
	return e.at.Ms < s.Ms-snapshotSlackMs // An open transaction has lower positions, but ends later.
}

// awaitsSnapshot reports whether a snapshot is yet to send all rows again, after the event. What a
// migration has done to the earlier ones then does not matter.
func (e *event) awaitsSnapshot() bool {
	return e.options.Rebuilding && e.options.Partitions == 1 && !e.State.Superseded.Resending && (e.origin == fromLog || e.origin == fromSnapshot)
}

// repeatsSkipped reports whether the event is a statement, and no newer than one that a user has
// skipped.
func (e *event) repeatsSkipped() bool {
	return len(e.changes) == 0 && e.State.Skipped.Ms != 0 && !e.at.after(e.State.Skipped)
}

// unlisted is [ErrAltered] with another text.
type unlisted struct{ error }

func (unlisted) Is(target error) bool { return target == ErrAltered }

// refuse notes a statement that has removed or replaced rows which the table cannot find.
func (e *event) refuse(cause error) { e.altered, e.State.Empty = unlisted{cause}, false }
