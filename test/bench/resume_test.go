//go:build linux

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"ottla/test/bench/report"
)

func TestResume(t *testing.T) {
	r, _ := testRunner(t)
	about := func(run, commit, cores string) report.Line {
		return r.line(map[string]any{"cmd": "run", "run": run, "commit": commit, "cores": cores})
	}
	measured := func(run, name string) report.Line {
		return r.line(map[string]any{"run": run, "broker": report.Ottla, "workload": name, "of": name})
	}
	filed := report.Results{about("last", "bbb", "2"), measured("last", "bulk")}
	chosen := []workload{{name: "bulk"}, {name: "small"}}

	id, rest, err := resume(filed, about("now", "bbb", "2"), chosen)
	if err != nil || id != "last" || len(rest) != 1 || rest[0].name != "small" {
		t.Errorf("run %q with %v, %v; want the last run with small", id, rest, err)
	}
	for _, c := range []struct {
		filed report.Results
		now   report.Line
		want  string
	}{
		{nil, about("now", "bbb", "2"), "no run to resume"},
		{filed, about("now", "aaa", "2"), `had commit "bbb", and this one has "aaa"`},
		{filed, about("now", "bbb", "4"), `had cores "2", and this one has "4"`},
		{report.Results{about("last", "bbb-dirty", "2")}, about("now", "bbb-dirty", "2"), "the source may have changed"},
		{report.Results{about("last", unknown, "2")}, about("now", unknown, "2"), "the source may have changed"},
	} {
		if _, _, err := resume(c.filed, c.now, chosen); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("error %v, want one with %q", err, c.want)
		}
	}
}

// The files that a run writes leave its commit clean, or no run could be resumed.
func TestCommit(t *testing.T) {
	if _, err := exec.LookPath("git"); err != nil {
		t.Skip("needs git")
	}
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	dir := t.TempDir()
	git := func(args ...string) {
		t.Helper()
		if err := execute(t.Context(), "git", append([]string{"-C", dir, "-c", "user.name=test", "-c", "user.email=test@example.com"}, args...)...); err != nil {
			t.Fatal(err)
		}
	}
	write := func(text string, names ...string) {
		t.Helper()
		for _, name := range names {
			path := filepath.Join(dir, name)
			if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
	outputs := []string{"README.md", resultsPath(published), filepath.Join(published, "performance.md")}
	write("old", append(outputs, "main.go")...)
	git("init")
	git("add", ".")
	git("commit", "-m", "first")
	clean := commit(t.Context(), dir)
	if len(clean) != 10 {
		t.Fatalf("the commit is %q, want ten digits", clean)
	}
	write("new", outputs...)
	if got := commit(t.Context(), dir); got != clean {
		t.Errorf("with new results the commit is %q, want %q", got, clean)
	}
	write("new", "main.go")
	if got := commit(t.Context(), dir); got != clean+dirty {
		t.Errorf("with changed source the commit is %q, want %q", got, clean+dirty)
	}
}
