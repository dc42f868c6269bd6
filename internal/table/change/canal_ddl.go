package change

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/valyala/fastjson"

	"ottla/internal/schema/typed"
	"ottla/internal/table/rows"
)

// maxDDLBytes bounds the memory for a statement's tokens.
const maxDDLBytes = 256 << 10

var (
	errCleared = errors.New("the source table was truncated or dropped, which has no order across partitions; " + onePartition)
	errPartly  = errors.New("a partition of the source table was truncated, dropped or exchanged, and the binary log does not list its rows")

	partitionDDL = regexp.MustCompile(`(?i)\b(drop|truncate|exchange)\s+partition\b`)
)

// canalDDL takes statements that remove, fill or rename. Others show in the types of later rows.
// ours says that the message's table is the source, but a statement can name further ones.
func canalDDL(message *fastjson.Value, e *event, ours bool) error {
	kind, sql := string(message.GetStringBytes("type")), message.GetStringBytes("sql")
	if len(sql) > maxDDLBytes && ours && kind != "QUERY" {
		return fmt.Errorf("the statement has more than %d KiB; skip it if it changes no rows", maxDDLBytes>>10)
	}
	tokens, spelling := sqlTokens(sql[:min(len(sql), maxDDLBytes)])
	named := namesTable(tokens, string(message.GetStringBytes("database")), e.State.Source)
	switch {
	case kind == "RENAME" && named: // Another table may have taken its place, as with gh-ost.
		e.altered = errors.New("the source table was renamed or replaced")
	case ours && kind == "ALTER" && partitionDDL.Match(sql):
		if len(e.State.Key) > 0 {
			e.altered = errPartly
		}
	case kind == "ERASE" && (ours || named), ours && replacesTable(tokens), dropsDatabase(tokens, e.State.Source), ours && kind == "TRUNCATE":
		switch {
		case len(e.State.Key) == 0: // Scripts begin with DROP TABLE IF EXISTS. Another partition may still have older rows.
			e.State.ClearedMs = max(e.State.ClearedMs, e.ms)
		case e.options.Partitions > 1:
			e.altered = errCleared
		default:
			e.truncates = true
		}
	case ours && slices.Index(tokens, "alter") == 0: // kind may be that of a clause about an index.
		renames, added := alterations(tokens, spelling)
		for _, a := range added {
			e.undoRename(canalName(a.name))
		}
		e.renameColumns(renames)
		for _, a := range added {
			e.addColumn(a)
		}
		e.State.Altered = later(e.State.Altered, e.State.Newest)
	}
	return nil
}

func canalName(name string) string { return columnName(strings.ToLower(name)) }

// renameColumns takes those of one statement, which may be repeated.
func (e *event) renameColumns(renames []rename) {
	for _, r := range renames {
		from, to := canalName(r.from), canalName(r.to)
		at, target := indexOf(e.State.Columns, from), indexOf(e.State.Columns, to)
		switch {
		case from == to || at < 0 || e.State.Columns[at].ID == 0:
		case target >= 0 && e.State.Columns[target].Former == from && !e.at.after(e.State.Columns[target].Renamed):
		case !e.State.Columns[at].live(): // Newer rows were read first.
			e.alter("the column %q was renamed to %q", from, to)
		case slices.ContainsFunc(renames, func(other rename) bool { return canalName(other.from) == to }):
			e.alter("the column %q has got the name of another, %q", from, to)
		default:
			e.renameColumn(at, to, r.to)
		}
	}
}

// undoRename forgets a later rename of a column that a statement adds. Canal then repeats both, and
// all of the column's values. Within the rename's second, the statement is the earlier of the two
// only if one of that second has added the column.
func (e *event) undoRename(name string) {
	for at, c := range e.State.Columns {
		if c.Former == name && (e.ms < c.Renamed.Ms || c.Added && e.ms <= c.SinceMs) {
			c.Former, c.Renamed = "", Moment{}
			e.setColumn(at, c)
		}
	}
}

// addColumn takes a statement that adds a column. With one partition, all rows that the table has
// are older, also if Canal repeats the statement: it then repeats the later changes too.
func (e *event) addColumn(a addition) {
	name, known := canalName(a.name), e.State.Columns
	at, old := indexOf(known, name), Column{}
	if at >= 0 {
		old = known[at]
	} else if at = len(known); at >= rows.MaxColumns {
		return
	}
	since := e.at
	if e.options.Partitions > 1 {
		since = later(e.at, e.State.Newest)
	}
	next := Column{Name: name, SinceMs: since.Ms, Filled: a.filled, Default: constantOf(a.value), Added: true, Unseen: true}
	switch {
	case a.conditional && old.live():
		return
	case old.ID != 0 && e.options.Partitions > 1:
		if old.SinceMs < e.ms {
			e.alter(addedAgain, name)
			old.SinceMs = e.ms
		} else if a.filled && old.Partial && !old.Filled {
			e.alter(addedWithValues, name)
		}
		old.Filled, old.Default = a.filled, next.Default
		next = old
	case !hasRows(known):
		next.Default = Constant{}
	default:
		if next.Partial = !next.Default.Valid; a.filled && next.Partial {
			e.alter(addedWithValues, name)
		}
		next.ID = e.replaceField(old.ID, typed.Field{Name: a.name, Type: a.typ}, step{fill: next.Default})
	}
	e.setColumn(at, next)
}
