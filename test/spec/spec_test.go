// Package spec has Promela models of the replication protocol. README.md describes them.
package spec

import (
	"go/ast"
	"go/parser"
	"go/token"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// A check is a model with one choice of its bounds. Its search must find no violation.
type check struct {
	file, name string
	flags      []string
	variants   []variant
}

// A variant is a RULE, an ASSUME or a REACH. Its search must find a counterexample.
type variant struct {
	name     string
	function string // such as replica/state.Partition.advance; empty for a REACH
}

var (
	keyword     = regexp.MustCompile(`^\s*(CHECK|RULE|ASSUME|REACH)\b`)
	declaration = regexp.MustCompile(`^(\w+)\((\w+)(?:, "([^"]+)")?\)$`)
)

// readChecks returns the declarations of all models.
func readChecks(t *testing.T) (checks []check) {
	t.Helper()
	files, err := filepath.Glob("*.pml")
	if err != nil || len(files) == 0 {
		t.Fatalf("no models: %v", err)
	}
	for _, file := range files {
		checks = append(checks, readModel(t, file)...)
	}
	return checks
}

func readModel(t *testing.T, file string) (checks []check) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for i, line := range strings.Split(string(text), "\n") {
		if !keyword.MatchString(line) {
			continue
		}
		switch m := declaration.FindStringSubmatch(strings.TrimSpace(line)); {
		case m == nil || (m[1] == "REACH") != (m[3] == ""):
			t.Fatalf("%s:%d: malformed declaration", file, i+1)
		case m[1] == "CHECK":
			checks = append(checks, check{file: file, name: m[2], flags: strings.Fields(m[3])})
		case len(checks) == 0:
			t.Fatalf("%s:%d: %s before the first CHECK", file, i+1, m[1])
		default:
			last := &checks[len(checks)-1]
			last.variants = append(last.variants, variant{name: m[2], function: m[3]})
		}
	}
	if len(checks) == 0 {
		t.Fatalf("%s has no CHECK", file)
	}
	return checks
}

// TestRulesNameFunctions checks that each Go function that a model names exists.
func TestRulesNameFunctions(t *testing.T) {
	packages := map[string]map[string]bool{}
	for _, c := range readChecks(t) {
		for _, v := range c.variants {
			if v.function == "" {
				continue
			}
			pkg, function, _ := strings.Cut(v.function, ".")
			if packages[pkg] == nil {
				packages[pkg] = functions(t, filepath.Join("..", "..", "internal", pkg))
			}
			if !packages[pkg][function] {
				t.Errorf("%s: %s names %s, which internal/%s does not have", c.file, v.name, function, pkg)
			}
		}
	}
}

// functions returns the names of a package's functions, and its methods as Type.method.
func functions(t *testing.T, dir string) map[string]bool {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, "*.go"))
	if err != nil {
		t.Fatal(err)
	}
	names := map[string]bool{}
	for _, file := range files {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		parsed, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for _, decl := range parsed.Decls {
			if f, ok := decl.(*ast.FuncDecl); ok {
				names[qualifiedName(f)] = true
			}
		}
	}
	return names
}

func qualifiedName(f *ast.FuncDecl) string {
	if f.Recv != nil {
		for node := range ast.Preorder(f.Recv.List[0].Type) {
			if receiver, ok := node.(*ast.Ident); ok {
				return receiver.Name + "." + f.Name.Name
			}
		}
	}
	return f.Name.Name
}
