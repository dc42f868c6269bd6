package main

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// The edits of the standard library are not tried here: go test has to pass with any toolchain.
func TestModuleEditsApply(t *testing.T) {
	if err := (overlay{}).apply("../..", moduleEdits); err != nil {
		t.Fatal(err)
	}
}

func TestEditsKeepLineNumbers(t *testing.T) {
	for _, e := range slices.Concat(libraryEdits, moduleEdits) {
		if strings.Count(e.from, "\n") != strings.Count(e.to, "\n") {
			t.Errorf("the edit of %q moves lines of %s", e.from, e.file)
		}
	}
}

func TestEditMustMatch(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "a.go"), []byte("x x"), 0o600); err != nil {
		t.Fatal(err)
	}
	for from, want := range map[string]string{"x": `a.go has "x" 2 times, want 1`, "y": `a.go has "y" 0 times, want 1`} {
		err := overlay{}.apply(dir, []edit{replace("a.go", from, "z")})
		if err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestCheck(t *testing.T) {
	const usual = "a\nb\n"
	for _, c := range []struct {
		last   string // the trace of the last run
		err    error  // of the last run
		want   string
		passes bool
	}{
		{usual, nil, "5 identical traces of 2 lines", true},
		{usual, errors.New("exit status 1"), "exit status 1", false},
		{"a\nc\n", nil, "runs 1 and 5 differ at line 2", false},
		{"a\nb", nil, "differ at line 2", false},
		{"", nil, "differ at line 1", false},
		{usual + "c\n", nil, "differ at line 3", false},
	} {
		var report strings.Builder
		runs := 0
		err := check(&report, []plan{{name: "seed 1"}}, func(plan) (string, error) {
			if runs++; runs == runCount {
				return c.last, c.err
			}
			return usual, nil
		})
		if (err == nil) != c.passes || !strings.Contains(report.String(), c.want) {
			t.Errorf("last trace %q: got %q and error %v, want %q", c.last, &report, err, c.want)
		}
	}
}
