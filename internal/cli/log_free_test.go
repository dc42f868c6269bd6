package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestLogFree(t *testing.T) {
	dir := logDir(t)
	partition := filepath.Join(dir, "t-0")
	deleted := []string{filepath.Join(dir, "old-0.0123456789abcdef0123456789abcdef-delete"), filepath.Join(partition, "00000000000000000000.log.deleted")}
	if err := os.Mkdir(deleted[0], 0o755); err != nil {
		t.Fatal(err)
	}
	for _, path := range []string{filepath.Join(deleted[0], "00000000000000000000.log"), deleted[1], filepath.Join(partition, "00000000000000000003.log")} {
		if err := os.WriteFile(path, nil, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	first := filepath.Join(partition, "00000000000000000000.log")
	for _, x := range []struct {
		args           []string
		code           int
		stdout, stderr string
	}{
		{[]string{dir}, ExitUsage, "", "--yes"},
		{[]string{dir, "--segments", "1"}, ExitUsage, "", "one partition"},
		{[]string{partition}, ExitUsage, "", "--segments"},
		{[]string{dir, "--dry-run"}, 0, "", "nothing changed"},
		{[]string{dir, "--yes"}, 0, "deleted " + deleted[0] + "\ndeleted " + deleted[1] + "\n", ""},
		{[]string{dir, "--yes"}, 0, "", "no files are pending deletion"},
		{[]string{partition, "--segments", "5", "--dry-run"}, 0, "", "loses the records at offsets 0 to 2"},
		{[]string{partition, "--segments", "5", "--yes"}, 0, "deleted " + first + "\n", "the active segment and segments above the high watermark or the last producer snapshot are kept"},
		{[]string{partition, "--segments", "5", "--yes"}, 0, "", "has 0 segments"},
	} {
		code, stdout, stderr := run(t, "", append([]string{"log", "free"}, x.args...)...)
		if code != x.code || stdout != x.stdout || !strings.Contains(stderr, x.stderr) {
			t.Errorf("%q ended with %d and printed %q, %q", x.args, code, stdout, stderr)
		}
	}
}
