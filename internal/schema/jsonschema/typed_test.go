package jsonschema

import (
	"encoding/json"
	"math/big"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	lib "github.com/santhosh-tekuri/jsonschema/v6"
	"pgregory.net/rapid"

	"ottla/internal/schema"
	"ottla/internal/schema/typed"
	"ottla/internal/schema/typed/typedtest"
	"ottla/internal/schema/typedjson"
)

func TestTypedShapes(t *testing.T) {
	const (
		integer, number, text = `{"type":"integer"}`, `{"type":"number"}`, `{"type":"string"}`

		amount = `{"type":"number","title":"org.apache.kafka.connect.data.Decimal","connect.type":"bytes","connect.parameters":{"scale":"2"}}`
		day    = `{"type":"string","format":"date"}`
	)
	for _, test := range []struct{ schema, payload, want string }{
		{integer, "9007199254740993", "long = 9007199254740993"},
		{integer, "1.0e2", "long = 100"},
		{integer, "1.5", "the JSON number does not fit the type long"},
		{`{"type":"integer","maximum":18446744073709551615}`, "18446744073709551615", "decimal(38, 0) = 18446744073709551615"},
		{number, `"-Infinity"`, "double = -Inf"},
		{number, "1.2.3", "the JSON number does not fit the type double"},
		{`{"enum":["a",null]}`, `"a"`, `string = "a"`},
		{`{"type":"string","format":"date-time"}`, `"2026-12-24T18:30:05+05:30"`, "timestamptz = 2026-12-24T13:00:05Z"},
		{oneOf(day, text), `"soon"`, `string = "soon"`},
		{oneOf(integer, text), `"\u0001"`, `string = "\"\\u0001\""`},
		{`{"type":"object"}`, `{"a": [1]}`, `string = "{\"a\":[1]}"`},
		{`{"type":"object","additionalProperties":` + integer + `}`, `{"a":1,"\u0061":2}`, `map<string, long> = {"a": 2}`},
		{`{"type":"array","items":[` + integer + `]}`, `[1,null]`, `list<string> = ["1", null]`},
		{open(`"z":` + integer + `,"a/b c~":` + day), `{"other":1,"a/b c~":"2024-02-29"}`, "struct<z: long, a/b c~: date> = {z: null, a/b c~: 2024-02-29}"},
		{open(`"d":{"$ref":"dir/day.json"}`), `{"d":"2024-02-29"}`, "struct<d: date>"},
		{open(`"next":` + oneOf(`{"type":"null"}`, `{"$ref":"#"}`)), `{"next":{"next":null}}`, `struct<next: string> = {next: "{\"next\":null}"}`},
		{oneOf(open(`"a":`+integer), open(`"a":`+number+`,"b":`+text)), `{"a":1}`, "struct<a: double, b: string> = {a: 1, b: null}"},
		{oneOf(open(`"a":{"$ref":"#"}`), open(`"b":{"$ref":"#"}`)), `{}`, "struct<a: string, b: string>"},
		{open(`"a":`+number, `"if":{"required":["b"]}`, `"then":`+open(`"a":`+integer+`,"b":`+text)), `{"a":0.5}`, "{a: 0.5, b: null}"},
		{open(`"a":{"type":"array","items":` + open(`"b":`+integer) + `}`), `{"a":[{},{"b":"1"}]}`, "field a[1].b: the JSON string does not fit the type long"},

		// As Confluent's converter for Kafka Connect writes them.
		{oneOf(`{"type":"null"}`, amount), "12345678901234567890.1", "decimal(38, 2) = 12345678901234567890.10"},
		{amount, `"z8c="`, "decimal(38, 2) = -123.45"},
		{`{"type":"integer","title":"io.debezium.time.Date","connect.type":"int32"}`, "1", "date = 1970-01-02"},
		{open(`"a":{"type":"string","connect.type":"bytes","connect.index":1},"b":{"type":"number","connect.type":"float32","connect.index":0}`),
			`{"a":"YQ==","b":0.5}`, "struct<b: float, a: binary> = {b: 0.5, a: 0x61}"},

		{text, "\"\xff\"", "not valid UTF-8"},
		{text, `"a" b`, "the text is not"},
		{`{}`, `[1.2.3]`, "not valid JSON"},
		{`{}`, strings.Repeat("[", 290) + strings.Repeat("t", 1e6), "the text is not"},
		{`{}`, strings.Repeat("[", 400) + strings.Repeat("]", 400), "nested more than 300 deep"},
		{`{}`, "[" + strings.Repeat("0,", 1e6) + "0]", "more than 16 MiB"},
		{`{"type":"array","items":` + open(numbered(500, `"p%[1]d":{}`)) + `}`, "[" + strings.Repeat("{},", 1e4) + "{}]", "more than 16 MiB"},
	} {
		s := mustParse(t, test.schema, schema.Import{Name: "dir/day.json", Text: day})
		if got := typedtest.Describe(s, test.payload); !strings.Contains(got, test.want) {
			t.Errorf("%.200s: got %.200s, want %s", test.schema, got, test.want)
		}
	}
}

// sameJSON reports whether a typed value is the one that encoding/json has decoded.
func sameJSON(p *typedjson.Plan, v typed.Value, want any) bool {
	if want == nil || !v.Valid {
		return want == nil && !v.Valid
	}
	if p.IsJSON() {
		got, err := lib.UnmarshalJSON(strings.NewReader(string(v.Bytes)))
		return err == nil && keyOf(got) == keyOf(want)
	}
	switch want := want.(type) {
	case json.Number:
		r, _ := new(big.Rat).SetString(string(want))
		f, _ := r.Float64()
		return p.Type().Kind == typed.Double && v.Float() == f || p.Type().Format(v) == r.RatString()
	case string:
		return string(v.Bytes) == want
	case []any:
		return slices.EqualFunc(v.Items, want, func(v typed.Value, w any) bool { return sameJSON(p.Part(0), v, w) })
	case map[string]any:
		same := p.Type().Kind == typed.Struct || len(v.Items) == 2*len(want)
		for i, item := range v.Items {
			if p.Type().Kind == typed.Struct {
				same = same && sameJSON(p.Part(i), item, want[p.Type().Fields[i].Name])
			} else if i%2 == 1 {
				same = same && sameJSON(p.Part(1), item, want[string(v.Items[i-1].Bytes)])
			}
		}
		return same
	}
	return want == (v.Int == 1)
}

func checkTyped(t *rapid.T, s *parsed, value any, excused func(error) bool) {
	payload, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	want, _ := lib.UnmarshalJSON(strings.NewReader(string(payload)))
	p, _ := s.Compile(nil)
	typ, got, err := typedtest.Decode(s, payload)
	if err != nil && !excused(err) || err == nil && !sameJSON(p.(*typedjson.Plan), got, want) {
		t.Fatalf("%s of %s: got %s of %s, %v", payload, s.text, typ.Format(got), typ, err)
	}
}

// What the library finds valid fits the columns. The exceptions are the two assumptions: a schema
// with properties means an object, and an alternative does not use the properties of another.
func TestTypedHoldsValidValues(t *testing.T) {
	alternatives := regexp.MustCompile(`"(anyOf|oneOf|then|else)".*"(properties|\$ref)"`)
	rapid.Check(t, func(t *rapid.T) {
		g := generator{rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), rapid.Uint64().Draw(t, "stream")))}
		v := newVersion(t, g.schema(3))
		for _, value := range g.valuesOf(t, v) {
			checkTyped(t, v.parsed, value, func(err error) bool {
				return strings.HasSuffix(err.Error(), "the type struct") || strings.HasPrefix(err.Error(), "field ") && alternatives.MatchString(v.text)
			})
		}
	})
}

func TestTypedScalarsAgreeWithLibrary(t *testing.T) {
	s := mustParse(t, open(`"n":{"type":"integer"},"f":{"type":"number"},"m":{"type":"object","additionalProperties":{"type":"string"}},"any":{}`))
	rapid.Check(t, func(t *rapid.T) {
		texts := rapid.MapOf(rapid.String(), rapid.String()).Draw(t, "texts")
		value := keywords{"n": rapid.Int64().Draw(t, "n"), "f": rapid.Float64().Draw(t, "f"), "m": texts, "any": texts}
		checkTyped(t, s, value, func(error) bool { return false })
	})
}
