//go:build interop && pipelines

package interop

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

const (
	// Random changes use the keys below historyKeys. The witnesses, from firstWitness on, get none:
	// so a migration that a table has missed stays visible.
	historyKeys, firstWitness, witnesses = 40, 1000, 8
	// A changed key is one that was never used, from firstMovedKey on, or a random one.
	firstMovedKey = 100
)

// A history is one table of a source, with random changes.
type history struct {
	*rand.Rand
	name     string
	postgres bool
	columns  []shopColumn // beside id and n
	drawn    []string     // its migrations
	serial   int          // of the last statement. It is n of each row that this wrote
	pauses   int
}

func (h *history) dialect(postgres, mariadb string) string {
	if h.postgres {
		return postgres
	}
	return mariadb
}

func (h *history) create() string {
	h.columns = []shopColumn{
		{name: "name", values: []string{"'客户'", "'Ada'", `'"é" 🙂'`}},
		{name: "qty", values: []string{"7", "-20000", "0"}},
		{name: "price", values: []string{"19.99", "-0.01", "4"}},
		h.timestamp("seen", "'2024-10-06 01:02:03.000450'", "'1969-12-31 23:59:59.999999'"),
		{name: "state", values: []string{"'new'", "'sent'"}},
		{name: "note", values: []string{"'a note'", "''"}},
		{name: "size", values: []string{"3", "12"}},
		{name: "due", values: []string{"'2024-02-29'", "'1969-12-31'"}},
	}
	// With the key in the column's definition, Canal's history of schemas loses it at a MODIFY.
	const table = "CREATE TABLE $T (id INT, n INT, name VARCHAR(20), qty INT, price NUMERIC(10,2), seen %s, state %s, note TEXT, size INT, due DATE, PRIMARY KEY (id));"
	if !h.postgres {
		return h.expand(fmt.Sprintf(table, "DATETIME(6)", "ENUM('new','sent')")) + h.load()
	}
	due := h.column("due")
	due.values = append(due.values, "'infinity'", "'-infinity'")
	due.printed = "CASE due WHEN 'infinity' THEN '9999-12-31' WHEN '-infinity' THEN '0001-01-01' ELSE due END"
	return h.expand("CREATE TYPE $T_state AS ENUM ('new', 'sent');"+fmt.Sprintf(table, "TIMESTAMP", "$T_state")+"ALTER TABLE $T REPLICA IDENTITY FULL;") + h.load()
}

func (h *history) expand(sql string) string { return strings.ReplaceAll(sql, "$T", h.name) }

func (h *history) timestamp(name string, values ...string) shopColumn {
	return shopColumn{name, values, fmt.Sprintf(h.dialect("to_char(%s, 'YYYY-MM-DD HH24:MI:SS.US')", "DATE_FORMAT(%s, '%%Y-%%m-%%d %%H:%%i:%%s.%%f')"), name)}
}

func (h *history) column(name string) *shopColumn {
	if i := slices.IndexFunc(h.columns, func(c shopColumn) bool { return c.name == name }); i >= 0 {
		return &h.columns[i]
	}
	return nil
}

// load fills an empty table.
func (h *history) load() string {
	var sql strings.Builder
	for i := range witnesses {
		sql.WriteString(h.upsert(firstWitness+i, func(c shopColumn) string { return c.values[0] }))
	}
	for range historyKeys / 2 {
		sql.WriteString(h.upsert(h.IntN(historyKeys), h.value))
	}
	return sql.String()
}

// withoutDefault are the columns for which MariaDB refuses DEFAULT.
var withoutDefault = []string{"level", "stock"}

// value draws one of a column. DEFAULT is mostly NULL.
func (h *history) value(c shopColumn) string {
	if i := h.IntN(len(c.values) + 1); i < len(c.values) || slices.Contains(withoutDefault, c.name) {
		return c.values[i%len(c.values)]
	}
	return "DEFAULT"
}

// assignments returns the columns that a statement writes, and their values.
func (h *history) assignments(value func(shopColumn) string) (names, values []string, set string) {
	h.serial++
	names, values, set = []string{"n"}, []string{fmt.Sprint(h.serial)}, fmt.Sprint("n = ", h.serial)
	for _, c := range h.columns {
		if len(c.values) == 0 { // generated
			continue
		}
		names, values = append(names, c.name), append(values, value(c))
		if h.IntN(2) == 0 {
			set += ", " + c.name + " = " + values[len(values)-1]
		}
	}
	return names, values, set
}

func (h *history) upsert(id int, value func(shopColumn) string) string {
	names, values, set := h.assignments(value)
	return fmt.Sprintf("INSERT INTO %s (id, %s) VALUES (%d, %s) %s %s;\n", h.name, strings.Join(names, ", "), id, strings.Join(values, ", "),
		h.dialect("ON CONFLICT (id) DO UPDATE SET", "ON DUPLICATE KEY UPDATE"), set)
}

// change returns random inserts, updates, deletes and changes of keys. Keys are used again.
func (h *history) change() string {
	var sql strings.Builder
	for range 12 {
		_, _, set := h.assignments(h.value)
		switch id := h.IntN(historyKeys); h.IntN(8) {
		case 0:
			fmt.Fprintf(&sql, "DELETE FROM $T WHERE id BETWEEN %d AND %d;\n", id, id+2)
		case 1:
			to := []int{h.IntN(historyKeys), firstMovedKey + h.serial}[h.IntN(2)]
			fmt.Fprintf(&sql, "DELETE FROM $T WHERE id = %d; UPDATE $T SET id = %[1]d, %s WHERE id = %d;\n", to, set, id)
		case 2, 3, 4:
			fmt.Fprintf(&sql, "UPDATE $T SET %s WHERE id BETWEEN %d AND %d;\n", set, id, id+3)
		default:
			sql.WriteString(h.upsert(id, h.value))
		}
	}
	return h.expand(sql.String())
}

// A migration is a change of a table's schema. A history has each at most once, and one for each
// column.
type migration struct {
	name              string
	column            string // that it adds or alters
	postgres, mariadb string // the statements; empty if the database lacks it
	prepare           string // statements that come some changes earlier
	// after gives the history the columns that the table then has. It may return further
	// statements.
	after func(h *history) string
}

const morePartitions = "more partitions"

func both(name, column, sql string, after func(*history) string) migration {
	return migration{name: name, column: column, postgres: sql, mariadb: sql, after: after}
}

func adds(c shopColumn) func(*history) string {
	return func(h *history) string { h.columns = append(h.columns, c); return "" }
}

func edits(name string, edit func(*shopColumn)) func(*history) string {
	return func(h *history) string { edit(h.column(name)); return "" }
}

func allows(name, value string) func(*history) string {
	return edits(name, func(c *shopColumn) { c.values = append(c.values, value) })
}

func drops(name string) func(*history) string {
	return func(h *history) string {
		h.columns = slices.DeleteFunc(h.columns, func(c shopColumn) bool { return c.name == name })
		return ""
	}
}

func added(name, column, definition string, values ...string) migration {
	return both(name, column, "ALTER TABLE $T ADD "+column+" "+definition, adds(shopColumn{name: column, values: values}))
}

func retyped(name, column, to string, after func(*history) string) migration {
	return migration{name, column, "ALTER TABLE $T ALTER " + column + " TYPE " + to, "ALTER TABLE $T MODIFY " + column + " " + to, "", after}
}

// migrations are drawn with equal chances.
var migrations = []migration{
	added("a nullable column", "coupon", "VARCHAR(20)", "'spring'"),
	added("a default number", "weight", "INT DEFAULT 6", "1", "NULL"),
	added("a default text", "region", "VARCHAR(9) NOT NULL DEFAULT 'North'", "'south'"),
	added("a default decimal", "tax", "NUMERIC(6,2) DEFAULT 1.50", "0.25"),
	{name: "a default flag", column: "active", postgres: "ALTER TABLE $T ADD active BOOLEAN NOT NULL DEFAULT false", mariadb: "ALTER TABLE $T ADD active TINYINT NOT NULL DEFAULT 0",
		after: func(h *history) string {
			return adds(shopColumn{"active", []string{"true"}, h.dialect("active::text", "active")})(h)
		}},
	{name: "a default of now", column: "made", postgres: "ALTER TABLE $T ADD made TIMESTAMP DEFAULT now()", mariadb: "ALTER TABLE $T ADD made DATETIME(6) DEFAULT now(6)",
		after: func(h *history) string { return adds(h.timestamp("made", "'2020-01-01'"))(h) }},
	both("a default that is dropped", "level", "ALTER TABLE $T ADD level INT DEFAULT 4; ALTER TABLE $T ALTER level DROP DEFAULT", adds(shopColumn{name: "level", values: []string{"5", "NULL"}})),
	{name: "a default array", column: "tags", postgres: "ALTER TABLE $T ADD tags TEXT[] DEFAULT '{}'",
		after: adds(shopColumn{"tags", []string{"'{a,b}'"}, "translate(tags::text, '{}', '[]')"})},
	{name: "NOT NULL without a default", column: "stock", mariadb: "ALTER TABLE $T ADD stock INT NOT NULL", after: adds(shopColumn{name: "stock", values: []string{"5"}})},
	{name: "a generated column", column: "twice", mariadb: "ALTER TABLE $T ADD twice INT AS (n * 2) STORED", after: adds(shopColumn{name: "twice"})},
	both("a default for later rows", "note", "ALTER TABLE $T ALTER note SET DEFAULT 'none'", nil),
	both("an index", "n", "CREATE INDEX $T_n ON $T (n)", nil),
	both("a dropped column", "note", "ALTER TABLE $T DROP note", drops("note")),
	both("a renamed column", "name", "ALTER TABLE $T RENAME COLUMN name TO title", edits("name", func(c *shopColumn) { c.name = "title" })),
	{name: "a replaced column", column: "size", prepare: "ALTER TABLE $T ADD size2 INT; UPDATE $T SET size2 = size * 10",
		postgres: "ALTER TABLE $T DROP size; ALTER TABLE $T RENAME size2 TO size", mariadb: "ALTER TABLE $T DROP size, CHANGE size2 size INT"},
	retyped("a longer text", "name", "VARCHAR(200)", nil),
	retyped("a wider column", "qty", "BIGINT", allows("qty", "-9223372036854775808")),
	retyped("a wider key", "id", "BIGINT", nil),
	retyped("a larger precision", "price", "NUMERIC(20,2)", allows("price", "999999999999999999.99")),
	retyped("a larger scale", "price", "NUMERIC(14,4)", allows("price", "0.0001")),
	retyped("a number becomes text", "size", "VARCHAR(20)", allows("size", "'large'")),
	{name: "a time zone", column: "seen", postgres: "ALTER TABLE $T ALTER seen TYPE TIMESTAMPTZ"},
	{name: "whole seconds", column: "seen", mariadb: "ALTER TABLE $T MODIFY seen DATETIME"},
	{name: "a conversion with USING", column: "qty", postgres: "ALTER TABLE $T ALTER qty TYPE BIGINT USING qty * 100"},
	{name: "a renamed label", column: "state", postgres: "ALTER TYPE $T_state RENAME VALUE 'new' TO 'fresh'", after: edits("state", func(c *shopColumn) { c.values[0] = "'fresh'" })},
	{name: "a further label", column: "state", postgres: "ALTER TYPE $T_state ADD VALUE 'lost'", mariadb: "ALTER TABLE $T MODIFY state ENUM('new','sent','lost')", after: allows("state", "'lost'")},
	both("TRUNCATE", "", "TRUNCATE $T", (*history).load),
	both(morePartitions, "partitions", "SELECT 1", nil),
}

// draw returns the next migration of a history. A topic of Canal keeps its one partition.
func (h *history) draw(canal bool) migration {
	for {
		m := migrations[h.IntN(len(migrations))]
		if h.dialect(m.postgres, m.mariadb) != "" && !slices.Contains(h.drawn, m.column) && (!canal || m.name != morePartitions) {
			h.drawn = append(h.drawn, m.column)
			return m
		}
	}
}

func (h *history) migrate(m migration) string {
	sql := h.expand(h.dialect(m.postgres, m.mariadb)) + ";\n"
	if m.after != nil {
		sql += m.after(h)
	}
	return sql
}
