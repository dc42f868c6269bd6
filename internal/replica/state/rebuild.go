package state

// A RebuildCause says why a follower's log cannot be continued, so that the follower has to discard
// it and copy the leader's from the start. It is empty if the log can be continued.
type RebuildCause string

// The causes, as they are logged.
const (
	UnverifiedStart RebuildCause = "it may diverge from the leader's log before the leader's log start offset"
	MissedPurge     RebuildCause = "the leader has removed tombstones, transaction markers or leader epochs that it lacks"
	CompactedByLost RebuildCause = "it was compacted by records that it no longer has, or has not received"
	CorruptEpoch    RebuildCause = "it has a corrupt leader epoch, higher than the partition's"
)

// A Continuation is what a follower knows when it is about to continue its log at an offset.
type Continuation struct {
	Offset        int64 // the log end, after the truncation that the leader has asked for
	LogStart      int64
	HighWatermark int64
	// Blank: the log has neither local records nor an open transaction, so nothing in it can be
	// outdated by a tombstone or a marker.
	Blank bool
	// Compacted is the offset below which records have replaced others in this log.
	Compacted int64
	// Electable: the follower is in the ISR or the ELR by its own metadata. These are of the
	// leader's epoch, so it has had all committed records at some time in this leadership.
	Electable bool
	// Verified: the log is known to be a prefix of the leader's.
	Verified bool
	// Leased: the follower has fetched from this leader without interruption since its log was last
	// judged, and the leader has kept all tombstones and markers for it.
	Leased bool

	LeaderStart  int64
	LeaderPurged int64 // below it the leader may have removed tombstones, markers and epochs
	// LeaderCounts: the leader counts the follower among the ISR or the ELR. The follower's own
	// metadata may be older than the leader's high watermark, and so than LeaderPurged.
	LeaderCounts bool
}

// Rebuild decides whether a follower has to discard its log. A replica that may be elected never
// gives up records that the leader still serves: it may be the last copy of them.
func (c *Continuation) Rebuild() RebuildCause {
	committed := c.Electable && c.HighWatermark >= c.Offset
	switch {
	case c.Offset <= c.LeaderStart && c.LogStart < c.LeaderStart && !c.Verified && !committed:
		// The leader has forgotten the epochs before its log start, and names that offset as the
		// end of each. No record is lost by this, but producer state that may be wrong.
		return UnverifiedStart
	case c.Blank || c.Leased:
		return ""
	case c.Offset < c.LeaderPurged && !c.LeaderCounts:
		return MissedPurge
	case c.Offset < c.Compacted && !c.Electable:
		return CompactedByLost
	}
	return ""
}
