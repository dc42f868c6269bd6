package lint

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// TestPortableErrors finds comparisons with an error of package syscall, which are never true on
// Windows. ENOTDIR is the exception: Go defines it as a real error there.
func TestPortableErrors(t *testing.T) {
	comparison := regexp.MustCompile(`(?m)^[^/\n]*errors\.Is\([^,\n]+, syscall\.(E[A-Z]+)\)`)
	for _, file := range goFiles(t) {
		if !strings.HasPrefix(filepath.ToSlash(file), "internal/") || strings.HasSuffix(file, "_test.go") {
			continue
		}
		text, err := os.ReadFile(filepath.Join(root, file))
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range comparison.FindAllSubmatch(text, -1) {
			if name := string(m[1]); name != "ENOTDIR" {
				t.Errorf("%s compares an error with syscall.%s: use errno.Is", file, name)
			}
		}
	}
}
