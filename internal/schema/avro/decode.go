package avro

import (
	"encoding/binary"
	"fmt"
	"math"

	"ottla/internal/schema"
	"ottla/internal/schema/jsonout"
)

// Decode prints straight from the bytes, within the limits of package jsonout. A payload of a
// megabyte can stand for a billion fields, which would take all memory as maps.
func (s *parsed) Decode(payload []byte) ([]byte, string, error) {
	t := s.root
	if t.kind == kindBytes && t.logical == "" { // serializers write no length before them
		return append([]byte{}, payload...), t.label(), nil
	}
	r := decoder{jsonout.New(), payload}
	if t.kind == kindString {
		r.Raw(string(r.sized()))
	} else {
		r.read(t, 0)
	}
	if len(r.data) > 0 {
		r.Fail(jsonout.ErrMisfit)
	}
	return r.Text(), t.label(), r.Err()
}

// A decoder prints the value that its data begins with, and takes it off.
type decoder struct {
	*jsonout.Printer
	data []byte
}

// take returns the next n bytes, or nil if there are fewer.
func (r *decoder) take(n int64) []byte {
	if n < 0 || n > int64(len(r.data)) {
		r.Fail(jsonout.ErrMisfit)
		return nil
	}
	b := r.data[:n]
	r.data = r.data[n:]
	return b
}

func (r *decoder) long() int64 {
	v, n := binary.Varint(r.data)
	if n <= 0 {
		r.Fail(jsonout.ErrMisfit)
		return 0
	}
	r.data = r.data[n:]
	return v
}

// sized returns bytes that stand behind their length.
func (r *decoder) sized() []byte { return r.take(r.long()) }

func (r *decoder) read(t *node, depth int) {
	if !r.Room(depth) {
		return
	}
	switch t.kind {
	case kindNull:
		r.Raw("null")
	case kindBoolean:
		if b := r.take(1); b != nil {
			r.Print(b[0] != 0)
		}
	case kindInt, kindLong:
		r.number(t, r.long())
	case kindFloat:
		if b := r.take(4); b != nil {
			r.Float(float64(math.Float32frombits(binary.LittleEndian.Uint32(b))), true)
		}
	case kindDouble:
		if b := r.take(8); b != nil {
			r.Float(math.Float64frombits(binary.LittleEndian.Uint64(b)), false)
		}
	case kindString:
		r.Print(string(r.sized()))
	case kindBytes:
		r.logicalBytes(t, r.sized())
	case kindFixed:
		r.logicalBytes(t, r.take(int64(t.size)))
	case kindEnum:
		if i := r.long(); i >= 0 && i < int64(len(t.symbols)) {
			r.Print(t.symbols[i])
		} else {
			r.Fail(jsonout.ErrMisfit)
		}
	case kindUnion:
		if i := r.long(); i >= 0 && i < int64(len(t.branches)) {
			r.read(t.branches[i], depth+1)
		} else {
			r.Fail(jsonout.ErrMisfit)
		}
	case kindRecord:
		r.record(t, depth)
	case kindArray:
		r.Raw("[")
		r.blocks(func() { r.read(t.items, depth+1) })
		r.Raw("]")
	case kindMap:
		r.Raw("{")
		r.blocks(func() {
			r.Print(string(r.sized()))
			r.Raw(":")
			r.read(t.items, depth+1)
		})
		r.Raw("}")
	}
}

func (r *decoder) record(t *node, depth int) {
	r.Raw("{")
	first := true
	for _, f := range t.fields {
		if r.Err() != nil {
			return
		}
		r.Item(&first)
		r.Print(f.name)
		r.Raw(":")
		r.read(f.typ, depth+1)
	}
	r.Raw("}")
}

// blocks reads the items of an array or map. They come in blocks, each behind its number of items.
// If that is negative, the size of the block follows, for readers that skip it.
func (r *decoder) blocks(read func()) {
	first := true
	for n := r.long(); n != 0 && r.Err() == nil; n = r.long() {
		if n < 0 {
			n = -n
			r.long()
		}
		for ; n > 0 && r.Err() == nil; n-- {
			r.Item(&first)
			read()
		}
	}
}

// number prints a time as text only if that stands for the same number. A clock would wrap the TIME
// of MySQL, which ranges over ±838 hours, and the 24:00:00 of PostgreSQL.
func (r *decoder) number(t *node, n int64) {
	if l, ok := timeTypes[t.logical]; ok {
		text := l.format(n)
		if back, ok := l.parse(text); ok && back == n {
			r.Print(text)
			return
		}
	}
	r.Print(n)
}

func (r *decoder) logicalBytes(t *node, b []byte) {
	switch {
	case t.logical == "decimal":
		r.Decimal(b, t.scale)
	case t.logical == "uuid" && len(b) == 16:
		r.Print(schema.GUID(b).String())
	case t.logical == "duration" && len(b) == 12:
		part := func(i int) uint32 { return binary.LittleEndian.Uint32(b[i:]) }
		r.Print(fmt.Sprintf(durationFormat, part(0), part(4), part(8)/1000, part(8)%1000))
	default:
		r.Bytes(b)
	}
}
