package cli

import (
	"context"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/admin/tables"
	"ottla/internal/protocol"
)

func (a *app) tables() *cobra.Command {
	return plural(group("table", "Keep a topic as an Apache Iceberg table: each record once, or the current state of each key.",
		a.tableCreate(), a.tableList(), a.tableDescribe(), a.tableUpdate(), a.tablePause(), a.tableResume(), a.tableRebuild(), a.tableDelete()))
}

// withTables returns the run function of a command that administers tables.
func (a *app) withTables(run func(ctx context.Context, c *tables.Client, args []string) error) func(context.Context, []string) error {
	return a.withClient(func(ctx context.Context, client *kgo.Client, args []string) error {
		return run(ctx, tables.New(client, a.timeout), args)
	})
}

// withTable is withTables for a command about one table.
func (a *app) withTable(run func(ctx context.Context, c *tables.Client, t *tables.Table) error) func(context.Context, []string) error {
	return a.withTables(func(ctx context.Context, c *tables.Client, args []string) error {
		t, err := findTable(ctx, c, args[0])
		if err != nil {
			return err
		}
		return run(ctx, c, &t)
	})
}

// findTable describes a table. A topic stands for its default table name.
func findTable(ctx context.Context, c *tables.Client, name string) (tables.Table, error) {
	t, err := c.Describe(ctx, protocol.TableName(name))
	if err == nil && name != t.Name && name != t.Topic { // a.b and a-b have the same default
		err = usagef("there is no table %s; did you mean %s, of topic %s?", name, t.Name, t.Topic)
	}
	return t, err
}

// changeTable returns the run function of a command that carries out the plan for one table.
// complete adds to the result, by the table afterwards; it may be nil.
func (a *app) changeTable(plan func(context.Context, *tables.Client, *tables.Table) (*tables.Plan, error), complete func(*TableChanged, *tables.Table)) func(context.Context, []string) error {
	return a.withTables(func(ctx context.Context, c *tables.Client, args []string) error {
		return carryOut(ctx, a, func() (*tables.Plan, error) {
			t, err := findTable(ctx, c, args[0])
			if err != nil {
				return nil, err
			}
			return plan(ctx, c, &t)
		}, nil, func(p *admin.Preview, after tables.Table) error {
			changed := TableChanged{Name: after.Name, DryRun: a.dryRun}
			if complete != nil && !a.dryRun {
				complete(&changed, &after)
			}
			return a.showLine(changed, changed.Name, a.summary(p))
		})
	})
}

func (a *app) completeTables(ctx context.Context, prefix string) []string {
	return a.complete(ctx, prefix, func(client *kgo.Client) (names []string, err error) {
		all, err := tables.New(client, a.timeout).List(ctx)
		for i := range all {
			names = append(names, all[i].Name)
		}
		return names, err
	})
}

// A TableChanged is a table that was updated, paused, resumed or deleted.
type TableChanged struct {
	Name             string `json:"name"`
	Location         string `json:"location,omitempty" doc:"of a deleted table's files"`
	MetadataLocation string `json:"metadata_location,omitempty" doc:"a deleted table's last metadata file in the built-in catalog"`
	DryRun           bool   `json:"dry_run,omitempty"`
}

func (a *app) tablePause() *cobra.Command {
	return a.leaf(leaf{
		use: "pause NAME", short: "Pause the writing of a table; it stays readable.", example: "ottla table pause events",
		args: cobra.ExactArgs(1), complete: a.completeTables, result: TableChanged{},
		run: a.withTable(func(ctx context.Context, c *tables.Client, t *tables.Table) error {
			if err := c.Pause(ctx, t.Name); err != nil {
				return err
			}
			return a.showLine(TableChanged{Name: t.Name}, t.Name, "paused table "+t.Name)
		}),
	})
}

func (a *app) tableResume() *cobra.Command {
	given := map[protocol.TableRemedy]*bool{}
	return a.leaf(leaf{
		use: "resume NAME", short: "Resume a paused table; one that paused by itself needs the flag that `table describe` names.",
		example: "ottla table resume events\nottla table resume events --accept-gap",
		args:    cobra.ExactArgs(1), complete: a.completeTables, result: TableChanged{},
		flags: func(f *pflag.FlagSet) {
			for remedy, effect := range tables.Remedies {
				given[remedy] = f.Bool(string(remedy), false, effect)
			}
			a.changes(f)
		},
		run: a.changeTable(func(ctx context.Context, c *tables.Client, t *tables.Table) (*tables.Plan, error) {
			var chosen protocol.TableRemedy
			for remedy, set := range given {
				if *set && chosen != "" {
					return nil, usagef("a pause has one remedy; see: ottla table describe %s", t.Name)
				} else if *set {
					chosen = remedy
				}
			}
			return c.PlanResume(ctx, t, chosen)
		}, nil),
	})
}

func (a *app) tableDelete() *cobra.Command {
	return a.leaf(leaf{
		use: "delete NAME", short: "Stop writing a table, and remove it from the built-in catalog; its files stay.", example: "ottla table delete events",
		args: cobra.ExactArgs(1), complete: a.completeTables, result: TableChanged{}, flags: a.changes,
		run: a.changeTable(func(ctx context.Context, c *tables.Client, t *tables.Table) (*tables.Plan, error) {
			return c.PlanDeletion(ctx, t)
		}, func(changed *TableChanged, last *tables.Table) {
			if changed.Location, changed.MetadataLocation = last.Location, last.MetadataLocation; last.MetadataLocation != "" {
				a.note("another catalog can register it by %s", last.MetadataLocation)
			}
		}),
	})
}
