package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// setAsideDir is a log directory where t-0, with its three records, was set aside.
func setAsideDir(t *testing.T) (dir, stray string) {
	t.Helper()
	dir = logDir(t)
	stray = filepath.Join(dir, "t-0.0123456789abcdef0123456789abcdef-stray")
	if err := os.Rename(filepath.Join(dir, "t-0"), stray); err != nil {
		t.Fatal(err)
	}
	return dir, stray
}

func TestLogAdopt(t *testing.T) {
	dir, stray := setAsideDir(t)
	code, stdout, stderr := run(t, "", "log", "adopt", dir, "--dry-run")
	if code != 0 || stdout != "" || !strings.Contains(stderr, stray+": t-0, ") || !strings.Contains(stderr, "nothing changed") {
		t.Errorf("a dry run ended with %d and printed %q, %q", code, stdout, stderr)
	}
	twin := strings.Replace(stray, "t-0.0", "t-0.1", 1)
	if err := os.Mkdir(twin, 0o755); err != nil {
		t.Fatal(err)
	}
	if code, _, stderr = run(t, "", "log", "adopt", dir, "--yes"); code != ExitUsage || !strings.Contains(stderr, "more than one stray directory") {
		t.Errorf("with two of one partition it ended with %d and printed %q", code, stderr)
	}
	if err := os.Remove(twin); err != nil {
		t.Fatal(err)
	}
	code, stdout, stderr = run(t, "", "log", "adopt", stray, "--yes")
	if code != 0 || stdout != "adopted t-0\n" {
		t.Errorf("it ended with %d and printed %q, %q", code, stdout, stderr)
	}
	code, stdout, stderr = run(t, "", "log", "verify", filepath.Join(dir, "t-0"))
	if code != 0 || !strings.Contains(stdout, "3 records") {
		t.Errorf("afterwards verify ended with %d and printed %q, %q", code, stdout, stderr)
	}
	if code, _, stderr = run(t, "", "log", "adopt", dir); code != 0 || !strings.Contains(stderr, "no stray partitions found") {
		t.Errorf("once more, it ended with %d and printed %q", code, stderr)
	}
}

func TestLogDiscard(t *testing.T) {
	dir, stray := setAsideDir(t)
	if code, _, stderr := run(t, "", "log", "discard", dir); code != ExitUsage || !strings.Contains(stderr, "--yes") {
		t.Errorf("unasked, it ended with %d and printed %q", code, stderr)
	}
	code, stdout, stderr := run(t, "", "log", "discard", dir, "--yes", "-o", "json")
	if code != 0 || !strings.Contains(stdout, `"topic": "t"`) {
		t.Errorf("it ended with %d and printed %q, %q", code, stdout, stderr)
	}
	if _, err := os.Stat(stray); !os.IsNotExist(err) {
		t.Errorf("the directory is still there (%v)", err)
	}
}
