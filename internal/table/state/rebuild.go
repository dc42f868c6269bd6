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
func (t *Turn) restoreStage(s Stored) {
	if s.Continues(t.table.Definition) {
		t.next, _ = parseProgress(s.Staged)
		t.next.Commit++
		return
	}
	committed, _ := parseProgress(s.Committed)
	t.next, _ = parseProgress("")
	t.next.Commit, t.next.Rebuild, t.next.BeganMs = max(committed.Commit, 0)+1, t.table.Rebuild.ID, t.began.UnixMilli()
	t.next.Offsets = slices.Clone(t.table.Rebuild.Offsets)
	t.next.Epochs = slices.Repeat([]int32{noEpoch}, len(t.next.Offsets))
	t.first, t.changed = len(t.next.Offsets) == 0, true
}

// Publish reports that the turn ends a rebuild, so it commits even without new records.
func (t *Turn) Publish() { t.changed = true }
