package lint

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
)

// TestArchitecture: the tree in ARCHITECTURE.md has every directory of internal, and each file that
// the page names exists.
func TestArchitecture(t *testing.T) {
	text, err := os.ReadFile(filepath.Join(root, "ARCHITECTURE.md"))
	if err != nil {
		t.Fatal(err)
	}
	dirs, err := os.ReadDir(filepath.Join(root, "internal"))
	if err != nil {
		t.Fatal(err)
	}
	var actual, listed []string
	for _, d := range dirs {
		actual = append(actual, d.Name())
	}
	for _, m := range regexp.MustCompile(`(?m)^  (\w+)/ `).FindAllSubmatch(text, -1) {
		listed = append(listed, string(m[1]))
	}
	if slices.Sort(listed); !slices.Equal(listed, actual) {
		t.Errorf("the tree has %v, and internal has %v", listed, actual)
	}
	for _, m := range regexp.MustCompile("`([\\w/]+\\.go)`").FindAllSubmatch(text, -1) {
		if _, err := os.Stat(filepath.Join(root, "internal", string(m[1]))); err != nil {
			t.Errorf("the page names %s: %v", m[1], err)
		}
	}
}
