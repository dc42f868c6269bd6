package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
	"ottla/internal/admin/tables"
	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
	"ottla/internal/protocol"
)

// tableSettings are the flags for what can change of a table.
type tableSettings struct {
	interval                   time.Duration
	retention, history         string
	noUpkeep, connectorChecked bool
	flags                      *pflag.FlagSet
}

func (s *tableSettings) define(f *pflag.FlagSet) {
	s.flags = f
	f.DurationVar(&s.interval, "interval", 0, "`duration` within which a record becomes a row (default: 1m to append, else 5m)")
	f.StringVar(&s.retention, "retention", "", "delete the rows of an append table after this `time`, such as 30d, by whole days (default: off)")
	f.StringVar(&s.history, "history", "", "`time` for which a replaced snapshot stays readable, such as 6h (default: 1h)")
	f.BoolVar(&s.noUpkeep, "no-upkeep", false, "leave compaction, snapshot expiry and orphan files to the catalog or another engine")
	f.BoolVar(&s.connectorChecked, "connector-checked", false, "confirm that Debezium has the settings which create asks for; otherwise its table is inexact")
}

// apply sets the settings whose flags were given.
func (s *tableSettings) apply(spec *protocol.TableSpec) (err error) {
	if s.interval != 0 && s.interval < time.Second {
		return usagef("--interval %v: it must be at least 1s", s.interval)
	}
	if s.flags.Changed("interval") {
		spec.IntervalMs = s.interval.Milliseconds()
	}
	if s.flags.Changed("no-upkeep") {
		if spec.Upkeep = !s.noUpkeep; s.noUpkeep {
			spec.HistoryMs = 0
		}
	}
	if s.flags.Changed("connector-checked") {
		spec.ConnectorChecked = s.connectorChecked
	}
	if s.retention == "off" {
		spec.RetentionMs = 0
	} else if s.retention != "" {
		spec.RetentionMs, err = parseTableTime("retention", s.retention)
	}
	if s.history != "" && err == nil {
		spec.HistoryMs, err = parseTableTime("history", s.history)
	}
	return err
}

// parseTableTime returns the milliseconds of a time as a topic's settings have it, with days.
func parseTableTime(flag, text string) (int64, error) {
	digits, _ := admin.FromHuman(kmsg.ConfigResourceTypeTopic, "retention.ms", text) // An error leaves no number.
	ms, err := strconv.ParseInt(digits, 10, 64)
	if err != nil || ms < 1 {
		return 0, usagef("--%s %s: give a time such as 6h or 30d", flag, text)
	}
	return ms, nil
}

func (a *app) tableCreate() *cobra.Command {
	spec := protocol.TableSpec{Upkeep: true}
	var settings tableSettings
	create := a.withTables(func(ctx context.Context, c *tables.Client, _ []string) error {
		return carryOut(ctx, a, func() (*admin.Plan[tables.Created], error) { return c.PlanCreation(ctx, spec) }, nil,
			func(_ *admin.Preview, t tables.Created) error { return a.showCreatedTable(&t) })
	})
	return a.leaf(leaf{
		use: "create TOPIC", short: "Create a table of a topic, from its log start on, and show the columns and rows that a sample gives.",
		example: "ottla table create events --dry-run\nottla table create events --values json --retention 90d  # plain JSON as typed columns\n" +
			"ottla table create logs --subject logs-value  # plain JSON, typed by a registered schema\n" +
			"ottla table create shop.orders --mode debezium --connector-checked\nottla table create binlog --mode canal --source-table shop.orders --name binlog_orders",
		args: cobra.ExactArgs(1), complete: a.completeTopics, result: tables.Created{},
		flags: func(f *pflag.FlagSet) {
			f.StringVar(&spec.Name, "name", "", "`name` of the table (default: the topic's in lower case, with _ for dots and hyphens)")
			f.StringVar((*string)(&spec.Mode), "mode", tables.Modes[0], "the `mode` append has a row for each record; last-value, debezium and canal have one for each key")
			f.StringVar((*string)(&spec.Values), "values", "", "the `format` json makes columns of plain JSON; bytes decodes nothing (default: decode the values that have a schema)")
			f.StringVar(&spec.Subject, "subject", "", "type plain JSON values by the latest schema of this `subject`")
			f.StringVar(&spec.SourceTable, "source-table", "", "with --mode canal, take only the changes of this `database.table`")
			settings.define(f)
			a.changes(f)
		},
		run: func(ctx context.Context, args []string) error {
			switch {
			case !slices.Contains(tables.Modes, string(spec.Mode)):
				return usagef("--mode %s: choose one of %s", spec.Mode, strings.Join(tables.Modes, ", "))
			case !slices.Contains([]protocol.TableValues{"", protocol.JSONValues, protocol.BytesValues}, spec.Values):
				return usagef("--values %s: choose json or bytes", spec.Values)
			}
			spec.Topic, spec.Name = args[0], cmp.Or(spec.Name, protocol.TableName(args[0]))
			if err := settings.apply(&spec); err != nil {
				return err
			}
			return create(ctx, args)
		},
	})
}

func (a *app) showCreatedTable(t *tables.Created) error {
	done := "created"
	if a.dryRun {
		done = "would create"
	}
	err := a.showOne(t, t.Name, func(w io.Writer) {
		fmt.Fprintf(w, "%s table %s.%s of topic %s\n", done, t.Namespace, t.Name, t.Topic)
		if t.SampledRecords > 0 && len(t.Columns) > 0 {
			fmt.Fprintln(w)
			fmt.Fprintf(w, "from a sample of %s:\n", humanize.Plural(t.SampledRecords, "record"))
			writeColumns(w, t.Columns, t.SampleRows)
		}
	})
	if t.SampledRecords == 0 && len(t.Columns) > 0 && len(t.Warnings) == 0 {
		a.note("the topic has no records to sample yet")
	}
	for _, warning := range t.Warnings {
		a.note("warning: %s", quote.Text(warning))
	}
	if len(t.Warnings) > 0 && !a.dryRun {
		a.note("to change its mode or its values, create it again after: ottla table delete %s", t.Name)
	}
	return err
}

// writeColumns prints a line for each column, with its values in some rows.
func writeColumns(w io.Writer, columns []protocol.TableColumn, rows [][]string) {
	const typeRunes, valueRunes = 40, 28
	cut := func(text string, runes int) string {
		if len(rows) == 0 || utf8.RuneCountInString(text) <= runes {
			return text
		}
		return fmt.Sprintf("%.*s…", runes-1, text)
	}
	cells := [][]string{{"COLUMN", "TYPE"}}
	for _, c := range columns {
		cells = append(cells, []string{c.Name, cut(c.Type, typeRunes)})
	}
	for n, row := range rows {
		cells[0] = append(cells[0], fmt.Sprintf("ROW %d", n+1))
		for i, text := range row[:min(len(row), len(columns))] {
			cells[1+i] = append(cells[1+i], cut(text, valueRunes))
		}
	}
	writeTable(w, cells, make([]bool, 2+len(rows)))
}

func (a *app) tableUpdate() *cobra.Command {
	var settings tableSettings
	return a.leaf(leaf{
		use: "update NAME", short: "Change the interval, retention, history or upkeep of a table, or confirm its connector's settings.",
		example: "ottla table update events --retention 90d\nottla table update events --retention off --history 6h",
		args:    cobra.ExactArgs(1), complete: a.completeTables, result: TableChanged{},
		flags: func(f *pflag.FlagSet) {
			settings.define(f)
			a.changes(f)
		},
		run: a.changeTable(func(ctx context.Context, c *tables.Client, t *tables.Table) (*tables.Plan, error) {
			spec := t.Spec
			if err := settings.apply(&spec); err != nil {
				return nil, err
			}
			return c.PlanUpdate(ctx, t, spec)
		}, nil),
	})
}
