package cli

import (
	"path/filepath"
	"strings"
	"testing"

	"ottla/internal/base/vfs"
	"ottla/internal/storage"
)

func TestLogQuarantine(t *testing.T) {
	dir := logDir(t)
	partition := filepath.Join(dir, "t-0")
	l, err := storage.OpenLog(storage.LogOptions{FS: vfs.OS, Path: partition, Topic: "t", Config: storage.DefaultLogConfig(), Clean: true})
	if err != nil {
		t.Fatal(err)
	}
	l.WatchHighWatermark(func() int64 { return 3 })
	if err := l.TruncateTo(0); err != nil {
		t.Fatal(err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	files, err := filepath.Glob(filepath.Join(partition, "*.quarantine"))
	if err != nil || len(files) != 1 {
		t.Fatalf("%v, %v", files, err)
	}
	for _, step := range []struct {
		args        []string
		code        int
		want, lacks string // of all output
	}{
		{args: []string{"dump", "--print-data-log", files[0]}, want: "v1"},
		{args: []string{"dump", "--print-data-log", partition}, lacks: ".quarantine"},
		{args: []string{"quarantine", "list", dir}, want: "committed offsets 0 to 2 were truncated"},
		{args: []string{"quarantine", "discard", dir}, code: ExitUsage, want: "--yes"},
		{args: []string{"quarantine", "discard", dir, "--dry-run"}, want: "nothing changed"},
		{args: []string{"quarantine", "list", partition, "-o", "json"}, want: filepath.Base(files[0])},
		{args: []string{"quarantine", "discard", dir, "--yes"}, want: "discarded"},
		{args: []string{"quarantine", "list", dir}, want: "no quarantined files found"},
	} {
		code, stdout, stderr := run(t, "", append([]string{"log"}, step.args...)...)
		if out := stdout + stderr; code != step.code || !strings.Contains(out, step.want) || step.lacks != "" && strings.Contains(out, step.lacks) {
			t.Errorf("log %v ended with %d and printed %q", step.args, code, out)
		}
	}
}
