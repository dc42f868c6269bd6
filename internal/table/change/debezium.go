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
	return &debezium{decoder: d, layouts: map[[2]*typed.Type]*layout{}}
}

type debezium struct {
	decoder *rows.Decoder
	layouts map[[2]*typed.Type]*layout // by the types of the key and of the row
}

var errNoEnvelope = errors.New(`the value is not a Debezium envelope with "op" and a struct "after"`)

func (f *debezium) decode(ctx context.Context, r *rows.Record, e *event) error {
	value, err := f.decoder.Envelope(ctx, r, &e.arena)
	if err != nil {
		return fmt.Errorf("value: %w", err)
	}
	if !value.Value.Valid {
		return f.change(ctx, r, opDelete, rows.Datum{}, e)
	}
	switch op := member(value, "op").Value.Bytes; string(op) {
	case "c", "r", "u":
		if !isStruct(member(value, "after")) {
			return errNoEnvelope
		}
		return f.change(ctx, r, opUpsert, value, e)
	case "d":
		return f.change(ctx, r, opDelete, rows.Datum{}, e)
	case "m": // a logical decoding message
		return nil
	case "t":
		return errors.New("the source table was truncated, which has no order across partitions; " + startOver)
	case "":
		return errNoEnvelope
	default:
		return fmt.Errorf("the operation %.20q is unknown", op)
	}
}

func isStruct(d rows.Datum) bool { return d.Value.Valid && d.Type.Kind == typed.Struct }

// member returns a field of a struct, or null.
func member(d rows.Datum, name string) rows.Datum {
	if i := d.Type.Index(name); i >= 0 && isStruct(d) {
		return rows.Datum{Type: &d.Type.Fields[i].Type, Value: d.Value.Items[i]}
	}
	return rows.Datum{}
}

// change adds a change of the record's key. envelope is zero for a delete.
func (f *debezium) change(ctx context.Context, r *rows.Record, op operation, envelope rows.Datum, e *event) error {
	var row rows.Datum
	if op == opUpsert {
		row = member(envelope, "after")
	}
	key, err := f.decoder.Key(ctx, r, &e.arena)
	switch {
	case err != nil:
		return fmt.Errorf("key: %w", err)
	case !key.Value.Valid:
		return errors.New("the record has no key; give the source table a primary key, or set message.key.columns in the connector")
	case !isStruct(key) || len(key.Type.Fields) == 0:
		return errors.New("the key is not a struct of the primary key's columns; remove the connector's transformation of keys")
	}
	types := [2]*typed.Type{key.Type, row.Type}
	if e.layout = f.layouts[types]; e.layout == nil {
		e.layout = debeziumLayout(key.Type, row.Type)
		if op == opUpsert {
			declared := f.declarations(envelope.Type)
			for _, field := range row.Type.Fields {
				e.layout.columns = append(e.layout.columns, declared[field.Name].column(field))
			}
		}
		remember(f.layouts, types, e.layout)
	}
	items := e.add(op)
	for i, v := range row.Value.Items {
		if items[i] = v; unavailable(row.Type.Fields[i].Type.Kind, v) {
			if e.keep(i); string(member(envelope, "op").Value.Bytes) == "c" {
				e.alter("a row's key changed, and its column %.100q is only a placeholder (REPLICA IDENTITY FULL avoids that)", row.Type.Fields[i].Name)
			}
		}
	}
	for i, at := range e.layout.key {
		items[at] = key.Value.Items[i]
	}
	return nil
}

// debeziumLayout takes the key's columns from the key, since a tombstone has nothing else. A key
// can have more fields than the row: ByLogicalTableRouter adds the name of the shard.
func debeziumLayout(key, row *typed.Type) *layout {
	l := &layout{}
	if row != nil {
		l.fields = slices.Clone(row.Fields)
	}
	for _, f := range key.Fields {
		at := typed.Type{Fields: l.fields}.Index(f.Name)
		if at < 0 {
			at, l.fields = len(l.fields), append(l.fields, f)
		}
		l.fields[at], l.key = f, append(l.key, at)
	}
	return l
}

// Debezium sends a placeholder for a large value that an update did not change, since PostgreSQL
// and Oracle do not log it. Source: UnchangedToastedPlaceholder.
const (
	placeholder     = "__debezium_unavailable_value"
	placeholderUUID = "b68a35a7-17ad-35b3-af2a-ae46edb4545a" // Java's UUID.nameUUIDFromBytes of it
)

func unavailable(kind typed.Kind, v typed.Value) bool {
	switch {
	case kind == typed.List && len(v.Items) == 1, kind == typed.Map && len(v.Items) == 2:
		return string(v.Items[0].Bytes) == placeholder || string(v.Items[0].Bytes) == placeholderUUID
	case kind == typed.List:
		return slices.EqualFunc(v.Items, []byte(placeholder), func(n typed.Value, b byte) bool {
			return n.Int == int64(b) || n.Float() == float64(b)
		})
	}
	return string(v.Bytes) == placeholder
}
