package sysinfo

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/tools/txtar"
)

// TestFiles reads the kernel's files of several kinds of machines, which have 64 processors. Each
// archive in testdata has those that matter, and what they mean.
func TestFiles(t *testing.T) {
	archives, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(archives) == 0 {
		t.Fatalf("%d archives, %v", len(archives), err)
	}
	for _, path := range archives {
		t.Run(filepath.Base(path), func(t *testing.T) {
			archive, err := txtar.ParseFile(path)
			if err != nil {
				t.Fatal(err)
			}
			root := t.TempDir()
			if err := os.MkdirAll(filepath.Join(root, "proc"), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.Symlink("7", filepath.Join(root, "proc/self")); err != nil {
				t.Skip(err) // on Windows it needs a right of its own
			}
			want := ""
			for _, file := range archive.Files {
				if file.Name == "want" {
					want = string(file.Data)
					continue
				}
				name := filepath.Join(root, file.Name)
				if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
					t.Fatal(err)
				}
				if err := os.WriteFile(name, file.Data, 0o644); err != nil {
					t.Fatal(err)
				}
			}
			f := newFiles(root)
			used, limit := f.memory()
			read, written := f.disk()
			got := fmt.Sprintf("cores %v\nmemory %d of %d\ncpu %.4g io %.4g memory %.4g\ndisk %d %d\n",
				f.cores(64), used, limit, f.pressure("cpu"), f.pressure("io"), f.pressure("memory"), read, written)
			if got != want {
				t.Errorf("got\n%swant\n%s", got, want)
			}
		})
	}
}

// TestCPU: the time of this process grows with its work, and it may use at least part of a core.
func TestCPU(t *testing.T) {
	before, cores := CPU()
	if cores <= 0 {
		t.Errorf("%v cores", cores)
	}
	deadline := time.Now().Add(time.Minute)
	for used := before; used < before+20*time.Millisecond; used, _ = CPU() {
		if time.Now().After(deadline) {
			t.Fatalf("a minute of work took %s of CPU time", used-before)
		}
	}
}

func BenchmarkCPU(b *testing.B) {
	for b.Loop() {
		CPU()
	}
}
