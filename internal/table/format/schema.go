package format

import (
	"fmt"
	"slices"

	"github.com/apache/iceberg-go"

	"ottla/internal/schema/typed"
)

var primitives = map[typed.Kind]iceberg.Type{
	typed.Bool:        iceberg.BooleanType{},
	typed.Int:         iceberg.Int32Type{},
	typed.Long:        iceberg.Int64Type{},
	typed.Float:       iceberg.Float32Type{},
	typed.Double:      iceberg.Float64Type{},
	typed.Date:        iceberg.DateType{},
	typed.Time:        iceberg.TimeType{},
	typed.Timestamp:   iceberg.TimestampType{},
	typed.TimestampTZ: iceberg.TimestampTzType{},
	typed.String:      iceberg.StringType{},
	typed.UUID:        iceberg.UUIDType{},
	typed.Binary:      iceberg.BinaryType{},
}

// Schema returns the current schema, a struct with field ids. If another engine has added a column
// of a type that package typed lacks, the error wraps [ErrUnsupported].
func (m *Metadata) Schema() (typed.Type, error) {
	return fromIceberg(new(m.currentSchema().AsStruct()))
}

func (m *Metadata) currentSchema() *iceberg.Schema {
	for _, s := range m.Schemas {
		if s.ID == m.CurrentSchemaID {
			return s
		}
	}
	return nil
}

// withSchemaOf returns a copy of m whose current schema is that of a snapshot, if that is known.
func (m *Metadata) withSchemaOf(s *Snapshot) (_ *Metadata, ok bool) {
	if s == nil || s.SchemaID == nil {
		return nil, false
	}
	view := *m
	view.CurrentSchemaID = *s.SchemaID
	return &view, view.currentSchema() != nil
}

// schemaFor returns t as a schema, with the id that a catalog will give it: that of an equal
// schema, or the next one. It keeps the identifier fields, which only other engines set.
func (m *Metadata) schemaFor(t typed.Type) (*iceberg.Schema, error) {
	schema, err := newSchema(t, slices.Clone(m.currentSchema().IdentifierFieldIDs))
	if err != nil {
		return nil, err
	}
	for _, old := range slices.Backward(m.Schemas) {
		if old.Equals(schema) {
			return old, nil
		}
		schema.ID = max(schema.ID, old.ID+1)
	}
	return schema, nil
}

func newSchema(t typed.Type, key []int) (*iceberg.Schema, error) {
	if t.Kind != typed.Struct {
		return nil, fmt.Errorf("a table's schema must be a struct, not %v", t)
	}
	if err := checkIDs(t, map[int]bool{}); err != nil {
		return nil, err
	}
	schema := iceberg.NewSchemaWithIdentifiers(0, key, toIcebergFields(t.Fields)...)
	for _, id := range key {
		f, ok := schema.FindFieldByID(id)
		switch f.Type.(type) {
		case iceberg.NestedType, iceberg.Float32Type, iceberg.Float64Type:
			ok = false
		}
		if !ok || !f.Required {
			return nil, fmt.Errorf("the identifier field %q (id %d) must be required, and neither nested nor floating-point", f.Name, id)
		}
	}
	return schema, nil
}

func checkIDs(t typed.Type, seen map[int]bool) error {
	for _, f := range t.Fields {
		if f.ID <= 0 || seen[f.ID] {
			return fmt.Errorf("the field %q has the id %d, which is not positive or not unique", f.Name, f.ID)
		}
		seen[f.ID] = true
		if err := checkIDs(f.Type, seen); err != nil {
			return err
		}
	}
	return nil
}

// withFreshIDs numbers the fields after *last as Iceberg's catalogs do: all fields of a struct,
// then their children.
func withFreshIDs(t typed.Type, last *int) typed.Type {
	t.Fields = slices.Clone(t.Fields)
	for i := range t.Fields {
		*last++
		t.Fields[i].ID = *last
	}
	for i, f := range t.Fields {
		t.Fields[i].Type = withFreshIDs(f.Type, last)
	}
	return t
}

func toIcebergFields(fields []typed.Field) []iceberg.NestedField {
	converted := make([]iceberg.NestedField, len(fields))
	for i, f := range fields {
		converted[i] = iceberg.NestedField{ID: f.ID, Name: f.Name, Required: f.Required, Doc: f.Doc, Type: toIceberg(f.Type)}
	}
	return converted
}

func toIceberg(t typed.Type) iceberg.Type {
	switch f := toIcebergFields(t.Fields); t.Kind {
	case typed.Struct:
		return &iceberg.StructType{FieldList: f}
	case typed.List:
		return &iceberg.ListType{ElementID: f[0].ID, Element: f[0].Type, ElementRequired: f[0].Required}
	case typed.Map:
		return &iceberg.MapType{KeyID: f[0].ID, KeyType: f[0].Type, ValueID: f[1].ID, ValueType: f[1].Type, ValueRequired: f[1].Required}
	case typed.Decimal:
		return iceberg.DecimalTypeOf(t.Precision, t.Scale)
	}
	return primitives[t.Kind]
}

func fromIceberg(t iceberg.Type) (typed.Type, error) {
	switch t := t.(type) {
	case *iceberg.StructType:
		return fromIcebergFields(typed.Struct, t.Fields())
	case *iceberg.ListType:
		return fromIcebergFields(typed.List, t.Fields())
	case *iceberg.MapType:
		return fromIcebergFields(typed.Map, t.Fields())
	case iceberg.DecimalType:
		return typed.Type{Kind: typed.Decimal, Precision: t.Precision(), Scale: t.Scale()}, nil
	}
	for kind, primitive := range primitives {
		if primitive.Equals(t) {
			return typed.Type{Kind: kind}, nil
		}
	}
	return typed.Type{}, fmt.Errorf("%w: the type %v: drop the column", ErrUnsupported, t)
}

func fromIcebergFields(kind typed.Kind, fields []iceberg.NestedField) (typed.Type, error) {
	t := typed.Type{Kind: kind, Fields: make([]typed.Field, len(fields))}
	for i, f := range fields {
		child, err := fromIceberg(f.Type)
		if err != nil {
			return typed.Type{}, fmt.Errorf("field %q: %w", f.Name, err)
		}
		t.Fields[i] = typed.Field{ID: f.ID, Name: f.Name, Required: f.Required, Doc: f.Doc, Type: child}
	}
	return t, nil
}
