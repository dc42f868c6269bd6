package protobuf

import (
	"fmt"
	"maps"
	"math"
	"math/big"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"ottla/internal/schema/jsonout"
)

// Decode implements [schema.Schema].
func (s *Schema) Decode(payload []byte) (text []byte, name string, err error) {
	message, data := s.messageOf(payload)
	if message == nil {
		return nil, "", jsonout.ErrMisfit
	}
	r := &decoder{Printer: jsonout.New(), files: s.all, tables: s.tables}
	r.message(message, data, 0)
	return r.Text(), string(message.FullName()), r.Err()
}

// A decoder prints messages. Like the canonical JSON of Protobuf it leaves out fields that
// know whether they are set, and are not. Unlike it, 64-bit numbers have no quotes.
//
// It reads the bytes itself, since a dynamic message takes many times their memory.
type decoder struct {
	*jsonout.Printer
	files   *protoregistry.Files // have the types of google.protobuf.Any
	tables  func() messageTables // have the extensions
	fields  int                  // so far; see maxFields
	omitted bool                 // split has left out a field that the schema lacks, or has in another form
}

// maxFields is how many fields the messages in a value may have, set or not, and each item of a
// list counted. It bounds the time for fields that are not set, and the memory for those that are.
const maxFields = 1_000_000

// bytesPerField is how many bytes of merged messages count as a field. Each level of nested ones
// has its own copy.
const bytesPerField = 64

// ErrTooMany is the error of Decode for a value that exceeds maxFields.
var ErrTooMany = fmt.Errorf("its messages have more than %d fields", maxFields)

// count adds fields to those so far, and ends the printing if there are too many.
func (r *decoder) count(n int) {
	if r.fields += n; r.fields > maxFields {
		r.Fail(ErrTooMany)
	}
}

// An occurrence is one value of a field. The zero value stands for a field that is not set.
type occurrence struct {
	packed bool   // the bytes are numbers of a list
	number uint64 // unless it has bytes
	bytes  []byte // of a string, bytes, message, group or packed list
}

// fields are those that a message has, each with its occurrences.
type fields map[protoreflect.FieldNumber][]occurrence

// last returns the occurrence of a field that counts if it is no list.
func (f fields) last(n protoreflect.FieldNumber) occurrence {
	if values := f[n]; len(values) > 0 {
		return values[len(values)-1]
	}
	return occurrence{}
}

func (f fields) int(n protoreflect.FieldNumber) int64 { return int64(f.last(n).number) }

// single returns the value of a field that is no list. The occurrences of a message are merged.
func (r *decoder) single(field protoreflect.FieldDescriptor, found fields) occurrence {
	values := found[field.Number()]
	if field.Message() == nil || len(values) < 2 {
		return found.last(field.Number())
	}
	var merged occurrence
	for _, v := range values {
		merged.bytes = append(merged.bytes, v.bytes...)
	}
	r.count(len(merged.bytes) / bytesPerField)
	return merged
}

// fieldOf returns the field or extension with a number, or nil.
func (r *decoder) fieldOf(message protoreflect.MessageDescriptor, number protowire.Number) protoreflect.FieldDescriptor {
	if !message.ExtensionRanges().Has(number) {
		return message.Fields().ByNumber(number)
	}
	if extension := r.tables()[message].field(number); extension != nil {
		return extension.descriptor
	}
	return nil
}

// split returns the fields of a message. As every reader of Protobuf does, it leaves out those that
// the schema does not have, or has in another form, and all but the last one of a oneof.
func (r *decoder) split(message protoreflect.MessageDescriptor, data []byte) fields {
	found, chosen := fields{}, map[protoreflect.OneofDescriptor]protowire.Number{}
	r.count(message.Fields().Len())
	for len(data) > 0 && r.Err() == nil {
		r.count(1)
		number, wire, size := protowire.ConsumeTag(data)
		if size < 0 {
			r.Fail(jsonout.ErrMisfit)
			return found
		}
		v, rest := r.consume(number, wire, data[size:])
		data = rest
		field := r.fieldOf(message, number)
		if field == nil {
			r.omitted = true
			continue
		}
		single := wireType(field.Kind())
		v.packed = field.IsList() && wire == protowire.BytesType && single != wire
		if wire != single && !v.packed {
			r.omitted = true
			continue
		}
		if oneof := oneofOf(field); oneof != nil && chosen[oneof] != number {
			delete(found, chosen[oneof])
			chosen[oneof] = number
		}
		found[number] = append(found[number], v)
	}
	return found
}

// consume returns the value that data begins with, and the rest.
func (r *decoder) consume(number protowire.Number, wire protowire.Type, data []byte) (v occurrence, rest []byte) {
	v, size := consumeValue(number, wire, data)
	if size < 0 {
		r.Fail(jsonout.ErrMisfit)
		return v, nil
	}
	return v, data[size:]
}

// consumeValue returns the value that data begins with, and its size in bytes. That is negative if
// the value is invalid.
func consumeValue(number protowire.Number, wire protowire.Type, data []byte) (v occurrence, size int) {
	size = -1
	switch wire {
	case protowire.VarintType:
		v.number, size = protowire.ConsumeVarint(data)
	case protowire.Fixed32Type:
		var n uint32
		n, size = protowire.ConsumeFixed32(data)
		v.number = uint64(n)
	case protowire.Fixed64Type:
		v.number, size = protowire.ConsumeFixed64(data)
	case protowire.BytesType:
		v.bytes, size = protowire.ConsumeBytes(data)
	case protowire.StartGroupType:
		v.bytes, size = protowire.ConsumeGroup(number, data)
	}
	return v, size
}

// wireType returns how single values of a kind are written.
func wireType(kind protoreflect.Kind) protowire.Type {
	switch kind {
	case protoreflect.Fixed32Kind, protoreflect.Sfixed32Kind, protoreflect.FloatKind:
		return protowire.Fixed32Type
	case protoreflect.Fixed64Kind, protoreflect.Sfixed64Kind, protoreflect.DoubleKind:
		return protowire.Fixed64Type
	case protoreflect.StringKind, protoreflect.BytesKind, protoreflect.MessageKind:
		return protowire.BytesType
	case protoreflect.GroupKind:
		return protowire.StartGroupType
	}
	return protowire.VarintType
}

func (r *decoder) message(message protoreflect.MessageDescriptor, data []byte, depth int) {
	if !r.Room(depth) {
		return
	}
	found := r.split(message, data)
	if r.special(message, found, depth) {
		return
	}
	r.Raw("{")
	first := true
	for i := range message.Fields().Len() {
		field := message.Fields().Get(i)
		if r.Err() != nil {
			return
		}
		if len(found[field.Number()]) == 0 && field.HasPresence() {
			continue
		}
		r.Item(&first)
		r.Print(field.JSONName())
		r.Raw(":")
		r.field(field, found, depth+1)
	}
	if message.ExtensionRanges().Len() > 0 {
		r.extensions(message, found, &first, depth+1)
	}
	r.Raw("}")
}

// extensions prints those that are set, each under its full name in brackets.
func (r *decoder) extensions(message protoreflect.MessageDescriptor, found fields, first *bool, depth int) {
	for _, number := range slices.Sorted(maps.Keys(found)) {
		if field := r.fieldOf(message, number); field.IsExtension() && r.Err() == nil {
			r.Item(first)
			r.Print("[" + string(field.FullName()) + "]")
			r.Raw(":")
			r.field(field, found, depth)
		}
	}
}

// special prints messages that stand for something simple. It reports whether this is one.
func (r *decoder) special(message protoreflect.MessageDescriptor, found fields, depth int) bool {
	switch message.FullName() {
	case "google.protobuf.Timestamp":
		r.Print(time.Unix(found.int(1), int64(int32(found.int(2)))).UTC().Format(jsonout.ZonedLayout))
	case "google.protobuf.Duration":
		nanos := new(big.Int).Mul(big.NewInt(found.int(1)), big.NewInt(int64(time.Second)))
		nanos.Add(nanos, big.NewInt(int64(int32(found.int(2)))))
		r.Print(strings.TrimRight(strings.TrimRight(jsonout.Fraction(nanos, 9), "0"), ".") + "s")
	case "google.protobuf.Value": // one of several
		for i := range message.Fields().Len() {
			if field := message.Fields().Get(i); len(found[field.Number()]) > 0 {
				r.field(field, found, depth+1)
				return true
			}
		}
		r.Raw("null")
	case "google.protobuf.Struct", "google.protobuf.ListValue", "google.protobuf.DoubleValue", "google.protobuf.FloatValue", "google.protobuf.Int64Value",
		"google.protobuf.UInt64Value", "google.protobuf.Int32Value", "google.protobuf.UInt32Value", "google.protobuf.BoolValue", "google.protobuf.StringValue",
		"google.protobuf.BytesValue":
		if message.Fields().Len() == 0 { // a stranger may have made a type of that name
			return false
		}
		r.field(message.Fields().Get(0), found, depth+1)
	case "google.protobuf.Any":
		r.any(found, depth)
	case "confluent.type.Decimal":
		unscaled, scale := found.last(1).bytes, int(int32(found.int(3)))
		if !jsonout.IsPlausibleDecimal(unscaled, scale) { // the bytes alone would lack the scale
			return false
		}
		r.Decimal(unscaled, scale)
	case "google.type.Date":
		if !isDate(found.int(1), found.int(2), found.int(3)) {
			return false
		}
		r.Print(fmt.Sprintf("%04d-%02d-%02d", found.int(1), found.int(2), found.int(3)))
	case "google.type.TimeOfDay":
		hours, minutes, seconds, nanos := found.last(1).number, found.last(2).number, found.last(3).number, found.last(4).number
		if hours > 23 || minutes > 59 || seconds > 59 || nanos >= 1e9 { // a clock would wrap a closing time or leap second
			return false
		}
		r.Print(time.Date(1970, 1, 1, int(hours), int(minutes), int(seconds), int(nanos), time.UTC).Format(jsonout.ClockLayout))
	default:
		return false
	}
	return true
}

// any prints a message that names its type. If the schema does not have that, the bytes are
// printed.
func (r *decoder) any(found fields, depth int) {
	url, value := string(found.last(1).bytes), found.last(2).bytes
	r.Raw(`{"@type":`)
	r.Print(url)
	r.Raw(`,"value":`)
	known, _ := r.files.FindDescriptorByName(protoreflect.FullName(url[strings.LastIndexByte(url, '/')+1:]))
	if message, ok := known.(protoreflect.MessageDescriptor); ok {
		r.message(message, value, depth+1)
	} else {
		r.Bytes(value)
	}
	r.Raw("}")
}

func (r *decoder) field(field protoreflect.FieldDescriptor, found fields, depth int) {
	values := found[field.Number()]
	switch {
	case field.IsMap():
		r.Raw("{")
		first := true
		for _, v := range values {
			if r.Err() != nil {
				return
			}
			r.Item(&first)
			r.entry(field, v, depth)
		}
		r.Raw("}")
	case field.IsList():
		r.Raw("[")
		first := true
		for _, v := range values {
			r.list(field, v, &first, depth)
		}
		r.Raw("]")
	default:
		r.value(field, r.single(field, found), depth)
	}
}

// entry prints an entry of a map, which is a message with the fields key and value.
func (r *decoder) entry(field protoreflect.FieldDescriptor, v occurrence, depth int) {
	entry := r.split(field.Message(), v.bytes)
	if key := field.MapKey(); key.Kind() == protoreflect.StringKind {
		r.value(key, entry.last(1), depth)
	} else {
		r.Raw(`"`)
		r.value(key, entry.last(1), depth)
		r.Raw(`"`)
	}
	r.Raw(":")
	r.value(field.MapValue(), r.single(field.MapValue(), entry), depth)
}

// list prints an item of a list, or the numbers that are packed into one.
func (r *decoder) list(field protoreflect.FieldDescriptor, v occurrence, first *bool, depth int) {
	if !v.packed {
		r.Item(first)
		r.value(field, v, depth)
		return
	}
	for packed := v.bytes; len(packed) > 0 && r.Err() == nil; {
		v, packed = r.consume(0, wireType(field.Kind()), packed)
		r.Item(first)
		r.value(field, v, depth)
	}
}

func (r *decoder) value(field protoreflect.FieldDescriptor, v occurrence, depth int) {
	if !r.Room(depth) {
		return
	}
	switch n := v.number; field.Kind() {
	case protoreflect.BoolKind:
		r.Print(n != 0)
	case protoreflect.Int32Kind, protoreflect.Sfixed32Kind:
		r.Print(int32(n))
	case protoreflect.Int64Kind, protoreflect.Sfixed64Kind:
		r.Print(int64(n))
	case protoreflect.Uint32Kind, protoreflect.Fixed32Kind:
		r.Print(uint32(n))
	case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		r.Print(n)
	case protoreflect.Sint32Kind, protoreflect.Sint64Kind:
		r.Print(protowire.DecodeZigZag(n))
	case protoreflect.FloatKind:
		r.Float(float64(math.Float32frombits(uint32(n))), true)
	case protoreflect.DoubleKind:
		r.Float(math.Float64frombits(n), false)
	case protoreflect.StringKind:
		r.Print(string(v.bytes))
	case protoreflect.BytesKind:
		r.Bytes(v.bytes)
	case protoreflect.EnumKind:
		r.enum(field.Enum(), protoreflect.EnumNumber(n))
	case protoreflect.MessageKind, protoreflect.GroupKind:
		r.message(field.Message(), v.bytes, depth)
	}
}

func (r *decoder) enum(enum protoreflect.EnumDescriptor, n protoreflect.EnumNumber) {
	switch value := enum.Values().ByNumber(n); {
	case enum.FullName() == "google.protobuf.NullValue":
		r.Raw("null")
	case value == nil: // from a newer schema
		r.Print(int32(n))
	default:
		r.Print(string(value.Name()))
	}
}
