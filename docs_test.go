package ottla_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"ottla/tools/docgen"
)

// TestIndex holds the lists of all pages, in docs/README.md and in llms.txt, to the pages. Each
// begins with its title and with one line that says what it covers.
func TestIndex(t *testing.T) {
	list := func(from string) string {
		var b strings.Builder
		for _, part := range []struct{ folder, title string }{
			{"start", "Start"}, {"howto", "How to"}, {"reference", "Reference"}, {"reference/format", "Formats of our own"}, {"explain", "Explanations"},
		} {
			fmt.Fprintf(&b, "\n## %s\n\n", part.title)
			pages, err := filepath.Glob(filepath.Join("docs", part.folder, "*.md"))
			if err != nil || len(pages) == 0 {
				t.Fatalf("no pages in %s: %v", part.folder, err)
			}
			for _, path := range pages {
				title, about := introduction(t, path)
				fmt.Fprintf(&b, "- [%s](%s): %s\n", title, strings.TrimPrefix(path, from), about)
			}
		}
		return b.String()
	}
	docgen.Check(t, "docs/README.md", "pages", list("docs/"), *updateREADME)
	docgen.Check(t, "llms.txt", "pages", list(""), *updateREADME)
}

// introduction returns the title of a page and the paragraph below it.
func introduction(t *testing.T, path string) (title, about string) {
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := strings.Cut("\n"+string(text), "\n# ")
	title, rest, _ = strings.Cut(rest, "\n\n")
	about, _, _ = strings.Cut(rest, "\n\n")
	if !strings.HasSuffix(about, ".") || strings.Contains(about, "\n") {
		t.Errorf("%s does not say in one line below its title what it covers: %.80q", path, about)
	}
	return title, regexp.MustCompile(`\[([^\]]*)\]\([^)]*\)`).ReplaceAllString(about, "$1") // a link is relative to its page
}
