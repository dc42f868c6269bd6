package main

import (
	"os"
	"path"
	"strings"
	"testing"
	"testing/fstest"
)

// TestManualLinks checks that each link in an archive leads to a file of that archive.
func TestManualLinks(t *testing.T) {
	names, err := output(nil, "git", append([]string{"-C", "../..", "ls-files"}, manualFiles...)...)
	if err != nil {
		t.Skipf("this is not a clone: %v", err)
	}
	files, err := manual(os.DirFS("../.."), strings.Fields(string(names)))
	if err != nil {
		t.Fatal(err)
	}
	files["LICENSES.txt"] = nil // each platform has its own
	for name, data := range files {
		for _, m := range link.FindAllStringSubmatch(string(data), -1) {
			if _, ok := files[path.Join(path.Dir(name), m[2])]; !ok {
				t.Errorf("%s: the link %s leaves the archive", name, m[0])
			}
		}
	}
}

// TestManualNamesOtherFiles checks that only links to files outside the archive become text.
func TestManualNamesOtherFiles(t *testing.T) {
	const kept = "[a](a.md#top) [here](#top) [Go](https://go.dev) "
	repository := fstest.MapFS{"docs/a.md": {Data: []byte(kept + "[values](../deploy/values.yaml#x), [go.mod](../go.mod)")}}
	files, err := manual(repository, []string{"docs/a.md"})
	want := kept + "values (`deploy/values.yaml` in the source repository), `go.mod` in the source repository"
	if got := string(files["docs/a.md"]); got != want || err != nil {
		t.Errorf("got %q, %v, want %q", got, err, want)
	}
}
