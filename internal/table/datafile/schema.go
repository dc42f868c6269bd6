package datafile

import (
	"encoding/binary"
	"math"
	"reflect"

	"github.com/parquet-go/parquet-go"

	"ottla/internal/schema/typed"
)

// This file maps Iceberg's types to Parquet's. Source: appendix A of the Iceberg specification.

// A group is a Parquet group that keeps the order of its fields; parquet.Group sorts them by name.
type group struct {
	parquet.Group
	fields []parquet.Field
}

func (g *group) Fields() []parquet.Field { return g.fields }

type groupField struct {
	parquet.Node
	name string
}

func (f *groupField) Name() string { return f.name }

// Value is needed only to write Go structs.
func (*groupField) Value(reflect.Value) reflect.Value { return reflect.Value{} }

// storable reports whether Parquet can represent the type. It has no groups without columns.
func storable(t typed.Type) bool {
	n := 0
	for _, f := range t.Fields {
		if storable(f.Type) {
			n++
		}
	}
	if t.Kind == typed.Struct {
		return n > 0
	}
	return n == len(t.Fields)
}

func fieldNode(f typed.Field) parquet.Node {
	node := typeNode(f.Type)
	if !f.Required {
		node = parquet.Optional(node)
	}
	return parquet.FieldID(node, f.ID)
}

// typeNode uses only the plain and dictionary encodings, which every engine reads.
func typeNode(t typed.Type) parquet.Node {
	switch t.Kind {
	case typed.Struct:
		g := &group{}
		for _, f := range t.Fields {
			if storable(f.Type) {
				g.fields = append(g.fields, &groupField{fieldNode(f), f.Name})
			}
		}
		return g
	case typed.List:
		return parquet.List(fieldNode(t.Fields[0]))
	case typed.Map:
		return parquet.Map(fieldNode(t.Fields[0]), fieldNode(t.Fields[1]))
	case typed.String:
		return parquet.Encoded(parquet.String(), &parquet.RLEDictionary)
	}
	return parquet.Encoded(primitiveNode(t), &parquet.Plain)
}

// The most digits of decimals that are stored as INT32 and INT64.
const (
	int32Digits = 9
	int64Digits = 18
)

func primitiveNode(t typed.Type) parquet.Node {
	switch t.Kind {
	case typed.Bool:
		return parquet.Leaf(parquet.BooleanType)
	case typed.Int:
		return parquet.Leaf(parquet.Int32Type)
	case typed.Long:
		return parquet.Leaf(parquet.Int64Type)
	case typed.Float:
		return parquet.Leaf(parquet.FloatType)
	case typed.Double:
		return parquet.Leaf(parquet.DoubleType)
	case typed.Date:
		return parquet.Date()
	case typed.Time:
		return parquet.TimeAdjusted(parquet.Microsecond, false)
	case typed.Timestamp, typed.TimestampTZ:
		return parquet.TimestampAdjusted(parquet.Microsecond, t.Kind == typed.TimestampTZ)
	case typed.UUID:
		return parquet.UUID()
	case typed.Decimal:
		switch {
		case t.Precision <= int32Digits:
			return parquet.Decimal(t.Scale, t.Precision, parquet.Int32Type)
		case t.Precision <= int64Digits:
			return parquet.Decimal(t.Scale, t.Precision, parquet.Int64Type)
		}
		return parquet.Decimal(t.Scale, t.Precision, parquet.FixedLenByteArrayType(decimalBytes(t.Precision)))
	}
	return parquet.Leaf(parquet.ByteArrayType)
}

// decimalBytes returns the fewest bytes that hold a sign and precision digits.
func decimalBytes(precision int) int {
	return int(math.Ceil((float64(precision)*math.Log2(10) + 1) / 8))
}

// SortableDecimal returns a form of a decimal of 1 to 16 bytes that sorts bytewise by value.
func SortableDecimal(unscaled []byte) [16]byte {
	wide := widen(unscaled)
	wide[0] ^= 0x80
	return wide
}

// widen extends the sign of a two's complement number of 1 to 16 bytes.
func widen(b []byte) (wide [16]byte) {
	sign := uint64(int8(b[0]) >> 7)
	binary.BigEndian.PutUint64(wide[:], sign)
	binary.BigEndian.PutUint64(wide[8:], sign)
	copy(wide[len(wide)-len(b):], b)
	return wide
}
