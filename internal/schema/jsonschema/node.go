package jsonschema

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"math/big"
	"slices"
	"strings"

	lib "github.com/santhosh-tekuri/jsonschema/v6"
)

// A node is a subschema in a form that is the same for all drafts. Nodes form a graph, in which
// every cycle descends into a property or an item. An absent keyword is nil.
type node struct {
	// Schema supplies the keywords that have no subschemas, such as Maximum and Required.
	*lib.Schema

	types   typeSet
	values  map[string]any // enum and const, by keyOf
	listed  string         // their start, for messages
	pattern *pattern

	allOf                 []*node // includes the targets of references
	anyOf, oneOf          []*node
	not                   *node
	cond, then, otherwise *node // if, then and else: all or none

	properties                   map[string]*node
	patternProperties            []patternProperty // sorted
	additional, unevaluatedProps *node
	propertyNames                *node
	dependentRequired            map[string][]string
	dependentSchemas             map[string]*node

	prefix                 []*node // the items of a tuple
	rest, unevaluatedItems *node   // the items after prefix
	contains               *node

	// These are derived from the above.
	children    []*node           // all subschemas, in the order that signature describes
	signature   [sha256.Size]byte // equal for nodes that differ at most in their children
	hasKeywords bool              // other than type, allOf, anyOf and oneOf
	weight      int               // the further steps that each use takes, for its long names and numbers
	vague       bool              // it or a descendant has an unchecked pattern
	hasFormat   bool              // it or a descendant

	checkedFormat string // the name of its format in the graph of [parsed.withFormats], else ""
}

type patternProperty struct {
	pattern *pattern
	schema  *node
}

// The schemas true and false.
var anything, nothing = booleanNode(true), booleanNode(false)

func booleanNode(accepts bool) *node {
	n := &node{Schema: &lib.Schema{Bool: &accepts}}
	if accepts {
		n.types = allTypes
	}
	n.describe()
	return n
}

func orAnything(n *node) *node {
	if n == nil {
		return anything
	}
	return n
}

// target follows nodes that are only a reference.
func (n *node) target() *node {
	for n.onlyRefers() {
		n = n.allOf[0]
	}
	return n
}

// onlyRefers reports whether the node is only a reference, apart from a format that is ignored.
func (n *node) onlyRefers() bool {
	return !n.hasKeywords && n.types == allTypes && len(n.children) == 1 && len(n.allOf) == 1
}

// onlyTypes reports whether the node accepts every value of its types.
func (n *node) onlyTypes() bool { return !n.hasKeywords && len(n.children) == 0 }

func (n *node) acceptsAll() bool { return n.target().onlyTypes() && n.target().types == allTypes }

// applied returns the subschemas that apply to the same value as n, and can evaluate its
// properties and items. That leaves out not.
func (n *node) applied() []*node {
	nodes := slices.Concat(n.allOf, n.anyOf, n.oneOf)
	if n.cond != nil {
		nodes = append(nodes, n.cond, n.then, n.otherwise)
	}
	for _, name := range sortedKeys(n.dependentSchemas) {
		nodes = append(nodes, n.dependentSchemas[name])
	}
	return nodes
}

// describe sets children, signature, hasKeywords and weight.
func (n *node) describe() {
	var text []byte
	keyword := func(present bool, name string, value any) {
		if present {
			text = fmt.Appendf(text, "%s=%q;", name, value)
		}
	}
	child := func(name, key string, c *node) {
		if keyword(c != nil, name, key); c != nil {
			n.children = append(n.children, c)
		}
	}
	keyword(n.values != nil, "enum", sortedKeys(n.values))
	keyword(n.pattern != nil, "pattern", n.pattern)
	keyword(n.UniqueItems, "uniqueItems", "")
	keyword(len(n.Required) > 0, "required", slices.Sorted(slices.Values(n.Required)))
	keyword(len(n.dependentRequired) > 0, "dependentRequired", n.dependentRequired)
	keyword(n.contains != nil && n.DraftVersion >= 2020, "contains evaluates", "")
	for i, r := range []*big.Rat{n.Minimum, n.Maximum, n.ExclusiveMinimum, n.ExclusiveMaximum, n.MultipleOf} {
		if r != nil {
			keyword(true, "number", fmt.Sprint(i, r))
			n.weight += (r.Num().BitLen() + r.Denom().BitLen()) / 128
		}
	}
	for i, count := range []*int{n.MinLength, n.MaxLength, n.MinItems, n.MaxItems, n.MinProperties, n.MaxProperties, n.MinContains, n.MaxContains} {
		if count != nil {
			keyword(true, "count", fmt.Sprint(i, *count))
		}
	}
	for i, c := range []*node{n.not, n.cond, n.then, n.otherwise, n.additional, n.unevaluatedProps, n.propertyNames, n.rest, n.unevaluatedItems, n.contains} {
		child("schema", string(rune('a'+i)), c)
	}
	for _, name := range sortedKeys(n.properties) {
		child("property", name, n.properties[name])
	}
	for _, p := range n.patternProperties {
		child("patternProperty", p.pattern.source, p.schema)
	}
	for _, name := range sortedKeys(n.dependentSchemas) {
		child("dependentSchema", name, n.dependentSchemas[name])
	}
	for _, c := range n.prefix {
		child("item", "", c)
	}
	names := slices.Concat(n.Required, sortedKeys(n.properties), sortedKeys(n.dependentSchemas))
	for trigger, required := range n.dependentRequired {
		names = append(append(names, trigger), required...)
	}
	for _, name := range names {
		n.weight += len(name) / bytesPerStep
	}
	n.hasKeywords = len(text) > 0
	n.children = slices.Concat(n.children, n.allOf, n.anyOf, n.oneOf)
	n.signature = sha256.Sum256(fmt.Append(text, uint8(n.types), len(n.allOf), len(n.anyOf), len(n.oneOf)))
}

// A typeSet is a set of JSON types. Numbers are split into integers and the others.
type typeSet uint8

const (
	nullType typeSet = 1 << iota
	booleanType
	integerType
	fractionType
	stringType
	arrayType
	objectType

	numberType = integerType | fractionType
	allTypes   = objectType<<1 - 1
)

var typesByName = map[string]typeSet{
	"null": nullType, "boolean": booleanType, "integer": integerType, "number": numberType,
	"string": stringType, "array": arrayType, "object": objectType,
}

func typeOf(v any) typeSet {
	switch v := v.(type) {
	case bool:
		return booleanType
	case json.Number:
		if parseDecimal(string(v)).reduced().exponent < 0 {
			return fractionType
		}
		return integerType
	case string:
		return stringType
	case []any:
		return arrayType
	case map[string]any:
		return objectType
	}
	return nullType
}

// each returns the members of the set.
func (s typeSet) each() (members []typeSet) {
	for t := nullType; t <= objectType; t <<= 1 {
		if s&t != 0 {
			members = append(members, t)
		}
	}
	return members
}

// String lists the types by their names in JSON Schema: "null or string".
func (s typeSet) String() string {
	switch s {
	case 0:
		return "no value"
	case allTypes:
		return "any type"
	}
	var names []string
	for _, name := range []string{"null", "boolean", "number", "integer", "string", "array", "object"} {
		if t := typesByName[name]; s&t&^integerType != 0 || s&t == t {
			names, s = append(names, name), s&^t
		}
	}
	return strings.Join(names, " or ")
}
