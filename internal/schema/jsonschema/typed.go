package jsonschema

import (
	"fmt"
	"net/url"

	"ottla/internal/schema"
	"ottla/internal/schema/typed"
	"ottla/internal/schema/typedjson"
)

// Compile implements [typed.Compiler]. The decoder is a [*typedjson.Plan].
func (s *parsed) Compile([]byte) (typed.Decoder, error) {
	o, err := s.newOutliner()
	if err != nil {
		return nil, err
	}
	c := columnPlanner{outliner: o}
	p := c.plan(s.root)
	if c.steps > maxOutlineSteps {
		return nil, fmt.Errorf("%w: it has too many alternatives to derive columns from", schema.ErrTooLarge)
	}
	return p, nil
}

func (s *parsed) newOutliner() (o outliner, err error) {
	texts := map[string]string{rootURL: s.source.Text}
	for _, i := range s.source.Imports {
		texts[importURL+url.PathEscape(i.Name)] = i.Text
	}
	o = outliner{documents: map[string]any{}, outlines: map[*node]outline{}}
	for address, text := range texts {
		if o.documents[address], err = readDocument(text); err != nil {
			return o, err
		}
	}
	return o, nil
}

type columnPlanner struct {
	outliner
	typed.Expansion[any] // of a *propertyList, or the *node of items
}

// plan says how one use of a subschema becomes a typed value.
func (c *columnPlanner) plan(n *node) *typedjson.Plan {
	o := c.outline(orAnything(n))
	p := c.basePlan(o)
	if p == nil { // It has several types, or is not expanded; see [typed.Expansion].
		return typedjson.JSON()
	}
	if l, ok := o.hints.logical(p.Type()); ok {
		return p.As(l, o.hints.title == typed.ConnectDecimal && p.Type().Kind == typed.Binary)
	}
	return p
}

// basePlan returns nil unless the values have one type.
func (c *columnPlanner) basePlan(o outline) *typedjson.Plan {
	switch types := o.types &^ nullType; {
	case o.fields != nil && (types == objectType || o.types == allTypes): // many schemas omit "type"
		return c.expandObject(o.fields)
	case types == objectType && o.values != nil:
		if value := c.expandItems(o.values); value != nil {
			return typedjson.Map(typedjson.Scalar(typed.Type{Kind: typed.String}), value)
		}
	case types == arrayType:
		if item := c.expandItems(o.items); item != nil {
			return typedjson.List(item)
		}
	case scalarType(o).Kind != 0:
		return typedjson.Scalar(scalarType(o))
	}
	return nil
}

func (c *columnPlanner) expandObject(properties *propertyList) *typedjson.Plan {
	if !c.Enter(properties, len(properties.names)) {
		return nil
	}
	defer c.Leave()
	var fields []typed.Field
	var parts []*typedjson.Plan
	for _, name := range properties.names {
		n := properties.byName[name].schema
		parts = append(parts, c.plan(n))
		fields = append(fields, typed.Field{Name: name, Doc: c.outline(n).doc})
	}
	return typedjson.Struct(fields, parts)
}

func (c *columnPlanner) expandItems(items *node) *typedjson.Plan {
	if !c.Enter(items, 1) {
		return nil
	}
	defer c.Leave()
	return c.plan(items)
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
		parameters = typed.ConnectParameters(h.parameters.Members())
	}
	if l, ok := typed.Connect(h.title, parameters, base); ok || base.Kind != typed.String {
		return l, ok
	}
	return typed.Temporal(h.format, typed.String)
}
