package protobuf

import (
	"encoding/binary"
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"

	"ottla/internal/schema"
)

// A messageIndex translates between messages and the indexes in front of a payload. Those are
// zigzag varints: their count, then the index among the messages of the file, then the index among
// those nested in that one, and so on. A count of 0 stands for the first message.
//
// Clients count in two ways. Java's counts the messages in the schema's text (Confluent's
// ProtobufSchema.toMessageName). The others count in their descriptor, which also has a message for
// each map field and group. The two differ only if one of those precedes the message.
type messageIndex struct {
	file protoreflect.FileDescriptor
	// declared has the messages of the text, by the name of their parent; that of the file is its
	// package. It is nil if the schema is a descriptor.
	declared map[protoreflect.FullName][]protoreflect.MessageDescriptor
}

// newMessageIndex indexes a compiled file. A file that only re-exports another, with a single
// "import public", stands for that one, as in Confluent's registry.
func newMessageIndex(file protoreflect.FileDescriptor, sources sourceFiles) messageIndex {
	imports := file.Imports()
	if file.Messages().Len()+file.Enums().Len() == 0 && imports.Len() == 1 && imports.Get(0).IsPublic {
		file = imports.Get(0).FileDescriptor
	}
	x := messageIndex{file: file}
	if names := sources[file.Path()].declared; names != nil {
		x.declared = map[protoreflect.FullName][]protoreflect.MessageDescriptor{}
		x.declare(file, names)
	}
	return x
}

func (x messageIndex) declare(parent scope, names map[protoreflect.FullName]bool) {
	for m := range each(parent.Messages()) {
		if names[m.FullName()] {
			x.declared[parent.FullName()] = append(x.declared[parent.FullName()], m)
			x.declare(m, names)
		}
	}
}

// A counting is a way to count the messages of a scope.
type counting int

const (
	inText       counting = iota // an index beyond the text's messages counts in the descriptor
	inDescriptor                 // map entries and groups count too
)

// find returns the message that a payload names, or nil, and the bytes behind the indexes.
func (x messageIndex) find(payload []byte, c counting) (protoreflect.MessageDescriptor, []byte) {
	count, size := binary.Varint(payload)
	if size <= 0 || count < 0 {
		return nil, nil
	}
	payload = payload[size:]
	var found protoreflect.MessageDescriptor
	name, among := x.file.FullName(), x.file.Messages()
	for range max(count, 1) {
		index := int64(0)
		if count > 0 {
			if index, size = binary.Varint(payload); size <= 0 {
				return nil, nil
			}
			payload = payload[size:]
		}
		switch declared := x.declared[name]; {
		case index < 0 || index >= int64(among.Len()):
			return nil, nil
		case c == inText && index < int64(len(declared)):
			found = declared[index]
		case among.Get(int(index)).IsMapEntry():
			return nil, nil
		default:
			found = among.Get(int(index))
		}
		name, among = found.FullName(), found.Messages()
	}
	return found, payload
}

// prefix returns the indexes of a message, or nil if none name it.
func (x messageIndex) prefix(message protoreflect.MessageDescriptor) []byte {
	var path []int
	for m := message; m != nil; m, _ = m.Parent().(protoreflect.MessageDescriptor) {
		index := slices.Index(x.declared[m.Parent().FullName()], m)
		if index < 0 {
			index = m.Index()
		}
		path = append(path, index)
	}
	if slices.Equal(path, []int{0}) {
		path = nil
	}
	b := binary.AppendVarint(nil, int64(len(path)))
	for _, index := range slices.Backward(path) {
		b = binary.AppendVarint(b, int64(index))
	}
	if found, _ := x.find(b, inText); found != message {
		return nil
	}
	return b
}

// PayloadName implements [schema.Schema].
func (s *Schema) PayloadName(payload []byte) (string, error) {
	message, _ := s.messageOf(payload)
	if message == nil {
		return "", noMessage()
	}
	return string(message.FullName()), nil
}

// messageOf returns the message that a payload names, or nil, and the bytes behind the indexes. If
// the two ways to count name different messages, it prefers the one that the payload conforms to.
func (s *Schema) messageOf(payload []byte) (protoreflect.MessageDescriptor, []byte) {
	message, data := s.index.find(payload, inText)
	if other, _ := s.index.find(payload, inDescriptor); other != nil && other != message {
		if valid, err := s.validate(payload); err == nil {
			message = valid
		}
	}
	return message, data
}

func noMessage() *schema.MismatchError {
	return &schema.MismatchError{Reason: "the message indexes behind the schema id name no message of the schema"}
}
