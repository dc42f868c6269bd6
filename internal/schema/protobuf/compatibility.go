package protobuf

import (
	"cmp"
	"fmt"
	"math"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"ottla/internal/schema"
)

// maxReasons bounds the result of Reads.
const maxReasons = 100

// Reads implements [schema.Schema], by the rules of Confluent's registry. Fields match by number,
// and messages by their name within the package. Unlike Confluent's registry it compares groups,
// the scales of decimals, and the ranges of integers.
//
// The rules allow three changes after which a parser can reject old data:
//   - bytes, or a string of proto2, becomes a string that must be valid UTF-8;
//   - a string, bytes or message field becomes required;
//   - a number without a label, as in proto3 or a oneof, becomes required.
func (s *Schema) Reads(writer schema.Schema, c schema.Comparison) []schema.Incompatibility {
	d := &comparer{
		reader:   cmp.Or(c.Reader, "the reader's schema"),
		writer:   cmp.Or(c.Writer, "the writer's schema"),
		file:     s.index.file,
		compared: map[[2]protoreflect.MessageDescriptor]bool{},
	}
	r, w := s.index.file, writer.(*Schema).index.file
	if r.Package() != w.Package() {
		d.report("PACKAGE_CHANGED", "the package is %q in %s, but %q in %s", r.Package(), d.reader, w.Package(), d.writer)
	}
	d.nested(r, w)
	return d.reasons
}

// A comparer collects the incompatibilities of two schemas. In its methods r belongs to the reader,
// and w to the writer.
type comparer struct {
	reader, writer string                      // the names of the schemas
	file           protoreflect.FileDescriptor // the reader's
	compared       map[[2]protoreflect.MessageDescriptor]bool
	reasons        []schema.Incompatibility
}

func (c *comparer) report(kind, format string, args ...any) {
	if len(c.reasons) < maxReasons {
		c.reasons = append(c.reasons, schema.Incompatibility{Kind: kind, Reason: fmt.Sprintf(format, args...)})
	}
}

// nested compares the messages that two scopes declare. Map entries and groups are compared with
// their fields.
func (c *comparer) nested(r, w scope) {
	groups := groupsOf(w)
	for written := range each(w.Messages()) {
		if written.IsMapEntry() || groups[written.FullName()] != nil {
			continue
		}
		if read := r.Messages().ByName(written.Name()); read != nil {
			c.message(read, written)
		} else {
			c.report("MESSAGE_REMOVED", "message %s of %s is missing in %s", written.FullName(), c.writer, c.reader)
		}
	}
}

func (c *comparer) message(r, w protoreflect.MessageDescriptor) {
	pair := [2]protoreflect.MessageDescriptor{r, w}
	if c.compared[pair] {
		return
	}
	c.compared[pair] = true
	for written := range each(w.Fields()) {
		if read := r.Fields().ByNumber(written.Number()); read != nil {
			c.field(read, read, written)
		} else if written.Cardinality() == protoreflect.Required {
			c.report("REQUIRED_FIELD_REMOVED", "%s is required in %s, but missing in %s", describe(written), c.writer, c.reader)
		}
	}
	for read := range each(r.Fields()) {
		if read.Cardinality() == protoreflect.Required && w.Fields().ByNumber(read.Number()) == nil {
			c.report("REQUIRED_FIELD_ADDED", "%s is required in %s, but missing in %s", describe(read), c.reader, c.writer)
		}
	}
	for oneof := range each(w.Oneofs()) {
		c.removedFromOneof(r, oneof)
	}
	for oneof := range each(r.Oneofs()) {
		c.movedToOneof(oneof, w)
	}
	c.nested(r, w)
}

// removedFromOneof reports the fields that a oneof has lost, unless it is gone with all of them.
func (c *comparer) removedFromOneof(r protoreflect.MessageDescriptor, w protoreflect.OneofDescriptor) {
	var removed []protoreflect.FieldDescriptor
	for f := range each(w.Fields()) {
		if r.Fields().ByNumber(f.Number()) == nil {
			removed = append(removed, f)
		}
	}
	if w.IsSynthetic() || len(removed) == w.Fields().Len() && r.Oneofs().ByName(w.Name()) == nil {
		return
	}
	for _, f := range removed {
		c.report("ONEOF_FIELD_REMOVED", "%s is part of oneof %s in %s, but missing in %s", describe(f), w.Name(), c.writer, c.reader)
	}
}

// movedToOneof reports a oneof with fields that the writer can set together.
func (c *comparer) movedToOneof(r protoreflect.OneofDescriptor, w protoreflect.MessageDescriptor) {
	var names []string // of one field for each origin
	oneofs, plain := map[protoreflect.OneofDescriptor]bool{}, 0
	for f := range each(r.Fields()) {
		written := w.Fields().ByNumber(f.Number())
		if written == nil {
			continue
		}
		switch origin := oneofOf(written); {
		case origin == nil:
			plain++
		case oneofs[origin]:
			continue
		default:
			oneofs[origin] = true
		}
		names = append(names, string(f.Name()))
	}
	if len(names) < 2 {
		return
	}
	kind := "FIELD_MOVED_TO_EXISTING_ONEOF"
	if plain > 1 {
		kind = "MULTIPLE_FIELDS_MOVED_TO_ONEOF"
	}
	c.report(kind, "the fields %s share oneof %s in %s, but can be set together in %s", strings.Join(names, ", "), r.FullName(), c.reader, c.writer)
}

// field compares two fields, or the keys or values of two maps. Reasons name the field shown.
func (c *comparer) field(shown, r, w protoreflect.FieldDescriptor) {
	changed := func(kind, read, written string) {
		subject := describe(shown)
		if shown != r {
			subject = fmt.Sprintf("the %s of %s", r.Name(), subject)
		}
		c.report(kind, "%s is %s in %s, but %s in %s", subject, read, c.reader, written, c.writer)
	}
	switch {
	case r.IsMap() && w.IsMap():
		c.field(shown, r.MapKey(), w.MapKey())
		c.field(shown, r.MapValue(), w.MapValue())
	case r.IsMap() != w.IsMap() || (r.Message() == nil) != (w.Message() == nil):
		changed("FIELD_KIND_CHANGED", typeName(r), typeName(w))
	case r.Message() == nil:
		if encoding(r.Kind()) != encoding(w.Kind()) {
			changed("FIELD_SCALAR_KIND_CHANGED", typeName(r), typeName(w))
		} else if narrows(r.Kind(), w.Kind()) {
			changed("FIELD_RANGE_NARROWED", typeName(r), typeName(w))
		} else if read, written := label(r), label(w); read != written && read != "" && written != "" && encoding(r.Kind()) != protoreflect.BytesKind {
			changed("FIELD_NUMERIC_LABEL_CHANGED", read, written)
		}
	case r.Kind() != w.Kind():
		changed("FIELD_KIND_CHANGED", "a "+r.Kind().String(), "a "+w.Kind().String())
	case localName(r.Message()) != localName(w.Message()):
		changed("FIELD_NAMED_TYPE_CHANGED", typeName(r), typeName(w))
	case unitOf(r).Misreads(unitOf(w)):
		changed(schema.UnitChanged, string(unitOf(r)), string(unitOf(w)))
	default:
		before := len(c.reasons)
		c.message(r.Message(), w.Message())
		if file := r.Message().ParentFile(); file != c.file && len(c.reasons) > before {
			c.report("FIELD_NAMED_TYPE_CHANGED", "%s has the type %s from %s, which differs between %s and %s",
				describe(shown), typeName(r), file.Path(), c.reader, c.writer)
		}
	}
}

// unitOf returns the unit that Kafka Connect's converter has declared for a field of a message
// type. The converter declares none for times.
func unitOf(f protoreflect.FieldDescriptor) schema.Unit {
	if f.Message().FullName() != "confluent.type.Decimal" {
		return ""
	}
	if _, scale := declaredDecimal(f); scale >= 0 {
		return schema.DecimalUnit(scale)
	}
	return ""
}

// encoding returns one kind for all scalar kinds that can be read as each other.
func encoding(kind protoreflect.Kind) protoreflect.Kind {
	switch kind {
	case protoreflect.Int32Kind, protoreflect.Uint32Kind, protoreflect.Uint64Kind, protoreflect.BoolKind, protoreflect.EnumKind:
		return protoreflect.Int64Kind
	case protoreflect.Sint32Kind:
		return protoreflect.Sint64Kind
	case protoreflect.Sfixed32Kind:
		return protoreflect.Fixed32Kind
	case protoreflect.Sfixed64Kind:
		return protoreflect.Fixed64Kind
	case protoreflect.StringKind:
		return protoreflect.BytesKind
	}
	return kind
}

// narrows reports whether w has integers that r lacks. A parser reads them as other numbers,
// without an error.
func narrows(r, w protoreflect.Kind) bool {
	readMin, readMax := rangeOf(r)
	writtenMin, writtenMax := rangeOf(w)
	return writtenMin < readMin || writtenMax > readMax
}

// rangeOf returns the least and the greatest value of an integer kind, and zeros for other kinds.
func rangeOf(kind protoreflect.Kind) (least int64, greatest uint64) {
	switch kind {
	case protoreflect.BoolKind:
		return 0, 1
	case protoreflect.Int32Kind, protoreflect.Sint32Kind, protoreflect.Sfixed32Kind, protoreflect.EnumKind:
		return math.MinInt32, math.MaxInt32
	case protoreflect.Uint32Kind, protoreflect.Fixed32Kind:
		return 0, math.MaxUint32
	case protoreflect.Int64Kind, protoreflect.Sint64Kind, protoreflect.Sfixed64Kind:
		return math.MinInt64, math.MaxInt64
	case protoreflect.Uint64Kind, protoreflect.Fixed64Kind:
		return 0, math.MaxUint64
	}
	return 0, 0
}

// label returns "optional", "required" or "repeated", or "" for a field that has no label.
func label(f protoreflect.FieldDescriptor) string {
	if f.Cardinality() == protoreflect.Optional && !f.HasOptionalKeyword() {
		return ""
	}
	return f.Cardinality().String()
}

func describe(f protoreflect.FieldDescriptor) string {
	return fmt.Sprintf("field %s (number %d)", f.FullName(), f.Number())
}

// typeName returns the type of a field, for people.
func typeName(f protoreflect.FieldDescriptor) string {
	switch {
	case f.IsMap():
		return fmt.Sprintf("map<%s, %s>", typeName(f.MapKey()), typeName(f.MapValue()))
	case f.Message() != nil:
		return string(f.Message().FullName())
	case f.Enum() != nil:
		return string(f.Enum().FullName())
	}
	return f.Kind().String()
}

// localName returns the name of a message within its package.
func localName(m protoreflect.MessageDescriptor) string {
	return strings.TrimPrefix(string(m.FullName()), string(m.ParentFile().Package())+".")
}
