package typedjson

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"ottla/internal/schema/typed"
	"ottla/internal/schema/typed/typedtest"
	_ "ottla/test/rapidseed"
)

type fataler interface{ Fatalf(string, ...any) }

func newShape(flat bool) *Shape {
	return NewShape(nil, ShapeOptions{Flat: flat, Field: func(member string) string { return strings.ReplaceAll(member, ".", "__") }})
}

// infer adds a text to a shape, and reads it.
func infer(t fataler, s *Shape, text string) (_ typed.Type, v, rest typed.Value) {
	var r Reader
	tree, err := r.Parse([]byte(text))
	if err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	s.Add(tree)
	p := s.Plan()
	v, rest, err = r.ReadAll(p, tree, new(typed.Arena))
	if err != nil || !typedtest.Conforms(p.Type(), v) || rest.Valid && !json.Valid(rest.Bytes) {
		t.Fatalf("%s: %+v of %s with the rest %s: %v", text, v, p.Type(), rest.Bytes, err)
	}
	return p.Type(), v, rest
}

func TestShape(t *testing.T) {
	for _, test := range []struct {
		texts      []string
		flat       bool
		want, rest string // of the last text
	}{
		{texts: []string{`{"a":1,"b":1.0,"c":"x","d":true,"e":null}`}, want: `struct<a: long, b: double, c: string, d: boolean> = {a: 1, b: 1, c: "x", d: true}`},
		{texts: []string{`{"a":{"b":[{"c":1}]}}`, `{"a":{"b":[{"d":"x"}]}}`}, want: `struct<a: struct<b: list<struct<c: long, d: string>>>> = {a: {b: [{c: null, d: "x"}]}}`},
		{texts: []string{`{"a":[1,2.5]}`}, want: `struct<a: list<double>> = {a: [1, 2.5]}`},
		{texts: []string{`{"a":1}`, `{"a":2.5}`}, want: `struct<a: long> = {a: null}`, rest: `{"a":2.5}`},
		{texts: []string{`{"a":{"b":1,"c":1}}`, `{"a":{"b":"\u0001\"","c":2}}`}, want: `= {a: {b: null, c: 2}}`, rest: `{"a":{"b":"\u0001\""}}`},
		{texts: []string{`{"a":[1,"x"],"b":[],"c":{}}`}, want: `struct<a: list<long>> = {a: [1, null]}`, rest: `{"a":[1,"x"],"b":[],"c":{}}`},
		{texts: []string{`{"a":0.5}`, `{"a":9007199254740993}`}, want: `{a: null}`, rest: `{"a":9007199254740993}`},
		{texts: []string{`{"a":0.10000000000000001,"b":1e-400,"c":18446744073709551615,"d":1.2.3}`}, want: `struct<a: double> = {a: 0.1}`, rest: `{"b":1e-400,"c":18446744073709551615,"d":"1.2.3"}`},
		{texts: []string{`{"a.b":1}`, `{"a__b":2,"a.b":3}`}, want: `struct<a__b: long> = {a__b: 2}`, rest: `{"a.b":3}`},
		{texts: []string{`{"a":[],"b":{"c":1}}`}, flat: true, want: `struct<a: string, b: string> = {a: "[]", b: "{\"c\":1}"}`},
	} {
		s, got, rest := newShape(test.flat), "", typed.Value{}
		for _, text := range test.texts {
			typ, v, r := infer(t, s, text)
			got, rest = typ.String()+" = "+typ.Format(v), r
		}
		if !strings.HasSuffix(got, test.want) || string(rest.Bytes) != test.rest {
			t.Errorf("%s: got %s with the rest %s, want %s and %s", test.texts, got, rest.Bytes, test.want, test.rest)
		}
	}
}

func TestShapeIsBounded(t *testing.T) {
	s := newShape(false)
	for i := range 2 * MaxFields {
		_, _, rest := infer(t, s, fmt.Sprintf(`{"ids":{"%d":1},"f%[1]d":1}`, i))
		if rest.Valid != (i >= maxNestedFields) {
			t.Fatalf("object %d has the rest %q", i, rest.Bytes)
		}
	}
	if p := s.Plan(); p.countFields() != MaxFields || len(p.parts[0].parts) != maxNestedFields {
		t.Errorf("the shape has %d fields, and its first %d", p.countFields(), len(p.parts[0].parts))
	}
	deep := strings.Repeat(`{"a":`, 100) + "1" + strings.Repeat("}", 100)
	if _, _, rest := infer(t, newShape(false), deep); string(rest.Bytes) != deep {
		t.Errorf("the rest is %s", rest.Bytes)
	}
}

// restore returns the JSON value that a typed value and its rest stand for.
func restore(t typed.Type, v typed.Value, rest any) any {
	left, isObject := rest.(map[string]any)
	switch {
	case !v.Valid || rest != nil && !isObject:
		return rest
	case t.Kind == typed.Struct:
		object := map[string]any{}
		for name, member := range left {
			object[name] = member
		}
		for i, f := range t.Fields {
			if member := restore(f.Type, v.Items[i], left[f.Name]); member != nil {
				object[f.Name] = member
			}
		}
		return object
	case t.Kind == typed.List:
		items := []any{}
		for _, item := range v.Items {
			items = append(items, restore(t.Fields[0].Type, item, nil))
		}
		return items
	}
	return map[typed.Kind]any{typed.Bool: v.Int == 1, typed.Long: float64(v.Int), typed.Double: v.Float(), typed.String: string(v.Bytes)}[t.Kind]
}

func anyObject(depth int) *rapid.Generator[map[string]any] {
	return rapid.MapOfN(rapid.SampledFrom([]string{"a", "b", "c\n\""}), anyValue(depth), 0, 3)
}

func anyValue(depth int) *rapid.Generator[any] {
	integer := rapid.Map(rapid.Int32(), func(n int32) float64 { return float64(n) })
	kinds := []*rapid.Generator[any]{rapid.Bool().AsAny(), integer.AsAny(), rapid.Float64Range(0.25, 1e300).AsAny(), rapid.StringN(0, 2, -1).AsAny()}
	if depth > 0 {
		kinds = append(kinds, anyObject(depth-1).AsAny(), rapid.SliceOfN(anyValue(depth-1), 0, 3).AsAny())
	}
	return rapid.OneOf(kinds...)
}

func TestNoValueIsLost(t *testing.T) {
	objects := rapid.SliceOfN(anyObject(3), 1, 6)
	rapid.Check(t, func(t *rapid.T) {
		s := newShape(false)
		for _, object := range objects.Draw(t, "objects") {
			text, _ := json.Marshal(object)
			typ, v, rest := infer(t, s, string(text))
			var want, left any
			_, _ = json.Unmarshal(text, &want), json.Unmarshal(rest.Bytes, &left)
			if got := restore(typ, v, left); !reflect.DeepEqual(got, want) {
				t.Fatalf("%s became %s with the rest %s", text, typ.Format(v), rest.Bytes)
			}
		}
	})
}
