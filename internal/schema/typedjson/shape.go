package typedjson

import (
	"bytes"
	"maps"
	"slices"

	"github.com/valyala/fastjson"

	"ottla/internal/schema/typed"
)

// The limits of a [Shape].
const (
	// MaxFields bounds all fields, nested ones included.
	MaxFields = 500
	// maxNestedFields keeps an object whose names are data, such as ids, from taking all fields.
	maxNestedFields = 100
	maxDepth        = 16
)

// ShapeOptions configure a [Shape].
type ShapeOptions struct {
	// Flat makes a String of each nested object and array, with its JSON.
	Flat bool
	// Field returns the name of a member's field, or "" if it gets none. Members may share one.
	Field func(member string) string
}

// A Shape infers the plan of JSON objects from their values. A member gets a field with the first
// value that shows a type: true or false, an integer of 64 bits, another number that a Double
// holds, a string, or an object or array that has such a value. The type then stays. It is for one
// goroutine.
type Shape struct {
	o          ShapeOptions
	plan       *Plan
	fields     int
	aliases    int // members whose fields have other names
	generation int // rises with each call of Plan
}

// NewShape returns a Shape that begins with the fields of a Struct.
func NewShape(fields []typed.Field, o ShapeOptions) *Shape {
	s := &Shape{o: o, plan: Of(typed.Type{Kind: typed.Struct, Fields: fields}), generation: 1}
	for _, p := range s.plan.parts {
		p.orJSON = o.Flat && p.typ.Kind == typed.String
	}
	s.fields = s.plan.countFields()
	return s
}

func (p *Plan) countFields() int {
	n := len(p.parts)
	for _, part := range p.parts {
		n += part.countFields()
	}
	return n
}

// Plan returns the plan of all objects so far. It returns the same pointer until that changes.
func (s *Shape) Plan() *Plan {
	s.generation++
	return s.plan
}

// Add adds the fields of a value, if that is an object. A Long that [Shape.Plan] has not yet
// returned becomes a Double if the value has a fraction there. So it pays to add many objects
// first.
func (s *Shape) Add(j *fastjson.Value) { s.plan = s.grow(s.plan, j, 0) }

// grow returns a plan that also fits the new parts of j. That is p if there are none. Both are nil
// while no value has shown a type.
func (s *Shape) grow(p *Plan, j *fastjson.Value, depth int) *Plan {
	switch t := j.Type(); {
	case p == nil:
		return s.begin(j, depth)
	case t == fastjson.TypeObject && p.base == typed.Struct:
		return s.growStruct(p, j.GetObject(), depth)
	case t == fastjson.TypeArray && p.base == typed.List:
		if item := s.growItems(p.parts[0], j, depth); item != p.parts[0] {
			return List(item)
		}
	case t == fastjson.TypeNumber && p.base == typed.Long && p.inferring == s.generation:
		if wider := s.number(j); wider != nil && wider.base == typed.Double {
			return wider
		}
	}
	return p
}

// begin returns the plan of a new field, or nil.
func (s *Shape) begin(j *fastjson.Value, depth int) (p *Plan) {
	if s.fields >= MaxFields || depth > maxDepth {
		return nil
	}
	s.fields++
	switch t := j.Type(); {
	case t == fastjson.TypeNull:
	case t == fastjson.TypeTrue || t == fastjson.TypeFalse:
		p = Of(typed.Type{Kind: typed.Bool})
	case t == fastjson.TypeNumber:
		p = s.number(j)
	case t == fastjson.TypeString || s.o.Flat:
		p = Of(typed.Type{Kind: typed.String})
		p.orJSON = s.o.Flat
	case t == fastjson.TypeObject:
		if object := s.growStruct(Struct(nil, nil), j.GetObject(), depth); len(object.parts) > 0 {
			p = object
		}
	default:
		if item := s.growItems(nil, j, depth); item != nil {
			p = List(item)
		}
	}
	if p == nil {
		s.fields--
	}
	return p
}

// number returns nil for a number that neither a Long nor a Double holds.
func (s *Shape) number(j *fastjson.Value) *Plan {
	text, kind := j.MarshalTo(nil), typed.Double
	if len(bytes.Trim(text, "-0123456789")) == 0 {
		kind = typed.Long
	}
	p := Of(typed.Type{Kind: kind})
	if _, err := p.fromNumber(text); err != nil {
		return nil
	}
	p.inferring = s.generation
	return p
}

func (s *Shape) growItems(item *Plan, array *fastjson.Value, depth int) *Plan {
	for _, j := range array.GetArray() {
		item = s.grow(item, j, depth+1)
	}
	return item
}

func (s *Shape) growStruct(p *Plan, o *fastjson.Object, depth int) *Plan {
	grown := p
	set := func(member, name string, i int, part *Plan) {
		if grown == p {
			grown = Struct(slices.Clone(p.typ.Fields), slices.Clone(p.parts))
			maps.Copy(grown.index, p.index)
		}
		if i == len(grown.parts) {
			grown.parts, grown.typ.Fields = append(grown.parts, nil), append(grown.typ.Fields, typed.Field{Name: name})
		}
		grown.parts[i], grown.typ.Fields[i].Type, grown.index[name], grown.index[member] = part, part.typ, i, i
	}
	o.Visit(func(member []byte, j *fastjson.Value) {
		if i, ok := grown.index[string(member)]; ok {
			if part := s.grow(grown.parts[i], j, depth+1); part != grown.parts[i] {
				set(string(member), grown.typ.Fields[i].Name, i, part)
			}
			return
		}
		name := s.o.Field(string(member))
		switch i, shared := grown.index[name]; {
		case name == "":
		case shared && s.aliases < MaxFields:
			s.aliases++
			set(string(member), name, i, s.grow(grown.parts[i], j, depth+1))
		case !shared && (depth == 0 || len(grown.parts) < maxNestedFields):
			if part := s.begin(j, depth+1); part != nil {
				set(string(member), name, len(grown.parts), part)
			}
		}
	})
	return grown
}
