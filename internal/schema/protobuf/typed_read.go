package protobuf

import (
	"math"
	"strconv"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"ottla/internal/schema"
	"ottla/internal/schema/jsonout"
	"ottla/internal/schema/typed"
)

type typedDecoder struct {
	schema *Schema
	root   *messagePlan
}

func (d *typedDecoder) Type() typed.Type { return d.root.typ }

// Decode implements [typed.Decoder]. It allocates only for an error, and for values that it keeps
// as JSON. It skips undeclared fields, but refuses a declared one of the wrong wire type.
func (d *typedDecoder) Decode(payload []byte, a *typed.Arena) (typed.Value, error) {
	message, data := d.schema.index.find(payload, inText)
	if message == nil {
		return typed.Value{}, noMessage()
	}
	r := typedReader{schema: d.schema, quota: a.Quota()}
	var v typed.Value
	err := r.merge(d.root, data, &v)
	if err == nil {
		err = r.finish(d.root, &v)
	}
	if err != nil {
		return typed.Value{}, err
	}
	return v, nil
}

// A typedReader reads in two passes, because the parts of a message may come in any order and more
// than once. merge collects them, and finish adds defaults and converts what is then complete.
type typedReader struct {
	schema  *Schema
	quota   typed.Quota
	printed int // the fields of all values that were kept as JSON; see maxFields
}

func tooLarge() *schema.MismatchError { return mismatch("%v", typed.ErrTooLarge) }

// consumeField is like consumeValue for a value behind its tag.
func consumeField(data []byte) (protowire.Number, protowire.Type, occurrence, int) {
	number, wire, tagSize := protowire.ConsumeTag(data)
	if tagSize < 0 {
		return 0, 0, occurrence{}, -1
	}
	o, size := consumeValue(number, wire, data[tagSize:])
	if size < 0 {
		return 0, 0, occurrence{}, -1
	}
	return number, wire, o, tagSize + size
}

// merge adds an occurrence of a message to v.
func (r *typedReader) merge(p *messagePlan, data []byte, v *typed.Value) *schema.MismatchError {
	if p.asJSON {
		if len(v.Bytes) > 0 {
			data = append(append(r.quota.Bytes(len(v.Bytes) + len(data))[:0], v.Bytes...), data...)
		}
		*v = typed.BytesValue(data)
		return nil
	}
	if !v.Valid {
		*v = typed.ItemsValue(r.quota.Values(p.slots))
	}
	for len(data) > 0 {
		number, wire, o, size := consumeField(data)
		if size < 0 {
			return mismatch("a field is truncated or invalid")
		}
		data = data[size:]
		f := p.field(number)
		if f == nil {
			r.quota.Omitted = true
			continue
		}
		if f.oneof > 0 {
			if set := v.Items[f.oneof]; set.Valid && int(set.Int) != f.index {
				v.Items[set.Int] = typed.Value{}
			}
			v.Items[f.oneof] = typed.IntValue(int64(f.index))
		}
		if err := r.field(f, wire, o, &v.Items[f.index]); err != nil {
			return within(f.name, err)
		}
	}
	return nil
}

func (r *typedReader) field(f *fieldPlan, wire protowire.Type, o occurrence, v *typed.Value) *schema.MismatchError {
	switch {
	case wire == f.wire && !f.repeated:
		return r.value(f, o, v)
	case wire == f.wire:
		var ok bool
		if v.Items, ok = r.quota.Extend(v.Items, 1); !ok {
			return tooLarge()
		}
		return r.value(f, o, &v.Items[len(v.Items)-1])
	case wire == protowire.BytesType && f.repeated && f.message == nil:
		return r.packed(f, o.bytes, v)
	}
	return mismatch("its type is %s, but the value has the wire type %s", f.kind, wireNames[wire])
}

func (r *typedReader) packed(f *fieldPlan, data []byte, v *typed.Value) *schema.MismatchError {
	for len(data) > 0 {
		o, size := consumeValue(0, f.wire, data)
		if size < 0 {
			return mismatch("the number is truncated or too long")
		}
		if err := r.field(f, f.wire, o, v); err != nil {
			return err
		}
		data = data[size:]
	}
	return nil
}

func (r *typedReader) value(f *fieldPlan, o occurrence, v *typed.Value) *schema.MismatchError {
	switch {
	case r.quota.Exceeded():
		return tooLarge()
	case f.message != nil:
		return r.merge(f.message, o.bytes, v)
	case f.wire != protowire.BytesType:
		*v = f.fromNumber(o.number, r.quota.Arena)
	case f.kind == protoreflect.StringKind && !utf8.Valid(o.bytes):
		return mismatch("the string is not valid UTF-8")
	default:
		*v = typed.BytesValue(o.bytes)
	}
	return nil
}

func (f *fieldPlan) fromNumber(n uint64, a *typed.Arena) typed.Value {
	switch f.kind {
	case protoreflect.BoolKind:
		return typed.BoolValue(n != 0)
	case protoreflect.Int32Kind, protoreflect.Sfixed32Kind:
		return typed.IntValue(int64(int32(n)))
	case protoreflect.Uint32Kind:
		return typed.IntValue(int64(uint32(n)))
	case protoreflect.Sint32Kind:
		return typed.IntValue(protowire.DecodeZigZag(n & math.MaxUint32))
	case protoreflect.Sint64Kind:
		return typed.IntValue(protowire.DecodeZigZag(n))
	case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		return typed.Uint64Value(n, a)
	case protoreflect.FloatKind:
		return typed.FloatValue(float64(math.Float32frombits(uint32(n))))
	case protoreflect.EnumKind:
		if value := f.enum.ByNumber(protoreflect.EnumNumber(n)); value != nil {
			return typed.StringValue(string(value.Name()), a)
		}
		return typed.BytesValue(strconv.AppendInt(a.Bytes(len("-2147483648"))[:0], int64(int32(n)), 10))
	}
	return typed.IntValue(int64(n)) // also the bits of a double
}

// finish turns what merge has collected into a value of the plan's type.
func (r *typedReader) finish(p *messagePlan, v *typed.Value) *schema.MismatchError {
	if r.quota.Exceeded() {
		return tooLarge()
	}
	if p.asJSON {
		return r.json(p, v)
	}
	v.Items = v.Items[:len(p.fields)]
	for i, f := range p.fields {
		if err := r.finishField(f, &v.Items[i]); err != nil {
			return within(f.name, err)
		}
	}
	if p.convert != nil {
		var err error
		if *v, err = p.convert(*v, r.quota.Arena); err != nil {
			return mismatch("%v", err)
		}
	}
	return nil
}

func (r *typedReader) finishField(f *fieldPlan, v *typed.Value) *schema.MismatchError {
	if f.repeated {
		return r.finishRepeated(f, v)
	}
	if !v.Valid && f.implicit {
		if err := r.value(f, occurrence{}, v); err != nil {
			return err
		}
	}
	if !v.Valid || f.message == nil {
		return nil
	}
	return r.finish(f.message, v)
}

func (r *typedReader) finishRepeated(f *fieldPlan, v *typed.Value) *schema.MismatchError {
	if v.Valid = true; f.message == nil {
		return nil
	}
	for i := range v.Items {
		if err := r.finish(f.message, &v.Items[i]); err != nil {
			return err
		}
	}
	if f.isMap {
		items, ok := r.quota.Extend(nil, 2*len(v.Items))
		if !ok {
			return tooLarge()
		}
		for i, entry := range v.Items {
			copy(items[2*i:], entry.Items)
		}
		*v = typed.MapValue(items, r.quota.Arena)
	}
	return nil
}

func (r *typedReader) json(p *messagePlan, v *typed.Value) *schema.MismatchError {
	d := decoder{Printer: jsonout.New(), files: r.schema.all, tables: r.schema.tables, fields: r.printed}
	if d.message(p.descriptor, v.Bytes, 0); d.Err() != nil {
		return mismatch("%v", d.Err())
	}
	r.printed, v.Bytes = d.fields, r.quota.Copy(d.Text())
	r.quota.Omitted = r.quota.Omitted || d.omitted
	return nil
}
