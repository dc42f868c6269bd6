// Package docgen has the Markdown pages of which programs write a part. A part begins behind a line
// <!-- NAME:begin --> and ends before <!-- NAME:end -->. People write the rest, and the program
// leaves that as it is.
package docgen

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// put returns the page with another part of that name. part is whole lines.
func put(page, name, part string) (string, error) {
	begin, end := "<!-- "+name+":begin -->\n", "<!-- "+name+":end -->"
	head, rest, opened := strings.Cut(page, begin)
	_, tail, closed := strings.Cut(rest, end)
	if !opened || !closed {
		return "", fmt.Errorf("the page lacks the lines %s and %s", strings.TrimSpace(begin), end)
	}
	return head + begin + part + end + tail, nil
}

// Write puts a part into the page at path.
func Write(path, name, part string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	written, err := put(string(text), name, part)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	return os.WriteFile(path, []byte(written), 0o644)
}

// Check fails the test if the page at path has another part. With update it writes the part there.
func Check(t testing.TB, path, name, part string, update bool) {
	t.Helper()
	if update {
		if err := Write(path, name, part); err != nil {
			t.Fatal(err)
		}
	}
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	want, err := put(string(text), name, part)
	if err != nil {
		t.Fatalf("%s: %v", path, err)
	}
	if diff := cmp.Diff(string(text), want); diff != "" {
		t.Errorf("%s is not what the code says; go test -run %s -update writes it (-page +code):\n%s", path, t.Name(), diff)
	}
}
