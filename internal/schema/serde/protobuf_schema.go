package serde

import (
	"context"
	"embed"
	"encoding/base64"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/ast"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"
)

// protos has the files that schemas may import without a reference, because Confluent's registry
// and serialisers have them: confluent/… and google/type/…. Those of google/protobuf come with the
// compiler.
//
//go:embed protos
var protos embed.FS

// parseProtobuf compiles a schema and what it imports.
func parseProtobuf(ctx context.Context, s *source) (decoder, error) {
	const main = "the schema" // its name in error messages; it has none in the registry
	files := protobufFiles{}
	for _, i := range slices.Concat(s.imported, []imported{{main, s.text}}) {
		f, err := parseProtobufFile(i.name, i.text)
		if err != nil {
			return nil, err
		}
		files[i.name] = f
	}
	compiler := protocompile.Compiler{MaxParallelism: 1, Resolver: protocompile.WithStandardImports(files)}
	compiled, err := compiler.Compile(ctx, main)
	if err != nil {
		return nil, err
	}
	all, err := files.indexed(compiled[0])
	if err != nil {
		return nil, err
	}
	file, err := all.FindFileByPath(main)
	return &protobufSchema{file, all, files[main].declared}, err
}

// A protobufFile is one file of a schema, parsed and not yet linked.
type protobufFile struct {
	parsed protocompile.SearchResult
	// declared has the messages in the file's text, and mapEntries those of them that have the
	// option map_entry. Both are nil for a descriptor.
	declared, mapEntries map[protoreflect.FullName]bool
}

// parseProtobufFile parses either form in which a registry stores a file: the text of a .proto
// file, or a FileDescriptorProto in base64. Text has ";" or "{", so it is never valid base64.
func parseProtobufFile(name, text string) (protobufFile, error) {
	if b, err := base64.StdEncoding.DecodeString(strings.TrimSpace(text)); err == nil && len(b) > 0 {
		descriptor := new(descriptorpb.FileDescriptorProto)
		if err := proto.Unmarshal(b, descriptor); err != nil {
			return protobufFile{}, fmt.Errorf("%s is base64, but not a Protobuf descriptor: %w", name, err)
		}
		descriptor.Name = &name // importers know it by the name of the reference
		return protobufFile{parsed: protocompile.SearchResult{Proto: descriptor}}, nil
	}
	return parseProtobufText(name, text)
}

func parseProtobufText(name, text string) (f protobufFile, err error) {
	defer func() { // as Compiler.Compile does: the parser panics on some malformed texts
		if p := recover(); p != nil {
			err = fmt.Errorf("%s cannot be parsed: %v", name, p)
		}
	}()
	tree, err := parser.Parse(name, strings.NewReader(text), reporter.NewHandler(nil))
	if err != nil {
		return f, err
	}
	f = protobufFile{protocompile.SearchResult{AST: tree}, map[protoreflect.FullName]bool{}, map[protoreflect.FullName]bool{}}
	var pkg protoreflect.FullName
	for _, d := range tree.Decls {
		if p, ok := d.(*ast.PackageNode); ok {
			pkg = protoreflect.FullName(p.Name.AsIdentifier())
		}
	}
	for _, d := range tree.Decls {
		if m, ok := d.(*ast.MessageNode); ok {
			f.declare(pkg, m)
		}
	}
	return f, nil
}

// declare records a message and those nested in it, and removes their option map_entry.
//
// Confluent's registry writes a map field as a repeated message with that option, unless it
// normalizes schemas. The compiler refuses the option, so markMapEntries restores it afterwards.
func (f protobufFile) declare(parent protoreflect.FullName, m *ast.MessageNode) {
	name := parent.Append(protoreflect.Name(m.Name.Val))
	f.declared[name] = true
	var kept []ast.MessageElement
	for _, d := range m.Decls {
		switch d := d.(type) {
		case *ast.MessageNode:
			f.declare(name, d)
		case *ast.OptionNode:
			if parts := d.Name.Parts; len(parts) == 1 && parts[0].Value() == "map_entry" {
				f.mapEntries[name] = d.Val.Value() == ast.Identifier("true")
				continue
			}
		}
		kept = append(kept, d)
	}
	m.Decls = kept
}

// markMapEntries sets the option map_entry where the file's text has it.
func (f protobufFile) markMapEntries(parent protoreflect.FullName, messages []*descriptorpb.DescriptorProto) {
	for _, m := range messages {
		name := parent.Append(protoreflect.Name(m.GetName()))
		if f.mapEntries[name] {
			m.Options = &descriptorpb.MessageOptions{MapEntry: new(true)}
		}
		f.markMapEntries(name, m.NestedType)
	}
}

// protobufFiles has the files of a schema, by the paths that import them.
type protobufFiles map[string]protobufFile

// FindFileByPath implements [protocompile.Resolver]. It falls back to protos.
func (files protobufFiles) FindFileByPath(path string) (protocompile.SearchResult, error) {
	if f, ok := files[path]; ok {
		return f.parsed, nil
	}
	builtIn := protocompile.SourceResolver{Accessor: func(path string) (io.ReadCloser, error) { return protos.Open("protos/" + path) }}
	return builtIn.FindFileByPath(path)
}

// indexed returns a compiled file and all that it imports as Go's own descriptors. Those of the
// compiler search through all fields for one, and through all values of an enum.
func (files protobufFiles) indexed(file protoreflect.FileDescriptor) (*protoregistry.Files, error) {
	set, seen := new(descriptorpb.FileDescriptorSet), map[string]bool{}
	var add func(protoreflect.FileDescriptor)
	add = func(f protoreflect.FileDescriptor) {
		if seen[f.Path()] {
			return
		}
		seen[f.Path()] = true
		for i := range f.Imports().Len() {
			add(f.Imports().Get(i).FileDescriptor)
		}
		descriptor := protodesc.ToFileDescriptorProto(f)
		files[f.Path()].markMapEntries(f.Package(), descriptor.MessageType)
		set.File = append(set.File, descriptor)
	}
	add(file)
	return protodesc.NewFiles(set)
}
