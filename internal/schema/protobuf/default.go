package protobuf

import "google.golang.org/protobuf/reflect/protoreflect"

// Default implements [schema.Defaulter]. Proto3 declares no defaults.
func (s *Schema) Default(path []string) (any, bool) {
	message, _ := s.messageOf([]byte{0})
	var f protoreflect.FieldDescriptor
	for _, name := range path {
		if message == nil {
			return nil, false
		}
		if f = message.Fields().ByName(protoreflect.Name(name)); f == nil {
			return nil, false
		}
		message = f.Message()
	}
	switch {
	case f == nil || !f.HasDefault():
		return nil, false
	case f.Enum() != nil:
		return f.DefaultEnumValue().Name(), true
	}
	return f.Default().Interface(), true
}
