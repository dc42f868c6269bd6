package avro

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"ottla/internal/base/lists"
	"ottla/internal/schema/jsontree"
)

// Text prints what Java's Schema.toString does, byte for byte, since a GUID is a digest of it. The
// top-level types of imports are printed by name. A type that is nested in an import is defined
// again where it is first used.
//
// With normalize it follows Confluent's normalization, which sorts properties, aliases and the keys
// of defaults, drops an empty doc of a type, and writes the default of a float or double with a
// fraction.
func (s *parsed) Text(normalize bool) string {
	p := printer{normalize: normalize, known: maps.Clone(s.imported)}
	p.node(s.root, "")
	return p.String()
}

// Resolved implements [schema.Resolver].
func (s *parsed) Resolved() string {
	p := printer{known: map[string]bool{}}
	p.node(s.root, "")
	return p.String()
}

// structure prints a self-contained schema without docs, aliases, properties or fields' defaults.
// An empty fixed stands in for each imported type, so a chain of references adds no depth.
func structure(t *node) string {
	p := printer{bare: true, known: map[string]bool{}}
	p.node(t, "")
	return p.String()
}

// definition prints the structure of a named type, with the named types in it by name only.
func definition(t *node) string {
	p := printer{bare: true}
	p.define(t, "")
	return p.String()
}

// The attributes that are not properties. Java drops those that do not apply to a type.
var (
	typeAttributes  = []string{"type", "name", "namespace", "doc", "aliases", "fields", "symbols", "size", "items", "values"}
	enumAttributes  = append([]string{"default"}, typeAttributes...)
	fieldAttributes = []string{"type", "name", "doc", "aliases", "default", "order"}
)

type printer struct {
	strings.Builder
	normalize bool
	bare      bool            // print only the structure
	known     map[string]bool // the types to print by name; nil for all
}

func (p *printer) node(t *node, namespace string) {
	switch {
	case t.kind.named() && (p.known == nil || p.known[t.name]):
		p.quote(relativeName(t.name, namespace))
	case t.kind.named():
		p.known[t.name] = true
		if p.bare && t.external {
			t = &node{kind: kindFixed, name: t.name}
		}
		p.define(t, namespace)
	case t.kind == kindUnion:
		printList(p, t.branches, func(branch *node) { p.node(branch, namespace) })
	default:
		properties := p.typeProperties(t)
		if t.kind.primitive() && len(properties) == 0 {
			p.quote(t.kind.String())
			return
		}
		p.WriteString(`{"type":`)
		p.quote(t.kind.String())
		if t.items != nil {
			p.key(itemsKey(t.kind))
			p.node(t.items, namespace)
		}
		p.members(t.source, properties)
		p.WriteByte('}')
	}
}

func (p *printer) define(t *node, enclosing string) {
	typeName, _ := t.source.Text("type") // "error" is a record
	if p.normalize || p.bare {
		typeName = t.kind.String()
	}
	p.WriteString(`{"type":`)
	p.quote(typeName)
	namespace, name := splitName(t.name)
	p.member("name", name)
	if namespace != enclosing {
		p.member("namespace", namespace)
	}
	if doc, ok := t.source.Text("doc"); ok && !p.bare && (doc != "" || !p.normalize) {
		p.member("doc", doc)
	}
	switch t.kind {
	case kindRecord:
		p.key("fields")
		printList(p, t.fields, func(f *field) { p.field(f, namespace) })
	case kindEnum:
		p.key("symbols")
		printList(p, t.symbols, p.quote)
		if symbol, ok := t.source.Text("default"); ok {
			p.member("default", symbol)
		}
	default:
		p.member("size", json.Number(strconv.Itoa(t.size)))
	}
	p.members(t.source, p.typeProperties(t))
	p.aliases(t.aliases, namespace)
	p.WriteByte('}')
}

func (p *printer) field(f *field, namespace string) {
	p.WriteString(`{"name":`)
	p.quote(f.name)
	p.key("type")
	p.node(f.typ, namespace)
	if !p.bare {
		if doc, ok := f.source.Text("doc"); ok {
			p.member("doc", doc)
		}
		if f.hasDefault {
			p.key("default")
			p.value(f.defaultValue, f.typ)
		}
		if order := f.order(); order != "" && order != "ascending" {
			p.member("order", order)
		}
		p.aliases(f.aliases, "")
		p.members(f.source, p.keys(f.source, fieldAttributes))
	}
	p.WriteByte('}')
}

// relativeName returns the shortest name that refers to a type from a namespace.
func relativeName(full, from string) string {
	if namespace, name := splitName(full); from != "" && namespace == from && !slices.Contains(kindNames, name) {
		return name
	}
	return full
}

func (p *printer) aliases(aliases []string, namespace string) {
	if len(aliases) == 0 || p.bare {
		return
	}
	if p.normalize {
		aliases = slices.Sorted(slices.Values(aliases))
	}
	p.key("aliases")
	printList(p, lists.Distinct(aliases), func(alias string) { p.quote(relativeName(alias, namespace)) })
}

// typeProperties returns the keys of a type's properties, in the order in which to print them.
func (p *printer) typeProperties(t *node) []string {
	if p.bare {
		return nil
	}
	attributes := typeAttributes
	if t.kind == kindEnum {
		attributes = enumAttributes
	}
	if !p.normalize {
		return p.keys(t.source, attributes)
	}
	first := logicalKeys(t)
	return append(first, p.keys(t.source, slices.Concat(attributes, first))...)
}

// keys returns the keys of an object, except some.
func (p *printer) keys(o *jsontree.Object, except []string) []string {
	if o == nil {
		return nil
	}
	keys := slices.DeleteFunc(slices.Clone(o.Keys), func(key string) bool { return slices.Contains(except, key) })
	if p.normalize {
		slices.Sort(keys)
	}
	return keys
}

func printList[T any](p *printer, items []T, printItem func(T)) {
	p.WriteByte('[')
	for i, item := range items {
		if i > 0 {
			p.WriteByte(',')
		}
		printItem(item)
	}
	p.WriteByte(']')
}

// key starts a member that is not the first of its object.
func (p *printer) key(key string) {
	p.WriteByte(',')
	p.quote(key)
	p.WriteByte(':')
}

func (p *printer) member(key string, v any) {
	p.key(key)
	p.value(v, nil)
}

func (p *printer) members(o *jsontree.Object, keys []string) {
	for _, key := range keys {
		p.member(key, o.Members()[key])
	}
}

// value prints a JSON value. t is its type if it is a default or part of one, and otherwise nil.
func (p *printer) value(v any, t *node) {
	if t != nil && t.kind == kindUnion && len(t.branches) > 0 {
		t = t.branches[0]
	}
	switch v := v.(type) {
	case nil:
		p.WriteString("null")
	case bool:
		p.WriteString(strconv.FormatBool(v))
	case string:
		p.quote(v)
	case json.Number:
		p.number(v, t)
	case javaDouble:
		p.double(float64(v), t)
	case []any:
		printList(p, v, func(item any) { p.value(item, t.part("")) })
	case *jsontree.Object:
		p.WriteByte('{')
		for i, key := range p.keys(v, nil) {
			if i > 0 {
				p.WriteByte(',')
			}
			p.quote(key)
			p.WriteByte(':')
			p.value(v.Members()[key], t.part(key))
		}
		p.WriteByte('}')
	}
}

// part returns the type of the items of t, or of its field with a name. It returns nil if t is nil
// or has no such part.
func (t *node) part(name string) *node {
	if t == nil {
		return nil
	}
	if i, ok := t.index[name]; ok && t.kind == kindRecord {
		return t.fields[i].typ
	}
	return t.items
}

func (p *printer) number(n json.Number, t *node) {
	switch {
	case strings.ContainsAny(string(n), ".eE"), p.normalize && t != nil && (t.kind == kindFloat || t.kind == kindDouble):
		x, _ := n.Float64() // infinite if it is out of range, as in Java
		p.double(x, t)
	case n == "-0":
		p.WriteByte('0')
	default:
		p.WriteString(string(n))
	}
}

func (p *printer) double(x float64, t *node) {
	if p.normalize && t != nil && t.kind == kindFloat && math.Abs(x) <= math.MaxFloat32 {
		x, _ = strconv.ParseFloat(strconv.FormatFloat(x, 'e', -1, 32), 64) // always a valid number
	}
	p.WriteString(javaDouble(x).json())
}

// A javaDouble is the default of a float or double that was written as a string.
type javaDouble float64

// json formats the number as Java's Double.toString does, in quotes if it is not finite.
func (d javaDouble) json() string {
	x := float64(d)
	switch {
	case math.IsNaN(x):
		return `"NaN"`
	case math.IsInf(x, 1):
		return `"Infinity"`
	case math.IsInf(x, -1):
		return `"-Infinity"`
	}
	format := byte('E')
	if size := math.Abs(x); size == 0 || size >= 1e-3 && size < 1e7 {
		format = 'f'
	}
	digits, exponent, scientific := strings.Cut(strconv.FormatFloat(x, format, -1, 64), "E")
	if !strings.Contains(digits, ".") {
		digits += ".0"
	}
	if !scientific {
		return digits
	}
	n, _ := strconv.Atoi(exponent) // drops the plus sign and leading zeros
	return digits + "E" + strconv.Itoa(n)
}

// quote prints a string with the escapes of Jackson, Java's JSON library.
func (p *printer) quote(s string) {
	const special, letters = "\"\\\b\t\n\f\r", `"\btnfr`
	p.WriteByte('"')
	for i := range len(s) {
		if c := s[i]; c >= ' ' && c != '"' && c != '\\' {
			p.WriteByte(c)
		} else if j := strings.IndexByte(special, c); j >= 0 {
			p.WriteString(`\` + letters[j:j+1])
		} else {
			fmt.Fprintf(p, `\u%04X`, c)
		}
	}
	p.WriteByte('"')
}
