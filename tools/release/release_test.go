//go:build release

package main

import (
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"ottla"
)

var released = flag.String("released", "", "`folder` that make release has filled from this commit")

// TestAnotherClone makes the release again, in another clone. Each file has the same bytes.
func TestAnotherClone(t *testing.T) {
	clone := filepath.Join(t.TempDir(), "clone")
	command(t, "git", "clone", "--quiet", filepath.Join("..", ".."), clone)
	command(t, "go", "-C", clone, "run", "./tools/release", "dist")
	first, again := sums(t, *released), sums(t, filepath.Join(clone, "dist"))
	if diff := cmp.Diff(first, again); diff != "" || !strings.Contains(first, "linux-arm64") {
		t.Errorf("not the same bytes:\n%s", diff)
	}
}

// TestBinary: the binary for this machine names its version and commit.
func TestBinary(t *testing.T) {
	name := "ottla-" + ottla.Version + "-" + runtime.GOOS + "-" + runtime.GOARCH
	dir := t.TempDir()
	command(t, "tar", "xzf", filepath.Join(*released, name+".tar.gz"), "-C", dir)
	commit := strings.TrimSpace(command(t, "git", "rev-parse", "HEAD"))
	line := command(t, filepath.Join(dir, name, "ottla"), "--version")
	if !strings.HasPrefix(line, "ottla "+ottla.Version+" ") || !strings.Contains(line, "commit "+commit+" of 20") || strings.Contains(line, "modified") {
		t.Errorf("the binary says that it is %s", line)
	}
}

// TestImage: the image is there for both processors.
func TestImage(t *testing.T) {
	file := filepath.Join(*released, "ottla-"+ottla.Version+"-image.tar")
	_, digest, _ := strings.Cut(command(t, "tar", "xOf", file, "index.json"), "sha256:")
	digest, _, _ = strings.Cut(digest, `"`)
	index := command(t, "tar", "xOf", file, "blobs/sha256/"+digest)
	for _, processor := range []string{"amd64", "arm64"} {
		if !strings.Contains(index, `"architecture":"`+processor+`"`) {
			t.Errorf("no image for %s in %s", processor, index)
		}
	}
}

func sums(t *testing.T, folder string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(folder, "SHA256SUMS"))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func command(t *testing.T, name string, args ...string) string {
	t.Helper()
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", name, err, out)
	}
	return string(out)
}
