package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"
)

// A round is the place of a suite in the order of cost. It begins when all trials have finished the
// previous one.
type round int

const (
	scripts round = iota
	packageTests
	model
	drawnPlans
	simulations
	rounds // their number
)

// A suite is a set of tests in one package.
type suite struct {
	name    string
	round   round
	pkg     string
	pattern string // for -test.run
}

const simulationTest = "./test/sim"

// suites returns those that may find the fault, the likeliest of each round first.
func (t *trial) suites() []suite {
	switch {
	case t.drawn:
		return []suite{{"whole system", drawnPlans, systemTest, ""}}
	case t.script != "":
		return []suite{{t.script, scripts, systemTest, "^TestScripts$/^" + t.script + "$"}}
	}
	dir := cmp.Or(t.tests, path.Dir(t.file))
	if tests, _ := filepath.Glob(filepath.FromSlash(dir + "/*_test.go")); len(tests) == 0 { // the pattern is valid
		dir = path.Dir(dir) // whose tests are the package's as well
	}
	dir = "./" + dir
	if t.test != "" {
		return []suite{{t.test, scripts, dir, "^" + t.test + "$"}}
	}
	sims := []suite{{"simulation", simulations, simulationTest, ""}, {"simulation of the whole system", simulations, systemTest, ""}}
	switch dir {
	case simulationTest:
		return sims
	case systemTest:
		return []suite{sims[1], sims[0]}
	}
	return append([]suite{{"go test " + dir, packageTests, dir, ""}, {"model", model, "./internal/controller", "^TestModel"}}, sims...)
}

func (t *trial) suitesOf(r round) []suite {
	return slices.DeleteFunc(t.suites(), func(s suite) bool { return s.round != r })
}

// runSuite runs a suite with the fault switched on. A failure counts only if the test passes
// without the fault.
func (r *runner) runSuite(ctx context.Context, t *trial, s suite) (found bool, outcome string, err error) {
	b, err := r.builder.binary(ctx, s.pkg)
	if err != nil {
		return false, "", err
	}
	began := time.Now()
	f, err := r.runTests(ctx, b, t.id, s.pattern)
	took := time.Since(began).Round(time.Second)
	switch {
	case errors.Is(err, errHangs):
		return false, err.Error(), nil
	case err != nil:
		return false, "", err
	case f == nil:
		return false, fmt.Sprint("not found in ", took), nil
	}
	test := cmp.Or(f.test, "a crash")
	switch without, err := r.control(ctx, b, cmp.Or(f.pattern(), s.pattern)); {
	case err != nil:
		return false, "", fmt.Errorf("%s (%s), and without the fault: %w", test, f.reason, err)
	case without != nil:
		return false, "", fmt.Errorf("%s also fails without the fault: %s", test, without.reason)
	}
	return true, fmt.Sprintf("found in %s by %s: %s", took, test, f.reason), nil
}

// control runs tests without a fault, once for all trials.
func (r *runner) control(ctx context.Context, b binary, pattern string) (*failure, error) {
	return once(&r.controls, b.pkg+" "+pattern, func() (*failure, error) { return r.runTests(ctx, b, noFault, pattern) })
}

var errHangs = errors.New("hangs")

// runTests returns the first failure of the tests that match a pattern, or nil if they pass.
func (r *runner) runTests(ctx context.Context, b binary, id, pattern string) (*failure, error) {
	ctx, cancel := context.WithTimeout(ctx, r.timeout)
	defer cancel()
	out, err := b.command(ctx, id, "-test.failfast", "-test.run", pattern).CombinedOutput()
	_, exited := errors.AsType[*exec.ExitError](err)
	switch {
	case err != nil && ctx.Err() != nil:
		return nil, errHangs
	case !exited:
		return nil, err
	}
	return failureIn(string(out), err), nil
}

// A failure is why a test binary has failed.
type failure struct {
	test   string // empty if the process has crashed outside a test's goroutine
	reason string
}

var (
	failedTest = regexp.MustCompile(`(?m)^\s*--- FAIL: (\S+)`)
	// reasons match the line that explains a failure, the most telling first.
	reasons = []*regexp.Regexp{
		regexp.MustCompile(`(invariant violated: .*)`),
		regexp.MustCompile(`(?m)^((?:panic|fatal error): .*)`),
		regexp.MustCompile(`(?m)^\s+(\w+\.go:\d+:\s+.*)`), // the text may begin on the next line
	}
)

// failureIn reads the output of a test binary that has ended with err.
func failureIn(out string, err error) *failure {
	f := &failure{reason: err.Error()}
	for _, m := range failedTest.FindAllStringSubmatch(out, -1) {
		if f.test == "" || strings.HasPrefix(m[1], f.test+"/") { // a test may quote a child process
			f.test = m[1]
		}
	}
	for _, reason := range reasons {
		if m := reason.FindStringSubmatch(out); m != nil {
			f.reason = fmt.Sprintf("%.300s", strings.Join(strings.Fields(m[1]), " "))
			break
		}
	}
	return f
}

// pattern returns the value of -test.run that repeats the test, or "" if the test is not known. A
// script runs alone, but another subtest may depend on its siblings.
func (f *failure) pattern() string {
	test, subtest, _ := strings.Cut(f.test, "/")
	switch {
	case test == "":
		return ""
	case test == "TestScripts" && subtest != "":
		return "^TestScripts$/^" + regexp.QuoteMeta(subtest) + "$"
	}
	return "^" + test + "$"
}
