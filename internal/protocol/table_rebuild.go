package protocol

import "slices"

// A TableRebuild has the writer reload a current-state table, while readers keep its old rows.
// It is zero for a table that is not being rebuilt.
type TableRebuild struct {
	// ID is the table's version when the rebuild began.
	ID int64 `json:"id"`
	// Offsets are where it begins in each partition: the ends at that time. A last-value table has
	// none, and begins at the log start offsets.
	Offsets []int64 `json:"offsets,omitempty"`
	// Confirmed says that the topic has all rows, so the rebuild ends when it has read the topic.
	Confirmed bool `json:"confirmed,omitempty"`
	// Accepted are the pauses that the old rows have accepted. Those of the table are the new
	// rows'.
	Accepted []TablePause `json:"accepted,omitempty"`
}

// IsRebuilding reports whether the table has a rebuild.
func (t *Table) IsRebuilding() bool { return t.Rebuild.ID != 0 }

// Lossy reports whether the pause's remedy may leave a table different from its source.
func (p TablePause) Lossy() bool {
	return p.Cause == TableGap || p.Cause == TableMissedTombstones || p.Cause == TableDiverged || p.Cause == TableBadRecord
}

// GapBeforeTable is the accepted pause of a table whose topic had deleted changes when it began.
var GapBeforeTable = TablePause{Cause: TableGap, Evidence: "creation"}

// IsInexact reports whether the rows that readers see may differ from the source, because a user
// has skipped or accepted something or not checked the connector, or compaction has passed an
// append table. [TableStatus.Inexact] has a further reason.
func (t *Table) IsInexact() bool {
	accepted := t.Accepted
	if t.IsRebuilding() {
		accepted = t.Rebuild.Accepted
	}
	return !t.Compacted.IsZero() || t.Spec.NeedsConnectorCheck() || slices.ContainsFunc(accepted, TablePause.Lossy)
}
