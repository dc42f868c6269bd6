package protobuf

import (
	"bytes"
	"cmp"
	"context"
	"embed"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/ast"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/descriptorpb"

	"ottla/internal/schema"
)

// protos has the files that schemas may import without a reference, because Confluent's registry
// and serialisers have them: confluent/… and google/type/…. Those of google/protobuf come with the
// compiler.
//
//go:embed protos
var protos embed.FS

// mainFile names the schema itself in errors. It has no path in the registry.
const mainFile = "the schema"

// Parse compiles a schema and what it imports. The result is a *[Schema]. An import is either one
// of the source's, or built in; none is read from disk.
func Parse(source schema.Source) (_ schema.Schema, err error) {
	defer recoverAsError(&err)
	files := sourceFiles{}
	for _, i := range slices.Concat(source.Imports, []schema.Import{{Name: mainFile, Text: source.Text}}) {
		f, err := parseFile(i.Name, i.Text)
		if err != nil {
			return nil, err
		}
		files[i.Name] = f
	}
	compiler := protocompile.Compiler{MaxParallelism: 1, Resolver: protocompile.WithStandardImports(files)}
	compiled, err := compiler.Compile(context.Background(), mainFile)
	if err != nil {
		files.relax(source.Stored)
		compiled, err = compiler.Compile(context.Background(), mainFile)
	}
	if err != nil && strings.Contains(err.Error(), "unknown extension ") {
		files.tolerateOptions()
		compiled, err = compiler.Compile(context.Background(), mainFile)
	}
	if err != nil {
		return nil, err
	}
	s, set := new(Schema), files.descriptors(compiled[0])
	if s.all, s.file, err = indexed(set); err != nil {
		return nil, err
	}
	ofPayloads, separated := s.file, false
	for _, f := range set.File {
		separated = separateJSONNames(f.MessageType) || separated
	}
	if separated { // s.file is printed, so it keeps its names
		if s.all, ofPayloads, err = indexed(set); err != nil {
			return nil, err
		}
	}
	if descriptor := files[mainFile].parsed.Proto; descriptor != nil {
		s.hasSyntax, s.hasJSONNames = descriptor.GetSyntax() != "", !files[mainFile].lacksJSONNames
	} else {
		s.text, s.hasUndefinedOptions = source.Text, files[mainFile].hasUndefinedOptions
	}
	s.index, s.tables = newMessageIndex(ofPayloads, files), sync.OnceValue(s.buildTables)
	return s, nil
}

// recoverAsError is deferred around the libraries, which panic on some malformed texts and
// descriptors.
func recoverAsError(err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("%s cannot be parsed: %v", mainFile, p)
	}
}

// A sourceFile is one file of a schema, parsed and not yet linked.
type sourceFile struct {
	parsed protocompile.SearchResult
	// declared has the messages in the file's text, and mapEntries those of them that have the
	// option map_entry. Both are nil for a descriptor.
	declared, mapEntries map[protoreflect.FullName]bool
	lacksJSONNames       bool // it is a descriptor in which some field had no json_name
	hasUndefinedOptions  bool // tolerateOptions has removed some
	masked               bool // maskClashes has renamed some fields
}

// parseFile parses either form in which a registry stores a file: the text of a .proto
// file, or a FileDescriptorProto in base64. Text has ";" or "{", so it is never valid base64.
func parseFile(name, text string) (sourceFile, error) {
	if b, err := base64.StdEncoding.DecodeString(strings.TrimSpace(text)); err == nil && len(b) > 0 {
		descriptor := new(descriptorpb.FileDescriptorProto)
		err := proto.UnmarshalOptions{RecursionLimit: schema.MaxNesting}.Unmarshal(b, descriptor)
		if err != nil && strings.Contains(err.Error(), "recursion depth") { // it has no sentinel
			return sourceFile{}, tooDeep(name)
		}
		if err != nil {
			return sourceFile{}, fmt.Errorf("%s is base64, but not a Protobuf descriptor: %w", name, err)
		}
		if !namesFit(descriptor.ProtoReflect(), 0) {
			return sourceFile{}, nameTooLong(name)
		}
		descriptor.Name = &name // importers know it by the name of the reference
		f := sourceFile{parsed: protocompile.SearchResult{Proto: descriptor}}
		f.lacksJSONNames = addJSONNames(descriptor.MessageType)
		return f, nil
	}
	return parseText(name, text)
}

// addJSONNames gives each field without a json_name the default one, and reports whether there was
// such a field. Generated Python code leaves them out, and the compiler would take them all for "".
func addJSONNames(messages []*descriptorpb.DescriptorProto) (added bool) {
	for _, m := range messages {
		for _, f := range m.Field {
			if f.JsonName == nil {
				f.JsonName, added = new(defaultJSONName(protoreflect.Name(f.GetName()))), true
			}
		}
		added = addJSONNames(m.NestedType) || added
	}
	return added
}

func parseText(name, text string) (f sourceFile, err error) {
	if nesting(text) > schema.MaxNesting {
		return f, tooDeep(name)
	}
	tree, err := parseSyntax(name, text)
	if err != nil {
		return f, err
	}
	f = sourceFile{parsed: protocompile.SearchResult{AST: tree}, declared: map[protoreflect.FullName]bool{}, mapEntries: map[protoreflect.FullName]bool{}}
	var pkg protoreflect.FullName
	for _, d := range tree.Decls {
		if p, ok := d.(*ast.PackageNode); ok {
			pkg = protoreflect.FullName(p.Name.AsIdentifier())
		}
	}
	if err := checkTextNames(name, tree, pkg); err != nil {
		return sourceFile{}, err
	}
	for _, d := range tree.Decls {
		if m, ok := d.(*ast.MessageNode); ok {
			f.declare(pkg, m)
		}
	}
	return f, nil
}

func parseSyntax(name, text string) (*ast.FileNode, error) {
	return parser.Parse(name, strings.NewReader(text), reporter.NewHandler(nil))
}

func tooDeep(name string) error {
	return fmt.Errorf("%w: declarations in %s are nested more than %d deep", schema.ErrTooLarge, name, schema.MaxNesting)
}

// nesting returns how deep the brackets of a text are nested, outside of strings and comments.
func nesting(text string) (deepest int) {
	depth := 0
	for len(text) > 0 {
		c := text[0]
		text = text[1:]
		switch {
		case c == '{' || c == '[' || c == '(' || c == '<':
			depth++
			deepest = max(deepest, depth)
		case c == '}' || c == ']' || c == ')' || c == '>':
			depth--
		case c == '/' && strings.HasPrefix(text, "/"):
			_, text, _ = strings.Cut(text, "\n")
		case c == '/' && strings.HasPrefix(text, "*"):
			_, text, _ = strings.Cut(text[1:], "*/")
		case c == '"' || c == '\'':
			end := 0
			for ; end < len(text) && text[end] != c; end++ {
				if text[end] == '\\' {
					end++
				}
			}
			text = text[min(end+1, len(text)):]
		}
	}
	return deepest
}

// declare records a message and those nested in it, and removes their option map_entry.
//
// Confluent's registry writes a map field as a repeated message with that option, unless it
// normalizes schemas. The compiler refuses the option, so markMapEntries restores it afterwards.
func (f sourceFile) declare(parent protoreflect.FullName, m *ast.MessageNode) {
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
func (f sourceFile) markMapEntries(parent protoreflect.FullName, messages []*descriptorpb.DescriptorProto) {
	for _, m := range messages {
		name := parent.Append(protoreflect.Name(m.GetName()))
		if f.mapEntries[name] {
			m.Options = cmp.Or(m.Options, new(descriptorpb.MessageOptions))
			m.Options.MapEntry = new(true)
		}
		f.markMapEntries(name, m.NestedType)
		for _, entry := range renameMapEntries(m) {
			if f.declared != nil {
				f.declared[name.Append(entry)] = true
			}
		}
	}
}

// sourceFiles has the files of a schema, by the paths that import them.
type sourceFiles map[string]sourceFile

// FindFileByPath implements [protocompile.Resolver]. It falls back to protos.
func (files sourceFiles) FindFileByPath(path string) (protocompile.SearchResult, error) {
	if f, ok := files[path]; ok {
		return f.parsed, nil
	}
	text, err := protos.ReadFile("protos/" + path)
	if err != nil {
		return protocompile.SearchResult{}, fmt.Errorf("the import %q is not built in, and no reference has that name", path)
	}
	return protocompile.SearchResult{Source: bytes.NewReader(text)}, nil
}

// indexed returns compiled files as Go's own descriptors, and the main one. Those of the compiler
// search through all fields for one, and through all values of an enum.
func indexed(set *descriptorpb.FileDescriptorSet) (*protoregistry.Files, protoreflect.FileDescriptor, error) {
	all, err := protodesc.NewFiles(set)
	if err != nil {
		return nil, nil, err
	}
	file, err := all.FindFileByPath(mainFile)
	return all, file, err
}

// descriptors returns a compiled file and all that it imports, with what was hidden from the
// compiler.
func (files sourceFiles) descriptors(file protoreflect.FileDescriptor) *descriptorpb.FileDescriptorSet {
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
		if files[f.Path()].masked {
			unmask(descriptor)
		}
		files[f.Path()].markMapEntries(f.Package(), descriptor.MessageType)
		set.File = append(set.File, descriptor)
	}
	add(file)
	return set
}
