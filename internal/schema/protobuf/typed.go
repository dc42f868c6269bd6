package protobuf

import (
	"cmp"
	"maps"
	"slices"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"

	"ottla/internal/schema/typed"
)

// Compile implements [typed.Compiler].
func (s *Schema) Compile(payload []byte) (typed.Decoder, error) {
	message, _ := s.messageOf(payload)
	if message == nil {
		return nil, noMessage()
	}
	c := planner{tables: s.tables(), fields: map[*messageTable][]protoreflect.FieldDescriptor{}}
	return &typedDecoder{s, c.message(message, nil)}, nil
}

// A messagePlan says how one use of a message becomes a typed value. Plans form a tree.
type messagePlan struct {
	descriptor protoreflect.MessageDescriptor
	typ        typed.Type
	asJSON     bool // the message is not expanded; see [typed.Expansion]
	fields     []*fieldPlan
	byNumber   map[protowire.Number]*fieldPlan
	// slots is the number of values while the message is read: one for each field, and then one for
	// each oneof, which has the index of its field that is set.
	slots   int
	convert func(typed.Value, *typed.Arena) (typed.Value, error)
}

type fieldPlan struct {
	name     string
	number   protowire.Number
	index    int // in messagePlan.fields
	oneof    int // the slot of its oneof, or 0
	kind     protoreflect.Kind
	wire     protowire.Type // of a single value
	repeated bool
	isMap    bool
	implicit bool // if it is not set, it has its zero value and is not null
	message  *messagePlan
	enum     protoreflect.EnumValueDescriptors
}

func (p *messagePlan) field(number protowire.Number) *fieldPlan {
	if i := int(number) - 1; i < len(p.fields) && p.fields[i].number == number {
		return p.fields[i]
	}
	return p.byNumber[number]
}

type planner struct {
	typed.Expansion[protoreflect.MessageDescriptor]
	tables messageTables
	fields map[*messageTable][]protoreflect.FieldDescriptor // the results of fieldsOf
}

// message plans the type of a field. At the top level, field is nil.
func (c *planner) message(d protoreflect.MessageDescriptor, field protoreflect.FieldDescriptor) *messagePlan {
	fields := c.fieldsOf(c.tables[d])
	if !d.IsMapEntry() {
		if isFreeForm(d) || !c.Enter(d, len(fields)) {
			return &messagePlan{descriptor: d, typ: typed.Type{Kind: typed.String}, asJSON: true}
		}
		defer c.Leave()
	}
	p := &messagePlan{descriptor: d, typ: typed.Type{Kind: typed.Struct}, byNumber: map[protowire.Number]*fieldPlan{}, slots: len(fields)}
	for i, descriptor := range fields {
		f, t := c.field(descriptor)
		if o := oneofOf(descriptor); o != nil {
			f.oneof = len(fields) + o.Index()
			p.slots = max(p.slots, f.oneof+1)
		}
		f.index, p.byNumber[f.number] = i, f
		p.fields, p.typ.Fields = append(p.fields, f), append(p.typ.Fields, typed.Field{Name: f.name, Type: t})
	}
	if l, ok := logicalOf(p, field); ok {
		p.typ, p.convert = l.Type, l.Convert
	}
	return p
}

// fieldsOf returns the fields of a message as they are declared, and then its extensions by number.
func (c *planner) fieldsOf(m *messageTable) []protoreflect.FieldDescriptor {
	if fields, ok := c.fields[m]; ok {
		return fields
	}
	var extensions []protoreflect.FieldDescriptor
	for _, f := range slices.AppendSeq(slices.Clone(m.dense), maps.Values(m.sparse)) {
		if f != nil && f.descriptor.IsExtension() {
			extensions = append(extensions, f.descriptor)
		}
	}
	slices.SortFunc(extensions, func(a, b protoreflect.FieldDescriptor) int { return cmp.Compare(a.Number(), b.Number()) })
	c.fields[m] = append(slices.Collect(each(m.descriptor.Fields())), extensions...)
	return c.fields[m]
}

func (c *planner) field(d protoreflect.FieldDescriptor) (*fieldPlan, typed.Type) {
	f := &fieldPlan{
		name: string(d.Name()), number: d.Number(), kind: d.Kind(), wire: wireType(d.Kind()),
		repeated: d.Cardinality() == protoreflect.Repeated, isMap: d.IsMap(),
		implicit: !d.HasPresence() || d.ContainingMessage().IsMapEntry(),
	}
	t := scalarType(f.kind)
	if d.Message() != nil {
		f.message = c.message(d.Message(), d)
		t = f.message.typ
	} else if d.Enum() != nil {
		f.enum = d.Enum().Values()
	}
	switch {
	case f.isMap:
		return f, typed.MapOf(t.Fields[0].Type, t.Fields[1].Type)
	case f.repeated:
		return f, typed.ListOf(t)
	}
	return f, t
}

func scalarType(kind protoreflect.Kind) typed.Type {
	switch kind {
	case protoreflect.BoolKind:
		return typed.Type{Kind: typed.Bool}
	case protoreflect.Int32Kind, protoreflect.Sint32Kind, protoreflect.Sfixed32Kind:
		return typed.Type{Kind: typed.Int}
	case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		return typed.Uint64()
	case protoreflect.FloatKind:
		return typed.Type{Kind: typed.Float}
	case protoreflect.DoubleKind:
		return typed.Type{Kind: typed.Double}
	case protoreflect.StringKind, protoreflect.EnumKind:
		return typed.Type{Kind: typed.String}
	case protoreflect.BytesKind:
		return typed.Type{Kind: typed.Binary}
	}
	return typed.Type{Kind: typed.Long}
}
