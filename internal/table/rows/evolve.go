package rows

import (
	"fmt"
	"slices"

	"ottla/internal/schema/typed"
)

// MaxColumns bounds the fields of a table's schema, nested ones included.
const MaxColumns = 2000

// ErrTooManyColumns is the error of [Evolve].
var ErrTooManyColumns = fmt.Errorf("the table would have more than %d columns", MaxColumns)

// Evolve returns a schema that holds both the rows of table and the values of
// incoming, which is a Struct, and the highest field id that is then assigned.
// table is zero for a new table. The result equals table if that suffices.
//
// Fields are matched by name. Evolve makes only changes that Iceberg allows
// without rewriting files: it appends optional columns, with ids above lastID,
// and widens int, float and a decimal's precision. A field whose type changed in
// another way gets a further column. Evolve is pure and deterministic.
func Evolve(table, incoming typed.Type, lastID int) (_ typed.Type, newLastID int, _ error) {
	e := evolution{lastID: lastID}
	evolved := e.merge(table, incoming)
	if e.lastID > lastID && countFields(evolved) > MaxColumns {
		return table, lastID, ErrTooManyColumns
	}
	return evolved, e.lastID, nil
}

type evolution struct{ lastID int }

func (e *evolution) nextID() int {
	e.lastID++
	return e.lastID
}

// merge returns the type of a column that also holds incoming. column is compatible, or zero.
func (e *evolution) merge(column, incoming typed.Type) typed.Type {
	switch {
	case incoming.Kind == typed.Struct:
		return typed.Type{Kind: typed.Struct, Fields: e.mergeFields(column.Fields, incoming.Fields)}
	case incoming.Kind.Nested():
		parts := slices.Clone(column.Fields)
		for _, f := range incoming.Fields[len(parts):] {
			parts = append(parts, typed.Field{Name: f.Name, ID: e.nextID(), Required: f.Name == "key"})
		}
		for i, f := range incoming.Fields {
			parts[i].Type = e.merge(parts[i].Type, f.Type)
		}
		return typed.Type{Kind: incoming.Kind, Fields: parts}
	case holds(column, incoming):
		return column
	}
	return incoming
}

// mergeFields numbers a struct's new fields before their children, as catalogs do for a new table.
func (e *evolution) mergeFields(columns, fields []typed.Field) []typed.Field {
	positions, names := match(columns, fields), namesOf(columns)
	columns = slices.Clone(columns)
	for i, f := range fields {
		if positions[i] < 0 {
			positions[i] = len(columns)
			columns = append(columns, typed.Field{Name: names.add(stemOfField(f.Name)), ID: e.nextID(), Doc: clip(f.Doc, maxTextBytes)})
		}
	}
	for i, at := range positions {
		columns[at].Type = e.merge(columns[at].Type, fields[i].Type)
	}
	return columns
}

// match returns the position of each field's column, or -1. That is the oldest
// compatible column of its stem that no earlier field has taken.
func match(columns, fields []typed.Field) []int {
	free := map[string][]int{}
	for at, c := range columns {
		stem := stemOfColumn(c.Name)
		free[stem] = append(free[stem], at)
	}
	for _, positions := range free { // users can reorder columns
		slices.SortStableFunc(positions, func(a, b int) int { return columns[a].ID - columns[b].ID })
	}
	positions := make([]int, len(fields))
	for i, f := range fields {
		positions[i] = -1
		stem := stemOfField(f.Name)
		if n := slices.IndexFunc(free[stem], func(at int) bool { return compatible(columns[at].Type, f.Type) }); n >= 0 {
			positions[i] = free[stem][n]
			free[stem] = slices.Delete(free[stem], n, n+1)
		}
	}
	return positions
}

// compatible reports whether a column holds incoming, or can evolve to.
func compatible(column, incoming typed.Type) bool {
	switch {
	case column.Kind != incoming.Kind || !column.Kind.Nested():
		return holds(column, incoming) || holds(incoming, column)
	case column.Kind == typed.List:
		return compatible(column.Fields[0].Type, incoming.Fields[0].Type)
	case column.Kind == typed.Map: // Iceberg lets no key change
		return holds(column.Fields[0].Type, incoming.Fields[0].Type) && compatible(column.Fields[1].Type, incoming.Fields[1].Type)
	}
	return true
}

// holds reports whether each value of narrow is, as it stands, the same value of wide.
func holds(wide, narrow typed.Type) bool {
	if wide.Kind != narrow.Kind {
		return wide.Kind == typed.Long && narrow.Kind == typed.Int || wide.Kind == typed.Double && narrow.Kind == typed.Float
	}
	return wide.Scale == narrow.Scale && wide.Precision >= narrow.Precision &&
		slices.EqualFunc(wide.Fields, narrow.Fields, func(w, n typed.Field) bool {
			return stemOfColumn(w.Name) == stemOfField(n.Name) && holds(w.Type, n.Type)
		})
}

func countFields(t typed.Type) int {
	n := len(t.Fields)
	for _, f := range t.Fields {
		n += countFields(f.Type)
	}
	return n
}
