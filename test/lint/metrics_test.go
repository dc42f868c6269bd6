package lint

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// metric matches the name of one of our metrics.
var metric = regexp.MustCompile(`\bottla_[a-z_]+`)

// TestMetricsOfTheDocumentation checks that the metrics that the documentation names are there.
func TestMetricsOfTheDocumentation(t *testing.T) {
	var source strings.Builder
	err := filepath.WalkDir(filepath.Join(root, "internal"), func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		text, err := os.ReadFile(path)
		source.Write(text)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	pages, err := filepath.Glob(filepath.Join(root, "docs/*/*.md"))
	if err != nil {
		t.Fatal(err)
	}
	found := 0
	for _, page := range append(pages, filepath.Join(root, "README.md")) {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range metric.FindAllString(string(text), -1) {
			if strings.HasPrefix(name, "ottla_client_") {
				name = "ottla_client_" // clients choose the rest
			}
			if found++; !strings.Contains(source.String(), `"`+name+`"`) {
				t.Errorf("%s names %s, which is no metric", page, name)
			}
		}
	}
	if found == 0 {
		t.Error("no metrics found")
	}
}
