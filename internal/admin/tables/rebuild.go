package tables

import (
	"context"

	"ottla/internal/protocol"
)

// Rebuild begins, confirms or cancels the rebuild of a current-state table, by
// [protocol.RebuildTable], [protocol.FinishRebuild] or [protocol.CancelRebuild]. It returns the
// table after that.
func (c *Client) Rebuild(ctx context.Context, op protocol.TableOp, name string, dryRun bool) (Table, error) {
	return c.alter(ctx, &protocol.AlterTableRequest{Op: op, Spec: protocol.TableSpec{Name: name}, ValidateOnly: dryRun})
}

// Condition returns the table's state, and whether it is being rebuilt or inexact.
func (t *Table) Condition() string {
	switch {
	case t.Rebuilding:
		return t.State + ", rebuilding"
	case t.Inexact:
		return t.State + ", inexact"
	}
	return t.State
}
