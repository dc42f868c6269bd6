package protobuf

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"ottla/internal/schema/typed"
)

// isFreeForm reports whether a message stands for arbitrary JSON.
func isFreeForm(d protoreflect.MessageDescriptor) bool {
	name := d.FullName()
	return name == "google.protobuf.Struct" || name == "google.protobuf.Value" || name == "google.protobuf.ListValue"
}

// logicalOf returns the meaning of a well-known message. It checks the fields too, since a schema
// can define another message of the same name.
func logicalOf(p *messagePlan, field protoreflect.FieldDescriptor) (typed.Logical, bool) {
	has := func(kinds ...typed.Kind) bool {
		return slices.EqualFunc(p.typ.Fields, kinds, func(f typed.Field, k typed.Kind) bool { return f.Type.Kind == k })
	}
	switch p.descriptor.FullName() {
	case "google.protobuf.Timestamp":
		return typed.Logical{Type: typed.Type{Kind: typed.TimestampTZ}, Convert: fromSeconds}, has(typed.Long, typed.Int)
	case "google.protobuf.Duration":
		return typed.Logical{Type: typed.Type{Kind: typed.Long}, Convert: fromSeconds}, has(typed.Long, typed.Int)
	case "google.type.Date":
		return typed.Logical{Type: typed.Type{Kind: typed.Date}, Convert: fromDate}, has(typed.Int, typed.Int, typed.Int)
	case "google.type.TimeOfDay":
		return typed.Logical{Type: typed.Type{Kind: typed.Long}, Convert: fromTimeOfDay}, has(typed.Int, typed.Int, typed.Int, typed.Int)
	case "confluent.type.Decimal":
		return typed.ScaledStruct(p.typ, decimalType(field))
	case "google.protobuf.DoubleValue", "google.protobuf.FloatValue", "google.protobuf.Int64Value", "google.protobuf.UInt64Value",
		"google.protobuf.Int32Value", "google.protobuf.UInt32Value", "google.protobuf.BoolValue", "google.protobuf.StringValue",
		"google.protobuf.BytesValue", "google.protobuf.FieldMask", "google.type.Decimal":
		if len(p.fields) == 1 {
			return typed.Logical{Type: p.typ.Fields[0].Type, Convert: fromWrapper}, true
		}
	}
	// Confluent's converter keeps only the last part of a struct's name, and no name of a scalar.
	return typed.Connect("io.debezium.data."+string(p.descriptor.Name()), nil, p.typ)
}

func fromWrapper(v typed.Value, _ *typed.Arena) (typed.Value, error) { return v.Items[0], nil }

func fromSeconds(v typed.Value, _ *typed.Arena) (typed.Value, error) {
	const maxSeconds = 315_576_000_000 // 10,000 years, the limit of a Duration
	seconds, nanos := v.Items[0].Int, v.Items[1].Int
	if seconds < -maxSeconds || seconds > maxSeconds || nanos <= -1e9 || nanos >= 1e9 {
		return typed.Value{}, errors.New("the time is out of range")
	}
	return typed.IntValue(seconds*1e6 + nanos/1e3), nil
}

func fromDate(v typed.Value, _ *typed.Arena) (typed.Value, error) {
	year, month, day := v.Items[0].Int, v.Items[1].Int, v.Items[2].Int
	if year|month|day == 0 {
		return typed.Value{}, nil
	}
	days, ok := typed.Days(year, month, day)
	if !ok || year == 0 {
		return typed.Value{}, fmt.Errorf("%04d-%02d-%02d is not a full date", year, month, day)
	}
	return typed.IntValue(days), nil
}

func fromTimeOfDay(v typed.Value, _ *typed.Arena) (typed.Value, error) {
	return typed.IntValue((v.Items[0].Int*3600+v.Items[1].Int*60+v.Items[2].Int)*1e6 + v.Items[3].Int/1e3), nil
}

// decimalType returns the type that the params of the option confluent.field_meta declare. Without
// them each value has its own scale, which only a string holds.
func decimalType(field protoreflect.FieldDescriptor) typed.Type {
	return typed.DecimalOf(declaredDecimal(field))
}

// declaredDecimal returns the params of a field's option confluent.field_meta. The scale is -1 if
// they have none. field may be nil.
func declaredDecimal(field protoreflect.FieldDescriptor) (precision, scale int) {
	const fieldMeta, params, key, value = 1088, 2, 1, 2
	numbers := map[string]int{"precision": typed.MaxPrecision, "scale": -1}
	var options []byte
	if field != nil {
		// The option is an extension or an unknown field, depending on the schema's form. Options
		// that do not marshal declare nothing.
		options, _ = proto.MarshalOptions{AllowPartial: true}.Marshal(field.Options())
	}
	for _, entry := range bytesFields(slices.Concat(bytesFields(options, fieldMeta)...), params) {
		if n, err := strconv.Atoi(string(slices.Concat(bytesFields(entry, value)...))); err == nil {
			numbers[string(slices.Concat(bytesFields(entry, key)...))] = n
		}
	}
	return numbers["precision"], numbers["scale"]
}

// bytesFields returns the values of a message's field that has bytes.
func bytesFields(data []byte, field protowire.Number) (values [][]byte) {
	for {
		number, _, o, size := consumeField(data)
		if size < 0 {
			return values
		}
		if data = data[size:]; number == field {
			values = append(values, o.bytes)
		}
	}
}
