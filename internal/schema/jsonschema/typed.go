package jsonschema

import (
	"fmt"
	"net/url"

	"ottla/internal/schema"
	"ottla/internal/schema/typed"
)

// Compile implements [typed.Compiler].
func (s *parsed) Compile([]byte) (typed.Decoder, error) {
	texts := map[string]string{rootURL: s.source.Text}
	for _, i := range s.source.Imports {
		texts[importURL+url.PathEscape(i.Name)] = i.Text
	}
	c := columnPlanner{outliner: outliner{documents: map[string]any{}, outlines: map[*node]outline{}}}
	for address, text := range texts {
		var err error
		if c.documents[address], err = readDocument(text); err != nil {
			return nil, err
		}
	}
	p := c.plan(s.root)
	if c.steps > maxOutlineSteps {
		return nil, fmt.Errorf("%w: it has too many alternatives to derive columns from", schema.ErrTooLarge)
	}
	return p, nil
}

// A columnPlan says how one use of a subschema becomes a typed value. Plans form a tree.
type columnPlan struct {
	base    typed.Type // what is read from the text
	typ     typed.Type // that, after convert
	convert func(typed.Value, *typed.Arena) (typed.Value, error)
	asJSON  bool           // it has several types, or is not expanded; see [typed.Expansion]
	decimal bool           // a number is read as a decimal of typ
	parts   []*columnPlan  // of the properties, the items, or the values of a map
	index   map[string]int // of each property in parts
}

func (p *columnPlan) Type() typed.Type { return p.typ }

type columnPlanner struct {
	outliner
	typed.Expansion[any] // of a *propertyList, or the *node of items
}

func (c *columnPlanner) plan(n *node) *columnPlan {
	o := c.outline(orAnything(n))
	p := &columnPlan{base: scalarType(o)}
	switch types := o.types &^ nullType; {
	case o.fields != nil && (types == objectType || o.types == allTypes): // many schemas omit "type"
		c.expandObject(p, o.fields)
	case types == objectType && o.values != nil && c.expandItems(p, o.values):
		p.base = typed.MapOf(typed.Type{Kind: typed.String}, p.parts[0].typ)
	case types == arrayType && c.expandItems(p, o.items):
		p.base = typed.ListOf(p.parts[0].typ)
	}
	if p.base.Kind == 0 {
		return &columnPlan{typ: typed.Type{Kind: typed.String}, asJSON: true}
	}
	p.typ, p.decimal = p.base, p.base.Kind == typed.Decimal
	if l, ok := o.hints.logical(p.base); ok {
		p.typ, p.convert, p.decimal = l.Type, l.Convert, o.hints.title == typed.ConnectDecimal && p.base.Kind == typed.Binary
	}
	return p
}

func (c *columnPlanner) expandObject(p *columnPlan, fields *propertyList) {
	if !c.Enter(fields, len(fields.names)) {
		return
	}
	defer c.Leave()
	p.base, p.index = typed.Type{Kind: typed.Struct}, map[string]int{}
	for i, name := range fields.names {
		n := fields.byName[name].schema
		p.parts, p.index[name] = append(p.parts, c.plan(n)), i
		p.base.Fields = append(p.base.Fields, typed.Field{Name: name, Doc: c.outline(n).doc, Type: p.parts[i].typ})
	}
}

func (c *columnPlanner) expandItems(p *columnPlan, items *node) bool {
	if !c.Enter(items, 1) {
		return false
	}
	defer c.Leave()
	p.parts = []*columnPlan{c.plan(items)}
	return true
}

// connectKinds has the values of connect.type.
var connectKinds = map[string]typed.Kind{
	"int8": typed.Int, "int16": typed.Int, "int32": typed.Int, "int64": typed.Long,
	"float32": typed.Float, "float64": typed.Double, "bytes": typed.Binary,
}

// scalarType returns zero unless all values that are not null have one scalar type.
func scalarType(o outline) typed.Type {
	switch types, kind := o.types&^nullType, connectKinds[o.hints.connectType]; {
	case types == booleanType:
		return typed.Type{Kind: typed.Bool}
	case types == stringType && kind != typed.Binary:
		return typed.Type{Kind: typed.String}
	case types == 0 || types != stringType && types&^numberType != 0:
		return typed.Type{}
	case kind != 0:
		return typed.Type{Kind: kind}
	case types != integerType:
		return typed.Type{Kind: typed.Double}
	case o.huge:
		return typed.DecimalOf(typed.MaxPrecision, 0)
	}
	return typed.Type{Kind: typed.Long}
}

func (h hints) logical(base typed.Type) (typed.Logical, bool) {
	var parameters map[string]string
	if h.parameters != nil {
		parameters = typed.ConnectParameters(h.parameters.members)
	}
	if l, ok := typed.Connect(h.title, parameters, base); ok || base.Kind != typed.String {
		return l, ok
	}
	return typed.Temporal(h.format, typed.String)
}
