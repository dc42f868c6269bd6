//go:build install

// Package install follows the documented commands that install the command and import the package
// from a git URL. It works outside the checkout, on a clone of the commit that is checked out.
// `make installation` runs it. The package is made of tests only.
package install

import (
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// placeholder stands for the repository's URL in the docs.
const placeholder = "GIT_URL"

var checkout = filepath.Join("..", "..")

func TestFromGitURL(t *testing.T) {
	origin := filepath.Join(t.TempDir(), "origin.git")
	run(t, checkout, "git", "clone", "--quiet", "--bare", ".", origin)
	gitURL := (&url.URL{Scheme: "file", Path: origin}).String()
	// Both pages clone to home/ottla. With the same path, the second build finds the first's cache.
	home := t.TempDir()

	t.Run("command", func(t *testing.T) {
		bin := t.TempDir()
		t.Setenv("GOBIN", bin)
		follow(t, "README.md", gitURL, home)
		// The binary must not need its source.
		if err := os.RemoveAll(filepath.Join(home, "ottla")); err != nil {
			t.Fatal(err)
		}
		got := run(t, home, filepath.Join(bin, "ottla"), "--version")
		if !regexp.MustCompile(`^ottla \d+\.\d+\.\d+`).MatchString(got) {
			t.Errorf("ottla --version prints %q", got)
		}
	})

	t.Run("package", func(t *testing.T) {
		app := filepath.Join(home, "app")
		newModule(t, app)
		follow(t, "docs/start/go-test.md", gitURL, app)
		if got := run(t, app, "go", "test", "-v", "./..."); strings.Count(got, "--- PASS") != 4 {
			t.Errorf("not all examples have run:\n%s", got)
		}
		t.Run("wrong applications", func(t *testing.T) { breakExamples(t, app) })
		graph := run(t, app, "go", "mod", "graph")
		if !strings.Contains(graph, "ottla@v0.0.0") {
			t.Errorf("the module graph lacks ottla:\n%s", graph)
		}
		for edge := range strings.Lines(graph) {
			if strings.Contains(edge, "/sarama@") || strings.Contains(edge, "/kafka-go@") {
				t.Errorf("importing ottla raises the user's Kafka client: %s", edge)
			}
		}
	})
}

// newModule creates a user's module in dir. Its tests are the examples that the docs show.
func newModule(t *testing.T, dir string) {
	t.Helper()
	if err := os.Mkdir(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	run(t, dir, "go", "mod", "init", "app")
	if err := os.WriteFile(filepath.Join(dir, "example_test.go"), []byte(read(t, "example_test.go")), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := os.CopyFS(filepath.Join(dir, "examples"), os.DirFS(filepath.Join(checkout, "ottlatest", "examples"))); err != nil {
		t.Fatal(err)
	}
}

// breakExamples plants a usual mistake in the application of each example, whose test must fail.
func breakExamples(t *testing.T, app string) {
	mistakes := []struct{ file, right, wrong, failure string }{
		{"retry_test.go", `kgo.DefaultProduceTopic("orders")`, `kgo.DisableIdempotentWrite(), kgo.DefaultProduceTopic("orders")`, "the order was stored 2 times"},
		{"failover_test.go", "<-time.After(100 * time.Millisecond)", "<-time.After(0); return", `group "billing" has not committed offset 1 of orders-0`},
		{"poison_test.go", `topic = "dead-letters"`, "break", "1 of the 2 good orders were shipped"},
	}
	for _, m := range mistakes {
		wrong := strings.Replace(read(t, "ottlatest/examples/"+m.file), m.right, m.wrong, 1)
		wrong = strings.Replace(wrong, "Config{", "Config{Timeout: 10e9, ", 1)
		if err := os.WriteFile(filepath.Join(app, "examples", m.file), []byte(wrong), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	cmd := exec.CommandContext(t.Context(), "go", "test", "./examples")
	cmd.Dir = app
	out, _ := cmd.CombinedOutput() // it fails
	for _, m := range mistakes {
		if !strings.Contains(string(out), m.failure) {
			t.Errorf("%s does not report %q:\n%s", m.file, m.failure, out)
		}
	}
}

var shellBlock = regexp.MustCompile("(?ms)^```sh[^\n]*\n(.*?)^```$")

// follow runs, in dir, the one sh block of a page that has the placeholder.
func follow(t *testing.T, page, gitURL, dir string) {
	t.Helper()
	blocks := slices.DeleteFunc(shellBlock.FindAllStringSubmatch(read(t, page), -1), func(block []string) bool {
		return !strings.Contains(block[1], placeholder)
	})
	if len(blocks) != 1 {
		t.Fatalf("%s has %d sh blocks with %s, want 1", page, len(blocks), placeholder)
	}
	run(t, dir, "sh", "-ec", strings.ReplaceAll(blocks[0][1], placeholder, gitURL))
}

// read returns a file of the checkout.
func read(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(checkout, path))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// run runs a command that must succeed, and returns its output.
func run(t *testing.T, dir, name string, args ...string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", cmd, err, out)
	}
	return string(out)
}
