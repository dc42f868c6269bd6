package avro

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	twmb "github.com/twmb/avro"

	"ottla/internal/base/humanize"
	"ottla/internal/schema"
	"ottla/internal/schema/jsontree"
)

const (
	// maxName limits a full name, an alias, a field's name or a symbol, in bytes. The other limits
	// count steps, and a step looks up a name.
	maxName = 1024
	// maxNameBytes limits the total length of the full names in a source. Every use of a short name
	// repeats its namespace.
	maxNameBytes = 4 * schema.MaxSourceBytes
)

// A parser builds the nodes of a schema and its imports.
type parser struct {
	// strict refuses the forms that Java's parser refuses, although their meaning is clear.
	strict    bool
	named     map[string]*node // by full name
	pending   map[string]*node // the types that the current text has used but not yet defined
	records   []*node
	nameBytes int
}

func (p *parser) parseText(text string) (*node, error) {
	b, err := scan(text)
	if err != nil {
		return nil, err
	}
	v, err := parseJSON(b)
	if err != nil {
		return nil, err
	}
	p.pending = map[string]*node{}
	t, err := p.parse(v, "")
	if err != nil {
		return nil, err
	}
	if undefined := slices.Sorted(maps.Keys(p.pending)); len(undefined) > 0 {
		return nil, fmt.Errorf("no type %s is defined", clip(undefined[0]))
	}
	return t, nil
}

// parse returns the type that v defines or names. Names without a dot belong to the namespace.
func (p *parser) parse(v any, namespace string) (*node, error) {
	switch v := v.(type) {
	case string:
		return p.resolve(v, namespace)
	case []any:
		return p.parseUnion(v, namespace)
	case *jsontree.Object:
		return p.parseObject(v, namespace)
	}
	return nil, fmt.Errorf("%s is not a type", describe(v))
}

// resolve returns the type with a name. Its definition may follow later in the same text.
func (p *parser) resolve(name, namespace string) (*node, error) {
	if i := slices.Index(kindNames, name); i >= 0 && kind(i).primitive() {
		return &node{kind: kind(i), empty: kind(i) == kindNull}, nil
	}
	full, err := p.qualify(name, namespace)
	if err != nil {
		return nil, err
	}
	for _, t := range []*node{p.named[full], p.named[name], p.pending[full]} {
		if t != nil {
			return t, nil
		}
	}
	p.pending[full] = &node{kind: kindRecord, name: full} // any named kind, until it is defined
	return p.pending[full], nil
}

// qualify returns the full name for a name that is used in a namespace.
func (p *parser) qualify(name, namespace string) (string, error) {
	if p.nameBytes += len(name) + len(namespace); p.nameBytes > maxNameBytes {
		return "", fmt.Errorf("%w: its full names exceed %s", schema.ErrTooLarge, humanize.ExactBytes(maxNameBytes))
	}
	if strings.Contains(name, ".") {
		namespace, name = splitName(name)
	}
	if namespace != "" {
		name = namespace + "." + name
	}
	return name, checkLength(name)
}

func checkLength(names ...string) error {
	for _, name := range names {
		if len(name) > maxName {
			return fmt.Errorf("%w: the name %s is longer than %d bytes", schema.ErrTooLarge, clip(name), maxName)
		}
	}
	return nil
}

func splitName(full string) (namespace, name string) {
	i := strings.LastIndexByte(full, '.')
	return full[:max(i, 0)], full[i+1:]
}

func (p *parser) parseUnion(branches []any, namespace string) (*node, error) {
	t := &node{kind: kindUnion, index: make(map[string]int, len(branches))}
	for i, v := range branches {
		branch, err := p.parse(v, namespace)
		if err != nil {
			return nil, err
		}
		t.branches, t.index[branch.label()] = append(t.branches, branch), i
	}
	return t, nil
}

func (p *parser) parseObject(o *jsontree.Object, namespace string) (t *node, err error) {
	typeName, _ := o.Text("type")
	if typeName == "error" { // a record that a protocol throws
		typeName = "record"
	}
	i := slices.Index(kindNames[:kindUnion], typeName)
	if i < 0 {
		inner, ok := o.Members()["type"]
		if !ok {
			return nil, errors.New(`an object has no "type"`)
		}
		if _, isName := inner.(string); !isName && p.strict {
			return nil, fmt.Errorf(`the "type" of a definition is %s, not the name of a type`, describe(inner))
		}
		return p.parse(inner, namespace)
	}
	t = &node{kind: kind(i), empty: kind(i) == kindNull, source: o}
	var ok bool
	if t.logical, ok = o.Text("logicalType"); !ok {
		t.logical, _ = o.Text("connect.name")
	}
	if scale, ok := o.Members()["scale"].(json.Number); ok {
		f, _ := scale.Float64() // infinite if it is out of range
		t.scale = int(max(-1, min(f, math.MaxInt32)))
	}
	switch {
	case t.kind.named():
		return p.define(t, namespace)
	case t.kind.primitive():
		return t, nil
	}
	items, ok := o.Members()[itemsKey(t.kind)]
	if !ok {
		return nil, fmt.Errorf("the %s has no %q", t.kind, itemsKey(t.kind))
	}
	t.items, err = p.parse(items, namespace)
	return t, err
}

// itemsKey returns the attribute that has the type of an array's or map's items.
func itemsKey(k kind) string {
	if k == kindMap {
		return "values"
	}
	return "items"
}

// define completes a named type, and makes it known.
func (p *parser) define(t *node, namespace string) (_ *node, err error) {
	name, ok := t.source.Text("name")
	if !ok {
		return nil, fmt.Errorf(`the %s has no "name"`, t.kind)
	}
	if own, ok := t.source.Text("namespace"); ok {
		namespace = own
	}
	if t.name, err = p.qualify(name, namespace); err != nil {
		return nil, err
	}
	if used := p.pending[t.name]; used != nil {
		delete(p.pending, t.name)
		*used, t = *t, used
	}
	earlier := p.named[t.name]
	if p.strict && earlier != nil && !earlier.complete() {
		return nil, fmt.Errorf("the type %s is defined again within itself", clip(t.name))
	}
	p.named[t.name] = t // before the fields, which may name it
	if err := p.parseDefinition(t); err != nil {
		return nil, err
	}
	// Text repeats a type that is nested in an import, so an identical definition is allowed.
	if p.strict && earlier != nil && definition(earlier) != definition(t) {
		return nil, fmt.Errorf("the type %s has two different definitions", clip(t.name))
	}
	return t, nil
}

// complete reports whether all fields of t have been parsed.
func (t *node) complete() bool {
	fields, _ := t.source.Members()["fields"].([]any)
	return t.kind != kindRecord || len(t.fields) == len(fields)
}

func (p *parser) parseDefinition(t *node) error {
	namespace, _ := splitName(t.name)
	aliases, ok := stringList(t.source, "aliases")
	if !ok && p.strict {
		return fmt.Errorf(`the "aliases" of %s are not an array of strings`, t)
	}
	for _, alias := range aliases {
		full, err := p.qualify(alias, namespace)
		if err != nil {
			return err
		}
		if _, name := splitName(full); p.strict && twmb.JavaNaming(name) != nil {
			return fmt.Errorf("the alias %s of %s is not a valid name", describe(alias), t)
		}
		t.aliases = append(t.aliases, full)
	}
	switch t.kind {
	case kindFixed:
		if t.size, ok = intValue(t.source.Members()["size"]); !ok || t.size < 0 {
			return fmt.Errorf(`%s needs a "size" that is a whole number of bytes`, t)
		}
		t.empty = t.size == 0
	case kindEnum:
		if t.symbols, ok = stringList(t.source, "symbols"); !ok || t.source.Members()["symbols"] == nil {
			return fmt.Errorf(`%s needs "symbols" that are an array of strings`, t)
		}
		t.index = make(map[string]int, len(t.symbols))
		for i, symbol := range t.symbols {
			t.index[symbol] = i
		}
		return checkLength(t.symbols...)
	default:
		return p.parseFields(t, namespace)
	}
	return nil
}

func (p *parser) parseFields(t *node, namespace string) error {
	fields, ok := t.source.Members()["fields"].([]any)
	if !ok {
		return fmt.Errorf(`%s has no array of "fields"`, t)
	}
	p.records = append(p.records, t)
	t.index = make(map[string]int, len(fields))
	for i, v := range fields {
		o, _ := v.(*jsontree.Object)
		name, ok := o.Text("name")
		if !ok {
			return fmt.Errorf(`field %d of %s has no "name"`, i+1, t)
		}
		f := &field{name: name, source: o}
		if err := p.parseField(f, namespace); err != nil {
			return fmt.Errorf("field %s: %w", clip(name), err)
		}
		t.fields, t.index[name] = append(t.fields, f), i
	}
	return nil
}

func (p *parser) parseField(f *field, namespace string) (err error) {
	typ, ok := f.source.Members()["type"]
	if !ok {
		return errors.New(`it has no "type"`)
	}
	if f.typ, err = p.parse(typ, namespace); err != nil {
		return err
	}
	if f.aliases, ok = stringList(f.source, "aliases"); !ok && p.strict {
		return errors.New(`its "aliases" are not an array of strings`)
	}
	if err := checkLength(append([]string{f.name}, f.aliases...)...); err != nil {
		return err
	}
	if order, ok := f.source.Members()["order"]; ok && p.strict && f.order() == "" {
		return fmt.Errorf(`its "order" is %s, not ascending, descending or ignore`, describe(order))
	}
	f.defaultValue, f.hasDefault = f.source.Members()["default"]
	// Java reads a string as a number here, which is the only way to write NaN.
	if s, ok := f.defaultValue.(string); ok && (f.typ.kind == kindFloat || f.typ.kind == kindDouble) {
		if x, ok := nonFinite[s]; ok {
			f.defaultValue = javaDouble(x)
		} else if x, err := strconv.ParseFloat(strings.TrimRight(s, "fFdD"), 64); err == nil && !strings.ContainsAny(s, "nN") {
			f.defaultValue = javaDouble(x)
		}
	}
	return nil
}

// order returns the field's sort order in lower case, or "" if it has no valid one.
func (f *field) order() string {
	order, _ := f.source.Text("order")
	if order = strings.ToLower(order); order == "ascending" || order == "descending" || order == "ignore" {
		return order
	}
	return ""
}

// stringList returns the array of strings under a key. ok is false if the key has another value.
func stringList(o *jsontree.Object, key string) (list []string, ok bool) {
	v, present := o.Members()[key]
	items, ok := v.([]any)
	for _, item := range items {
		s, ok := item.(string)
		if !ok {
			return nil, false
		}
		list = append(list, s)
	}
	return list, ok || !present
}

// intValue returns a JSON value that is an integer of 32 bits.
func intValue(v any) (int, bool) {
	number, _ := v.(json.Number)
	n, err := strconv.ParseInt(string(number), 10, 32)
	return int(n), err == nil
}
