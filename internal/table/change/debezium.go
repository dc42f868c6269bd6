package change

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"ottla/internal/schema/typed"
	"ottla/internal/table/rows"
)

// Debezium is the format of Debezium's relational connectors. See [rows.Decoder.Envelope] for the
// forms of its records. Source: io.debezium.data.Envelope.
func Debezium(d *rows.Decoder) Format {
	return &debezium{decoder: d, layouts: map[layoutKey]*layout{}, deletes: map[int32]Stamp{}}
}

type debezium struct {
	decoder *rows.Decoder
	layouts map[layoutKey]*layout
	deletes map[int32]Stamp // the last of each partition, with its moment in the source
}

type layoutKey struct {
	key, row   *typed.Type
	positioned bool
}

var (
	errNoEnvelope = errors.New(`the value is not a Debezium envelope with "op" and a struct "after"`)
	errMerged     = errors.New("a source table was truncated, and the topic has the rows of several")
)

func (f *debezium) decode(ctx context.Context, r *rows.Record, e *event) error {
	envelope, err := f.decoder.Envelope(ctx, r, &e.arena)
	if err != nil {
		return fmt.Errorf("value: %w", err)
	}
	if !envelope.Value.Valid {
		if d, ok := f.deletes[r.Partition]; ok && d.Offset == r.Offset-1 {
			e.at = d.Moment
		}
		return f.change(ctx, r, opDelete, rows.Datum{}, e)
	}
	op := member(envelope, "op").Value.Bytes
	if string(op) == "m" { // a logical decoding message
		return nil
	}
	readSource(member(envelope, "source"), string(op) == "r", e)
	e.madeMs = member(envelope, "ts_ms").Value.Int
	switch string(op) {
	case "c", "r", "u":
		if !isStruct(member(envelope, "after")) {
			return errNoEnvelope
		}
		return f.change(ctx, r, opUpsert, envelope, e)
	case "d":
		f.deletes[r.Partition] = Stamp{e.at, r.Partition, r.Offset}
		return f.change(ctx, r, opDelete, envelope, e)
	case "t":
		if e.truncates = !e.State.Merged; e.State.Merged {
			e.altered = errMerged
		}
		return nil
	case "":
		return errNoEnvelope
	default:
		return fmt.Errorf("the operation %.20q is unknown", op)
	}
}

func isStruct(d rows.Datum) bool { return d.Value.Valid && d.Type.Kind == typed.Struct }

// member returns a field of a struct. Its type is nil if there is none.
func member(d rows.Datum, name string) rows.Datum {
	if d.Type == nil || !isStruct(d) {
		return rows.Datum{}
	}
	if i := d.Type.Index(name); i >= 0 {
		return rows.Datum{Type: &d.Type.Fields[i].Type, Value: d.Value.Items[i]}
	}
	return rows.Datum{}
}

// change adds a change of the record's key. envelope is zero for a tombstone.
func (f *debezium) change(ctx context.Context, r *rows.Record, op operation, envelope rows.Datum, e *event) error {
	key, err := f.decoder.Key(ctx, r, &e.arena)
	switch {
	case err != nil:
		return fmt.Errorf("key: %w", err)
	case !key.Value.Valid:
		return errors.New("the record has no key; give the source table a primary key, or set message.key.columns in the connector")
	case !isStruct(key) || len(key.Type.Fields) == 0:
		return errors.New("the key is not a struct of the primary key's columns; remove the connector's transformation of keys")
	}
	row, before := member(envelope, "after"), member(envelope, "before")
	if row.Type != nil && row.Type.Kind != typed.Struct || op == opDelete && before.Type == nil {
		row = rows.Datum{}
	}
	e.layout = f.layout(layoutKey{key.Type, row.Type, !f.decoder.Inferred() && e.keepsPositions(member(envelope, "source"))})
	items := e.add(op)
	if last := len(items) - 1; isPosition(e.layout.fields[last]) && e.stamp().Position != 0 {
		items[last] = typed.IntValue(e.at.Position)
	}
	kind := string(member(envelope, "op").Value.Bytes)
	e.last().isNew = kind == "c"
	blind := kind == "u" && !before.Value.Valid
	for i, v := range row.Value.Items {
		column := row.Type.Fields[i].Type.Kind
		if items[i] = v; unavailable(column, v) || blind && column.Nested() && !v.Valid {
			e.keep(i)
		}
	}
	e.setKey(items, key)
	if row.Type != nil && e.hasOldRow(kind, before, row.Type) {
		old := e.addBefore()
		copy(old, before.Value.Items)
		for _, i := range f.decoder.Absent() { // like any value that the connector leaves out
			old[i] = typed.StringValue(placeholder, &e.arena)
		}
		e.setKey(old, key)
	}
	return nil
}

func (e *event) setKey(items []typed.Value, key rows.Datum) {
	for i, at := range e.layout.key {
		items[at] = key.Value.Items[i]
	}
}

// layout takes the key's columns from the key, since a tombstone has nothing else. A key can have
// more fields than the row: ByLogicalTableRouter adds the name of the shard.
func (f *debezium) layout(k layoutKey) *layout {
	if l := f.layouts[k]; l != nil {
		return l
	}
	l := &layout{keyOnly: k.row == nil}
	declaring := k.key
	if k.row != nil {
		l.fields, declaring = slices.Clone(k.row.Fields), k.row
	}
	if l.keyOnly || !f.decoder.Inferred() { // Without a schema, a column shows only with a value.
		for _, field := range declaring.Fields {
			l.columns = append(l.columns, declaredColumn(field, f.decoder.Declarations()[field.Name]))
		}
	}
	for _, field := range k.key.Fields {
		at := structOf(l.fields...).Index(field.Name)
		if at < 0 {
			at, l.fields = len(l.fields), append(l.fields, field)
		}
		l.fields[at], l.key = field, append(l.key, at)
	}
	if k.positioned && structOf(l.fields...).Index(positionField.Name) < 0 {
		l.fields = append(l.fields, positionField)
	}
	remember(f.layouts, k, l)
	return l
}

// declaredColumn returns what a schema says of a column.
//
// For a function, Debezium declares a zero. That of a time or a UUID is hardly meant. Other zeros
// are the commonest constants, so they are taken as such, until an old row says otherwise.
func declaredColumn(f typed.Field, d typed.Declaration) Column {
	c := Column{Name: columnName(f.Name), Filled: !d.Optional || d.HasDefault, Default: constantOf(d.Default)}
	isTime := rows.HasTime(f.Type) || d.Logical == "io.debezium.time.Time" || d.Logical == "io.debezium.time.MicroTime"
	if isTime && d.Default.Int == 0 || string(d.Default.Bytes) == "00000000-0000-0000-0000-000000000000" {
		c.Default = Constant{}
	}
	if f.Type.Kind == typed.Float || d.Logical == "io.debezium.time.Timestamp" || d.Logical == "io.debezium.time.Time" {
		c.Form.Precision = -1 // beside a double, or microseconds
	}
	return c
}
