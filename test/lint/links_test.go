package lint

import (
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"unicode"
)

var (
	codeBlock = regexp.MustCompile("(?ms)^```.*?^```$|`[^`\n]*`")
	// linked matches the target of a link or picture, in Markdown and in HTML.
	linked  = regexp.MustCompile(`\]\(([^)\s]+)\)|(?:src|srcset|href)="([^"]+)"`)
	heading = regexp.MustCompile(`(?m)^#+ (.*)$`)
)

// TestLinks checks that the links of all Markdown files lead to files and headings that there are,
// and that a reader finds each page of docs from the README.
func TestLinks(t *testing.T) {
	pages := readPages(t)
	links := map[string][]string{} // to other pages
	for name, text := range pages {
		for _, m := range linked.FindAllStringSubmatch(codeBlock.ReplaceAllString(text, ""), -1) {
			if strings.Contains(m[1]+m[2], "://") {
				continue
			}
			file, anchor, _ := strings.Cut(m[1]+m[2], "#")
			target := name
			if file != "" {
				target = path.Join(path.Dir(name), file)
			}
			if _, err := os.Stat(filepath.Join(root, target)); err != nil {
				t.Errorf("%s: the link %s leads nowhere", name, m[0])
			} else if anchor != "" && !anchors(pages[target])[anchor] {
				t.Errorf("%s: %s has no heading %s", name, target, anchor)
			}
			links[name] = append(links[name], target)
		}
	}
	found := map[string]bool{}
	for open := []string{"README.md"}; len(open) > 0; open = open[1:] {
		if !found[open[0]] {
			found[open[0]] = true
			open = append(open, links[open[0]]...)
		}
	}
	for name := range pages {
		if strings.HasPrefix(name, "docs/") && !found[name] {
			t.Errorf("no link leads from README.md to %s", name)
		}
	}
}

// readPages returns the text of llms.txt and of every Markdown file, by slash path from the root.
func readPages(t *testing.T) map[string]string {
	repository := os.DirFS(root)
	pages := map[string]string{"llms.txt": ""}
	err := fs.WalkDir(repository, ".", func(path string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (d.Name() == "testdata" || path != "." && strings.HasPrefix(d.Name(), ".")):
			return fs.SkipDir
		case strings.HasSuffix(path, ".md"):
			pages[path] = ""
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for name := range pages {
		text, err := fs.ReadFile(repository, name)
		if err != nil {
			t.Fatal(err)
		}
		pages[name] = string(text)
	}
	return pages
}

// anchors returns the names that GitHub gives to the headings of a page.
func anchors(text string) map[string]bool {
	found := map[string]bool{}
	for _, m := range heading.FindAllStringSubmatch(text, -1) {
		found[strings.Map(func(r rune) rune {
			switch {
			case r == ' ':
				return '-'
			case r == '-' || r == '_' || unicode.IsLetter(r) || unicode.IsDigit(r):
				return unicode.ToLower(r)
			}
			return -1
		}, m[1])] = true
	}
	return found
}
