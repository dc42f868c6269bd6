//go:build spec

package spec

import (
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"ottla/test/testenv"
)

// What the verifier prints. It exits with 0 whatever it has found.
var (
	noErrors   = regexp.MustCompile(`(?m)errors: 0$`)
	exhaustive = regexp.MustCompile(`(?m)^Full statespace search`) // not bitstate or hash compaction
	incomplete = regexp.MustCompile(`Search not completed|too small|out of memory|MEMLIM|Interrupted`)
	violation  = regexp.MustCompile(`(?m)^pan:1: assertion violated`)
	badIndex   = regexp.MustCompile(`invalid array index`) // a mistake in a model, shown as a violation
	stored     = regexp.MustCompile(`(\S+) states, stored`)
)

// TestModels exhausts each model, and demands a counterexample for each variant.
func TestModels(t *testing.T) {
	if err := testenv.Debian(t.Context(), "spin", "gcc", "libc6-dev"); err != nil {
		t.Fatal(err)
	}
	for _, c := range readChecks(t) {
		prefix := strings.TrimSuffix(c.file, ".pml") + "/" + c.name + "/"
		t.Run(prefix+"holds", func(t *testing.T) {
			t.Parallel()
			out := search(t, c.file, c.flags, "-O1")
			if violation.MatchString(out) {
				t.Fatalf("the model has a counterexample; README.md says how to read it:\n%s", out)
			}
			if !noErrors.MatchString(out) || !exhaustive.MatchString(out) || incomplete.MatchString(out) {
				t.Fatalf("the search is incomplete:\n%s", out)
			}
		})
		for _, v := range c.variants {
			t.Run(prefix+v.name, func(t *testing.T) {
				t.Parallel()
				// Most of these searches take less time than the optimizer would.
				out := search(t, c.file, slices.Concat(c.flags, []string{"-DOFF=" + v.name}), "-O0")
				if !violation.MatchString(out) || badIndex.MatchString(out) {
					t.Fatalf("no counterexample:\n%s", out)
				}
			})
		}
	}
}

// search builds a model's verifier, runs it, and returns its output.
func search(t *testing.T, file string, flags []string, optimization string) string {
	t.Helper()
	dir := t.TempDir() // spin and the verifier write beside the model
	if err := os.CopyFS(dir, os.DirFS(".")); err != nil {
		t.Fatal(err)
	}
	var cpu time.Duration
	run := func(program string, args ...string) string {
		cmd := exec.CommandContext(t.Context(), program, args...)
		cmd.Dir = dir
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", cmd, err, out)
		}
		cpu += cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
		return string(out)
	}
	if out := run("spin", slices.Concat(flags, []string{"-a", file})...); out != "" {
		t.Fatalf("spin: %s", out)
	}
	// All steps use global state, so partial order reduction would gain nothing. MEMLIM is in MiB.
	run("gcc", "-w", optimization, "-DSAFETY", "-DNOREDUCE", "-DNOFAIR", "-DMEMLIM=2048", "-o", "pan", "pan.c")
	// -E: a model may stop at its bounds. -b: reaching the depth limit -m is an error.
	out := run("./pan", "-E", "-n", "-b", "-m300000", "-w22")
	m := stored.FindStringSubmatch(out)
	if m == nil {
		t.Fatalf("the verifier has printed no result:\n%s", out)
	}
	t.Logf("%s states, %.1f s of CPU", m[1], cpu.Seconds())
	return out
}
