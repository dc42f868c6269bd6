package cli

import (
	"context"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ottla/internal/admin/tables"
	"ottla/internal/protocol"
)

func (a *app) tableRebuild() *cobra.Command {
	var finish, cancel bool
	return a.leaf(leaf{
		use: "rebuild NAME", short: "Reload a current-state table from a snapshot of its source; readers keep the old rows meanwhile.",
		example: "ottla table rebuild shop_orders  # then have Debezium take a snapshot\nottla table rebuild shop_orders --finish  # after an incremental one",
		args:    cobra.ExactArgs(1), complete: a.completeTables, result: TableChanged{},
		flags: func(f *pflag.FlagSet) {
			f.BoolVar(&finish, "finish", false, "confirm that the topic has all rows, so that they replace the old ones")
			f.BoolVar(&cancel, "cancel", false, "drop the new rows, and continue with the old ones")
			a.changes(f)
		},
		run: a.withTable(func(ctx context.Context, c *tables.Client, t *tables.Table) error {
			switch {
			case finish && cancel:
				return usagef("choose one of --finish and --cancel")
			case finish && !t.Rebuilding:
				return a.showLine(TableChanged{Name: t.Name}, t.Name, "table "+t.Name+" is not being rebuilt")
			case finish:
				return a.rebuildTable(ctx, c, t, protocol.FinishRebuild, "replace the rows of table "+t.Name+" with those that were sent since its rebuild began", "finishing the rebuild of")
			case cancel:
				return a.rebuildTable(ctx, c, t, protocol.CancelRebuild, "cancel the rebuild of table "+t.Name, "cancelled the rebuild of")
			}
			return a.rebuildTable(ctx, c, t, protocol.RebuildTable, "rebuild table "+t.Name+"; readers get no new changes until that ends", "rebuilding")
		}),
	})
}

func (a *app) rebuildTable(ctx context.Context, c *tables.Client, t *tables.Table, op protocol.TableOp, question, done string) error {
	if _, err := c.Rebuild(ctx, op, t.Name, true); err != nil {
		return err
	}
	if agreed, err := a.confirm(question); err != nil || !agreed {
		return err
	}
	after, err := c.Rebuild(ctx, op, t.Name, false)
	if err != nil {
		return err
	}
	if after.Advice != "" {
		a.note("%s", after.Advice)
	}
	return a.showLine(TableChanged{Name: t.Name}, t.Name, done+" table "+t.Name)
}
