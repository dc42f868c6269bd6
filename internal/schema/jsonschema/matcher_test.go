package jsonschema

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"unicode/utf8"

	lib "github.com/santhosh-tekuri/jsonschema/v6"
	"pgregory.net/rapid"
)

// bothVerdicts returns those of the fast path and of the library.
func bothVerdicts(s *parsed, payload []byte) (fast, library bool) {
	e := measure(payload)
	if e.check() != nil || !utf8.Valid(payload) {
		return false, false
	}
	v := s.validators.Get().(*validator)
	defer s.validators.Put(v)
	v.steps = maxSteps
	value, err := lib.UnmarshalJSON(bytes.NewReader(payload))
	return provesValid(s.root, payload, e, baseSteps), err == nil && v.accepts(s.root, value)
}

func TestMatcherAgreesWithLibrary(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		g := generator{rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), rapid.Uint64().Draw(t, "stream")))}
		for range 5 {
			doc := g.change(g.change(g.schema(3), 3), 3)
			g.setKeyword(doc, 3)
			doc["$schema"] = pick(g, lib.Draft6, lib.Draft7, lib.Draft2019, lib.Draft2020, lib.Draft2020).String()
			text := strings.ReplaceAll(printDocument(doc, true), `"^a"`, pick(g, `"^a"`, `"(?=a)"`))
			s := mustParse(t, text)
			mayGiveUp := strings.Contains(text, "uniqueItems") || s.root.vague && strings.Contains(text, "unevaluated")
			for range 25 {
				payload := []byte(printDocument(g.fitting(doc, 3), false))
				if fast, library := bothVerdicts(s, payload); fast != library && (fast || !mayGiveUp) {
					t.Fatalf("schema %s\nvalue %s\nthe library says %v", text, payload, library)
				}
				payload[g.IntN(len(payload))] = pick(g, []byte("abe01-+.,:\"\\[]{} \n")...)
				if fast, library := bothVerdicts(s, payload); fast && !library {
					t.Fatalf("schema %s\nthe library refuses %q", text, payload)
				}
			}
		}
	})
}

// FuzzMatcher starts from the texts on which parsers and arithmetic differ.
func FuzzMatcher(f *testing.F) {
	var schemas []*parsed
	for _, text := range []string{
		`true`, `{"type":"integer"}`, `{"maximum":9007199254740992}`, `{"exclusiveMinimum":-0.1}`, `{"multipleOf":0.01}`,
		`{"maxLength":1}`, `{"pattern":"^\ufffd"}`, `{"enum":["😀","\n",100,0,{"a":1},[]]}`, `{"uniqueItems":true}`,
		`{"minProperties":2}`, `{"required":["a"],"properties":{"a":{"const":1}}}`, `{"propertyNames":{"maxLength":1}}`,
	} {
		schemas = append(schemas, mustParse(f, text), mustParse(f, `{"not":`+text+`}`))
	}
	for payload := range strings.SplitSeq(`NaN inf 01 1. .5 - +1 1e 1-1 -0 -0.0 1e2 100.0 1E-2 0.001 -0.1 -0.09999999999999999999 `+
		`9007199254740993 9999999999999999999 18446744073709551616 "\x" "\u12" "\ud83d" "\uDE00" "\ud83d\ude00" "\ud83d\u0041" `+
		`"\\ud83d\ude00" "\u000a" {"a":1,"a":2} {"a":2,"\u0061":1} {"\u0061":1} {"\u0001":1} {"\ud800":1} [1,1.0] ["a","\u0061"] [] [1,] {}x `+
		"\"\n\" \"\n\\n\" {\"\n\\n\":1} \ufeff1", " ") {
		f.Add([]byte(payload))
	}
	f.Fuzz(func(t *testing.T, payload []byte) {
		for _, s := range schemas {
			if fast, library := bothVerdicts(s, payload); fast && !library {
				t.Errorf("by %s the library refuses %q", s.text, payload)
			}
		}
	})
}

const checkoutSchema = `{"type":"object","additionalProperties":false,
"required":["id","type","time","customer","items","total","currency"],
"properties":{
	"id":{"type":"string","format":"uuid"},
	"type":{"enum":["order.created","order.paid","order.shipped"]},
	"time":{"type":"string","format":"date-time"},
	"customer":{"type":"object","required":["id","email"],"properties":{
		"id":{"type":"integer","minimum":1},"email":{"type":"string","format":"email","maxLength":254},"name":{"type":"string"}}},
	"address":{"oneOf":[{"type":"null"},{"$ref":"#/definitions/address"}]},
	"items":{"type":"array","minItems":1,"items":{"$ref":"#/definitions/item"}},
	"total":{"type":"number","minimum":0},
	"currency":{"enum":["EUR","USD"]},
	"gift":{"type":"boolean"},
	"tags":{"type":"array","items":{"type":"string"},"uniqueItems":true},
	"note":{"type":["null","string"]}},
"definitions":{
	"address":{"type":"object","required":["city","country"],"properties":{
		"street":{"type":"string"},"city":{"type":"string","minLength":1},"country":{"type":"string","pattern":"^[A-Z]{2}$"}}},
	"item":{"type":"object","required":["sku","quantity","price"],"properties":{
		"sku":{"type":"string","pattern":"^[A-Z]+-\\d+$"},"quantity":{"type":"integer","minimum":1},"price":{"type":"number","multipleOf":0.01}}}}}`

// checkoutEvents returns events of about 500 bytes. A quarter of them have escapes.
func checkoutEvents() (events [][]byte) {
	notes := []string{`null`, `"Please leave it with the neighbour"`, `"Call before the delivery"`, `"Ring twice,\nat \"Miller\""`}
	for i := range 64 {
		events = append(events, fmt.Appendf(nil, `{"id":"7c9e6679-7425-40de-944b-%012x","type":"order.paid","time":"2026-03-14T09:26:53.%03dZ",`+
			`"customer":{"id":%d,"email":"customer%[3]d@example.com","name":"Alexandra Miller"},`+
			`"address":{"street":"Lindenstraße %[2]d","city":"Hamburg","country":"DE"},`+
			`"items":[{"sku":"BOOK-%[3]d","quantity":2,"price":19.99},{"sku":"LAMP-2210","quantity":1,"price":%[2]d.5}],`+
			`"total":1%[2]d.48,"currency":"EUR","gift":false,"tags":["mobile","returning","newsletter"],"note":%[4]s}`, i*7919, i, 48000+i, notes[i%len(notes)]))
	}
	return events
}

func TestOrdinaryEventsTakeTheFastPath(t *testing.T) {
	s := mustParse(t, checkoutSchema)
	for _, event := range checkoutEvents() {
		v := newValidator()
		if err := v.validate(s.root, event); err != nil || len(v.copies) > 0 {
			t.Fatalf("%s: %v, with %d subschemas in the library", event, err, len(v.copies))
		}
	}
}

func BenchmarkValidateEvents(b *testing.B) {
	s, events := mustParse(b, checkoutSchema), checkoutEvents()
	b.SetBytes(int64(len(bytes.Join(events, nil)) / len(events)))
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		if err := s.Validate(events[i%len(events)]); err != nil {
			b.Fatal(err)
		}
	}
}
