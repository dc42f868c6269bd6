package avro

import (
	"encoding/binary"
	"math"

	"ottla/internal/schema/jsonout"
	"ottla/internal/schema/typed"
)

// Decode implements [typed.Decoder]. It allocates only for an error, and for values that it keeps
// as JSON.
func (p *plan) Decode(payload []byte, a *typed.Arena) (typed.Value, error) {
	r := typedReader{validator{data: payload, records: maxDepth + recordsPerByte*int64(len(payload))}, a.Quota()}
	var v typed.Value
	var m *mismatch
	if t := p.node; t.kind == kindBytes && (t.logical == "" || t.source.Members()["connect.name"] != nil) {
		v = typed.BytesValue(payload) // serializers write no length before them
		m = r.convert(p, &v)
	} else if m = r.read(p, &v); m == nil && r.left() > 0 {
		m = mismatchf("the value ends after %d of %d bytes", r.pos, len(payload))
	}
	if m != nil {
		return typed.Value{}, m.err()
	}
	return v, nil
}

type typedReader struct {
	validator
	quota typed.Quota
}

func tooLarge() *mismatch { return mismatchf("%v", typed.ErrTooLarge) }

// read reads the next value into v, which is null.
func (r *typedReader) read(p *plan, v *typed.Value) (m *mismatch) {
	if p.asJSON {
		return r.json(p.node, v)
	}
	switch t := p.node; t.kind {
	case kindNull:
		return nil
	case kindUnion:
		return r.union(p, v)
	case kindInt, kindLong:
		var ok bool
		if v.Int, ok = r.long(); !ok || t.kind == kindInt && v.Int != int64(int32(v.Int)) {
			return malformed(t.kind.String())
		}
	case kindBytes, kindString:
		v.Bytes, m = r.sized(t.kind)
	case kindEnum:
		var i int64
		if i, m = r.index(t, len(t.symbols)); m == nil {
			*v = typed.StringValue(t.symbols[i], r.quota.Arena)
		}
	case kindRecord:
		m = r.record(p, v)
	case kindArray, kindMap:
		m = r.collection(p, v)
	default:
		m = r.fixedSize(t, v)
	}
	if v.Valid = true; m != nil || p.convert == nil {
		return m
	}
	return r.convert(p, v)
}

func (r *typedReader) convert(p *plan, v *typed.Value) *mismatch {
	if p.convert == nil {
		return nil
	}
	var err error
	if *v, err = p.convert(*v, r.quota.Arena); err != nil {
		return mismatchf("%v", err)
	}
	return nil
}

func (r *typedReader) fixedSize(t *node, v *typed.Value) *mismatch {
	start := r.pos
	if m := r.value(t, 0); m != nil {
		return m
	}
	switch b := r.data[start:r.pos]; t.kind {
	case kindBoolean:
		v.Int = int64(b[0])
	case kindFloat:
		*v = typed.FloatValue(float64(math.Float32frombits(binary.LittleEndian.Uint32(b))))
	case kindDouble:
		v.Int = int64(binary.LittleEndian.Uint64(b))
	default:
		v.Bytes = b
	}
	return nil
}

func (r *typedReader) record(p *plan, v *typed.Value) *mismatch {
	v.Items = r.quota.Values(len(p.parts))
	for i, part := range p.parts {
		if m := r.read(part, &v.Items[i]); m != nil {
			return m.in(fieldStep(p.node.fields[i].name))
		}
	}
	return nil
}

func (r *typedReader) union(p *plan, v *typed.Value) *mismatch {
	i, m := r.index(p.node, len(p.node.branches))
	if m != nil || int(i) == p.null {
		return m
	}
	if len(p.parts) == 1 {
		return r.read(p.parts[0], v)
	}
	if int(i) > p.null {
		i--
	}
	*v = typed.ItemsValue(r.quota.Values(len(p.parts)))
	return r.read(p.parts[i], &v.Items[i])
}

// collection reads the blocks of an array or map; see [validator.blocks]. It checks the quota for
// each item. The size of one item, without the collections in it, is bounded by its plan.
func (r *typedReader) collection(p *plan, v *typed.Value) *mismatch {
	width := len(p.parts) // the values of an item
	for {
		count, ok := r.long()
		if count < 0 {
			count = -count
			_, ok = r.long()
		}
		if !ok || count < 0 || count > math.MaxInt32/2 || count > r.left() && !p.node.items.empty {
			return malformed("count of items")
		}
		if count == 0 {
			break
		}
		first := len(v.Items)
		if v.Items, ok = r.quota.Extend(v.Items, int(count)*width); !ok {
			return tooLarge()
		}
		for i := first; i < len(v.Items); i++ {
			if m := r.read(p.parts[i%width], &v.Items[i]); m != nil {
				return m.in(itemStep(int64(i / width)))
			}
			if r.quota.Exceeded() {
				return tooLarge()
			}
		}
	}
	if p.node.kind == kindMap {
		*v = typed.MapValue(v.Items, r.quota.Arena)
	}
	return nil
}

func (r *typedReader) json(t *node, v *typed.Value) *mismatch {
	start := r.pos
	if m := r.value(t, 0); m != nil {
		return m
	}
	d := decoder{jsonout.New(), r.data[start:r.pos]}
	if d.read(t, 0); d.Err() != nil {
		return mismatchf("%v", d.Err())
	}
	if string(d.Text()) != "null" {
		*v = typed.BytesValue(r.quota.Copy(d.Text()))
	}
	if r.quota.Exceeded() {
		return tooLarge()
	}
	return nil
}
