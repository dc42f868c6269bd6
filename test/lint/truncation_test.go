package lint

import (
	"go/ast"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestOneFunctionTruncatesReplicas finds code that truncates or empties a replica's log without
// watermarks.truncateLog, which holds the rule that elections depend on.
func TestOneFunctionTruncatesReplicas(t *testing.T) {
	methods := []string{"TruncateTo", "TruncateFullyAndStartAt", "StartBehind"} // of storage.Log
	allowed := []string{"internal/replica/truncation.go", "internal/storage/", "internal/quorum/"}
	for _, file := range goFiles(t) {
		name := filepath.ToSlash(file)
		isAllowed := slices.ContainsFunc(allowed, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
		if isAllowed || !strings.HasPrefix(name, "internal/") || strings.HasSuffix(name, "_test.go") {
			continue
		}
		ast.Inspect(parse(t, file, 0), func(n ast.Node) bool {
			selector, ok := n.(*ast.SelectorExpr)
			if !ok || !slices.Contains(methods, selector.Sel.Name) {
				return true
			}
			if x, ok := selector.X.(*ast.Ident); !ok || x.Name != "state" { // that package has two of the names
				t.Errorf("%s uses %s: call watermarks.truncateLog, with a reason", file, selector.Sel.Name)
			}
			return true
		})
	}
}
