// Package typed is the data model that records are decoded into for tables: a
// tree of types, which are those of Apache Iceberg's format 2, and values
// that live in an arena. A row is a [Value] of a [Struct] type.
package typed

import (
	"fmt"
	"slices"
	"strings"
)

// A Kind is a type without its parameters. The zero Kind is no type.
type Kind uint8

// The kinds, and the field of a [Value] that holds each.
const (
	Bool        Kind = iota + 1 // Int: 0 or 1
	Int                         // Int: 32 bits, signed
	Long                        // Int
	Float                       // Int: math.Float64bits of a number that float32 holds
	Double                      // Int: math.Float64bits
	Decimal                     // Bytes: unscaled, big-endian two's complement, the fewest bytes (1 to 16)
	Date                        // Int: days since 1970-01-01; 32 bits, signed
	Time                        // Int: microseconds since midnight
	Timestamp                   // Int: microseconds since 1970, without a time zone
	TimestampTZ                 // Int: microseconds since 1970 in UTC
	String                      // Bytes: valid UTF-8
	UUID                        // Bytes: 16
	Binary                      // Bytes
	Struct                      // Items: one for each field
	List                        // Items: the elements
	Map                         // Items: keys and values in turn
)

var kindNames = [...]string{
	"none", "boolean", "int", "long", "float", "double", "decimal", "date", "time",
	"timestamp", "timestamptz", "string", "uuid", "binary", "struct", "list", "map",
}

// String returns Iceberg's name for the kind.
func (k Kind) String() string { return kindNames[k] }

// Nested reports whether types of the kind have fields.
func (k Kind) Nested() bool { return k >= Struct }

// MaxPrecision is the largest number of digits of a Decimal.
const MaxPrecision = 38

// A Type is the type of a column or a row. Types share their Fields, so a
// function that receives one must not modify it.
type Type struct {
	Kind             Kind
	Precision, Scale int     // of a Decimal; 0 <= Scale <= Precision <= MaxPrecision
	Fields           []Field // a List has "element", a Map "key" and "value"
}

// A Field is a part of a nested type.
type Field struct {
	Name     string
	ID       int // Iceberg's field id; 0 until a table assigns it
	Required bool
	Doc      string
	Type     Type
}

// ListOf returns the type of lists whose elements are optional.
func ListOf(element Type) Type {
	return Type{Kind: List, Fields: []Field{{Name: "element", Type: element}}}
}

// MapOf returns the type of maps whose values are optional.
func MapOf(key, value Type) Type {
	return Type{Kind: Map, Fields: []Field{{Name: "key", Required: true, Type: key}, {Name: "value", Type: value}}}
}

// Index returns the position of the field with this name, or -1.
func (t Type) Index(name string) int {
	return slices.IndexFunc(t.Fields, func(f Field) bool { return f.Name == name })
}

// Equal reports whether the types are the same, ids and documentation included.
func (t Type) Equal(u Type) bool {
	return t.Kind == u.Kind && t.Precision == u.Precision && t.Scale == u.Scale &&
		slices.EqualFunc(t.Fields, u.Fields, func(f, g Field) bool {
			return f.Name == g.Name && f.ID == g.ID && f.Required == g.Required && f.Doc == g.Doc && f.Type.Equal(g.Type)
		})
}

// String prints the type for messages: struct<id: long, tags: list<string>>.
func (t Type) String() string {
	if t.Kind == Decimal {
		return fmt.Sprintf("decimal(%d, %d)", t.Precision, t.Scale)
	}
	if !t.Kind.Nested() {
		return t.Kind.String()
	}
	parts := make([]string, len(t.Fields))
	for i, f := range t.Fields {
		parts[i] = f.Type.String()
		if t.Kind == Struct {
			parts[i] = f.Name + ": " + parts[i]
		}
	}
	return t.Kind.String() + "<" + strings.Join(parts, ", ") + ">"
}
