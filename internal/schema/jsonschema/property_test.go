package jsonschema

import (
	"encoding/json"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	lib "github.com/santhosh-tekuri/jsonschema/v6"
	"pgregory.net/rapid"

	"ottla/internal/schema"
	_ "ottla/test/rapidseed"
)

// TestCompatibleSchemasShareData: if a reader reads a writer, it accepts the writer's values. The
// judge is the library by itself, which must also agree with Validate.
func TestCompatibleSchemasShareData(t *testing.T) {
	var pairs, compatible, values int
	rapid.Check(t, func(t *rapid.T) {
		// rapid prefers small draws, which would make most schemas alike.
		g := generator{rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), rapid.Uint64().Draw(t, "stream")))}
		first := g.schema(3)
		versions := []version{newVersion(t, first), newVersion(t, g.change(first, 3)), newVersion(t, g.change(g.change(first, 3), 3))}
		for _, w := range versions {
			data := g.valuesOf(t, w)
			for _, r := range versions {
				if r.text == w.text || len(data) == 0 {
					continue
				}
				if pairs++; r.Reads(w.parsed, schema.Comparison{}) != nil {
					continue
				}
				compatible, values = compatible+1, values+len(data)
				for _, v := range data {
					if err := r.judge.Validate(v); err != nil && !overlapAllowed(r, w, v) {
						t.Fatalf("writer %s\nreader %s\nvalue %s\n%v", w.text, r.text, keyOf(v), err)
					}
				}
			}
		}
	})
	t.Logf("%d of %d pairs were compatible, and checked with %d values", compatible, pairs, values)
	if !t.Failed() && pairs > 200 && (compatible < pairs/6 || compatible > pairs*9/10 || values < 5*compatible) {
		t.Error("the test proves too little")
	}
}

// overlapAllowed recognizes the allowance for objects in a oneOf. The generator makes no defaults.
func overlapAllowed(r, w version, value any) bool {
	return strings.Contains(r.text, "oneOf") && strings.Contains(keyOf(value), "{") && !readsExactly(r.parsed, w.parsed)
}

func readsExactly(reader, writer *parsed) bool {
	return reader.reads(writer, schema.Comparison{}, exact) == nil
}

type version struct {
	*parsed
	doc   keywords
	judge *lib.Schema
}

func newVersion(t *rapid.T, doc keywords) version {
	doc = maps.Clone(doc)
	doc["$schema"] = lib.Draft2020.String()
	c := lib.NewCompiler()
	c.UseLoader(importLoader{rootURL: doc})
	return version{mustParse(t, printDocument(doc, true)), doc, c.MustCompile(rootURL)}
}

type keywords = map[string]any

// A generator draws from few names and numbers, so that schemas and values often meet.
type generator struct{ *rand.Rand }

func pick[T any](g generator, options ...T) T { return options[g.IntN(len(options))] }

func (g generator) name() string { return pick(g, "a", "b", "ab", "c") }
func (g generator) count() any   { return pick[json.Number](g, "0", "1", "2", "3") }
func (g generator) number() any {
	return pick[json.Number](g, "-1.5", "-1", "0", "0.5", "1", "1.5", "2", "2.0", "3", "4", "6")
}

var keywordsByType = map[string][]string{
	"null":    {"type"},
	"boolean": {"type", "const"},
	"integer": {"minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf", "enum"},
	"number":  {"minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum", "multipleOf"},
	"string":  {"minLength", "maxLength", "pattern", "enum"},
	"array":   {"items", "items", "prefixItems", "prefixItems", "minItems", "maxItems", "uniqueItems", "contains", "minContains", "maxContains", "unevaluatedItems", "allOf"},
	"object": {"properties", "properties", "properties", "required", "required", "required", "additionalProperties", "additionalProperties", "patternProperties", "minProperties",
		"maxProperties", "propertyNames", "dependentRequired", "dependentSchemas", "unevaluatedProperties", "allOf", "anyOf"},
	"": {"anyOf", "oneOf", "oneOf", "allOf", "not", "if", "then", "else", "type", "properties", "unevaluatedProperties"},
}

func (g generator) typeName() string {
	return pick(g, "null", "boolean", "integer", "number", "string", "array", "array", "object", "object", "object")
}

func (g generator) schema(depth int) keywords {
	s := keywords{}
	if depth <= 0 || g.IntN(3) > 0 {
		s["type"] = g.typeName()
	}
	for i := g.IntN(4); i > 0 && depth >= 0; i-- {
		g.setKeyword(s, depth)
	}
	return s
}

// member returns the schema of a property or an item, which may be recursive.
func (g generator) member(depth int) any {
	if g.IntN(3) == 0 {
		return pick[any](g, false, false, true, keywords{"$ref": "#"})
	}
	return g.schema(depth - 1)
}

func (g generator) setKeyword(s keywords, depth int) {
	typeName, _ := s["type"].(string)
	switch k := pick(g, keywordsByType[pick(g, typeName, typeName, typeName, typeName, "")]...); k {
	case "type":
		s[k] = pick[any](g, g.typeName(), distinct([]any{g.typeName(), g.typeName()}))
	case "const":
		s[k] = g.value(typeName, 1)
	case "enum":
		s[k] = distinct([]any{g.value(typeName, 1), g.value(typeName, 1), g.value("", 1)})
	case "minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum":
		s[k] = g.number()
	case "multipleOf":
		s[k] = pick[json.Number](g, "0.5", "1", "1.5", "2", "3")
	case "pattern":
		s[k] = pick(g, "^a", "b")
	case "uniqueItems":
		s[k] = true
	case "required":
		s[k] = distinct([]any{g.name(), g.name()}[:1+g.IntN(2)])
	case "properties":
		s[k] = keywords{g.name(): g.member(depth), g.name(): g.member(depth)}
	case "patternProperties":
		s[k] = keywords{pick(g, "^a", "b"): g.member(depth)}
	case "propertyNames":
		s[k] = keywords{"maxLength": g.count()}
	case "dependentRequired":
		s[k] = keywords{g.name(): []any{g.name()}}
	case "dependentSchemas":
		s[k] = keywords{g.name(): g.schema(depth - 1)}
	case "items", "contains", "additionalProperties", "unevaluatedItems", "unevaluatedProperties":
		s[k] = g.member(depth)
	case "prefixItems":
		s[k] = []any{g.member(depth), g.member(depth)}[:1+g.IntN(2)]
	case "anyOf", "oneOf", "allOf":
		s[k] = []any{g.schema(depth - 1), g.schema(depth - 1), g.schema(depth - 1)}[:1+g.IntN(3)]
	case "not":
		s[k] = g.schema(depth - 1)
	case "if", "then", "else":
		s["if"], s[k] = g.schema(depth-1), g.schema(depth-1)
	default:
		s[k] = g.count()
	}
}

// change returns a copy of s in which one keyword is set or removed, at any depth.
func (g generator) change(s keywords, depth int) keywords {
	s = maps.Clone(s)
	if len(s) == 0 || g.IntN(4) == 0 {
		g.setKeyword(s, depth)
		return s
	}
	k := pick(g, sortedKeys(s)...)
	inner := func(v any) any {
		if sub, ok := v.(keywords); ok && sub["$ref"] == nil {
			return g.change(sub, depth-1)
		}
		return g.schema(depth - 1)
	}
	switch members, isMap := s[k].(keywords); {
	case g.IntN(5) == 0:
		delete(s, k)
	case k == "properties" || k == "patternProperties" || k == "dependentSchemas":
		name := pick(g, append(sortedKeys(members), g.name())...)
		members = maps.Clone(members)
		members[name], s[k] = inner(members[name]), members
	case strings.HasSuffix(k, "Of") && k != "multipleOf" || k == "prefixItems":
		list := slices.Clone(s[k].([]any))
		if i := g.IntN(len(list) + 1); i < len(list) {
			list[i] = inner(list[i])
		} else {
			list = append(list, g.schema(depth-1))
		}
		s[k] = list
	case isMap && k != "const" && k != "dependentRequired":
		s[k] = inner(members)
	default:
		delete(s, k)
		g.setKeyword(s, depth)
	}
	return s
}

// valuesOf returns values that a version accepts.
func (g generator) valuesOf(t *rapid.T, v version) (values []any) {
	for range 25 {
		value := g.fitting(v.doc, 3)
		valid := v.judge.Validate(value) == nil
		if err := v.Validate([]byte(printDocument(value, false))); valid != (err == nil) {
			t.Fatalf("schema %s\nvalue %s\nthe library says %v, and Validate %v", v.text, keyOf(value), valid, err)
		}
		if valid {
			values = append(values, value)
		}
	}
	return values
}

// fitting returns a value that is likely to fit a schema.
func (g generator) fitting(of any, depth int) any {
	s, _ := of.(keywords)
	for _, k := range []string{"enum", "anyOf", "oneOf", "allOf"} {
		if list, ok := s[k].([]any); ok && k == "enum" {
			return pick(g, list...)
		} else if ok && g.IntN(3) > 0 {
			return g.fitting(pick(g, list...), depth)
		}
	}
	typeName, _ := s["type"].(string)
	value := g.value(typeName, depth)
	switch value := value.(type) {
	case []any:
		prefix, _ := s["prefixItems"].([]any)
		for i := range value {
			if i < len(prefix) {
				value[i] = g.fitting(prefix[i], depth-1)
			} else {
				value[i] = g.fitting(s["items"], depth-1)
			}
		}
	case keywords:
		required, _ := s["required"].([]any)
		for _, name := range required {
			value[name.(string)] = nil
		}
		properties, _ := s["properties"].(keywords)
		for _, name := range sortedKeys(value) {
			if sub, ok := properties[name]; ok {
				value[name] = g.fitting(sub, depth-1)
			} else {
				value[name] = g.fitting(s["additionalProperties"], depth-1)
			}
		}
	}
	return value
}

// value returns a value of a type, or of any type for "".
func (g generator) value(typeName string, depth int) any {
	if typeName == "" {
		typeName = g.typeName()
	}
	size := g.IntN(max(depth, 0) + 1)
	switch typeName {
	case "boolean":
		return g.IntN(2) == 0
	case "integer", "number":
		return g.number()
	case "string":
		return pick(g, "", "a", "b", "ab", "cc", "abc", "bbbb")
	case "array":
		items := make([]any, size)
		for i := range items {
			items[i] = g.value("", 0)
		}
		return items
	case "object":
		members := keywords{}
		for range size {
			members[pick(g, g.name(), g.name(), g.name(), "ax", "z")] = g.value("", 0)
		}
		return members
	}
	return nil
}

// TestCompatibleSchemasShareFormattedData draws formats where they decide what else applies. The
// library has no mode that accepts what Validate does, so Validate is the judge.
func TestCompatibleSchemasShareFormattedData(t *testing.T) {
	var payloads []string
	for _, a := range []string{`"::1"`, `"1.2.3.4"`, `"a"`} {
		for _, b := range []string{`"::1"`, `"1.2.3.4"`, `"a"`} {
			payloads = append(payloads, `{"a":`+a+`,"b":`+b+`}`, `[`+a+`,`+b+`]`)
		}
	}
	rapid.Check(t, func(t *rapid.T) {
		g := generator{rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), rapid.Uint64().Draw(t, "stream")))}
		first := keywords{"$schema": lib.Draft2020.String()}
		for range 2 {
			g.setFormatted(first)
		}
		second := maps.Clone(first)
		g.setFormatted(second)
		versions := []*parsed{mustParse(t, printDocument(first, true)), mustParse(t, printDocument(second, true))}
		for i, w := range versions {
			r := versions[1-i]
			if !readsExactly(r, w) {
				continue
			}
			for _, payload := range payloads {
				if w.Validate([]byte(payload)) != nil {
					continue
				}
				if err := r.Validate([]byte(payload)); err != nil {
					t.Fatalf("writer %s\nreader %s\nvalue %s\n%v", w.text, r.text, payload, err)
				}
			}
		}
	})
}

// setFormatted sets a keyword whose subschemas may have formats.
func (g generator) setFormatted(s keywords) {
	text := func() any {
		return pick(g, keywords{"format": "ipv4"}, keywords{"format": "ipv6"}, keywords{"maxLength": json.Number("3")}, keywords{"enum": []any{"::1", "a"}})
	}
	object := func() any { return keywords{"properties": keywords{pick(g, "a", "a", "b"): text()}} }
	switch k := pick(g, "oneOf", "oneOf", "not", "if", "properties", "contains"); k {
	case "oneOf":
		s[k] = []any{object(), object(), object()}[:2+g.IntN(2)]
	case "not":
		s[k] = object()
	case "if":
		s[k], s[pick(g, "then", "else")] = object(), object()
	case "properties":
		s[k] = keywords{pick(g, "a", "b"): text()}
	case "contains":
		s[k], s["maxContains"] = text(), json.Number("1")
	}
}
