//go:build slow

package acceptance

import (
	"archive/tar"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"ottla"
	"ottla/internal/cli"
	"ottla/internal/observe/history"
	"ottla/test/testenv"
)

// The tests in releases*_test.go hold the promise of docs/reference/compatibility.md. Each release
// has a directory in testdata/releases, which TestRecordRelease writes from the release's commit:
//
//	release.json    the commit, and the contents of the data directories
//	surface.txt     all that a program can rely on; kept only for lastRelease
//	stopped.tar.gz  a data directory and its object store, after the release's binary got SIGTERM
//	killed.tar.gz   the same after SIGKILL; see releases_data_test.go
//	NAME.tar.gz     the directories after a fault or a mirror; see releases_incidents_test.go
//
// These files never change once they are committed.

var releaseFlag = flag.String("release", "", "the `commit` or tag that TestRecordRelease records in testdata/releases")

const (
	releases   = "testdata/releases"
	repository = "../.."
)

// A release is the content of a release.json.
type release struct {
	Version  string   `json:"-"` // the name of its directory
	Commit   string   `json:"commit"`
	Contents []string `json:"contents"` // names of dataContents

	// Releases before 0.10.0 have neither of these.
	Incidents []string `json:"incidents"` // names of incidents
	Files     []string `json:"files"`     // see documentedFiles
}

func (r release) path(file string) string { return filepath.Join(releases, r.Version, file) }

// recordedReleases returns the releases in testdata/releases.
func recordedReleases(t *testing.T) (all []release) {
	t.Helper()
	dirs, err := os.ReadDir(releases)
	must(t, err)
	for _, dir := range dirs {
		all = append(all, readRelease(t, dir.Name()))
	}
	return all
}

func readRelease(t *testing.T, version string) release {
	t.Helper()
	r := release{Version: version}
	must(t, json.Unmarshal([]byte(readText(t, r.path("release.json"))), &r))
	return r
}

// TestReleasesAreRecorded: every version in the changelog is recorded, except the one in progress.
func TestReleasesAreRecorded(t *testing.T) {
	recorded := recordedReleases(t)
	changelog := readText(t, filepath.Join(repository, "CHANGELOG.md"))
	for _, heading := range regexp.MustCompile(`(?m)^## \[([0-9.]+)\]`).FindAllStringSubmatch(changelog, -1) {
		version := heading[1]
		if version != ottla.Version && !slices.ContainsFunc(recorded, func(r release) bool { return r.Version == version }) {
			t.Errorf("%s lacks release %s (go test -tags slow ./test/acceptance -run TestRecordRelease -release v%[2]s records it)", releases, version)
		}
	}
}

// TestRecordRelease builds the commit that -release names, and writes its directory in
// testdata/releases. It needs git, the history, and Linux with strace.
func TestRecordRelease(t *testing.T) {
	if *releaseFlag == "" {
		t.Skip("no -release")
	}
	must(t, testenv.Debian(t.Context(), "strace"))
	r := release{Commit: strings.TrimSpace(output(t, commandIn(t, repository, "git", "rev-parse", "--verify", *releaseFlag+"^{commit}")))}
	source, build := buildCommit(t, r.Commit)
	r.Version = strings.TrimSpace(output(t, build(t.Context(), t, "version", "-o", "name")))
	if err := os.Mkdir(r.path(""), 0o755); err != nil {
		t.Fatalf("%v (a recorded release never changes; does the commit have a new Version in ottla.go?)", err)
	}
	t.Cleanup(func() {
		if t.Failed() {
			must(t, os.RemoveAll(r.path("")))
		}
	})

	s := offlineSurface(t, source, func(args ...string) string { return output(t, build(t.Context(), t, args...)) })
	contents := contentsFor(s)
	for _, c := range contents {
		r.Contents = append(r.Contents, c.name)
	}
	killed := writeData(t, build, contents)
	killed.kill()
	pack(t, killed.root, r.path("killed.tar.gz"))

	stopped := writeData(t, build, contents)
	stopped.stop(t)
	pack(t, stopped.root, r.path("stopped.tar.gz"))

	for _, in := range incidents {
		t.Run(in.name, func(t *testing.T) { in.record(t, r, build) })
		r.Incidents = append(r.Incidents, in.name)
	}
	r.Files = documentedFiles(t, source)
	checkFilesRecorded(t, r)

	s.addNode(t, source, busyNode(t, build, contents))
	must(t, os.WriteFile(r.path("surface.txt"), []byte(s.String()), 0o644))
	text, err := json.MarshalIndent(r, "", "  ")
	must(t, err)
	must(t, os.WriteFile(r.path("release.json"), append(text, '\n'), 0o644))
}

// buildCommit takes a commit from the repository's history and builds its binary. It returns the
// directory of the source, which must not be changed. That directory is the same each time, so a
// second build finds the first one's packages in Go's cache.
func buildCommit(t *testing.T, commit string) (source string, build program) {
	t.Helper()
	dir := t.TempDir()
	archive, binary := filepath.Join(dir, "source.tar.gz"), filepath.Join(dir, "ottla")
	if out, err := commandIn(t, repository, "git", "archive", "-o", archive, commit).CombinedOutput(); err != nil {
		t.Fatalf("git archive %s: %v: %s(a shallow clone needs: git fetch --unshallow)", commit, err, out)
	}
	source, err := testenv.Dir("release-source", []byte(commit), func(source string) error {
		unpack(t, archive, source)
		return nil
	})
	must(t, err)
	output(t, commandIn(t, source, "go", "build", "-buildvcs=false", "-o", binary, "./cmd/ottla"))
	return source, func(ctx context.Context, _ *testing.T, args ...string) *exec.Cmd {
		return exec.CommandContext(ctx, binary, args...)
	}
}

func commandIn(t *testing.T, dir, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir = dir
	return cmd
}

// output runs a command that must succeed, and returns its stdout.
func output(t *testing.T, cmd *exec.Cmd) string {
	t.Helper()
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", cmd, err, out, &stderr)
	}
	return string(out)
}

// runHere runs a command of today's in this process, and returns its stdout. It must succeed.
func runHere(t *testing.T, args ...string) string {
	t.Helper()
	var stdout, stderr strings.Builder
	if cli.Run(t.Context(), cli.IO{Args: args, In: strings.NewReader(""), Out: &stdout, Err: &stderr}) != cli.ExitDone {
		t.Fatalf("ottla %s: %s%s", strings.Join(args, " "), &stdout, &stderr)
	}
	return stdout.String()
}

// askJSON runs a command of today's against a broker, and decodes what it prints with -o json. The
// exit code is ignored, as a result can come with one.
func askJSON(t *testing.T, address string, result any, args ...string) error {
	var stdout, stderr strings.Builder
	cli.Run(t.Context(), cli.IO{Args: append(args, "-b", address, "-o", "json"), In: strings.NewReader(""), Out: &stdout, Err: &stderr})
	if err := json.Unmarshal([]byte(stdout.String()), result); err != nil {
		return fmt.Errorf("ottla %s: %w: %s", strings.Join(args, " "), err, &stderr)
	}
	return nil
}

func readText(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	return string(text)
}

// pack writes a directory to a .tar.gz. Unlike git, that keeps empty directories and the times of
// files, and preallocated files take no space. No file may contain the directory's path. Charts
// have it once they have sampled a disk; those are removed, as an operator may do.
func pack(t *testing.T, dir, archive string) {
	t.Helper()
	must(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil || entry.IsDir() || !strings.Contains(readText(t, path), dir):
			return err
		case strings.HasPrefix(entry.Name(), history.FilePrefix):
			return os.Remove(path)
		}
		return fmt.Errorf("%s contains a path of this machine", path)
	}))
	f, err := os.Create(archive)
	must(t, err)
	compressed := gzip.NewWriter(f)
	w := tar.NewWriter(compressed)
	must(t, errors.Join(w.AddFS(os.DirFS(dir)), w.Close(), compressed.Close(), f.Close()))
}

// unpack writes the directories and regular files of a .tar.gz into dir.
func unpack(t *testing.T, archive, dir string) {
	t.Helper()
	plain, err := gzip.NewReader(strings.NewReader(readText(t, archive)))
	must(t, err)
	must(t, os.MkdirAll(dir, 0o755))
	root, err := os.OpenRoot(dir)
	must(t, err)
	defer root.Close()
	for r := tar.NewReader(plain); ; {
		h, err := r.Next()
		if err == io.EOF {
			return
		}
		must(t, err)
		switch h.Typeflag {
		case tar.TypeDir:
			must(t, root.MkdirAll(filepath.Clean(h.Name), 0o755))
		case tar.TypeReg:
			content, err := io.ReadAll(r)
			must(t, errors.Join(err, root.WriteFile(h.Name, content, h.FileInfo().Mode()), root.Chtimes(h.Name, h.ModTime, h.ModTime)))
		}
	}
}
