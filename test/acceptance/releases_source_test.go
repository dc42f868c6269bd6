//go:build slow

package acceptance

import (
	"fmt"
	"go/ast"
	"go/constant"
	"go/types"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"golang.org/x/tools/go/packages"
)

// This file lists the parts of a surface that only the source tells.

// loadPackage type-checks one package of a source tree.
func loadPackage(t *testing.T, source, path string) *packages.Package {
	t.Helper()
	const mode = packages.NeedName | packages.NeedTypes | packages.NeedSyntax | packages.NeedTypesInfo
	loaded, err := packages.Load(&packages.Config{Context: t.Context(), Dir: source, Mode: mode, BuildFlags: []string{"-buildvcs=false"}}, path)
	must(t, err)
	if len(loaded[0].Errors) > 0 {
		t.Fatalf("load %s: %v", path, loaded[0].Errors)
	}
	return loaded[0]
}

// addGoAPI adds all that package ottla exports.
func (s surface) addGoAPI(t *testing.T, source string) {
	t.Helper()
	scope := loadPackage(t, source, ".").Types.Scope()
	for _, name := range scope.Names() {
		switch o := scope.Lookup(name); {
		case !o.Exported():
		case isTypeName(o):
			s.add("go "+name, "type", goType(o.Type().Underlying()))
			s.addMembers("go "+name, o.Type(), nil)
		default:
			kind, _, _ := strings.Cut(o.String(), " ") // const, var or func
			s.add("go "+name, kind)
			s.addGoValue("go "+name, o.Type(), nil)
		}
	}
}

func isTypeName(o types.Object) bool { _, ok := o.(*types.TypeName); return ok }

// addGoValue adds a function, field, method or variable. If it exposes an internal type, programs
// can use that type's fields and methods, so these are added under the path that leads to them.
// within are the internal types on that path.
func (s surface) addGoValue(name string, typ types.Type, within []types.Type) {
	s.add(name, goType(typ))
	s.addExposed(name, typ, within)
}

func (s surface) addExposed(name string, typ types.Type, within []types.Type) {
	switch typ := types.Unalias(typ).(type) {
	case *types.Named:
		if isInternal(typ) && !slices.Contains(within, types.Type(typ)) {
			s.addMembers(name, typ, append(slices.Clone(within), typ))
		}
	case *types.Signature:
		for i := range typ.Results().Len() {
			s.addExposed(fmt.Sprintf("%s()#%d", name, i), typ.Results().At(i).Type(), within)
		}
	case interface{ Elem() types.Type }: // a pointer, slice, array, map or channel
		s.addExposed(name+"[]", typ.Elem(), within)
	}
}

// addMembers adds the exported fields and methods of a named type.
func (s surface) addMembers(name string, typ types.Type, within []types.Type) {
	if fields, ok := typ.Underlying().(*types.Struct); ok {
		for f := range fields.Fields() {
			if f.Exported() {
				s.addGoValue(name+"."+f.Name(), f.Type(), within)
			}
		}
	}
	for receiver, of := range map[string]types.Type{"on the value": typ, "on the pointer": types.NewPointer(typ)} {
		for m := range types.NewMethodSet(of).Methods() {
			if m.Obj().Exported() {
				s.add(name+"."+m.Obj().Name(), receiver)
				s.addGoValue(name+"."+m.Obj().Name(), m.Type(), within)
			}
		}
	}
}

func isInternal(typ *types.Named) bool {
	return typ.Obj().Pkg() != nil && strings.HasPrefix(typ.Obj().Pkg().Path(), "ottla/internal/")
}

// goType prints a type without what programs cannot depend on: the names of parameters and those of
// internal types. The fields of a struct are entries of their own.
func goType(typ types.Type) string {
	switch typ := types.Unalias(typ).(type) {
	case *types.Named:
		if isInternal(typ) {
			return "internal " + goType(typ.Underlying())
		}
	case *types.Struct:
		return "struct"
	case *types.Pointer:
		return "*" + goType(typ.Elem())
	case *types.Slice:
		return "[]" + goType(typ.Elem())
	case *types.Map:
		return "map[" + goType(typ.Key()) + "]" + goType(typ.Elem())
	case *types.Tuple:
		var all []string
		for v := range typ.Variables() {
			all = append(all, goType(v.Type()))
		}
		return "(" + strings.Join(all, ", ") + ")"
	case *types.Signature:
		if typ.Variadic() {
			return "variadic func" + goType(typ.Params()) + " " + goType(typ.Results())
		}
		return "func" + goType(typ.Params()) + " " + goType(typ.Results())
	}
	return types.TypeString(typ, nil)
}

var (
	routeConstant = regexp.MustCompile(`^(?:[A-Z]* )?(/[\w./{}$-]*|[a-z][\w/{}-]*)$`)
	wildcard      = regexp.MustCompile(`\{\w+\}`)
)

// routePath returns the path that a string constant of the console would stand for if it were a
// route, or "". Wildcards are written as *. Routes below /api/v1 are written without that prefix.
func routePath(value constant.Value) string {
	if value == nil || value.Kind() != constant.String {
		return ""
	}
	found := routeConstant.FindStringSubmatch(constant.StringVal(value))
	if found == nil || slices.Contains([]string{".js", ".css", ".svg"}, filepath.Ext(found[1])) { // only index.html refers to these
		return ""
	}
	path := wildcard.ReplaceAllString(strings.TrimSuffix(found[1], "{$}"), "*")
	if !strings.HasPrefix(path, "/") {
		return "/api/v1/" + path
	}
	return path
}

// addAPIFields adds the JSON fields of the routes below /api/v1. The console has them in tables
// from a path to a handler, which is made from a method of pages.Pages. That method's parameters
// and results are the bodies of the request and the response.
func (s surface) addAPIFields(console *packages.Package) {
	for _, file := range console.Syntax {
		for n := range ast.Preorder(file) {
			row, ok := n.(*ast.KeyValueExpr)
			if !ok {
				continue
			}
			path := routePath(console.TypesInfo.Types[row.Key].Value)
			handler, ok := row.Value.(*ast.CallExpr)
			if path == "" || !ok {
				continue
			}
			for _, arg := range handler.Args {
				if method, ok := console.TypesInfo.TypeOf(arg).Underlying().(*types.Signature); ok {
					for p := range method.Params().Variables() {
						s.addJSONFields("json "+path+" request $", p.Type(), nil)
					}
					for r := range method.Results().Variables() {
						s.addJSONFields("json "+path+" response $", responseOf(console, r.Type()), nil)
					}
				}
			}
		}
	}
}

// responseOf returns the type that the console sends for a result. A plan is sent as a Change.
func responseOf(console *packages.Package, result types.Type) types.Type {
	if !strings.HasPrefix(result.String(), "*ottla/internal/admin.Plan[") {
		return result
	}
	imports := console.Types.Imports()
	pages := slices.IndexFunc(imports, func(p *types.Package) bool { return p.Name() == "pages" })
	return imports[pages].Scope().Lookup("Change").Type()
}

// addJSONFields adds the fields of a type that have a json tag, and those within them.
func (s surface) addJSONFields(name string, typ types.Type, within []types.Type) {
	if slices.Contains(within, typ) {
		return
	}
	within = append(slices.Clone(within), typ)
	switch typ := typ.Underlying().(type) {
	case *types.Pointer:
		s.addJSONFields(name, typ.Elem(), within)
	case interface{ Elem() types.Type }:
		s.addJSONFields(name+"[]", typ.Elem(), within)
	case *types.Struct:
		for i := range typ.NumFields() {
			field := typ.Field(i)
			switch tag, _, _ := strings.Cut(reflect.StructTag(typ.Tag(i)).Get("json"), ","); {
			case tag == "" && field.Embedded():
				s.addJSONFields(name, field.Type(), within)
			case tag != "" && tag != "-":
				s.add(name+"."+tag, jsonKind(field.Type()))
				s.addJSONFields(name+"."+tag, field.Type(), within)
			}
		}
	}
}

// jsonKind returns the kind of JSON value that encoding/json makes of a type.
func jsonKind(typ types.Type) string {
	if p, ok := typ.Underlying().(*types.Pointer); ok {
		typ = p.Elem()
	}
	if types.NewMethodSet(typ).Lookup(nil, "MarshalText") != nil {
		return "string"
	}
	switch typ := typ.Underlying().(type) {
	case *types.Basic:
		if typ.Info()&types.IsNumeric != 0 {
			return "number"
		}
		return typ.Name()
	case *types.Slice, *types.Array:
		return "array"
	}
	return "object"
}
