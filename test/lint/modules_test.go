package lint

import (
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/mod/modfile"
)

// TestMainModuleHasNoHeavyTestDependencies protects programs that import ottla. Each requirement of
// the main module is a minimum version for them, even if only ottla's tests use it.
func TestMainModuleHasNoHeavyTestDependencies(t *testing.T) {
	required := requirements(t, ".")
	for _, path := range []string{
		"github.com/IBM/sarama", "github.com/segmentio/kafka-go", "github.com/chromedp/chromedp", "honnef.co/go/tools",
	} {
		if version, ok := required[path]; ok {
			t.Errorf("go.mod requires %s %s; tests that need it belong in the module test/e2e", path, version)
		}
	}
}

// TestE2EModuleHasTheSameVersions checks that the brokers which test/e2e embeds are built with the
// dependencies of the product. A client library could otherwise raise one of them unnoticed.
func TestE2EModuleHasTheSameVersions(t *testing.T) {
	main := requirements(t, ".")
	for path, version := range requirements(t, "test/e2e") {
		if want, ok := main[path]; ok && version != want {
			t.Errorf("test/e2e/go.mod has %s %s, but go.mod has %s; use one version in both, then run make tidy", path, version, want)
		}
	}
}

// requirements returns the versions that the go.mod in dir requires, by module path.
func requirements(t *testing.T, dir string) map[string]string {
	t.Helper()
	name := filepath.Join(root, dir, "go.mod")
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	file, err := modfile.Parse(name, text, nil)
	if err != nil {
		t.Fatal(err)
	}
	versions := map[string]string{}
	for _, r := range file.Require {
		versions[r.Mod.Path] = r.Mod.Version
	}
	return versions
}
