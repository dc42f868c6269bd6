package protobuf

import (
	"strings"

	"github.com/bufbuild/protocompile/options"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// SerializeUnlinked is [Schema.Serialized] for a text that does not compile. Other runtimes accept
// more than protoc does: Java's, for one, lets two enums of a scope have a value of the same name.
// So it checks only the syntax. Type names stay as they are written, which a descriptor allows, and
// custom options are left out. A text that is a descriptor already is returned as it is.
func SerializeUnlinked(text string) (_ string, err error) {
	defer recoverAsError(&err)
	f, err := parseFile(mainFile, text)
	if err != nil {
		return "", err
	}
	if f.parsed.AST == nil {
		return strings.TrimSpace(text), nil
	}
	result, err := parser.ResultFromAST(f.parsed.AST, false, reporter.NewHandler(nil))
	if err != nil {
		return "", err
	}
	if _, err := options.InterpretUnlinkedOptions(result); err != nil {
		return "", err
	}
	descriptor := result.FileDescriptorProto()
	walk(descriptor.ProtoReflect(), func(m protoreflect.Message) {
		if custom := m.Descriptor().Fields().ByName("uninterpreted_option"); custom != nil {
			m.Clear(custom)
		}
	})
	f.markMapEntries(protoreflect.FullName(descriptor.GetPackage()), descriptor.MessageType)
	return (&Schema{text: text}).serialize(descriptor), nil
}
