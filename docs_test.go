package ottla_test

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ottla/docs"
	"ottla/tools/docgen"
)

// TestIndex holds the lists of all pages, in docs/README.md and in llms.txt, to the pages. Each
// begins with its title and with one line that says what it covers.
func TestIndex(t *testing.T) {
	var index, llms strings.Builder
	// The index leaves that line out where a title says enough, as that of a task does.
	list := func(section docs.Section, titlesOnly bool) {
		fmt.Fprintf(io.MultiWriter(&index, &llms), "\n## %s\n\n", section.Title)
		for _, page := range section.Pages {
			title, about := introduction(t, "docs/"+page+".md")
			fmt.Fprintf(&llms, "- [%s](docs/%s.md): %s\n", title, page, about)
			if titlesOnly {
				fmt.Fprintf(&index, "- [%s](%s.md)\n", title, page)
			} else {
				first, _, _ := strings.Cut(strings.TrimSuffix(about, "."), ". ")
				fmt.Fprintf(&index, "- [%s](%s.md): %s.\n", title, page, first)
			}
		}
	}
	for _, section := range docs.Guides {
		list(section, true)
	}
	list(docs.Section{Title: "Reference", Pages: pagesIn(t, "reference")}, false)
	list(docs.Section{Title: "File and wire formats", Pages: pagesIn(t, "reference/format")}, true)
	list(docs.Section{Title: "Explanations", Pages: pagesIn(t, "explain")}, false)
	docgen.Check(t, "docs/README.md", "pages", index.String(), *updateREADME)
	docgen.Check(t, "llms.txt", "pages", llms.String(), *updateREADME)
}

// TestGuides checks that each page about a task is in one section of the index.
func TestGuides(t *testing.T) {
	var listed []string
	for _, section := range docs.Guides {
		listed = append(listed, section.Pages...)
	}
	files := append(pagesIn(t, "howto"), pagesIn(t, "start")...)
	slices.Sort(listed)
	slices.Sort(files)
	if diff := cmp.Diff(files, listed); diff != "" {
		t.Errorf("Guides in docs/docs.go does not list each page once (-files +listed):\n%s", diff)
	}
}

// pagesIn returns the pages in a folder of docs, as paths below docs without .md.
func pagesIn(t *testing.T, folder string) (pages []string) {
	files, err := filepath.Glob(filepath.Join("docs", folder, "*.md"))
	if err != nil || len(files) == 0 {
		t.Fatalf("no pages in %s: %v", folder, err)
	}
	for _, file := range files {
		pages = append(pages, folder+"/"+strings.TrimSuffix(filepath.Base(file), ".md"))
	}
	return pages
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
