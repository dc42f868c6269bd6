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
		run: a.changeTable(func(ctx context.Context, c *tables.Client, t *tables.Table) (*tables.Plan, error) {
			switch {
			case finish && cancel:
				return nil, usagef("choose one of --finish and --cancel")
			case finish:
				return c.PlanRebuild(ctx, t, protocol.FinishRebuild)
			case cancel:
				return c.PlanRebuild(ctx, t, protocol.CancelRebuild)
			}
			return c.PlanRebuild(ctx, t, protocol.RebuildTable)
		}, func(_ *TableChanged, after *tables.Table) {
			if after.Advice != "" {
				a.note("%s", after.Advice)
			}
		}),
	})
}
