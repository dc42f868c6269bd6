package jsonschema

import (
	"cmp"
	"encoding/json"
	"maps"
	"math"
	"math/big"
	"net/url"
	"slices"
	"strconv"
	"strings"

	lib "github.com/santhosh-tekuri/jsonschema/v6"

	"ottla/internal/schema/jsontree"
)

// An outline is what decides the column type of a subschema, with its references and its allOf,
// anyOf, oneOf, then and else folded in. It admits at least the values that the subschema does.
type outline struct {
	types  typeSet
	hints  hints
	doc    string
	huge   bool          // a bound lies beyond 64 bits
	fields *propertyList // nil if it declares no properties
	items  *node         // of an array; nil for any
	values *node         // additionalProperties; nil for any
}

// hints are the annotations that refine a type.
type hints struct {
	format string
	// These are from Confluent's converter for Kafka Connect, which puts a type's name into title.
	title, connectType string
	parameters         *jsontree.Object
}

// A propertyList is immutable. Its address identifies an object's type, to detect recursion.
type propertyList struct {
	names  []string
	byName map[string]declaredProperty
}

type declaredProperty struct {
	schema      *node
	conditional bool // only some alternatives declare it
}

// maxOutlineSteps bounds the folding of a schema, which can take exponential time.
const maxOutlineSteps = 500_000

type outliner struct {
	documents map[string]any // from readDocument, by URL
	outlines  map[*node]outline
	steps     int // beyond maxOutlineSteps, outlines are wrong
}

func (o *outliner) outline(n *node) outline {
	if known, ok := o.outlines[n]; ok || o.steps > maxOutlineSteps {
		return known
	}
	result := o.own(n)
	for _, part := range n.allOf {
		result = o.both(result, o.outline(part))
	}
	for _, branches := range [][]*node{n.anyOf, n.oneOf, {n.then, n.otherwise}} {
		if len(branches) == 0 || branches[0] == nil {
			continue
		}
		var alternatives outline
		for _, branch := range branches {
			alternatives = o.either(alternatives, o.outline(branch))
		}
		result = o.both(result, alternatives)
	}
	o.outlines[n] = result
	return result
}

// own returns the outline of a node's own keywords.
func (o *outliner) own(n *node) outline {
	source := o.sourceOf(n)
	result := outline{types: n.types, doc: n.Description, hints: hints{title: n.Title}}
	result.hints.format, _ = source["format"].(string)
	result.hints.connectType, _ = source["connect.type"].(string)
	result.hints.parameters, _ = source["connect.parameters"].(*jsontree.Object)
	result.huge = result.hints.format == "uint64" ||
		n.Maximum != nil && n.Maximum.Cmp(big.NewRat(math.MaxInt64, 1)) > 0 ||
		n.Minimum != nil && n.Minimum.Cmp(big.NewRat(math.MinInt64, 1)) < 0
	if len(n.prefix) == 0 {
		result.items = n.rest
	}
	if len(n.patternProperties) == 0 && n.additional != nothing && n.additional != anything {
		result.values = n.additional
	}
	if len(n.properties) > 0 {
		result.fields = ownProperties(n, source)
	}
	return result
}

// ownProperties orders properties by connect.index, else as the text does.
func ownProperties(n *node, source map[string]any) *propertyList {
	list := &propertyList{names: sortedKeys(n.properties), byName: map[string]declaredProperty{}}
	for name, schema := range n.properties {
		list.byName[name] = declaredProperty{schema: schema}
	}
	ranks := map[string]int{}
	if declared, ok := source["properties"].(*jsontree.Object); ok {
		for i, name := range declared.Keys {
			ranks[name] = i
			number, _ := membersOf(declared.Members()[name])["connect.index"].(json.Number)
			if index, err := strconv.Atoi(string(number)); err == nil {
				ranks[name] = index
			}
		}
	}
	slices.SortStableFunc(list.names, func(a, b string) int { return cmp.Compare(ranks[a], ranks[b]) })
	return list
}

var pointerEscapes = strings.NewReplacer("~1", "/", "~0", "~")

// sourceOf returns a node's keywords as they were written. The library drops unknown ones.
func (o *outliner) sourceOf(n *node) map[string]any {
	address, pointer, _ := strings.Cut(n.Location, "#")
	v := o.documents[address]
	for _, token := range strings.Split(pointer, "/")[1:] {
		items, _ := v.([]any)
		if i, err := strconv.Atoi(token); err == nil && i >= 0 && i < len(items) {
			v = items[i]
		} else if key, err := url.PathUnescape(token); err == nil {
			v = membersOf(v)[pointerEscapes.Replace(key)]
		}
	}
	return membersOf(v)
}

func membersOf(v any) map[string]any {
	o, _ := v.(*jsontree.Object)
	return o.Members()
}

// both returns the outline of the values that conform to a and b.
func (o *outliner) both(a, b outline) outline {
	return outline{
		types: a.types & b.types, doc: cmp.Or(a.doc, b.doc), huge: a.huge || b.huge,
		hints: hints{
			cmp.Or(a.hints.format, b.hints.format), cmp.Or(a.hints.title, b.hints.title),
			cmp.Or(a.hints.connectType, b.hints.connectType), cmp.Or(a.hints.parameters, b.hints.parameters),
		},
		fields: o.bothProperties(a.fields, b.fields), items: o.allOf(a.items, b.items), values: o.allOf(a.values, b.values),
	}
}

// either returns the outline of the values that conform to a or b.
func (o *outliner) either(a, b outline) (result outline) {
	switch {
	case a.types&^nullType == 0:
		result = b
	case b.types&^nullType == 0:
		result = a
	default:
		result = outline{
			huge: a.huge || b.huge, fields: o.eitherProperties(a.fields, b.fields),
			items: o.anyOf(a.items, b.items), values: o.anyOf(a.values, b.values),
		}
		if a.hints == b.hints {
			result.hints = a.hints
		}
	}
	result.types = a.types | b.types
	return result
}

func (o *outliner) bothProperties(a, b *propertyList) *propertyList {
	if a == nil || b == nil {
		return cmp.Or(a, b)
	}
	return o.join(a, b, func(p, q declaredProperty) declaredProperty {
		switch {
		case p.conditional && q.conditional:
			return declaredProperty{o.anyOf(p.schema, q.schema), true}
		case p.schema == nil || p.conditional && q.schema != nil:
			return q
		case q.schema == nil || q.conditional:
			return p
		}
		return declaredProperty{schema: o.allOf(p.schema, q.schema)}
	})
}

// eitherProperties assumes that an alternative does not use a property that only others declare.
func (o *outliner) eitherProperties(a, b *propertyList) *propertyList {
	if a == nil && b == nil {
		return nil
	}
	return o.join(cmp.Or(a, &propertyList{}), cmp.Or(b, &propertyList{}), func(p, q declaredProperty) declaredProperty {
		if p.schema == nil || q.schema == nil {
			return declaredProperty{cmp.Or(p.schema, q.schema), true}
		}
		return declaredProperty{o.anyOf(p.schema, q.schema), p.conditional || q.conditional}
	})
}

// join returns the properties of both lists. combine gets zero for one that a list lacks.
func (o *outliner) join(a, b *propertyList, combine func(p, q declaredProperty) declaredProperty) *propertyList {
	if o.steps += len(a.names) + len(b.names); o.steps > maxOutlineSteps {
		return a
	}
	joined := &propertyList{byName: map[string]declaredProperty{}}
	for _, name := range slices.Concat(a.names, b.names) {
		if _, done := joined.byName[name]; !done {
			joined.names, joined.byName[name] = append(joined.names, name), combine(a.byName[name], b.byName[name])
		}
	}
	if maps.Equal(joined.byName, a.byName) {
		return a
	}
	return joined
}

// allOf and anyOf combine two subschemas, of which nil accepts any value.
func (o *outliner) allOf(a, b *node) *node {
	if a == nil || b == nil || a.target() == b.target() {
		return cmp.Or(a, b)
	}
	return o.combined(node{allOf: []*node{a, b}})
}

func (o *outliner) anyOf(a, b *node) *node {
	switch {
	case a == nil || b == nil:
		return nil
	case a.target() == b.target():
		return a
	}
	return o.combined(node{anyOf: []*node{a, b}})
}

var noKeywords = new(lib.Schema)

func (o *outliner) combined(n node) *node {
	o.steps += 20 // a node takes the memory of about so many properties
	n.Schema, n.types = noKeywords, allTypes
	return &n
}
