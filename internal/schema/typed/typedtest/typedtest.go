// Package typedtest has what the tests of typed decoders share.
package typedtest

import (
	"fmt"
	"unicode/utf8"

	"ottla/internal/schema/typed"
)

// Decode decodes a payload with a schema, which is a [typed.Compiler]. It
// panics if the decoder returns a value that is not of its type, or takes much
// more than its quota.
func Decode(schema any, payload []byte) (typed.Type, typed.Value, error) {
	d, err := schema.(typed.Compiler).Compile(payload)
	if err != nil {
		return typed.Type{}, typed.Value{}, err
	}
	var a typed.Arena
	v, err := d.Decode(payload, &a)
	if err == nil && !Conforms(d.Type(), v) {
		panic(fmt.Sprintf("%+v is not of the type %s", v, d.Type()))
	}
	if a.Size() > 2*typed.MaxValueBytes {
		panic(fmt.Sprintf("a payload of %d bytes took %d", len(payload), a.Size()))
	}
	return d.Type(), v, err
}

// Describe returns the result of [Decode] as "type = value", or its error.
func Describe(schema any, payload string) string {
	t, v, err := Decode(schema, []byte(payload))
	if err != nil {
		return err.Error()
	}
	return t.String() + " = " + t.Format(v)
}

// Conforms reports whether a value has the form that its type's kind documents.
func Conforms(t typed.Type, v typed.Value) bool {
	switch {
	case !v.Valid:
		return true
	case t.Kind == typed.Int || t.Kind == typed.Date:
		return v.Int == int64(int32(v.Int))
	case t.Kind == typed.Decimal:
		return len(v.Bytes) >= 1 && len(v.Bytes) <= 16
	case t.Kind == typed.String:
		return utf8.Valid(v.Bytes)
	case t.Kind == typed.Map && len(v.Items)%2 != 0, t.Kind != typed.Map && t.Kind != typed.List && len(v.Items) != len(t.Fields):
		return false
	}
	for i, item := range v.Items {
		if f := t.Fields[i%len(t.Fields)]; f.Required && !item.Valid || !Conforms(f.Type, item) {
			return false
		}
	}
	return true
}
