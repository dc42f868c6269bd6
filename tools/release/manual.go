package main

import (
	_ "embed"
	"io/fs"
	"path"
	"regexp"
	"strings"

	"ottla"
)

// readme is the README of an archive. That of the repository is about building from a clone.
//
//go:embed readme.txt
var readme string

// manualFiles are git's patterns for the files that an archive takes from the repository.
var manualFiles = []string{"CHANGELOG.md", "SECURITY.md", "LICENSE*", "docs/*.md", "docs/*.jsonl"}

// link matches a link in Markdown, with its text and the file that it leads to. It does not match a
// URL, or a link to a heading of the same page.
var link = regexp.MustCompile(`\[([^\]]*)\]\(([^):#]+)(?:#[^)]*)?\)`)

// manual returns the texts of an archive by their paths: its README, and the named files of the
// repository. A link to any other file becomes text that says where that file is.
func manual(repository fs.FS, names []string) (map[string][]byte, error) {
	files := map[string][]byte{}
	for _, name := range names {
		data, err := fs.ReadFile(repository, name)
		if err != nil {
			return nil, err
		}
		files[name] = data
	}
	for _, name := range names {
		if path.Ext(name) != ".md" {
			continue
		}
		files[name] = link.ReplaceAllFunc(files[name], func(match []byte) []byte {
			m := link.FindSubmatch(match)
			target := path.Join(path.Dir(name), string(m[2]))
			if _, ok := files[target]; ok {
				return match
			}
			if text := string(m[1]); text != target {
				return []byte(text + " (`" + target + "` in the source repository)")
			}
			return []byte("`" + target + "` in the source repository")
		})
	}
	files["README.md"] = []byte(strings.Replace(readme, "VERSION", ottla.Version, 1))
	return files, nil
}
