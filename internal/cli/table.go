package cli

import (
	"context"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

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

// withTable is withTables for a command about one table. A topic stands for its default table name.
func (a *app) withTable(run func(ctx context.Context, c *tables.Client, t *tables.Table) error) func(context.Context, []string) error {
	return a.withTables(func(ctx context.Context, c *tables.Client, args []string) error {
		t, err := c.Describe(ctx, protocol.TableName(args[0]))
		if err != nil {
			return err
		}
		if args[0] != t.Name && args[0] != t.Topic { // a.b and a-b have the same default
			return usagef("there is no table %s; did you mean %s, of topic %s?", args[0], t.Name, t.Topic)
		}
		return run(ctx, c, &t)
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

// tableRemedies are the flags of `table resume`, with what each does.
var tableRemedies = map[protocol.TableRemedy]string{
	protocol.AcceptGap:        "continue without the records or tombstones that were deleted unread",
	protocol.AcceptDivergence: "keep the rows of records that the topic has lost, and continue",
	protocol.AcceptRollback:   "write the records after the table's current snapshot again",
	protocol.SkipRecord:       "skip the record that cannot be applied, or accept rows that differ from the source",
}

func (a *app) tableResume() *cobra.Command {
	given := map[protocol.TableRemedy]*bool{}
	return a.leaf(leaf{
		use: "resume NAME", short: "Resume a paused table; one that paused by itself needs the flag that `table describe` names.",
		example: "ottla table resume events\nottla table resume events --accept-gap",
		args:    cobra.ExactArgs(1), complete: a.completeTables, result: TableChanged{},
		flags: func(f *pflag.FlagSet) {
			for remedy, effect := range tableRemedies {
				given[remedy] = f.Bool(string(remedy), false, effect)
			}
			a.changes(f)
		},
		run: a.withTable(func(ctx context.Context, c *tables.Client, t *tables.Table) error {
			var chosen protocol.TableRemedy
			for remedy, set := range given {
				if *set && chosen != "" {
					return usagef("a pause has one remedy; see: ottla table describe %s", t.Name)
				} else if *set {
					chosen = remedy
				}
			}
			return a.resumeTable(ctx, c, t, chosen)
		}),
	})
}

func (a *app) resumeTable(ctx context.Context, c *tables.Client, t *tables.Table, remedy protocol.TableRemedy) error {
	if err := c.Resume(ctx, t, remedy, true); err != nil {
		return err
	}
	if t.State != tables.Paused {
		return a.showLine(TableChanged{Name: t.Name}, t.Name, "table "+t.Name+" is not paused")
	}
	if t.Cause != protocol.TableByUser {
		a.note("table %s is %s", t.Name, tableState(t))
	}
	if remedy != "" || a.dryRun {
		if agreed, err := a.confirm(tableRemedies[remedy]); err != nil || !agreed {
			return err
		}
	} else if t.Cause != protocol.TableByUser {
		a.note("it pauses again if the cause remains. %s", t.Advice)
	}
	if err := c.Resume(ctx, t, remedy, false); err != nil {
		return err
	}
	return a.showLine(TableChanged{Name: t.Name}, t.Name, "resumed table "+t.Name)
}

func (a *app) tableDelete() *cobra.Command {
	return a.leaf(leaf{
		use: "delete NAME", short: "Stop writing a table, and remove it from the built-in catalog; its files stay.", example: "ottla table delete events",
		args: cobra.ExactArgs(1), complete: a.completeTables, result: TableChanged{}, flags: a.changes,
		run: a.withTable(func(ctx context.Context, c *tables.Client, t *tables.Table) error {
			if agreed, err := a.confirm("delete table " + t.Name + " of topic " + t.Topic); err != nil || !agreed {
				return err
			}
			last, err := c.Delete(ctx, t.Name, false)
			if err != nil {
				return err
			}
			if last.MetadataLocation != "" {
				a.note("another catalog can register it by %s", last.MetadataLocation)
			}
			stays := "its files stay in " + last.Location
			if last.Catalog != "" {
				stays = "it stays in the catalog " + last.Catalog + "; drop it there before you use the name again"
			}
			return a.showLine(TableChanged{t.Name, last.Location, last.MetadataLocation}, t.Name, "deleted table "+t.Name+"; "+stays)
		}),
	})
}
