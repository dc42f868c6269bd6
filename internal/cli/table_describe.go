package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"ottla/internal/admin/tables"
	"ottla/internal/base/humanize"
	"ottla/internal/base/quote"
)

var tableListing = listing[tables.Table]{
	columns: []column[tables.Table]{
		{title: "NAME", cell: func(t tables.Table) string { return t.Name }},
		{title: "TOPIC", cell: func(t tables.Table) string { return t.Topic }},
		{title: "MODE", cell: func(t tables.Table) string { return string(t.Mode) }},
		{title: "STATE", cell: func(t tables.Table) string { return t.Condition() }},
		{title: "ROWS", right: true, cell: func(t tables.Table) string { return offset(t.Rows) }},
		{title: "LAG", right: true, cell: func(t tables.Table) string { return offset(t.Lag) }},
		{title: "BEHIND", right: true, cell: func(t tables.Table) string { return secondsOrDash(t.LagSeconds) }},
		{title: "STORED", wide: true, right: true, cell: storedCell},
		{title: "WRITER", wide: true, right: true, cell: func(t tables.Table) string { return offset(int64(t.Writer)) }},
		{title: "LOCATION", wide: true, cell: func(t tables.Table) string { return t.Location }},
	},
	name:  func(t tables.Table) string { return t.Name },
	empty: "no tables (create one: ottla table create TOPIC)",
}

func storedCell(t tables.Table) string {
	if t.StoredBytes < 0 {
		return offset(-1)
	}
	return humanize.Bytes(t.StoredBytes)
}

func (a *app) tableList() *cobra.Command {
	return a.leaf(leaf{
		use: "list", short: "List the tables with their state and lag.", example: "ottla table list", result: []tables.Table{},
		run: a.withTables(func(ctx context.Context, c *tables.Client, _ []string) error {
			all, err := c.List(ctx)
			if err != nil {
				return err
			}
			return tableListing.show(a, all)
		}),
	})
}

func (a *app) tableDescribe() *cobra.Command {
	return a.leaf(leaf{
		use: "describe NAME", short: "Describe a table: its columns, location, size and lag, and the cause and remedy of a pause.", example: "ottla table describe events",
		args: cobra.ExactArgs(1), complete: a.completeTables, result: tables.Table{},
		run: a.withTable(func(_ context.Context, _ *tables.Client, t *tables.Table) error {
			return a.showOne(*t, t.Name, func(w io.Writer) {
				fmt.Fprintf(w, "table %s.%s: %s\n", t.Namespace, t.Name, tableState(t))
				writeTable(w, tableFacts(t), []bool{false, false})
				if len(t.Columns) > 0 {
					fmt.Fprintln(w)
					writeColumns(w, t.Columns, nil)
				}
				if t.LagCause != "" {
					fmt.Fprintln(w)
					fmt.Fprintln(w, t.LagCause)
				}
				if t.UpkeepProblem != "" {
					fmt.Fprintln(w)
					fmt.Fprintf(w, "warning: upkeep cannot run: %s\n", quote.Text(t.UpkeepProblem))
				}
				for _, warning := range t.Missing {
					fmt.Fprintln(w)
					fmt.Fprintf(w, "warning: %s\n", quote.Text(warning))
				}
				if t.Advice != "" {
					fmt.Fprintln(w)
					fmt.Fprintln(w, t.Advice)
				}
			})
		}),
	})
}

// tableState returns a table's state with its reason, in one line.
func tableState(t *tables.Table) string {
	state := t.Condition()
	if t.Cause != "" {
		state += " (" + string(t.Cause) + ")"
	}
	if t.Message != "" {
		state += ": " + quote.Text(t.Message)
	}
	return state
}

// tableFacts returns the names and values of what is known of a table.
func tableFacts(t *tables.Table) [][]string {
	when := func(known bool, text string) string {
		if !known {
			return ""
		}
		return text
	}
	return slices.DeleteFunc([][]string{
		{"  topic", t.Topic + when(t.TopicDeleted, " (deleted)")},
		{"  mode", fmt.Sprintf("%s, within %s%s", t.Mode, humanize.ExactMillis(t.IntervalMillis), when(!t.Upkeep, ", without upkeep"))},
		{"  subject", t.Subject},
		{"  values", string(t.Values)},
		{"  source table", t.SourceTable},
		{"  size", when(t.Rows >= 0, fmt.Sprintf("%s in %s, %s", humanize.Plural(t.Rows, "row"), humanize.Plural(t.Files, "file"), humanize.Bytes(t.Bytes)))},
		{"  stored", when(t.StoredBytes >= 0, humanize.Bytes(t.StoredBytes)+", with old snapshots and metadata")},
		{"  undecoded", when(t.UndecodedRows > 0, humanize.Plural(t.UndecodedRows, "row")+"; see the columns _raw and _error")},
		{"  extra values", when(t.ExtraRows > 0, humanize.Plural(t.ExtraRows, "row")+"; see the column _extra")},
		{"  retention", when(t.RetentionMillis > 0, humanize.ExactMillis(t.RetentionMillis))},
		{"  history", when(t.HistoryMillis > 0, humanize.ExactMillis(t.HistoryMillis))},
		{"  lag", when(t.Lag >= 0, humanize.Plural(t.Lag, "record")+", "+secondsOrDash(t.LagSeconds))},
		{"  last commit", when(t.LastCommit != nil, moment(t.LastCommit))},
		{"  writer", when(t.Writer >= 0, fmt.Sprintf("broker %d", t.Writer))},
		{"  catalog", cmp.Or(t.Catalog, "built in, at /iceberg of a broker's console")},
		{"  location", t.Location},
		{"  metadata", t.MetadataLocation},
	}, func(fact []string) bool { return fact[1] == "" })
}
