// Package protobuf implements [schema.Schema] for Protocol Buffers: proto2, proto3 and edition
// 2023. A schema is the text of a .proto file, or a FileDescriptorProto in base64.
//
// Compiling is protocompile's work, and reading JSON is protojson's. The printer is ours, because a
// schema's GUID is a digest of its text, so the text needs the layout of Confluent's registry. No
// library prints that: it has its own order of declarations, keeps type names as they were written,
// and spells out the map entries of a descriptor. Validate and Decode walk the wire format
// themselves, because a dynamic message takes many times the memory of its bytes.
package protobuf

import (
	"encoding/base64"
	"fmt"
	"iter"
	"regexp"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
)

// A Schema is one compiled file. A payload names one of its messages by indexes.
type Schema struct {
	text string // as it arrived; "" for a descriptor
	// A descriptor may leave out its syntax if that is proto2, and each json_name that is the
	// default. Its text has them only if it arrived with them.
	hasSyntax, hasJSONNames bool
	hasUndefinedOptions     bool // its text has options that file lacks

	file   protoreflect.FileDescriptor
	all    *protoregistry.Files // file, and all that it imports, after separateJSONNames
	index  messageIndex
	tables func() messageTables // built on first use
}

// Name implements [schema.Schema].
func (s *Schema) Name() string {
	if messages := s.index.file.Messages(); messages.Len() > 0 {
		return string(messages.Get(0).FullName())
	}
	return ""
}

// HasField implements [schema.Schema].
func (s *Schema) HasField(name string) bool {
	for m := range each(s.index.file.Messages()) {
		if m.Fields().ByName(protoreflect.Name(name)) != nil {
			return true
		}
	}
	return false
}

// Text implements [schema.Schema]. It prints .proto text without comments. Normalizing qualifies
// type names, merges options, and sorts imports, options, reserved ranges, fields and enum values.
// Messages keep their order, because payloads name them by index. A text with an undefined option
// is not normalized, since it would lose that option.
//
// A descriptor that no compiler made can hold what text cannot express, such as a reserved name
// that is no identifier. Its text does not parse, so parse a text before storing it.
func (s *Schema) Text(normalize bool) string {
	if normalize && !s.hasUndefinedOptions || s.text == "" {
		return printDescriptor(s, normalize)
	}
	return printSource(s.text)
}

// Serialized returns the file as a FileDescriptorProto in base64. Its name is "default", as in
// Confluent's registry; clients replace that with the name of the reference. It has a default
// json_name only if the source has, so that registering it again finds the same schema.
func (s *Schema) Serialized() string { return s.serialize(protodesc.ToFileDescriptorProto(s.file)) }

// serialize encodes the schema's descriptor, which it changes.
func (s *Schema) serialize(descriptor *descriptorpb.FileDescriptorProto) string {
	descriptor.Name = new("default")
	if !s.hasJSONNames {
		spelled := map[string]bool{}
		for _, match := range jsonNameOption.FindAllStringSubmatch(s.text, -1) {
			spelled[match[1]] = true
		}
		removeJSONNames(descriptor.MessageType, spelled)
	}
	b, err := proto.MarshalOptions{Deterministic: true, AllowPartial: true}.Marshal(descriptor)
	if err != nil {
		panic(fmt.Sprintf("protobuf: marshal a compiled descriptor: %v", err))
	}
	return base64.StdEncoding.EncodeToString(b)
}

// jsonNameOption may also match in a comment, which only keeps a name that is not needed.
var jsonNameOption = regexp.MustCompile(`json_name\s*=\s*["'](\w+)`)

// removeJSONNames removes each json_name that is the default, except those in keep.
func removeJSONNames(messages []*descriptorpb.DescriptorProto, keep map[string]bool) {
	for _, m := range messages {
		for _, f := range m.Field {
			if name := f.GetJsonName(); !keep[name] && name == defaultJSONName(protoreflect.Name(f.GetName())) {
				f.JsonName = nil
			}
		}
		removeJSONNames(m.NestedType, keep)
	}
}

// A scope is a file or a message.
type scope interface {
	protoreflect.Descriptor
	Messages() protoreflect.MessageDescriptors
	Enums() protoreflect.EnumDescriptors
	Extensions() protoreflect.ExtensionDescriptors
}

// groupsOf returns the group fields that a scope declares, by the names of their messages.
func groupsOf(s scope) map[protoreflect.FullName]protoreflect.FieldDescriptor {
	groups := map[protoreflect.FullName]protoreflect.FieldDescriptor{}
	add := func(fields iter.Seq[protoreflect.FieldDescriptor]) {
		for f := range fields {
			if isGroup(f) {
				groups[f.Message().FullName()] = f
			}
		}
	}
	add(each(s.Extensions()))
	if m, ok := s.(protoreflect.MessageDescriptor); ok {
		add(each(m.Fields()))
	}
	return groups
}

// isGroup reports whether a field declares its own message. Editions have only the encoding of
// groups, and not their syntax.
func isGroup(f protoreflect.FieldDescriptor) bool {
	return f.Kind() == protoreflect.GroupKind && f.Syntax() == protoreflect.Proto2
}

// oneofOf returns the oneof of a field, or nil. It ignores the one that the compiler adds for an
// optional field of proto3.
func oneofOf(f protoreflect.FieldDescriptor) protoreflect.OneofDescriptor {
	if o := f.ContainingOneof(); o != nil && !o.IsSynthetic() {
		return o
	}
	return nil
}

// each iterates over a list of package protoreflect.
func each[T any](list interface {
	Len() int
	Get(int) T
}) iter.Seq[T] {
	return func(yield func(T) bool) {
		for i := range list.Len() {
			if !yield(list.Get(i)) {
				return
			}
		}
	}
}
