// Package lint holds the house rules that no compiler checks: which package may import which, what
// tests must not do, and the form of the source. The package is made of tests only.
package lint

import (
	"bytes"
	"go/ast"
	"go/format"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

const module = "ottla"

// mayImport is the import table: which of our packages each package imports. A package below
// another, such as protocol/records, has a row of its own. Test files may import more.
var mayImport = map[string][]string{
	"internal/auth/acl":              {"internal/auth"},
	"docs":                           {},
	"internal/auth/certs":            {"internal/base/humanize", "internal/base/textfile"},
	"test/authority":                 {},
	"internal/observe/latency":       {},
	"internal/admin/loadtest":        {"internal/base/sleep", "internal/admin", "internal/base/humanize", "internal/base/quote", "internal/protocol/records"},
	"internal/admin/debugbundle":     {"internal/base/humanize", "internal/base/targz", "internal/admin", "internal/config"},
	"internal/admin/restore":         {"internal/admin", "internal/base/sleep", "internal/base/uuid", "internal/objstore", "internal/protocol", "internal/tiered"},
	"internal/base/targz":            {},
	"tools/release":                  {"", "deploy/helm", "internal/base/targz"},
	"deploy/helm":                    {"internal/base/targz"},
	"internal/base/uuid":             {},
	"internal/base/errno":            {},
	"internal/base/sleep":            {},
	"internal/base/humanize":         {},
	"internal/base/ratelimit":        {"internal/base/sleep"},
	"internal/base/topicpartition":   {"internal/base/uuid"},
	"internal/base/quote":            {},
	"internal/base/vfs":              {"internal/base/sleep", "internal/base/errno"},
	"internal/protocol":              {"internal/base/uuid"},
	"internal/protocol/records":      {"internal/base/uuid"},
	"internal/record":                {},
	"internal/cli/recordfile":        {"internal/base/textfile"},
	"internal/base/textfile":         {"internal/base/humanize"},
	"internal/config":                {"internal/base/textfile"},
	"internal/auth":                  {},
	"internal/auth/oidc":             {"internal/base/sleep", "internal/base/vfs", "internal/auth/sasl", "internal/auth/certs", "internal/config", "internal/base/textfile"},
	"internal/auth/sasl":             {"internal/base/textfile", "internal/base/vfs"},
	"internal/objstore":              {"internal/base/vfs"},
	"internal/queue":                 {"internal/base/sleep", "internal/base/uuid", "internal/protocol", "internal/config", "internal/record", "internal/storage", "internal/coordinator/share", "internal/queue/state", "internal/auth"},
	"internal/queue/state":           {},
	"internal/tiered":                {"internal/base/ratelimit", "internal/base/sleep", "internal/base/uuid", "internal/base/vfs", "internal/objstore", "internal/storage/segment", "internal/storage", "internal/storage/compaction", "internal/record", "internal/protocol/records"},
	"internal/storage/segment":       {"internal/base/sleep", "internal/base/errno", "internal/base/vfs", "internal/record"},
	"internal/storage":               {"internal/base/topicpartition", "internal/base/ratelimit", "internal/base/sleep", "internal/base/uuid", "internal/base/vfs", "internal/storage/segment", "internal/record", "internal/storage/compaction", "internal/storage/journal"},
	"internal/storage/journal":       {"internal/base/vfs"},
	"internal/storage/compaction":    {"internal/storage/segment", "internal/record"},
	"internal/metadata":              {"internal/base/uuid", "internal/protocol", "internal/protocol/records", "internal/auth", "internal/auth/acl"},
	"internal/metadata/replay":       {"internal/metadata", "internal/quorum", "internal/config"},
	"internal/quorum":                {"internal/base/sleep", "internal/base/uuid", "internal/base/vfs", "internal/storage", "internal/protocol/records", "internal/record"},
	"internal/controller":            {"internal/base/topicpartition", "internal/base/uuid", "internal/quorum", "internal/metadata", "internal/metadata/replay", "internal/protocol", "internal/protocol/records", "internal/config", "internal/auth", "internal/auth/sasl", "internal/auth/acl"},
	"internal/transport":             {"internal/base/humanize", "internal/base/errno", "internal/base/sleep", "internal/protocol", "internal/auth", "internal/auth/sasl", "internal/observe/latency"},
	"internal/transport/memnet":      {},
	"internal/observe/clientmetrics": {"internal/config", "internal/record", "internal/base/uuid"},
	"internal/quota":                 {"internal/metadata"},
	"internal/replica": {"internal/base/topicpartition", "internal/base/ratelimit", "internal/base/sleep", "internal/base/uuid", "internal/storage", "internal/record", "internal/protocol", "internal/metadata", "internal/replica/state",
		"internal/replica/ages"},
	"internal/replica/state": {},
	"internal/replica/ages":  {},
	"internal/coordinator": {"internal/base/topicpartition", "internal/base/sleep", "internal/base/uuid", "internal/record", "internal/protocol", "internal/protocol/records", "internal/metadata", "internal/config",
		"internal/auth", "internal/coordinator/group", "internal/coordinator/txn", "internal/coordinator/share", "internal/coordinator/runner", "internal/coordinator/pattern"},
	"internal/coordinator/streams": {"internal/protocol/records", "internal/metadata"},
	"internal/coordinator/group": {"internal/base/topicpartition", "internal/coordinator/streams", "internal/coordinator/share", "internal/base/uuid", "internal/protocol/records", "internal/record", "internal/metadata", "internal/config",
		"internal/coordinator/runner", "internal/coordinator/pattern"},
	"internal/coordinator/txn": {"internal/base/topicpartition", "internal/protocol", "internal/protocol/records", "internal/metadata", "internal/config",
		"internal/coordinator/runner"},
	"internal/coordinator/share":           {"internal/base/uuid", "internal/protocol/records", "internal/metadata", "internal/config", "internal/coordinator/runner"},
	"internal/coordinator/runner":          {"internal/base/sleep", "internal/base/uuid", "internal/record", "internal/protocol/records", "internal/metadata", "internal/config"},
	"internal/coordinator/pattern":         {},
	"internal/coordinator/runner/memlog":   {"internal/record", "internal/coordinator/runner"},
	"internal/broker":                      {"internal/auth", "internal/base/uuid", "internal/broker/autocreate", "internal/broker/errcode", "internal/broker/hosting", "internal/broker/lag", "internal/broker/lifecycle", "internal/broker/remote", "internal/broker/report", "internal/config", "internal/controller/client", "internal/coordinator", "internal/coordinator/share", "internal/metadata", "internal/node/localapi", "internal/node/logdirs", "internal/node/network", "internal/node/security", "internal/node/view", "internal/observe/clientmetrics", "internal/observe/health", "internal/protocol", "internal/protocol/records", "internal/queue", "internal/queue/state", "internal/quorum", "internal/quota", "internal/record", "internal/replica", "internal/storage", "internal/tiered", "internal/transport"},
	"internal/admin":                       {"internal/base/topicpartition", "internal/base/uuid", "internal/observe/health", "internal/protocol", "internal/protocol/records", "internal/schema/serde", "internal/base/sleep", "internal/config", "internal/auth", "internal/auth/acl", "internal/auth/sasl", "internal/base/quote", "internal/base/humanize"},
	"internal/cli/clientconfig":            {"internal/admin", "internal/auth/oidc", "internal/auth/sasl", "internal/auth/certs", "internal/config"},
	"internal/controller/balancer/planner": {},
	"internal/controller/balancer":         {"internal/base/topicpartition", "internal/base/sleep", "internal/base/uuid", "internal/protocol", "internal/metadata", "internal/controller/balancer/planner"},
	"internal/cli/colocate":                {"internal/base/sleep", "internal/observe/latency"},
	"internal/cli/localcluster":            {"internal/base/errno", "internal/base/humanize", "internal/base/sleep", "internal/base/vfs", "internal/config"},
	"internal/observe/health":              {"internal/base/humanize", "internal/base/quote"},
	"internal/base/sysinfo":                {},
	"internal/schema/serde":                {"internal/base/humanize"},
	"internal/observe/alerts":              {"internal/observe/health"},
	"internal/console":                     {"internal/base/errno", "internal/console/pages", "internal/observe/health", "internal/base/sysinfo", "internal/base/sleep", "internal/observe/latency"},
	"internal/console/pages":               {"internal/base/humanize", "internal/admin", "internal/observe/health", "internal/record", "internal/base/sleep", "internal/schema/serde", "internal/admin/loadtest", "internal/base/sysinfo", "internal/base/quote"},
	"internal/cli/demo":                    {"", "internal/admin", "internal/observe/health", "internal/base/sleep", "internal/base/vfs"},
	"internal/cli":                         {"", "deploy/helm", "docs", "internal/admin", "internal/admin/debugbundle", "internal/admin/loadtest", "internal/admin/restore", "internal/auth", "internal/auth/acl", "internal/auth/certs", "internal/base/errno", "internal/base/humanize", "internal/base/quote", "internal/base/sleep", "internal/base/textfile", "internal/base/topicpartition", "internal/base/uuid", "internal/base/vfs", "internal/cli/clientconfig", "internal/cli/colocate", "internal/cli/demo", "internal/cli/localcluster", "internal/cli/recordfile", "internal/config", "internal/node/bootstrap", "internal/objstore", "internal/observe/alerts", "internal/observe/health", "internal/protocol", "internal/protocol/records", "internal/record", "internal/schema/serde", "internal/storage", "internal/tiered"},
	"":                                     {"internal/base/vfs", "internal/config", "internal/console", "internal/node", "internal/node/security"},
	"internal/broker/autocreate":           {"internal/auth", "internal/base/uuid", "internal/broker/errcode", "internal/metadata", "internal/node/view", "internal/protocol/records"},
	"internal/broker/errcode":              {"internal/protocol", "internal/quorum", "internal/record", "internal/replica", "internal/storage", "internal/tiered", "internal/transport"},
	"internal/broker/hosting":              {"internal/base/sleep", "internal/base/uuid", "internal/broker/autocreate", "internal/broker/errcode", "internal/coordinator/runner", "internal/metadata", "internal/node/network", "internal/node/view", "internal/queue", "internal/queue/state", "internal/record", "internal/replica", "internal/storage"},
	"internal/broker/lag":                  {"internal/coordinator", "internal/node/network", "internal/node/view", "internal/protocol", "internal/replica"},
	"internal/broker/lifecycle":            {"internal/base/sleep", "internal/base/uuid", "internal/config", "internal/controller/client", "internal/metadata", "internal/node/view", "internal/protocol", "internal/storage"},
	"internal/broker/remote":               {"internal/base/uuid", "internal/broker/autocreate", "internal/config", "internal/metadata", "internal/node/logdirs", "internal/node/network", "internal/node/view", "internal/objstore", "internal/protocol", "internal/protocol/records", "internal/replica", "internal/storage", "internal/tiered"},
	"internal/broker/report":               {"internal/base/sleep", "internal/base/sysinfo", "internal/base/uuid", "internal/broker/lifecycle", "internal/controller/balancer", "internal/controller/client", "internal/metadata", "internal/node/logdirs", "internal/node/view", "internal/observe/latency", "internal/protocol", "internal/replica", "internal/replica/state", "internal/storage", "internal/transport"},
	"internal/broker/topicconfig":          {"internal/config", "internal/metadata", "internal/protocol/records", "internal/record", "internal/replica", "internal/storage"},
	"internal/controller/client":           {"internal/auth", "internal/base/sleep", "internal/broker/errcode", "internal/protocol", "internal/protocol/records", "internal/quorum", "internal/transport"},
	"internal/controller/server":           {"internal/auth", "internal/base/errno", "internal/base/sleep", "internal/base/uuid", "internal/broker/errcode", "internal/config", "internal/controller", "internal/controller/balancer", "internal/controller/client", "internal/metadata", "internal/node/localapi", "internal/node/logging", "internal/node/network", "internal/node/security", "internal/node/view", "internal/protocol", "internal/quorum", "internal/quota", "internal/transport"},
	"internal/node":                        {"internal/base/sleep", "internal/base/uuid", "internal/base/vfs", "internal/broker", "internal/broker/autocreate", "internal/broker/hosting", "internal/broker/lag", "internal/broker/lifecycle", "internal/broker/remote", "internal/broker/report", "internal/broker/topicconfig", "internal/config", "internal/controller", "internal/controller/client", "internal/controller/server", "internal/coordinator", "internal/coordinator/runner", "internal/metadata", "internal/metadata/replay", "internal/node/bootstrap", "internal/node/localapi", "internal/node/logdirs", "internal/node/logging", "internal/node/network", "internal/node/security", "internal/node/status", "internal/node/view", "internal/objstore", "internal/observe/clientmetrics", "internal/observe/health", "internal/protocol", "internal/protocol/records", "internal/queue", "internal/quorum", "internal/quota", "internal/replica", "internal/storage", "internal/transport"},
	"internal/node/bootstrap":              {"internal/base/sleep", "internal/base/uuid", "internal/base/vfs", "internal/config", "internal/controller", "internal/controller/client", "internal/metadata", "internal/metadata/replay", "internal/node/logdirs", "internal/node/view", "internal/protocol", "internal/quorum", "internal/storage", "internal/transport"},
	"internal/node/localapi":               {"internal/auth", "internal/auth/acl", "internal/base/uuid", "internal/broker/errcode", "internal/config", "internal/metadata", "internal/node/logging", "internal/node/security", "internal/node/view", "internal/protocol", "internal/quota", "internal/transport"},
	"internal/node/logdirs":                {"internal/base/uuid", "internal/base/vfs", "internal/config", "internal/node/view", "internal/storage", "internal/storage/segment"},
	"internal/node/logging":                {},
	"internal/node/network":                {"internal/base/errno", "internal/config", "internal/metadata", "internal/node/logging", "internal/node/security", "internal/node/view", "internal/protocol", "internal/quota", "internal/transport"},
	"internal/node/security":               {"internal/auth", "internal/auth/acl", "internal/auth/certs", "internal/auth/oidc", "internal/auth/sasl", "internal/base/sleep", "internal/broker/errcode", "internal/config", "internal/controller", "internal/metadata", "internal/node/view", "internal/observe/health", "internal/protocol", "internal/protocol/records", "internal/transport"},
	"internal/node/status":                 {"internal/base/sleep", "internal/base/uuid", "internal/broker", "internal/broker/lag", "internal/broker/lifecycle", "internal/config", "internal/controller/client", "internal/controller/server", "internal/coordinator", "internal/coordinator/share", "internal/metadata", "internal/node/logdirs", "internal/node/security", "internal/node/view", "internal/observe/health", "internal/protocol", "internal/queue", "internal/quorum", "internal/replica", "internal/storage"},
	"internal/node/view":                   {"internal/base/sysinfo", "internal/base/uuid", "internal/config", "internal/metadata"},
	"test/testnode":                        {"internal/auth", "internal/base/uuid", "internal/base/vfs", "internal/config", "internal/node", "internal/protocol", "internal/record", "internal/transport/memnet"},
	"cmd/ottla":                            {"internal/cli"},
	// What measures and tests the product from outside imports none of it, nor do the generators.
	"tools/docgen":                {},
	"tools/testreport":            {},
	"test/sample":                 {},
	"test/testenv":                {},
	"test/testenv/kafka":          {"test/testenv"},
	"test/mutants":                {},
	"tools/gen/protocol":          {"test/testenv"},
	"tools/gen/records":           {"test/testenv"},
	"test/bench":                  {"test/bench/report", "tools/docgen", "test/testenv"},
	"test/bench/load":             {},
	"test/bench/nats":             {},
	"test/bench/report":           {},
	"test/chaos/history":          {},
	"deploy/controlplane":         {},
	"deploy/controlplane/kubelet": {},
	"deploy/tools/image":          {},
}

func TestImports(t *testing.T) {
	used := map[string][]string{}
	for _, file := range goFiles(t) {
		if strings.HasSuffix(file, "_test.go") {
			continue
		}
		pkg := filepath.ToSlash(filepath.Dir(file))
		if pkg == "." {
			pkg = ""
		}
		allowed, listed := mayImport[pkg]
		if !listed {
			t.Errorf("%s: package %q has no row in the import table", file, pkg)
			continue
		}
		for _, path := range imports(t, file) {
			ours, ok := strings.CutPrefix(path, module)
			if !ok || ours != "" && ours[0] != '/' {
				continue
			}
			if ours = strings.TrimPrefix(ours, "/"); !slices.Contains(allowed, ours) {
				t.Errorf("%s imports %s, which the table does not allow for %q", file, path, pkg)
			}
			used[pkg] = append(used[pkg], ours)
		}
	}
	for pkg, allowed := range mayImport {
		for _, ours := range allowed {
			if !slices.Contains(used[pkg], ours) {
				t.Errorf("the table allows %q to import %s, which it does not do: take it out", pkg, ours)
			}
		}
	}
}

// TestNoSleepInTests finds tests that sleep. They are slow, or fail on a busy machine. Files that
// use testing/synctest may sleep, because that is how time passes in its bubbles.
func TestNoSleepInTests(t *testing.T) {
	for _, file := range goFiles(t) {
		if !strings.HasSuffix(file, "_test.go") || slices.Contains(imports(t, file), "testing/synctest") {
			continue
		}
		parsed := parse(t, file, 0)
		ast.Inspect(parsed, func(n ast.Node) bool {
			call, ok := n.(*ast.SelectorExpr)
			if !ok {
				return true
			}
			if pkg, ok := call.X.(*ast.Ident); ok && pkg.Name == "time" && call.Sel.Name == "Sleep" {
				t.Errorf("%s sleeps; wait for the event instead", file)
			}
			return true
		})
	}
}

// TestFormatted checks that gofmt would change nothing.
func TestFormatted(t *testing.T) {
	for _, file := range goFiles(t) {
		source, err := os.ReadFile(filepath.Join(root, file))
		if err != nil {
			t.Fatal(err)
		}
		if formatted, err := format.Source(source); err != nil || !bytes.Equal(source, formatted) {
			t.Errorf("%s is not as gofmt has it (%v)", file, err)
		}
	}
}

var root = filepath.Join("..", "..")

// goFiles returns every Go file of the module, as slash paths from its root.
func goFiles(t *testing.T) []string {
	var files []string
	err := fs.WalkDir(os.DirFS(root), ".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (d.Name() == "testdata" || path != "." && strings.HasPrefix(d.Name(), ".")):
			return fs.SkipDir
		case !d.IsDir() && strings.HasSuffix(path, ".go"):
			files = append(files, path)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return files
}

func imports(t *testing.T, file string) []string {
	var paths []string
	for _, spec := range parse(t, file, parser.ImportsOnly).Imports {
		path, err := strconv.Unquote(spec.Path.Value)
		if err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		paths = append(paths, path)
	}
	return paths
}

func parse(t *testing.T, file string, mode parser.Mode) *ast.File {
	parsed, err := parser.ParseFile(token.NewFileSet(), filepath.Join(root, file), nil, mode)
	if err != nil {
		t.Fatal(err)
	}
	return parsed
}
