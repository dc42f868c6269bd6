package lint

import (
	"go/ast"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// pure lists the packages that are state machines: what they do depends on their input alone.
var pure = []string{"internal/controller/balancer/planner", "internal/coordinator/group", "internal/coordinator/share", "internal/coordinator/streams", "internal/coordinator/txn", "internal/queue/state", "internal/replica/ages", "internal/replica/state", "internal/storage/arrival", "internal/storage/compaction", "internal/storage/integrity", "internal/storage/leaderepoch", "internal/storage/producerstate", "internal/table/state", "internal/tiered/state"}

// TestPure: a state machine starts no goroutine, does no I/O, takes no lock, and is told the time.
func TestPure(t *testing.T) {
	for _, file := range goFiles(t) {
		if strings.HasSuffix(file, "_test.go") || !slices.Contains(pure, filepath.ToSlash(filepath.Dir(file))) {
			continue
		}
		for _, path := range imports(t, file) {
			if slices.Contains([]string{"context", "io", "math/rand", "math/rand/v2", "net", "os", "sync", "sync/atomic"}, path) {
				t.Errorf("%s imports %s, which a state machine has no use for", file, path)
			}
		}
		ast.Inspect(parse(t, file, 0), func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.GoStmt:
				t.Errorf("%s starts a goroutine", file)
			case *ast.SelectorExpr:
				if x, ok := n.X.(*ast.Ident); ok && x.Name == "time" && slices.Contains([]string{"Now", "Since", "Until", "After", "AfterFunc", "NewTimer", "Sleep"}, n.Sel.Name) {
					t.Errorf("%s reads the clock: time.%s", file, n.Sel.Name)
				}
			}
			return true
		})
	}
}
