package merge

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"ottla/internal/schema/typed"
	"ottla/internal/table/datafile"
)

// A key lists the columns that identify a row.
type key []keyColumn

type keyColumn struct {
	index int // in the row
	id    int
	kind  typed.Kind
}

func newKey(schema typed.Type, ids []int) (key, error) {
	var k key
	for _, id := range ids {
		i := slices.IndexFunc(schema.Fields, func(f typed.Field) bool { return f.ID == id })
		if i < 0 || schema.Fields[i].Type.Kind.Nested() {
			return nil, fmt.Errorf("the key's field %d is not a primitive column of the table", id)
		}
		k = append(k, keyColumn{i, id, schema.Fields[i].Type.Kind})
	}
	return k, nil
}

// project returns a schema of only the key's columns, and the key of its rows.
func (k key) project(schema typed.Type) (typed.Type, key) {
	t, projected := typed.Type{Kind: typed.Struct}, slices.Clone(k)
	for i, c := range k {
		t.Fields, projected[i].index = append(t.Fields, schema.Fields[c.index]), i
	}
	return t, projected
}

// encode appends the row's key. Encoded keys sort bytewise as their columns do, with nulls first,
// and stay the same when a column is widened. Floats are only distinct, not ordered.
func (k key) encode(dst []byte, row typed.Value) []byte {
	for _, c := range k {
		dst = c.encode(dst, item(row, c.index))
	}
	return dst
}

// The first byte of an encoded column.
const (
	nullMark = iota
	valueMark
	infinityMark // only in bounds
)

func (c keyColumn) encode(dst []byte, v typed.Value) []byte {
	if !v.Valid {
		return append(dst, nullMark)
	}
	dst = append(dst, valueMark)
	switch c.kind {
	case typed.Decimal:
		sortable := datafile.SortableDecimal(v.Bytes)
		return append(dst, sortable[:]...)
	case typed.String, typed.Binary, typed.UUID:
		for _, b := range v.Bytes {
			if dst = append(dst, b); b == 0 {
				dst = append(dst, 0xff)
			}
		}
		return append(dst, 0, 0)
	}
	return binary.BigEndian.AppendUint64(dst, uint64(v.Int)^(1<<63))
}

// bounds returns encoded keys with lower <= k <= upper for each key k in the file.
func (k key) bounds(f datafile.File) (lower, upper string) {
	for _, c := range k {
		stats := f.Columns[c.id]
		least, greatest := datafile.Bound(c.kind, stats.Lower), datafile.Bound(c.kind, stats.Upper)
		lo, hi := c.encode(nil, least), c.encode(nil, greatest)
		// Some writers order UUIDs as signed numbers, which shows in reversed bounds.
		if !least.Valid || !greatest.Valid || c.kind == typed.Float || c.kind == typed.Double || bytes.Compare(lo, hi) > 0 {
			lo, hi = []byte{nullMark}, []byte{infinityMark}
		}
		if stats.Nulls != 0 {
			lo = []byte{nullMark}
		}
		lower, upper = lower+string(lo), upper+string(hi)
	}
	return lower, upper
}

// item returns a field of a row that may be older than the field.
func item(row typed.Value, i int) typed.Value {
	if i < len(row.Items) {
		return row.Items[i]
	}
	return typed.Value{}
}
