package state

import (
	"slices"

	"ottla/internal/table"
)

// A rebuild has a progress of its own, beside that of the rows that readers see. Its last commit
// makes that the table's.

// Rebuilt reports whether readers have the rows of the table's rebuild.
func (s Stored) Rebuilt(t *table.Definition) bool { return t.IsRebuilding() && isOf(s.Committed, t) }

// Continues reports whether the staged rows are those of the table's rebuild.
func (s Stored) Continues(t *table.Definition) bool { return t.IsRebuilding() && isOf(s.Staged, t) }

func isOf(text string, t *table.Definition) bool {
	p, err := parseProgress(text)
	return err == nil && p.Rebuild == t.Rebuild.ID
}

// restoreStage depends on nothing that may be wrong with the old rows.
func (c *Cycle) restoreStage(s Stored) {
	if s.Continues(c.table.Definition) {
		c.next, _ = parseProgress(s.Staged)
		c.next.Commit++
		return
	}
	committed, _ := parseProgress(s.Committed)
	c.next, _ = parseProgress("")
	c.next.Commit, c.next.Rebuild, c.next.BeganMs = max(committed.Commit, 0)+1, c.table.Rebuild.ID, c.began.UnixMilli()
	c.next.Offsets = slices.Clone(c.table.Rebuild.Offsets)
	c.next.Epochs = slices.Repeat([]int32{noEpoch}, len(c.next.Offsets))
	c.first, c.changed = len(c.next.Offsets) == 0, true
}

// Publish reports that the cycle ends a rebuild, so it commits even without new records.
func (c *Cycle) Publish() { c.changed = true }
