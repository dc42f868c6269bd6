package jsonschema

import (
	"slices"
	"strings"
	"testing"

	"ottla/internal/schema"
)

// open and closed return an object with the given properties and further keywords.
func open(properties string, keywords ...string) string {
	return `{` + strings.Join(append(keywords, `"type":"object","properties":{`+properties+`}}`), ",")
}

func closed(properties string, keywords ...string) string {
	return open(properties, append(keywords, `"additionalProperties":false`)...)
}

func oneOf(branches ...string) string { return `{"oneOf":[` + strings.Join(branches, ",") + `]}` }

// list returns an object whose optional property refers to that object, by an id.
func list(id string) string { return open(`"next":{"$ref":"#`+id+`"}`, `"$id":"#`+id+`"`) }

const (
	aText   = `"a":{"type":"string"}`
	aNumber = `"a":{"type":"number"}`
	bText   = `"b":{"type":"string"}`
	needsA  = `"required":["a"]`
	needsB  = `"required":["b"]`
	sealed  = draft2020 + `"unevaluatedProperties":false,"allOf":[{"properties":{"base":{"type":"null"}}}]`
	exotic  = `"x":{"not":{"pattern":"(?=a)"},"if":{"minLength":2},"then":{"pattern":"b"},"contains":{"const":1}}`
)

// evolutions has the kinds of incompatibility, or "" if the reader reads the writer.
var evolutions = []struct{ writer, reader, kinds string }{
	{`{"type":"integer"}`, `{"type":["number","null"]}`, ""},
	{`{"type":"number"}`, `{"type":"integer"}`, "TYPE_NARROWED"},
	{`{"type":"number","multipleOf":2}`, `{"type":"integer"}`, ""},
	{`{"type":"string"}`, `{"type":"integer"}`, "TYPE_CHANGED"},
	{`false`, `{"type":"null"}`, ""},
	{`{"title":"a","type":"string"}`, `{"title":"b","type":"string","format":"email","default":""}`, ""},
	{`{"enum":[1,"a"]}`, `{"enum":["a",1.0,2]}`, ""},
	{`{"enum":["a","b"]}`, `{"const":"a"}`, "ENUM_ARRAY_NARROWED"},
	{`{"type":"string"}`, `{"enum":["a"]}`, "ENUM_ARRAY_NARROWED"},
	{`{"enum":["a"]}`, `{"type":"string","pattern":"^a"}`, ""},
	{`{"enum":["a"]}`, `{"type":"string","pattern":"^(?!a)"}`, "PATTERN_ADDED"},

	{`{"maximum":5}`, `{"exclusiveMaximum":6}`, ""},
	{`{"maximum":5}`, `{"maximum":4.5,"minimum":0}`, "MINIMUM_ADDED MAXIMUM_DECREASED"},
	{`{"minimum":5}`, `{"exclusiveMinimum":5}`, "EXCLUSIVE_MINIMUM_INCREASED"},
	{`{"type":"integer","exclusiveMinimum":-1,"maximum":2.5}`, `{"minimum":0,"maximum":2}`, ""},
	{`{"multipleOf":0.3}`, `{"multipleOf":0.1}`, ""},
	{`{"multipleOf":2}`, `{"multipleOf":4}`, "MULTIPLE_OF_EXPANDED"},
	{`{"minLength":1,"pattern":"a"}`, `{"minLength":2,"maxLength":9,"pattern":"b"}`, "MIN_LENGTH_INCREASED MAX_LENGTH_ADDED PATTERN_CHANGED"},

	{open(aText), open(aText + "," + bText), "PROPERTY_ADDED_TO_OPEN_CONTENT_MODEL"},
	{open(aText), open(aText + `,"b":{"title":"any"}`), ""},
	{open(aText + "," + bText), open(aText), ""},
	{closed(aText), closed(aText + "," + bText), ""},
	{closed(aText + "," + bText), closed(aText), "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL"},
	{closed(aText), closed(aText+","+bText, needsB), "REQUIRED_PROPERTY_ADDED_TO_UNOPEN_CONTENT_MODEL"},
	{closed(aText), closed(aText+`,"b":{"default":1}`, needsB), ""},
	{open(aText), open(aText, needsA), "REQUIRED_ATTRIBUTE_ADDED"},
	{open(aText), closed(aText), "ADDITIONAL_PROPERTIES_REMOVED"},
	{open(``), open(``, `"additionalProperties":{"type":"null"}`), "ADDITIONAL_PROPERTIES_NARROWED"},
	{open(``, `"additionalProperties":{"type":"string"}`), open(aText), ""},
	{open(``, `"additionalProperties":{"type":"string"}`), open(aNumber), "PROPERTY_ADDED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL"},
	{closed(aText), closed(``, `"patternProperties":{"^a":{"type":"string"}}`), ""},
	{closed(aNumber), closed(``, `"patternProperties":{"^a":{"type":"string"}}`), "PROPERTY_REMOVED_NOT_COVERED_BY_PARTIALLY_OPEN_CONTENT_MODEL"},
	{`{"patternProperties":{"^a":{"type":"string"}}}`, `{"patternProperties":{"^a":{"type":"null"}}}`, "TYPE_CHANGED"},
	{closed(aText), open(``, `"maxProperties":1,"propertyNames":{"maxLength":1},"dependencies":{"b":["c"]}`), ""},
	{`{}`, `{"dependencies":{"a":["b"],"c":{"required":["d"]}},"propertyNames":{"maxLength":1}}`, "DEPENDENCY_ARRAY_ADDED DEPENDENCY_SCHEMA_ADDED PROPERTY_NAMES_NARROWED"},
	{open(aText, sealed), open(aText+","+bText, sealed), ""},
	{open(aText+","+bText, sealed), open(aText, sealed), "PROPERTY_REMOVED_FROM_CLOSED_CONTENT_MODEL"},
	{closed(exotic), closed(exotic + "," + aText), ""},

	{`{"items":{"type":"integer"}}`, `{"items":{"type":"number"}}`, ""},
	{`{"maxItems":3}`, `{"maxItems":2,"uniqueItems":true}`, "MAX_ITEMS_DECREASED UNIQUE_ITEMS_ADDED"},
	{`{"items":[true]}`, `{"items":[true,{"type":"null"}]}`, "ITEM_ADDED_TO_OPEN_CONTENT_MODEL"},
	{`{"items":[true],"additionalItems":false}`, `{` + draft2020 + `"prefixItems":[true,{"type":"null"}],"items":false}`, ""},
	{`{"items":[true,true],"additionalItems":false}`, `{"items":[true],"additionalItems":false}`, "ITEM_REMOVED_FROM_CLOSED_CONTENT_MODEL"},
	{`{"contains":{"type":"integer"}}`, `{"contains":{"type":"number"}}`, ""},
	{`{"contains":{"type":"number"}}`, `{"contains":{"type":"integer"}}`, "MIN_CONTAINS_ADDED"},

	{`{"type":"string"}`, oneOf(`{"type":"null"}`, `{"type":"string"}`), ""},
	{`{"type":["string","null"]}`, oneOf(`{"type":"null"}`, `{"type":"string"}`), ""},
	{oneOf(`{"type":"null"}`, closed(aText)), oneOf(closed(aText+","+bText), `{"type":"null"}`), ""},
	{oneOf(`{"type":"null"}`, `{"type":"string"}`), oneOf(`{"type":"string"}`), "SUM_TYPE_NARROWED"},
	{oneOf(`{"const":1}`, `{"const":2}`), oneOf(`{"const":3}`, `{"const":2}`, `{"const":1}`), ""},
	{oneOf(`{"type":"integer"}`), oneOf(`{"type":"integer"}`, `{"type":"number"}`), "COMBINED_TYPE_SUBSCHEMAS_CHANGED"},
	{oneOf(open(aText), open(bText)), oneOf(open(aText), open(bText), `{"type":"null"}`), ""},
	{oneOf(open(aText, needsA)), oneOf(open(aText, needsA), open(bText, needsB)), ""},
	{oneOf(closed(aText)), oneOf(closed(aText), closed(bText)), ""},
	{oneOf(open(aText)), oneOf(open(aText), open(bText)), "COMBINED_TYPE_SUBSCHEMAS_CHANGED"},
	{`{"allOf":[{"minimum":1},{"maximum":2}]}`, `{"minimum":0,"maximum":2}`, ""},
	{`{"not":{"type":"number"}}`, `{"not":{"type":"integer"}}`, ""},
	{`{"not":{"type":"integer"}}`, `{"not":{"type":"number"}}`, "NOT_TYPE_EXTENDED"},
	{`{"if":{"minimum":1},"then":{"maximum":5}}`, `{"if":{"minimum":1},"then":{"maximum":6}}`, ""},
	{`{"if":{"minimum":1},"then":{"maximum":5}}`, `{"if":{"minimum":0},"then":{"maximum":5}}`, "MAXIMUM_ADDED"},
	{`{"type":"string","not":{"format":"email"}}`, `{"type":"integer"}`, "TYPE_CHANGED"},
	{`{"not":{"format":"email"}}`, `{"not":{"format":"date"}}`, "NOT_TYPE_EXTENDED"},
	{`{"not":{"format":"email"},"maxLength":5}`, `{"not":{"format":"email"},"maxLength":6}`, ""},
	{`{"not":{"format":"email"},"enum":["a","b"]}`, `{"const":"a"}`, "ENUM_ARRAY_NARROWED"},
	{`{"if":{"format":"date"},"then":{"minLength":1}}`, `{"if":{"format":"date"},"then":{"minLength":1},"else":{"maxLength":2}}`, "MAX_LENGTH_ADDED"},
	{`{"enum":["never"]}`, `{"not":{"format":"date"}}`, "ENUM_ARRAY_NARROWED"},
	{oneOf(open(aIPv4), open(aIPv6)), oneOf(open(aIPv4), open(aIPv6)), ""},
	{oneOf(open(aIPv4), open(aIPv6)), oneOf(open(aIPv4), open(aIPv6), open(aText)), "COMBINED_TYPE_SUBSCHEMAS_CHANGED"},
	{oneOf(`{"type":"null"}`, open(aIPv4)), oneOf(`{"type":"null"}`, open(aIPv6)), ""},
	{oneOf(closed(aIPv4), closed(bText, needsB)), oneOf(closed(aIPv6), closed(bText, needsB)), ""},

	{closed(`"next":{"$ref":"#"}`), closed(`"next":{"$ref":"#"},` + aText), ""},
	{closed(`"_next":{"$ref":"#"},` + aText), closed(`"_next":{"$ref":"#"},` + aNumber), "TYPE_CHANGED"},
	{list("a"), oneOf(list("a"), list("b")), "COMBINED_TYPE_SUBSCHEMAS_CHANGED"},
	{diamonds("anyOf", `{"type":"integer"}`), diamonds("anyOf", `{"type":"number"}`), ""},
	{diamonds("allOf", `{"type":"number"}`), diamonds("allOf", `{"type":"integer"}`), "TYPE_NARROWED"},
	{diamonds("oneOf", `{"type":"integer"}`), diamonds("oneOf", `{"type":"integer"}`), ""},
}

const aIPv4, aIPv6 = `"a":{"type":"string","format":"ipv4"}`, `"a":{"type":"string","format":"ipv6"}`

func kinds(reasons []schema.Incompatibility) string {
	var kinds []string
	for _, r := range reasons {
		kinds = append(kinds, r.Kind)
	}
	return strings.Join(kinds, " ")
}

func TestReads(t *testing.T) {
	for _, c := range evolutions {
		reader := mustParse(t, c.reader)
		if got := reader.Reads(mustParse(t, c.writer), schema.Comparison{}); kinds(got) != c.kinds {
			t.Errorf("writer %s\nreader %s\ngot %v, want %q", clip(c.writer), clip(c.reader), got, c.kinds)
		}
	}
}

func TestReadsLenient(t *testing.T) {
	nullable := func(s string) string { return oneOf(`{"type":"null"}`, s) }
	for _, c := range []struct{ writer, reader, kinds string }{
		{open(aText), open(aText + "," + bText), ""},
		{closed(aText + "," + bText), closed(aText), ""},
		{open(aText), closed(aText), ""},
		{open(aText), open(aText+","+bText, needsB), "REQUIRED_ATTRIBUTE_ADDED"},
		{open(aText), open(aNumber), "TYPE_CHANGED"},
		{nullable(open(aText)), nullable(open(aText + "," + bText)), ""},
		{nullable(open(aText)), `{"properties":{` + aNumber + `}}`, "TYPE_CHANGED"},
	} {
		if got := mustParse(t, c.reader).Reads(mustParse(t, c.writer), schema.Comparison{Lenient: true}); kinds(got) != c.kinds {
			t.Errorf("writer %s\nreader %s\ngot %v, want %q", c.writer, c.reader, got, c.kinds)
		}
	}
}

func TestReasons(t *testing.T) {
	const text = `{"properties":{"items":{"items":{"$ref":"item"}}}}`
	version := func(item string) *parsed { return mustParse(t, text, schema.Import{Name: "item", Text: item}) }
	writer := version(open(`"price":{"maximum":9.5},"sku":{"type":["string","null"]}`))
	reader := version(open(`"price":{"maximum":5},"sku":{"type":"string"},` + aText))
	var got []string
	for _, r := range reader.Reads(writer, schema.Comparison{Reader: "the new schema", Writer: "version 3"}) {
		got = append(got, r.Reason)
	}
	want := []string{
		"field items[].a: the new schema declares this property, but the object is open in version 3, so its records may hold any " +
			`value under that name; set "additionalProperties": false from the first version on, or set the compatibility policy to LENIENT`,
		"field items[].price: the new schema has maximum 5, but version 3 has maximum 9.5",
		"field items[].sku: version 3 allows null or string, but the new schema allows string",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got\n%s", strings.Join(got, "\n"))
	}
}

// The first alternative makes the comparison assume that x reads x, and so that y reads y. That
// must be forgotten when x fails, since the second alternative depends on it.
func TestReadsForgetsFalseAssumptions(t *testing.T) {
	version := func(root, last string) *parsed {
		return mustParse(t, `{`+root+`,"definitions":{
			"x":{"properties":{"y":{"$ref":"#/definitions/y"},"z":{"type":"`+last+`"}}},
			"y":{"properties":{"x":{"$ref":"#/definitions/x"}}}}}`)
	}
	const x, y = `"a":{"$ref":"#/definitions/x"}`, `"b":{"$ref":"#/definitions/y"}`
	writer := version(`"type":"object","properties":{`+x+`,`+y+`}`, "number")
	if version(`"anyOf":[`+open(x)+`,`+open(y)+`]`, "integer").Reads(writer, schema.Comparison{}) == nil {
		t.Error("compatible")
	}
}

func TestReadsIsBounded(t *testing.T) {
	// 2^60 paths lead to the last definition.
	shared := func(last string) *parsed {
		step := `"d%[1]d":{"properties":{"a":{"$ref":"#/definitions/d%[2]d"},"b":{"$ref":"#/definitions/d%[2]d"},"up":{"$ref":"#"}}}`
		return mustParse(t, `{"$ref":"#/definitions/d0","definitions":{`+numbered(60, step)+`,"d60":{"type":"`+last+`"}}}`)
	}
	narrow, wide := shared("integer"), shared("number")
	if got := wide.Reads(narrow, schema.Comparison{}); got != nil {
		t.Errorf("widened: %v", got)
	}
	if got := narrow.Reads(wide, schema.Comparison{}); len(got) != maxProblems {
		t.Errorf("narrowed: %v", got)
	}

	events := func(n int) *parsed {
		return mustParse(t, oneOf(numbered(n, closed(`"kind":{"const":%d},"p%d":{"type":"string"}`, `"required":["kind"]`))))
	}
	if got := events(41).Reads(events(40), schema.Comparison{}); got != nil {
		t.Errorf("a further event: %v", got)
	}

	// No single union of the writer decides, so all 2^40 cases would be tried.
	writer := mustParse(t, `{"allOf":[`+numbered(40, `{"anyOf":[{"minimum":%d},{"minimum":%d}]}`)+`,{"anyOf":[{"maxLength":1}]},{"anyOf":[{"maxItems":1}]}]}`)
	c := newComparison(schema.Comparison{})
	c.steps /= 100 // to keep the test short
	if got := c.reasons(mustParse(t, `{"maxLength":1,"maxItems":1}`).root, writer.root, strict); kinds(got) != "SCHEMA_TOO_COMPLEX" {
		t.Errorf("too many cases: %v", got)
	}
}
