package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"strings"
)

// switchVariable is the environment variable that holds the id of the fault that is switched on.
// Child processes of a test inherit it.
const switchVariable = "OTTLA_MUTANT"

// plant returns the texts of the files that have faults, by their paths. It sets the error of a
// trial whose fault cannot be planted.
//
// A fault is a copy of the function that it changes. The original calls that copy if the fault is
// switched on, and keeps its line numbers:
//
//	func (l *Log) Flush(upTo int64) error { if mutantOf3 == "7" { return l.Flush_mutant7(upTo) };
func plant(trials []*trial) map[string]string {
	files := map[string]*plantedFile{}
	for _, t := range trials {
		if t.err != nil {
			continue
		}
		var variants []variant
		if variants, t.err = t.variants(); t.err != nil {
			continue
		}
		for _, v := range variants {
			if files[v.in.path] == nil {
				files[v.in.path] = &plantedFile{source: v.in, switchName: fmt.Sprint("mutantOf", len(files)), variants: map[int][]variant{}}
			}
			f := files[v.in.path]
			f.variants[v.decl] = append(f.variants[v.decl], v)
		}
	}
	texts := map[string]string{}
	for path, f := range files {
		texts[path] = f.render()
	}
	return texts
}

// A source is a parsed file.
type source struct {
	path, text string
	syntax     *ast.File
}

func parse(path, text string) (*source, error) {
	syntax, err := parser.ParseFile(token.NewFileSet(), path, text, parser.SkipObjectResolution)
	return &source{path, text, syntax}, err
}

func (s *source) between(from, to token.Pos) string {
	return s.text[from-s.syntax.FileStart : to-s.syntax.FileStart]
}

// A variant is a function with a fault in it.
type variant struct {
	id   string  // of the trial
	in   *source // the intact file
	decl int     // index of the intact function among its declarations
	text string  // the declaration of the copy
}

// copySuffix, and the id of the trial, end the name of a copy. The compiler's messages and stack
// traces also have them after the name of its file.
const copySuffix = "_mutant"

// variants returns the functions that the fault changes.
func (t *trial) variants() (all []variant, err error) {
	intact, faulty := map[string]string{}, map[string]string{}
	var paths []string
	for edit := &t.mutant; edit != nil; edit = edit.also {
		if _, ok := intact[edit.file]; !ok {
			text, err := os.ReadFile(filepath.FromSlash(edit.file))
			if err != nil {
				return nil, err
			}
			paths, intact[edit.file], faulty[edit.file] = append(paths, edit.file), string(text), string(text)
		}
		if n := strings.Count(faulty[edit.file], edit.old); n != 1 {
			return nil, fmt.Errorf("%s has this text %d times, not once; adapt the fault:\n%s", edit.file, n, edit.old)
		}
		faulty[edit.file] = strings.Replace(faulty[edit.file], edit.old, edit.new, 1)
	}
	for _, path := range paths {
		variants, err := changedFunctions(t.id, path, intact[path], faulty[path])
		if err != nil {
			return nil, err
		}
		all = append(all, variants...)
	}
	return all, nil
}

// changedFunctions compares two texts of a file, which may differ only in the bodies of functions.
func changedFunctions(id, path, intactText, faultyText string) (variants []variant, err error) {
	intact, err := parse(path, intactText)
	if err != nil {
		return nil, err
	}
	faulty, err := parse(path, faultyText)
	if err != nil {
		return nil, err
	}
	errOutside := fmt.Errorf("%s: only the body of a function can be switched; move the fault into one", path)
	if len(intact.syntax.Decls) != len(faulty.syntax.Decls) {
		return nil, errOutside
	}
	for i, before := range intact.syntax.Decls {
		after := faulty.syntax.Decls[i]
		if intact.between(before.Pos(), before.End()) == faulty.between(after.Pos(), after.End()) {
			continue
		}
		f, isFunc := after.(*ast.FuncDecl)
		if !isFunc || f.Body == nil || !strings.HasPrefix(intact.between(before.Pos(), before.End()), faulty.between(f.Pos(), f.Body.Lbrace+1)) {
			return nil, errOutside
		}
		line := 1 + strings.Count(faulty.between(faulty.syntax.FileStart, f.Pos()), "\n")
		text := fmt.Sprintf("\n//line %s:%d\n%s%s\n", filepath.Base(path)+copySuffix+id, line,
			faulty.between(f.Pos(), f.Name.End())+copySuffix+id, faulty.between(f.Name.End(), f.End()))
		variants = append(variants, variant{id, intact, i, text})
	}
	if len(variants) == 0 {
		return nil, errOutside
	}
	return variants, nil
}

// A plantedFile is a file with the variants of its functions.
type plantedFile struct {
	*source
	switchName string            // of a variable that has the value of switchVariable
	variants   map[int][]variant // by declaration

	out    strings.Builder
	copied token.Pos // how much of the source is in out
}

// render returns the file with its switches and copies. Call it once.
func (f *plantedFile) render() string {
	f.copied = f.syntax.FileStart
	f.insert(f.syntax.Name.End(), `; import mutantos "os"`)
	tail := fmt.Sprintf("\nvar %s = mutantos.Getenv(%q)\n", f.switchName, switchVariable)
	for i, decl := range f.syntax.Decls {
		if len(f.variants[i]) > 0 {
			f.insertSwitches(decl.(*ast.FuncDecl), f.variants[i])
		}
		for _, v := range f.variants[i] {
			tail += v.text
		}
	}
	f.insert(f.syntax.FileEnd, tail)
	return f.out.String()
}

// insert adds text at a position of the source. Positions must not decrease from call to call.
func (f *plantedFile) insert(at token.Pos, text string) {
	f.out.WriteString(f.between(f.copied, at) + text)
	f.copied = at
}

// insertSwitches begins a function with a call of each variant.
func (f *plantedFile) insertSwitches(fn *ast.FuncDecl, variants []variant) {
	callee, typeArguments := fn.Name.Name, ""
	if fn.Recv != nil {
		callee = f.arguments(fn.Recv) + "." + callee
	}
	if fn.Type.TypeParams != nil {
		typeArguments = "[" + f.arguments(fn.Type.TypeParams) + "]"
	}
	arguments := f.arguments(fn.Type.Params)
	for _, v := range variants {
		call := callee + copySuffix + v.id + typeArguments + "(" + arguments + ")"
		statement := call + "; return"
		if fn.Type.Results.NumFields() > 0 {
			statement = "return " + call
		}
		f.insert(fn.Body.Lbrace+1, fmt.Sprintf(" if %s == %q { %s };", f.switchName, v.id, statement))
	}
}

// arguments returns the list that passes parameters on. It names those that are blank or unnamed.
func (f *plantedFile) arguments(parameters *ast.FieldList) string {
	var names []string
	for _, field := range parameters.List {
		if len(field.Names) == 0 {
			name := fmt.Sprint("unnamed", field.Pos())
			f.insert(field.Pos(), name+" ")
			names = append(names, name)
		}
		for _, ident := range field.Names {
			suffix := ""
			if ident.Name == "_" {
				suffix = fmt.Sprint(ident.Pos())
			}
			f.insert(ident.End(), suffix)
			names = append(names, ident.Name+suffix)
		}
		if _, variadic := field.Type.(*ast.Ellipsis); variadic {
			names[len(names)-1] += "..."
		}
	}
	return strings.Join(names, ", ")
}
