package jsonschema

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"ottla/internal/schema"
)

const (
	draft4    = `"$schema":"http://json-schema.org/draft-04/schema#",`
	draft2019 = `"$schema":"https://json-schema.org/draft/2019-09/schema",`
	draft2020 = `"$schema":"https://json-schema.org/draft/2020-12/schema",`
)

func mustParse(t interface{ Fatalf(string, ...any) }, text string, imports ...schema.Import) *parsed {
	s, err := Parse(schema.Source{Type: schema.JSON, Text: text, Imports: imports})
	if err != nil {
		t.Fatalf("%s: %v", clip(text), err)
	}
	return s.(*parsed)
}

// checkValues checks that s accepts one payload and refuses another.
func checkValues(t *testing.T, s *parsed, good, bad string) {
	t.Helper()
	if err := s.Validate([]byte(good)); err != nil {
		t.Errorf("%s refuses %s: %v", s.text, good, err)
	}
	if s.Validate([]byte(bad)) == nil {
		t.Errorf("%s accepts %s", s.text, bad)
	}
}

// numbered joins n copies of a text, in which %[1]d counts from 0 and %[2]d from 1.
func numbered(n int, format string) string {
	parts := make([]string, n)
	for i := range parts {
		parts[i] = fmt.Sprintf(format, i, i+1)
	}
	return strings.Join(parts, ",")
}

// diamonds returns a schema with 2^40 paths to its last definition.
func diamonds(keyword, last string) string {
	step := `"d%[1]d":{"` + keyword + `":[{"$ref":"#/definitions/d%[2]d"},{"$ref":"#/definitions/d%[2]d"}]}`
	return `{"$ref":"#/definitions/d0","definitions":{` + numbered(40, step) + `,"d40":` + last + `}}`
}

func TestParseAccepts(t *testing.T) {
	for _, c := range []struct{ name, text, good, bad string }{
		{"Kafka Connect", `{"type":"object","title":"db.Value","connect.version":1,"properties":{
			"id":{"type":"integer","connect.index":0,"connect.type":"int64"},
			"price":{"oneOf":[{"type":"null"},{"type":"number","connect.type":"bytes","connect.parameters":{"scale":"2"}}]}}}`,
			`{"id":1,"price":null}`, `{"price":"1"}`},
		{"Java", `{"$schema":"http://json-schema.org/draft-07/schema#","title":"User","type":"object","additionalProperties":false,
			"properties":{"home":{"oneOf":[{"type":"null","title":"Not included"},{"$ref":"#/definitions/Map(String,Place)"}]}},
			"definitions":{"Map(String,Place)":{"type":"object","javaType":"a.Place"}}}`, `{"home":{}}`, `{"home":1}`},
		{"Pydantic", `{"$defs":{"Tag":{"enum":["a"],"type":"string"}},"properties":{"tag":{"anyOf":[{"$ref":"#/$defs/Tag"},{"type":"null"}],"default":null},
			"at":{"type":"string","format":"date-time"}}}`, `{"tag":"a","at":"2026-01-01T00:00:00"}`, `{"tag":"b"}`},
		{"pointers as ids", `{` + draft2020 + `"$id":"http://example.com/a.json","properties":{"a":{"$id":"#/properties/a","type":"null"}}}`, `{"a":null}`, `{"a":1}`},
		{"repeated ids", `{"properties":{"a":{"$id":"x","type":"null"},"b":{"$id":"x","type":"null"}}}`, `{"b":null}`, `{"b":1}`},
		{"sloppy annotations", `{` + draft4 + `"description":null,"examples":"x","required":[],"enum":[1,1.0]}`, `1`, `2`},
		{"keywords as names", `{"properties":{"title":{"type":"null"},"examples":{"type":"null"},"$ref":{"type":"null"}}}`, `{"$ref":null}`, `{"examples":1}`},
		{"$defs for definitions", `{"items":{"$ref":"#/$defs/a"},"definitions":{"a":{"type":"null"}}}`, `[null]`, `[1]`},
		{"unknown $schema", `{"$schema":"https://example.com/meta","const":1}`, `1`, `2`},
		{"metaschema", `{"$ref":"https://json-schema.org/draft-07/schema#"}`, `{"type":"null"}`, `{"type":1}`},
		{"metaschema 2020", `{"$ref":"https://json-schema.org/draft/2020-12/schema"}`, `{"type":"null"}`, `{"type":1}`},
		{"beside $ref in draft 7", `{"$ref":"#/definitions/a","const":1,"definitions":{"a":{"type":"integer"}}}`, `2`, `""`},
		{"beside $ref in 2019", `{` + draft2019 + `"$ref":"#/$defs/a","const":1,"$defs":{"a":{"type":"integer"}}}`, `1`, `2`},
		{"dependencies in draft 4", `{` + draft4 + `"dependencies":{"a":["b"]}}`, `{"a":1,"b":1}`, `{"a":1}`},
		{"$recursiveRef", `{` + draft2019 + `"$recursiveAnchor":true,"type":"array","items":{"$recursiveRef":"#"}}`, `[[]]`, `[[1]]`},
		{"$dynamicRef", `{` + draft2020 + `"$ref":"list","$defs":{"own":{"$dynamicAnchor":"item","type":"null"},
			"list":{"$id":"list","items":{"$dynamicRef":"#item"},"$defs":{"any":{"$dynamicAnchor":"item"}}}}}`, `[null]`, `[1]`},
		{"unevaluatedProperties", `{` + draft2020 + `"allOf":[{"properties":{"a":true}}],"unevaluatedProperties":false}`, `{"a":1}`, `{"b":1}`},
		{"huge count", `{"maxLength":1e30,"minLength":1}`, `"ab"`, `""`},
		{"formats as alternatives", `{"type":"string","oneOf":[{"format":"ipv4"},{"format":"ipv6"}]}`, `"::1"`, `1`},
		{"formats within alternatives", `{"oneOf":[{"properties":{"a":{"format":"ipv4"}}},{"properties":{"a":{"format":"ipv6"}}}]}`, `{"a":"::1"}`, `{}`},
		{"format under not", `{"type":"string","not":{"format":"email"}}`, `"ada"`, `"ada@example.com"`},
		{"format beside a reference under not", `{"not":{"allOf":[{"type":"string"}],"format":"email"}}`, `"ada"`, `"ada@example.com"`},
		{"format in if", `{"if":{"format":"date"},"then":{"pattern":"^2"}}`, `"never"`, `"1999-01-01"`},

		{"Unicode escape", `{"pattern":"^[\\u00e0-\\u00ff]\\\\u0041$"}`, `"é\\u0041"`, `"e\\u0041"`},
		{"lookahead", `{"type":"string","pattern":"^(?!a)"}`, `"a"`, `1`},
		{"backreference under not", `{"type":"string","not":{"pattern":"(a)\\1"}}`, `"b"`, `1`},
		{"lookbehind in oneOf", `{"oneOf":[{"type":"string","pattern":"(?<=a)b"},{"type":"string","maxLength":1}]}`, `"c"`, `1`},
		{"possessive in if", `{"type":"string","if":{"pattern":"a++"},"then":false}`, `"b"`, `1`},
		{"lookahead in names", `{"required":["a"],"patternProperties":{"^(?!a)":false},"additionalProperties":false}`, `{"a":1}`, `{}`},
		{"lookahead beside unevaluated", `{` + draft2020 + `"properties":{"a":{"pattern":"(?=a)"}},"unevaluatedProperties":false}`, `{"a":"a"}`, `{"b":1}`},
		{"lookahead in evaluated names", `{` + draft2020 + `"type":"object","allOf":[{"patternProperties":{"^(?!b)":true}}],"unevaluatedProperties":false}`, `{"a":1}`, `1`},
		{"lookahead in an if that evaluates", `{` + draft2020 + `"if":{"properties":{"a":{"pattern":"(?=a)"}}},"then":true,"unevaluatedProperties":false}`, `{"a":"a"}`, `{"b":1}`},
	} {
		t.Run(c.name, func(t *testing.T) { checkValues(t, mustParse(t, c.text), c.good, c.bad) })
	}
}

func TestDrafts(t *testing.T) {
	for path, keyword := range map[string]string{
		"schema":               `"maximum":2,"exclusiveMaximum":true`,
		"draft-04/schema":      `"maximum":2,"exclusiveMaximum":true`,
		"draft-06/schema":      `"const":1,"if":true,"then":false`,
		"draft-07/schema":      `"if":{"const":2},"then":false`,
		"draft/2019-09/schema": `"$ref":"#/$defs/a","$defs":{"a":true},"const":1`,
		"draft/2020-12/schema": `"$dynamicRef":"#/$defs/a","$defs":{"a":{"const":1}}`,
	} {
		for _, format := range []string{"http://%s", "https://%s", "http://%s#", "https://%s#"} {
			uri := fmt.Sprintf(format, "json-schema.org/"+path)
			checkValues(t, mustParse(t, `{"$schema":"`+uri+`",`+keyword+`}`), `1`, `2`)
		}
	}
}

func TestParseRefuses(t *testing.T) {
	for _, c := range []struct {
		text, want string
		tooLarge   bool
	}{
		{"", "not valid JSON", false},
		{"{\n \"a\" 1}", "line 2, column 6", false},
		{`{} {}`, "not valid JSON", false},
		{`"string"`, "must be an object", false},
		{`{"properties":{"a":{"type":"int"}}}`, `/properties/a/type: it must be one of ["array",`, false},
		{`{"multipleOf":0}`, "/multipleOf: it must be greater than 0", false},
		{`{"pattern":"[a"}`, "missing closing ]", false},
		{`{"$ref":"#/definitions/a"}`, `"#/definitions/a" not found`, false},
		{`{"$ref":"other.json"}`, `refers to "other.json", which is not among its references`, false},
		{`{"anyOf":[{"$ref":"#"}]}`, "refers to itself", false},
		{strings.Repeat("[", 1<<20), "nested more than 256 deep", true},
		{strings.Repeat(`{"not":`, 256) + "{}" + strings.Repeat("}", 256), "nested more than 256 deep", true},
		{`{"maximum":1e999999999}`, "more than 1000 digits", true},
		{`{"anyOf":[` + strings.Repeat("true,", maxSubschemas) + `true]}`, "10,000 objects", true},
		{`{"anyOf":[` + numbered(maxLinks+1, `{"$ref":"#/%d/%d"}`) + `]}`, "1,000 different", true},
		{`{"` + strings.Repeat("a", 1<<14) + `":[` + strings.Repeat("true,", 1<<10) + `true]}`, "paths", true},
		{`{"enum":[` + numbered(maxSubschemas, "[%[1]d]") + `]}`, "nested arrays", true},
		{strings.Repeat(`{"not":`, 250) + `{"enum":[` + numbered(8_000, "%[1]d") + `]}` + strings.Repeat("}", 250), "nested deeply", true},
		{`{"pattern":"(?i)` + strings.Repeat(`[B-\\uFFFF]`, 101) + `"}`, "patterns", true},
		{`{"pattern":"` + strings.Repeat(`\\pL`, 6_000) + `(?=a)"}`, "patterns", true},
		{`{"pattern":"` + strings.Repeat("a{1000}", 600) + `"}`, "patterns", true},
		{`{"$ref":"#/definitions/d0","definitions":{` + numbered(maxChain, `"d%d":{"$ref":"#/definitions/d%d"}`) + `,"d256":{}}}`, "apply to one value", true},
	} {
		_, err := Parse(schema.Source{Text: c.text})
		if err == nil || !strings.Contains(err.Error(), c.want) || errors.Is(err, schema.ErrTooLarge) != c.tooLarge {
			t.Errorf("%s: got %v, want %q", clip(c.text), err, c.want)
		}
	}
	mustParse(t, strings.Repeat(`{"items":`, schema.MaxNesting-1)+`{"title":"[[[{"}`+strings.Repeat("}", schema.MaxNesting-1))
}

func TestReferences(t *testing.T) {
	const null, id = `{"type":"null"}`, `"$id":"https://example.com/s/root.json",`
	for _, c := range []struct {
		root, ref string
		imports   []string // names and texts
	}{
		{"", "a.json", []string{"a.json", null}},
		{"", "./a.json", []string{"a.json", null}},
		{"", "com.acme.A B", []string{"com.acme.A B", null}},
		{"", "https://example.com/a", []string{"https://example.com/a", null}},
		{"", "urn:acme:a", []string{"urn:acme:a", null}},
		{"", "a.json#/$defs/x", []string{"a.json", `{"definitions":{"x":` + null + `}}`}},
		{"", "https://example.com/a", []string{"a", `{"$id":"https://example.com/a","type":"null"}`}},
		{id, "a.json", []string{"a.json", `{"$id":"https://example.org/b","allOf":[{"$ref":"#/definitions/x"}],"definitions":{"x":` + null + `}}`}},
		{id, "a.json", []string{"https://example.com/s/a.json", null}},
		{id, "https://example.com/s/a.json", []string{"a.json", null}},
		{`"$id":"urn:acme:root",`, "a.json", []string{"a.json", null}},
		{"", "d/a.json", []string{"d/b.json", null, "d/a.json", `{"$ref":"b.json"}`}},
		{"", "d/a.json", []string{"b.json", null, "d/a.json", `{"$ref":"b.json"}`}},
	} {
		var imports []schema.Import
		for i := 0; i < len(c.imports); i += 2 {
			imports = append(imports, schema.Import{Name: c.imports[i], Text: c.imports[i+1]})
		}
		checkValues(t, mustParse(t, `{`+c.root+`"items":{"$ref":"`+c.ref+`"}}`, imports...), `[null]`, `[1]`)
	}
	_, err := Parse(schema.Source{Text: `{"$ref":"a"}`, Imports: []schema.Import{{Name: "a", Text: `{`}}})
	if err == nil || !strings.HasPrefix(err.Error(), "reference a: ") {
		t.Errorf("an invalid import: %v", err)
	}
}

func TestNothingIsFetched(t *testing.T) {
	const refusing = `{"$schema":"http://json-schema.org/draft-04/schema#","not":{}}`
	var requests atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		requests.Add(1)
		_, _ = w.Write([]byte(refusing))
	}))
	defer server.Close()
	dir := t.TempDir()
	t.Chdir(dir)
	file := filepath.ToSlash(filepath.Join(dir, "a.json"))
	if err := os.WriteFile(file, []byte(refusing), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, uri := range []string{server.URL + "/a.json", "file://" + file, file, "a.json"} {
		for _, format := range []string{
			`{"$ref":%q}`, `{"$id":%q,"not":{"$ref":"a.json?other"}}`, `{` + draft2020 + `"$dynamicRef":%q}`,
			`{"$ref":"#/default","default":{"$schema":%q}}`,
		} {
			text := fmt.Sprintf(format, uri)
			if _, err := Parse(schema.Source{Text: text}); err == nil || !strings.Contains(err.Error(), "not among its references") {
				t.Errorf("%s: %v", text, err)
			}
		}
		// Draft 4, which the file names, has no const.
		checkValues(t, mustParse(t, fmt.Sprintf(`{"$schema":%q,"const":1}`, uri)), `1`, `2`)
	}
	if n := requests.Load(); n > 0 {
		t.Errorf("the server saw %d requests", n)
	}
}

func TestText(t *testing.T) {
	s := mustParse(t, `{ "title": "x", "enum": [1.50, 1e3, -0, 0.0000001, 12.5e-3, 0.00, 15e-1],
		"default": {"b": "<\u00e9\/\u001f\n\"", "a": [true, null]}, "title": "T" }`)
	const enum = `"enum":[1.50,1E+3,0,1E-7,0.0125,0.00,1.5]`
	for normalize, want := range map[bool]string{
		false: `{"title":"T",` + enum + `,"default":{"b":"<é/\u001F\n\"","a":[true,null]}}`,
		true:  `{"default":{"a":[true,null],"b":"<é/\u001F\n\""},` + enum + `,"title":"T"}`,
	} {
		if got := s.Text(normalize); got != want || mustParse(t, got).Text(normalize) != want {
			t.Errorf("Text(%v) is\n%s, want\n%s", normalize, got, want)
		}
	}
}

const order = `{"title":"Order","type":"object","required":["id"],"additionalProperties":false,"properties":{
	"id":{"type":"integer","minimum":1},
	"state":{"enum":["new","paid"]},
	"note":{"oneOf":[{"type":"null"},{"type":"string","maxLength":30}]},
	"tags":{"uniqueItems":true,"propertyNames":{"pattern":"^[a-z]+$"}},
	"payment":{"oneOf":[
		{"properties":{"kind":{"const":"card"},"number":{"type":"string"}}},
		{"properties":{"kind":{"const":"cash"}}}]},
	"items":{"type":"array","items":{"$ref":"#/definitions/item"}}},
	"definitions":{"item":{"type":"object","required":["sku"],"properties":{
		"sku":{"type":"string","pattern":"^[A-Z]-\\d+$"},"price":{"type":"number","multipleOf":0.01}}}}}`

const validOrder = `{"id":7,"state":"paid","note":"leave at the door","payment":{"kind":"card","number":"4111"},
	"items":[{"sku":"A-1","price":19.99},{"sku":"B-22","price":0.07},{"sku":"C-333","price":120}]}`

func TestValidate(t *testing.T) {
	s := mustParse(t, order)
	var wg sync.WaitGroup
	for payload, want := range map[string]string{
		validOrder:                       "",
		`{"id":1.0}`:                     "",
		`[]`:                             "expected object, got array",
		`{}`:                             "field id: it is required but missing",
		`{"id":0}`:                       "field id: it must be at least 1",
		`{"id":1,"a\nb":1}`:              `field ["a\nb"]: the schema does not allow it`,
		`{"id":1,"state":"x"}`:           `field state: it must be one of ["new","paid"]`,
		`{"id":1,"note":1}`:              "field note: expected null or string, got number",
		`{"id":1,"tags":[10,2,1e1]}`:     "field tags: items 0 and 2 are equal, and must be unique",
		`{"id":1,"tags":{"A":1}}`:        `field tags: propertyNames does not allow the name "A"`,
		`{"id":1,"payment":{}}`:          "field payment: it matches more than one alternative of oneOf",
		`{"id":1,"payment":{"kind":1}}`:  "field payment: it matches none of the 2 alternatives",
		`{"id":1,"items":[{"sku":"1"}]}`: `field items[0].sku: it does not match the pattern ^[A-Z]-\d+$`,
		``:                               "the value is not valid JSON: line 1, column 1: unexpected end of JSON input",
		`{"id":1} 2`:                     "the value is not valid JSON: line 1, column 10: invalid character '2' after top-level value",
		"\"\xff\"":                       "the value is not valid UTF-8",
		`{"id":1e999999999}`:             "the value has a number of more than 1000 digits when written out",
		strings.Repeat("[", 1<<16):       "the value is nested more than 256 deep",
		`{"id":1,"payment":{"kind":"card","number":1}}`:                "field payment.number: expected string, got number",
		`{"id":1,"items":[{"sku":"A-1"},{"sku":"A-1","price":0.001}]}`: "field items[1].price: it must be a multiple of 0.01",
	} {
		wg.Go(func() {
			var mismatch *schema.MismatchError
			if err := s.Validate([]byte(payload)); (err != nil || want != "") && (!errors.As(err, &mismatch) || err.Error() != want) {
				t.Errorf("%s: got %v, want %q", clip(payload), err, want)
			}
		})
	}
	wg.Wait()
}

func TestValidateIsBounded(t *testing.T) {
	doubling := `{"allOf":[{"items":{"$ref":"#"}},{"items":{"$ref":"#"}}]}`
	for _, c := range [][2]string{
		{diamonds("anyOf", `{"type":"null"}`), `1`},
		{`{"not":` + strings.Replace(diamonds("allOf", `{"minimum":0}`), `,"definitions"`, `},"definitions"`, 1), `1`},
		{doubling, strings.Repeat("[", 60) + strings.Repeat("]", 60)},
		{`{"pattern":"` + strings.Repeat("a{0,1000}", 20) + `b"}`, `"` + strings.Repeat("a", 10_000) + `"`},
	} {
		s := mustParse(t, c[0])
		if err := s.Validate([]byte(c[1])); err == nil || !strings.Contains(err.Error(), "too many steps") {
			t.Errorf("%s: %v", clip(c[0]), err)
		}
	}

	// A large ordinary value is within the budget, and its last field is named.
	large := `{"id":1,"items":[` + strings.Repeat(`{"sku":"A-1"},`, 5_000) + `{}]}`
	if err := mustParse(t, order).Validate([]byte(large)); err == nil || !strings.HasPrefix(err.Error(), "field items[5000].sku:") {
		t.Errorf("a large value: %v", err)
	}
}

// Long names and numbers make steps slow, so they must use up the budgets.
func TestLongNamesAndNumbersCostSteps(t *testing.T) {
	name, number := strings.Repeat("n", 100*bytesPerStep), "0."+strings.Repeat("1234567", 70)
	for _, c := range []struct {
		text  string
		value any
	}{
		{`{"properties":{"a":true}}`, map[string]any{name: nil}},
		{`{"required":["` + name + `"]}`, map[string]any{}},
		{`{"multipleOf":` + number + `}`, json.Number("7")},
	} {
		if steps := newValidator().cost(mustParse(t, c.text).root, c.value); steps < 20 {
			t.Errorf("a validation by %s takes %d steps", clip(c.text), steps)
		}
	}
	long, short := mustParse(t, `{"required":["`+name+`"]}`).root, mustParse(t, `{"required":["a"]}`).root
	for _, pair := range [][2]*node{{long, short}, {short, long}} {
		c := newComparison(schema.Comparison{})
		if c.reasons(pair[0], pair[1], strict); maxComparisonSteps-c.steps < 100 {
			t.Errorf("a comparison takes %d steps", maxComparisonSteps-c.steps)
		}
	}
}

func TestDependencyNamedLikeKeyword(t *testing.T) {
	s := mustParse(t, `{`+draft2020+`"dependentRequired":{"deprecated":["reason"]}}`)
	checkValues(t, s, `{"deprecated":true,"reason":"old"}`, `{"deprecated":true}`)
}

func TestEncodeAndDecode(t *testing.T) {
	s := mustParse(t, order)
	if payload, err := s.Encode([]byte(`{ "note": "a <b>",  "id": 1 }`+"\n"), ""); err != nil || string(payload) != `{"note":"a <b>","id":1}` {
		t.Errorf("Encode: %s, %v", payload, err)
	}
	var mismatch *schema.MismatchError
	if _, err := s.Encode([]byte(`{"id":"1"}`), ""); !errors.As(err, &mismatch) || mismatch.Field != "id" {
		t.Errorf("Encode of a mismatch: %v", err)
	}
	if text, name, err := s.Decode([]byte(`[ 1 ]`)); string(text) != `[ 1 ]` || name != "Order" || err != nil {
		t.Errorf("Decode: %s, %s, %v", text, name, err)
	}
	if name, err := s.PayloadName(nil); name != "Order" || s.Name() != "Order" || err != nil {
		t.Errorf("the names are %q and %q, %v", name, s.Name(), err)
	}
	if _, name, err := mustParse(t, `true`).Decode([]byte(`{`)); name != "JSON" || err == nil || err.Error() != "the bytes do not fit it" {
		t.Errorf("Decode of other bytes: %s, %v", name, err)
	}
}

func FuzzSchema(f *testing.F) {
	f.Add(order, order, validOrder)
	for _, c := range evolutions[:20] {
		f.Add(c.reader, c.writer, `{"a":[1,"x",null]}`)
	}
	f.Fuzz(func(t *testing.T, readerText, writerText, payload string) {
		reader, err := Parse(schema.Source{Text: readerText})
		if err != nil {
			return
		}
		for _, normalize := range []bool{false, true} {
			again := mustParse(t, reader.Text(normalize))
			if again.Text(normalize) != reader.Text(normalize) {
				t.Errorf("%s prints as %s", reader.Text(normalize), again.Text(normalize))
			}
			if reasons := again.Reads(reader, schema.Comparison{}); reasons != nil {
				t.Errorf("it cannot read itself: %v", reasons)
			}
		}
		refusal := reader.Validate([]byte(payload))
		if refusal != nil && !errors.As(refusal, new(*schema.MismatchError)) {
			t.Errorf("Validate returned a %T", refusal)
		}
		writer, err := Parse(schema.Source{Text: writerText})
		if err != nil || writer.(*parsed).root.vague {
			return
		}
		compatible := readsExactly(reader.(*parsed), writer.(*parsed))
		if compatible && refusal != nil && writer.Validate([]byte(payload)) == nil && !strings.Contains(refusal.Error(), "too many steps") {
			t.Errorf("compatible, but the reader refuses the payload: %v", refusal)
		}
	})
}

func BenchmarkValidate(b *testing.B) {
	s, payload := mustParse(b, order), []byte(validOrder)
	b.SetBytes(int64(len(payload)))
	b.ReportAllocs()
	for b.Loop() {
		if err := s.Validate(payload); err != nil {
			b.Fatal(err)
		}
	}
}
