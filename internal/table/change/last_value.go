package change

import (
	"context"
	"errors"

	"ottla/internal/schema/typed"
	"ottla/internal/table/rows"
)

// LastValue is the format of a compacted topic: a record replaces the row of its key, and a
// tombstone deletes it. Keys are compared as bytes, as in log compaction.
func LastValue(d *rows.Decoder) Format {
	return &lastValue{decoder: d, layouts: map[*typed.Type]*layout{}}
}

type lastValue struct {
	decoder *rows.Decoder
	layouts map[*typed.Type]*layout
}

func (f *lastValue) decode(ctx context.Context, r *rows.Record, e *event) error {
	if r.Key == nil {
		return errors.New("the record has no key; use an append table for this topic")
	}
	value, err := f.decoder.Value(ctx, r, &e.arena)
	if err != nil {
		return err
	}
	if e.layout = f.layouts[value.Type]; e.layout == nil {
		e.layout = lastValueLayout(value.Type)
		remember(f.layouts, value.Type, e.layout)
	}
	op := opUpsert
	if value.Type == nil && !value.Value.Valid { // a tombstone, or a null payload
		op = opDelete
	}
	items := e.add(op)
	items[0] = typed.BytesValue(r.Key)
	if value.Type != nil && value.Type.Kind == typed.Struct {
		copy(items[len(items)-len(value.Type.Fields):], value.Value.Items)
	} else {
		items[len(items)-1] = value.Value
	}
	if e.layout.times.Clamp(items) || e.arena.Omitted {
		items[1] = typed.BytesValue(r.Value) // It has the original values.
	}
	return nil
}

// lastValueLayout has the key first and the value last.
func lastValueLayout(value *typed.Type) *layout {
	fields := []typed.Field{
		{Name: rows.KeyColumn, Type: typed.Type{Kind: typed.Binary}, Doc: "The record's key."},
		{Name: rows.RawColumn, Type: typed.Type{Kind: typed.Binary}, Doc: "The record's value, if it has no schema."},
	}
	switch {
	case value == nil:
	case value.Kind == typed.Struct:
		fields = append(fields, value.Fields...)
	default:
		fields = append(fields, typed.Field{Name: rows.ValueColumn, Type: *value})
	}
	return &layout{fields: fields, key: []int{0}, times: rows.TimesOf(structOf(fields...))}
}
