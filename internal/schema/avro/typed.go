package avro

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"slices"

	"ottla/internal/schema/jsontree"
	"ottla/internal/schema/typed"
)

// Compile implements [typed.Compiler].
func (s *parsed) Compile([]byte) (typed.Decoder, error) {
	return new(planner).plan(s.root), nil
}

// A plan says how one use of a node becomes a typed value. Plans form a tree.
type plan struct {
	node    *node
	typ     typed.Type
	asJSON  bool    // the node is not expanded; see [typed.Expansion]
	parts   []*plan // of the fields, the items, or the branches other than null
	null    int     // the index of a union's null, or the number of its branches
	convert func(typed.Value, *typed.Arena) (typed.Value, error)
}

func (p *plan) Type() typed.Type { return p.typ }

// Declaration implements [typed.Declarer].
func (p *plan) Declaration() typed.Declaration { return p.declare(&encoder{budget: baseBudget}) }

func (p *plan) declare(e *encoder) (d typed.Declaration) {
	switch t := p.node; {
	case p.asJSON:
	case t.kind == kindUnion && len(p.parts) == 1:
		d = p.parts[0].declare(e)
	case t.kind == kindRecord:
		d.Fields = map[string]typed.Declaration{}
		for i, f := range t.fields {
			declared := p.parts[i].declare(e)
			declared.HasDefault, e.out = f.defaultValue != nil, nil
			if declared.HasDefault && e.value(f.typ, f.defaultValue, defaultForm, 0) == nil {
				// On its own, a value of bytes would have no length before it.
				alone := plan{node: &node{kind: kindRecord, fields: t.fields[i : i+1]}, parts: p.parts[i : i+1]}
				if v, err := alone.Decode(e.out, new(typed.Arena)); err == nil {
					declared.Default = v.Items[0]
				}
			}
			d.Fields[f.name] = declared
		}
	default:
		d.Logical, _ = t.source.Text("connect.name")
	}
	d.Optional = p.null < len(p.node.branches)
	return d
}

var typedKinds = map[kind]typed.Kind{
	kindNull: typed.String, kindBoolean: typed.Bool, kindInt: typed.Int, kindLong: typed.Long,
	kindFloat: typed.Float, kindDouble: typed.Double, kindBytes: typed.Binary, kindString: typed.String,
	kindEnum: typed.String, kindFixed: typed.Binary,
}

type planner struct{ typed.Expansion[*node] }

func (c *planner) plan(t *node) *plan {
	p := &plan{node: t, typ: typed.Type{Kind: typedKinds[t.kind]}}
	if p.typ.Kind == 0 && !c.expand(p) {
		p.typ, p.asJSON = typed.Type{Kind: typed.String}, true
	} else if l, ok := logicalOf(t, p.typ); ok {
		p.typ, p.convert = l.Type, l.Convert
	}
	return p
}

// expand plans the parts of a record, array, map or union, if the limits allow.
func (c *planner) expand(p *plan) bool {
	t := p.node
	if t.kind == kindUnion {
		return c.expandUnion(p)
	}
	fields := 1
	if t.kind == kindRecord {
		fields = len(t.fields)
	}
	if !c.Enter(t, fields) {
		return false
	}
	defer c.Leave()
	switch t.kind {
	case kindArray:
		p.parts = []*plan{c.plan(t.items)}
		p.typ = typed.ListOf(p.parts[0].typ)
	case kindMap:
		p.parts = []*plan{c.plan(&node{kind: kindString}), c.plan(t.items)}
		p.typ = typed.MapOf(p.parts[0].typ, p.parts[1].typ)
	default:
		p.typ.Kind = typed.Struct
		for _, f := range t.fields {
			doc, _ := f.source.Text("doc")
			p.addField(f.name, doc, c.plan(f.typ))
		}
	}
	return true
}

// expandUnion makes a struct with a field for each branch, unless only one is not null.
func (c *planner) expandUnion(p *plan) bool {
	all, count := p.node.branches, len(p.node.branches)
	p.null = count
	if i, ok := p.node.index["null"]; ok && all[i].kind == kindNull {
		p.null, count = i, count-1
	}
	if count == 1 {
		only := all[1-p.null]
		if only.kind == kindUnion { // only a stored schema can have that
			return false
		}
		p.parts = []*plan{c.plan(only)}
		p.typ = p.parts[0].typ
		return true
	}
	if !c.Enter(p.node, count) {
		return false
	}
	defer c.Leave()
	p.typ.Kind = typed.Struct
	branches := slices.Concat(all[:p.null], all[min(p.null+1, len(all)):])
	uses := map[string]int{}
	for _, b := range branches {
		_, name := splitName(b.label())
		uses[name]++
	}
	for _, b := range branches {
		_, name := splitName(b.label())
		if uses[name] > 1 {
			name = b.label()
		}
		p.addField(name, "", c.plan(b))
	}
	return true
}

func (p *plan) addField(name, doc string, part *plan) {
	p.parts = append(p.parts, part)
	p.typ.Fields = append(p.typ.Fields, typed.Field{Name: name, Doc: doc, Type: part.typ})
}

// logicalOf ignores an invalid logical type, as the specification says. Kafka Connect's name goes
// first, because its converter writes the precision 64 for a decimal that has none.
func logicalOf(t *node, base typed.Type) (typed.Logical, bool) {
	name, ok := t.source.Text("connect.name")
	if !ok {
		name = t.name
	}
	parameters, _ := t.source.Members()["connect.parameters"].(*jsontree.Object)
	if l, ok := typed.Connect(name, typed.ConnectParameters(parameters.Members()), base); ok && t.kind != kindNull {
		return l, true
	}
	if logicalKeys(t) == nil {
		return typed.Logical{}, false
	}
	switch t.logical {
	case "decimal":
		precision, _ := intValue(t.source.Members()["precision"])
		return typed.Unscaled(precision, t.scale), true
	case "big-decimal":
		return typed.Logical{Type: typed.Type{Kind: typed.String}, Convert: fromBigDecimal}, true
	case "uuid":
		return typed.Logical{Type: typed.Type{Kind: typed.String}, Convert: fromUUID}, t.kind == kindFixed
	case "duration":
		long := typed.Type{Kind: typed.Long}
		fields := []typed.Field{{Name: "months", Type: long}, {Name: "days", Type: long}, {Name: "milliseconds", Type: long}}
		return typed.Logical{Type: typed.Type{Kind: typed.Struct, Fields: fields}, Convert: fromDuration}, true
	}
	return typed.Temporal(t.logical, base.Kind)
}

func fromBigDecimal(v typed.Value, a *typed.Arena) (typed.Value, error) {
	r := validator{data: v.Bytes}
	unscaled, m := r.sized(kindBytes)
	scale, ok := r.long()
	if m != nil || !ok || r.left() > 0 || scale != int64(int32(scale)) {
		return typed.Value{}, errors.New("the bytes are not a big-decimal")
	}
	return typed.DecimalValue(unscaled, int(scale), typed.Type{Kind: typed.String}, a)
}

func fromUUID(v typed.Value, a *typed.Arena) (typed.Value, error) {
	text, rest := hex.AppendEncode(a.Bytes(36)[:0], v.Bytes[:4]), v.Bytes[4:]
	for _, n := range [...]int{2, 2, 2, 6} {
		text, rest = hex.AppendEncode(append(text, '-'), rest[:n]), rest[n:]
	}
	return typed.BytesValue(text), nil
}

func fromDuration(v typed.Value, a *typed.Arena) (typed.Value, error) {
	items := a.Values(3)
	for i := range items {
		items[i] = typed.IntValue(int64(binary.LittleEndian.Uint32(v.Bytes[4*i:])))
	}
	return typed.ItemsValue(items), nil
}
