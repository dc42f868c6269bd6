package change

import (
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/valyala/fastjson"

	"ottla/internal/schema/typed"
)

// maxDepth keeps a schema's levels within Parquet's.
const maxDepth = 32

var connectKinds = map[string]typed.Kind{
	"boolean": typed.Bool, "int8": typed.Int, "int16": typed.Int, "int32": typed.Int, "int64": typed.Long,
	"float": typed.Float, "double": typed.Double, "string": typed.String, "bytes": typed.Binary,
	"struct": typed.Struct, "array": typed.List, "map": typed.Map,
}

// A connectSchema decodes the JSON of one type of Kafka Connect. Source: JsonConverter.
type connectSchema struct {
	base    typed.Type
	typ     typed.Type                                           // base, or its logical type
	convert func(typed.Value, *typed.Arena) (typed.Value, error) // from base to typ, or nil
	decimal bool
	parts   []*connectSchema // one for each of base.Fields
	byName  map[string]int   // positions in parts

	declared declaration
}

// compileConnect leaves out the fields of a struct that are not in only, unless that is nil.
func compileConnect(schema *fastjson.Value, only []string, depth int) (*connectSchema, error) {
	s := &connectSchema{base: typed.Type{Kind: connectKinds[string(schema.GetStringBytes("type"))]}, byName: map[string]int{}}
	var names []string
	var parts []*fastjson.Value
	switch s.base.Kind {
	case 0:
		return nil, fmt.Errorf("the schema has the unknown type %.50q", schema.GetStringBytes("type"))
	case typed.List:
		names, parts = []string{"element"}, append(parts, schema.Get("items"))
	case typed.Map:
		names, parts = []string{"key", "value"}, append(parts, schema.Get("keys"), schema.Get("values"))
	case typed.Struct:
		for _, f := range schema.GetArray("fields") {
			if name := string(f.GetStringBytes("field")); only == nil || slices.Contains(only, name) {
				names, parts = append(names, name), append(parts, f)
			}
		}
	}
	if depth > maxDepth {
		return nil, fmt.Errorf("the schema is nested more than %d deep", maxDepth)
	}
	for i, name := range names {
		part, err := compileConnect(parts[i], nil, depth+1)
		if err != nil {
			return nil, err
		}
		s.parts, s.byName[name] = append(s.parts, part), i
		s.base.Fields = append(s.base.Fields, typed.Field{Name: name, Type: part.typ, Doc: string(parts[i].GetStringBytes("doc"))})
	}
	if s.base.Kind == typed.Map && s.parts[0].typ.Kind.Nested() {
		return nil, errors.New("the schema has a map whose keys are not primitive")
	}

	name, parameters := string(schema.GetStringBytes("name")), map[string]string{}
	schema.GetObject("parameters").Visit(func(key []byte, v *fastjson.Value) { parameters[string(key)] = string(v.GetStringBytes()) })
	s.typ, s.declared = s.base, declaration{name, schema.GetBool("optional") && isNull(schema.Get("default"))}
	if logical, ok := typed.Connect(name, parameters, s.base); ok {
		s.typ, s.convert, s.decimal = logical.Type, logical.Convert, name == typed.ConnectDecimal
	}
	return s, nil
}

// value does not replace null with the schema's default: the database has a NULL then.
func (s *connectSchema) value(j *fastjson.Value, q typed.Quota) (v typed.Value, err error) {
	var digits [64]byte
	switch {
	case isNull(j):
		return v, nil
	case s.decimal && j.Type() == fastjson.TypeNumber: // decimal.format=NUMERIC
		return typed.ParseDecimal(j.MarshalTo(digits[:0]), s.typ, q.Arena)
	case s.base.Kind == typed.Struct:
		v, err = s.structValue(j, q)
	case s.base.Kind == typed.Map && j.Type() == fastjson.TypeObject && s.parts[0].base.Kind == typed.String:
		v, err = s.objectValue(j, q)
	case s.base.Kind.Nested() && j.Type() == fastjson.TypeArray:
		v, err = s.arrayValue(j.GetArray(), q)
	default:
		var ok bool
		if v, ok = primitiveValue(s.base.Kind, j, q.Arena); !ok {
			err = fmt.Errorf("the JSON %s is not a valid %s", j.Type(), s.base.Kind)
		}
	}
	if err != nil {
		return v, err
	}
	return s.logical(v, q.Arena)
}

func (s *connectSchema) logical(v typed.Value, a *typed.Arena) (typed.Value, error) {
	if s.convert == nil {
		return v, nil
	}
	return s.convert(v, a)
}

func (s *connectSchema) structValue(j *fastjson.Value, q typed.Quota) (typed.Value, error) {
	items, ok := q.Extend(nil, len(s.parts))
	if !ok {
		return typed.Value{}, typed.ErrTooLarge
	}
	return typed.ItemsValue(items), eachMember(j, func(name []byte, member *fastjson.Value) (err error) {
		if i, ok := s.byName[string(name)]; ok {
			if items[i], err = s.parts[i].value(member, q); err != nil {
				return fmt.Errorf("field %.100q: %w", name, err)
			}
		}
		return nil
	})
}

// objectValue decodes a map whose keys are strings.
func (s *connectSchema) objectValue(j *fastjson.Value, q typed.Quota) (typed.Value, error) {
	items, ok := q.Extend(nil, 2*j.GetObject().Len())
	if !ok {
		return typed.Value{}, typed.ErrTooLarge
	}
	rest := items
	err := eachMember(j, func(name []byte, member *fastjson.Value) (err error) {
		if rest[0], err = s.parts[0].logical(typed.BytesValue(name), q.Arena); err == nil {
			rest[1], err = s.parts[1].value(member, q)
		}
		rest = rest[2:]
		return err
	})
	return typed.MapValue(items, q.Arena), err
}

// arrayValue decodes a list, or a map that is written as a list of pairs.
func (s *connectSchema) arrayValue(elements []*fastjson.Value, q typed.Quota) (_ typed.Value, err error) {
	n := len(s.parts)
	items, ok := q.Extend(nil, n*len(elements))
	if !ok {
		return typed.Value{}, typed.ErrTooLarge
	}
	for i := range items {
		j := elements[i/n]
		if s.base.Kind == typed.Map {
			pair := j.GetArray()
			if len(pair) != 2 || isNull(pair[0]) {
				return typed.Value{}, errors.New("an entry of a map is not a key and a value")
			}
			j = pair[i%n]
		}
		if items[i], err = s.parts[i%n].value(j, q); err != nil {
			return typed.Value{}, err
		}
	}
	if s.base.Kind == typed.Map {
		return typed.MapValue(items, q.Arena), nil
	}
	return typed.ItemsValue(items), nil
}

func primitiveValue(kind typed.Kind, j *fastjson.Value, a *typed.Arena) (typed.Value, bool) {
	switch j.Type() {
	case fastjson.TypeTrue, fastjson.TypeFalse:
		return typed.BoolValue(j.GetBool()), kind == typed.Bool
	case fastjson.TypeNumber:
		var digits [64]byte
		return parseNumber(kind, j.MarshalTo(digits[:0]))
	case fastjson.TypeString:
		switch text := j.GetStringBytes(); kind {
		case typed.String:
			return typed.BytesValue(text), true
		case typed.Binary:
			b, err := base64.StdEncoding.AppendDecode(a.Bytes(len(text))[:0], text)
			return typed.BytesValue(b), err == nil
		case typed.Float, typed.Double: // Jackson quotes NaN and Infinity.
			return parseNumber(kind, text)
		}
	}
	return typed.Value{}, false
}

// parseNumber rounds floats correctly, which fastjson does not.
func parseNumber(kind typed.Kind, text []byte) (typed.Value, bool) {
	bits := 64
	if kind == typed.Int || kind == typed.Float {
		bits = 32
	}
	if kind == typed.Float || kind == typed.Double {
		f, err := strconv.ParseFloat(string(text), bits)
		return typed.FloatValue(f), err == nil
	}
	n, err := strconv.ParseInt(string(text), 10, bits)
	return typed.IntValue(n), err == nil && (kind == typed.Int || kind == typed.Long)
}
