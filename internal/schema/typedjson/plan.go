// Package typedjson reads JSON as typed values. A [Plan] says how. It comes from a JSON Schema,
// from a schema of Kafka Connect, or from the values themselves, by a [Shape]. A [Reader] follows
// it, and can keep all that does not fit.
package typedjson

import (
	"sync"

	"ottla/internal/schema/typed"
)

// A Plan says how a JSON value becomes a typed one. Plans form a tree, and are immutable.
type Plan struct {
	base    typed.Kind // what is read from the text; 0 if no value fits
	typ     typed.Type // that, after convert
	convert func(typed.Value, *typed.Arena) (typed.Value, error)
	parts   []*Plan        // of the members, the items, or the keys and values of a map
	index   map[string]int // of each member in parts

	asJSON    bool // any value is read as its JSON
	orJSON    bool // a String also takes objects and arrays, as their JSON
	decimal   bool // a number is read as a decimal of typ
	exact     bool // a Double takes no number whose digits it would change
	inferring int  // the generation of the Shape that has inferred it, or 0
}

// Scalar returns the plan of a type that is not nested. Binary is read from base64.
func Scalar(t typed.Type) *Plan { return &Plan{base: t.Kind, typ: t, decimal: t.Kind == typed.Decimal} }

// JSON returns the plan that keeps any value as its JSON, in a String.
func JSON() *Plan { return &Plan{typ: typed.Type{Kind: typed.String}, asJSON: true} }

// Struct returns the plan of objects. It takes over fields, and sets their types from parts.
func Struct(fields []typed.Field, parts []*Plan) *Plan {
	p := &Plan{base: typed.Struct, typ: typed.Type{Kind: typed.Struct, Fields: fields}, parts: parts, index: map[string]int{}}
	for i := range fields {
		fields[i].Type, p.index[fields[i].Name] = parts[i].typ, i
	}
	return p
}

// List returns the plan of arrays.
func List(item *Plan) *Plan {
	return &Plan{base: typed.List, typ: typed.ListOf(item.typ), parts: []*Plan{item}}
}

// Map returns the plan of maps whose keys are not nested. They are objects if the keys are read
// from strings, and otherwise arrays of pairs, as Kafka Connect writes them.
func Map(key, value *Plan) *Plan {
	return &Plan{base: typed.Map, typ: typed.MapOf(key.typ, value.typ), parts: []*Plan{key, value}}
}

// As returns the plan of a logical type whose base is that of p. With decimal, a number is read as
// a value of the logical type.
func (p *Plan) As(l typed.Logical, decimal bool) *Plan {
	logical := *p
	logical.typ, logical.convert, logical.decimal = l.Type, l.Convert, decimal
	return &logical
}

// textFormats has the JSON Schema formats from which [Of] reads times.
var textFormats = map[typed.Kind]string{typed.Date: "date", typed.TimestampTZ: "date-time", typed.Timestamp: "date-time-local"}

// Of returns the plan for a type whose form in JSON is not declared. Times are read from RFC 3339.
// No value fits a type without an obvious form, such as Binary.
func Of(t typed.Type) *Plan {
	switch t.Kind {
	case typed.Struct:
		fields, parts := make([]typed.Field, len(t.Fields)), make([]*Plan, len(t.Fields))
		for i, f := range t.Fields {
			fields[i], parts[i] = typed.Field{Name: f.Name, Doc: f.Doc}, Of(f.Type)
		}
		return Struct(fields, parts)
	case typed.List:
		return List(Of(t.Fields[0].Type))
	case typed.Map:
		return Map(Of(t.Fields[0].Type), Of(t.Fields[1].Type))
	case typed.Date, typed.Timestamp, typed.TimestampTZ:
		l, _ := typed.Temporal(textFormats[t.Kind], typed.String)
		return Scalar(typed.Type{Kind: typed.String}).As(l, false)
	case typed.Binary, typed.UUID, typed.Time:
		return &Plan{typ: t}
	}
	p := Scalar(t)
	p.exact = true
	return p
}

// Type implements [typed.Decoder].
func (p *Plan) Type() typed.Type { return p.typ }

// Part returns the plan of the type's field i.
func (p *Plan) Part(i int) *Plan { return p.parts[i] }

// IsJSON reports whether the plan is from [JSON].
func (p *Plan) IsJSON() bool { return p.asJSON }

var readers = sync.Pool{New: func() any { return new(Reader) }}

// Decode implements [typed.Decoder], by [Reader.Read].
func (p *Plan) Decode(payload []byte, a *typed.Arena) (typed.Value, error) {
	r := readers.Get().(*Reader)
	defer readers.Put(r)
	tree, err := r.Parse(payload)
	if err != nil {
		return typed.Value{}, err
	}
	return r.Read(p, tree, a)
}
