// Command mutants plants known faults in ottla, one at a time, and shows which test finds each and
// how fast. A fault that no suite finds is a hole in the tests.
//
//	go run ./test/mutants [-run REGEXP] [-system] [-for DURATION]
//
// Run it in the module's root. No file is changed: go test compiles the faulty source by -overlay.
package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// within is how long a suite may take to find a fault, compiling included.
const within = 10 * time.Minute

func main() {
	only := flag.String("run", "", "plant only the faults whose names match this `regexp`")
	systemOnly := flag.Bool("system", false, "plant only the faults that the whole-system test has to find")
	limit := flag.Duration("for", within, "how long the whole-system test may look for a fault")
	flag.Parse()
	all := slices.Concat(mutants, scriptMutants, mirrorMutants, healthMutants, systemMutants)
	if *systemOnly {
		all = slices.Concat(scriptMutants, mirrorMutants, healthMutants, systemMutants)
	}
	if err := plantAll(all, *only, *limit); err != nil {
		fmt.Fprintln(os.Stderr, "mutants:", err)
		os.Exit(1)
	}
}

func plantAll(all []mutant, only string, limit time.Duration) error {
	wanted, err := regexp.Compile(only)
	if err != nil {
		return err
	}
	scratch, err := os.MkdirTemp("", "ottla-mutants-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(scratch)
	var survivors []string
	for _, m := range all {
		if !wanted.MatchString(m.name) {
			continue
		}
		fmt.Println(m.name)
		overlay, err := m.plant(scratch)
		if err != nil {
			return err
		}
		found, err := m.find(overlay, limit)
		if err != nil {
			return fmt.Errorf("%s: %w", m.name, err)
		}
		if !found {
			survivors = append(survivors, m.name)
		}
	}
	if len(survivors) > 0 {
		return fmt.Errorf("no suite finds: %s", strings.Join(survivors, "; "))
	}
	return nil
}

// find runs the tests that are to find a planted fault, and reports whether one does.
func (m *mutant) find(overlay string, limit time.Duration) (bool, error) {
	if slices.Contains(systemMutants, *m) {
		return hunt(overlay, limit)
	}
	for _, s := range m.suites() {
		if test, err := s.run(overlay); err != nil || test != "" {
			return test != "", err
		}
	}
	return false, nil
}

// plant writes the faulty source and the overlay that puts it in place, and returns the path of
// that.
func (m *mutant) plant(scratch string) (overlay string, err error) {
	replaced := map[string]string{}
	for edit := m; edit != nil; edit = edit.also {
		original, err := filepath.Abs(filepath.FromSlash(edit.file))
		if err != nil {
			return "", err
		}
		replaced[original] = filepath.Join(scratch, fmt.Sprintf("faulty%d.go", len(replaced)))
		if err := edit.write(original, replaced[original]); err != nil {
			return "", err
		}
	}
	text, err := json.Marshal(map[string]map[string]string{"Replace": replaced})
	if err != nil {
		return "", err
	}
	overlay = filepath.Join(scratch, "overlay.json")
	return overlay, os.WriteFile(overlay, text, 0o644)
}

// write copies the file original to planted, with the fault in it.
func (m *mutant) write(original, planted string) error {
	source, err := os.ReadFile(original)
	if err != nil {
		return err
	}
	faulty, err := m.apply(string(source))
	if err != nil {
		return err
	}
	return os.WriteFile(planted, []byte(faulty), 0o644)
}

// apply returns the source with the fault in it.
func (m *mutant) apply(source string) (string, error) {
	if n := strings.Count(source, m.old); n != 1 {
		return "", fmt.Errorf("%s: %s has this text %d times, not once; adapt the fault:\n%s", m.name, m.file, n, m.old)
	}
	return strings.Replace(source, m.old, m.new, 1), nil
}

// A suite is a set of tests.
type suite struct {
	name string
	args []string // of go test
}

// suites returns those that may find a fault, the likeliest first.
func (m *mutant) suites() []suite {
	if m.script != "" {
		return []suite{{m.script, []string{"-run", "^TestScripts$/^" + m.script + "$", systemTest}}}
	}
	dir := cmp.Or(m.tests, path.Dir(m.file))
	if tests, _ := filepath.Glob(filepath.FromSlash(dir + "/*_test.go")); len(tests) == 0 { // the pattern is sound
		dir = path.Dir(dir) // whose tests are the package's as well
	}
	dir = "./" + dir
	return []suite{
		{"go test " + dir, []string{dir}},
		{"model", []string{"-run", "^TestModel", "./internal/controller"}},
		{"simulation", []string{"./test/sim/..."}},
	}
}

var failed = regexp.MustCompile(`(?m)^\s*--- FAIL: (\S+)`)

// run runs the suite with a fault planted. It prints and returns the test that finds the fault, ""
// if none does.
func (s suite) run(overlay string) (test string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), within)
	defer cancel()
	args := append([]string{"test", "-count=1", "-failfast", "-overlay", overlay}, s.args...)
	cmd := exec.CommandContext(ctx, "go", args...)
	cmd.Env = append(os.Environ(), "RAPID_NOFAILFILE=true") // else rapid leaves files in testdata
	began := time.Now()
	out, err := cmd.CombinedOutput()
	took := time.Since(began).Round(time.Second)
	failure := new(exec.ExitError)
	switch {
	case err == nil:
		fmt.Printf("  %-40s not found in %s\n", s.name, took)
		return "", nil
	case ctx.Err() != nil:
		fmt.Printf("  %-40s hangs\n", s.name)
		return "", nil
	case !errors.As(err, &failure) || strings.Contains(string(out), "[build failed]") || strings.Contains(string(out), "[setup failed]"):
		return "", fmt.Errorf("%w\n%s", err, out)
	}
	test = "a crash"
	if all := failed.FindAllStringSubmatch(string(out), -1); len(all) > 0 {
		test = all[len(all)-1][1]
	}
	fmt.Printf("  %-40s found in %s by %s\n", s.name, took, test)
	return test, nil
}
