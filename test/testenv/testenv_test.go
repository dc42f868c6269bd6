package testenv

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"testing"
)

func TestFreePorts(t *testing.T) {
	ports, err := FreePorts(3)
	if err != nil || len(ports) != 3 {
		t.Fatalf("%v, %v, want 3 ports", ports, err)
	}
	for _, port := range ports {
		for _, p := range []int{port, port + 1} {
			l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", p)) // fails if another has the same
			if err != nil {
				t.Error(err)
				continue
			}
			defer l.Close()
		}
	}
}

// TestDir shows that a folder is filled once for each source, and anew where that has failed
// half-way.
func TestDir(t *testing.T) {
	t.Setenv("XDG_CACHE_HOME", t.TempDir())
	filled := 0
	dir := func(source string, fails error) (string, error) {
		return Dir("name", []byte(source), func(dir string) error {
			filled++
			if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
				t.Errorf("%v is there already, %v", left, err)
			}
			return errors.Join(os.WriteFile(filepath.Join(dir, "file"), []byte(source), 0o644), fails)
		})
	}
	broken := errors.New("no such package")
	if _, err := dir("1", broken); !errors.Is(err, broken) {
		t.Errorf("%v, want %v", err, broken)
	}
	paths := map[string]string{}
	for i, source := range []string{"1", "2", "1", "2"} {
		path, err := dir(source, nil)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := os.ReadFile(filepath.Join(path, "file")); err != nil || string(got) != source {
			t.Errorf("source %s has the content %s, %v", source, got, err)
		}
		if i > 1 && paths[source] != path {
			t.Errorf("source %s moved from %s to %s", source, paths[source], path)
		}
		paths[source] = path
	}
	if filled != 3 {
		t.Errorf("filled %d times, want 3", filled)
	}
}
