package change

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strconv"

	"ottla/internal/schema/typed"
	"ottla/internal/table/merge"
	"ottla/internal/table/rows"
)

// maxConstantBytes bounds a default, since every snapshot repeats the State.
const maxConstantBytes = 256

// A Constant is a primitive value, or an empty list or map. The zero one is null.
type Constant struct {
	Valid bool   `json:"v"`
	Int   int64  `json:"i,string,omitempty"`
	Hex   string `json:"x,omitempty"`
}

// constantOf returns null for a value that is too large.
func constantOf(v typed.Value) Constant {
	if !v.Valid || len(v.Items) > 0 || len(v.Bytes) > maxConstantBytes {
		return Constant{}
	}
	return Constant{true, v.Int, hex.EncodeToString(v.Bytes)}
}

func (c Constant) value(a *typed.Arena) typed.Value {
	b, _ := hex.AppendDecode(a.Bytes(len(c.Hex) / 2)[:0], []byte(c.Hex))
	return typed.Value{Valid: c.Valid, Int: c.Int, Bytes: b}
}

// A converter returns a value that is not null in another type, or false if that lacks it.
type converter func(typed.Value, *typed.Arena) (typed.Value, bool)

// conversion returns how SQL casts a column's values, or nil if that is not known. Unless it is
// certain, the cast may depend on the session's time zone.
func conversion(from, to typed.Type) (_ converter, certain bool) {
	same := func(v typed.Value, _ *typed.Arena) (typed.Value, bool) { return v, true }
	integer, textual := from.Kind == typed.Int || from.Kind == typed.Long, to.Kind == typed.Decimal || to.Kind == typed.String
	timestamp := func(t typed.Type) bool { return t.Kind == typed.Timestamp || t.Kind == typed.TimestampTZ }
	switch {
	case !from.Kind.Nested() && from.Equal(to):
		return same, true
	case integer && textual:
		return func(v typed.Value, a *typed.Arena) (typed.Value, bool) {
			v, err := typed.ParseDecimal(strconv.AppendInt(a.Bytes(20)[:0], v.Int, 10), to, a)
			return v, err == nil
		}, true
	case from.Kind == typed.Decimal && (to.Kind == typed.String || to.Kind == typed.Decimal && to.Scale >= from.Scale):
		return func(v typed.Value, a *typed.Arena) (typed.Value, bool) {
			v, err := typed.DecimalValue(v.Bytes, from.Scale, to, a)
			return v, err == nil
		}, to.Kind == typed.Decimal
	case from.Kind == typed.Date && timestamp(to):
		return func(v typed.Value, _ *typed.Arena) (typed.Value, bool) {
			return typed.IntValue(rows.ClampTime(typed.Date, v.Int) * rows.DayMicros), true
		}, to.Kind == typed.Timestamp
	case timestamp(from) && timestamp(to):
		return same, false
	}
	return nil, false
}

// A step gives a column its values in older rows: those of the column from, converted, or else a
// constant.
type step struct {
	from, to int // field ids
	convert  converter
	fill     Constant
}

func (s step) value(old typed.Value, a *typed.Arena) (_ typed.Value, ok bool) {
	switch {
	case s.convert == nil:
		return s.fill.value(a), true
	case !old.Valid:
		return old, true
	}
	if v, ok := s.convert(old, a); ok {
		return v, true
	}
	return typed.Value{}, false
}

func (s step) apply(c Constant) Constant {
	var a typed.Arena
	v, _ := s.value(c.value(&a), &a)
	return constantOf(v)
}

func fieldIndex(schema typed.Type, id int) int {
	return slices.IndexFunc(schema.Fields, func(f typed.Field) bool { return f.ID == id })
}

// field returns a column of the event's table.
func (e *event) field(id int) (_ typed.Field, ok bool) {
	if i := fieldIndex(e.Schema, id); i >= 0 {
		return e.Schema.Fields[i], true
	}
	return typed.Field{}, false
}

// newField returns the table's other fields, and f as a new column among them.
func (e *event) newField(without int, f typed.Field) (others []typed.Field, column typed.Field, lastID int, ok bool) {
	others = slices.DeleteFunc(slices.Clone(e.Schema.Fields), func(f typed.Field) bool { return f.ID == without })
	evolved, lastID, err := rows.Evolve(structOf(others...), structOf(append(slices.Clone(recordFields), f)...), e.LastID)
	if err != nil || len(evolved.Fields) != len(others)+1 {
		e.alter("the table has no room for the column %.100q", f.Name)
		return nil, column, 0, false
	}
	return others, evolved.Fields[len(others)], lastID, true
}

// setField puts a column in the place of the one with the id old, or appends it.
func (e *event) setField(others []typed.Field, old int, column typed.Field) {
	at := fieldIndex(e.Schema, old)
	if at < 0 {
		at = len(others)
	}
	e.Schema, e.migrates = structOf(slices.Insert(others, at, column)...), true
	if i := slices.Index(e.State.Key, old); i >= 0 {
		e.State.Key = slices.Replace(slices.Clone(e.State.Key), i, i+1, column.ID)
	}
}

// replaceField gives the table a new column for f in place of the one with the id old, which may be
// 0. s has its values in the stored rows. It returns the new id, or 0.
func (e *event) replaceField(old int, f typed.Field, s step) int {
	if slices.Contains(e.State.Key, old) && s.convert == nil {
		return old // The plan refuses another key.
	}
	others, column, lastID, ok := e.newField(old, f)
	if !ok {
		return 0
	}
	e.setField(others, old, column)
	if e.LastID, s.to = lastID, column.ID; s.convert != nil || s.fill.Valid {
		e.steps = append(e.steps, s)
	}
	return column.ID
}

// renameColumn keeps the column's id, so no file is rewritten. It takes the place of a dropped
// column of that name.
func (e *event) renameColumn(at int, name, fieldName string) {
	c := e.State.Columns[at]
	if taken := indexOf(e.State.Columns, name); taken >= 0 && taken != at {
		id := e.State.Columns[taken].ID
		e.Schema = structOf(slices.DeleteFunc(slices.Clone(e.Schema.Fields), func(f typed.Field) bool { return f.ID == id })...)
		e.ownColumns()
		e.State.Columns = slices.Delete(e.State.Columns, taken, taken+1)
		at = indexOf(e.State.Columns, c.Name)
	}
	old, _ := e.field(c.ID)
	if others, column, _, ok := e.newField(c.ID, typed.Field{Name: fieldName, Type: old.Type}); ok {
		old.Name = column.Name
		e.setField(others, c.ID, old)
	}
	c.Name, c.Former, c.Renamed = name, c.Name, later(e.at, e.State.Newest)
	e.setColumn(at, c)
}

// A migration rewrites all stored rows.
type migration struct {
	stored typed.Type // the schema of the files
	steps  []step
}

// rewrite calls fail for a value that its new type lacks.
func (m *migration) rewrite(schema typed.Type, fail func(error)) merge.Rewrite {
	type placed struct {
		step
		source, target int
	}
	from := structOf(slices.Clone(schema.Fields)...) // and then the replaced columns
	var steps []placed
	for _, s := range m.steps {
		p := placed{s, -1, fieldIndex(schema, s.to)}
		if i := fieldIndex(m.stored, s.from); i >= 0 {
			replaced := m.stored.Fields[i]
			replaced.Name = fmt.Sprint(".", replaced.ID) // No column's name has a dot.
			p.source, from.Fields = len(from.Fields), append(from.Fields, replaced)
		}
		if p.target >= 0 {
			steps = append(steps, p)
		}
	}
	var arena typed.Arena
	return merge.Rewrite{From: from, Row: func(row typed.Value) typed.Value {
		arena.Reset()
		items := append(arena.Values(len(schema.Fields))[:0], row.Items[:len(schema.Fields)]...)
		for _, s := range steps {
			var ok bool
			if items[s.target], ok = s.value(item(row, s.source), &arena); !ok {
				fail(fmt.Errorf("%w: a value of the column %.100q does not fit its new type", ErrDiffers, schema.Fields[s.target].Name))
			}
		}
		return typed.ItemsValue(items)
	}}
}
