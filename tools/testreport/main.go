// Command testreport reads the output of `go test -json` and prints what plain `go test` would: one
// line for each package, and the output of failed tests. It then lists the slowest packages and
// tests.
//
//	go test -json ./... | go run ./tools/testreport
//
// It exits with status 1 if a build or a test failed, or if the input ended within a package.
package main

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"maps"
	"os"
	"slices"
	"strings"
)

// slowestCount is the length of each list of durations.
const slowestCount = 10

func main() {
	log.SetFlags(0)
	passed, err := run(os.Stdin, os.Stdout)
	if err != nil {
		log.Fatal("testreport: ", err)
	}
	if !passed {
		os.Exit(1)
	}
}

// An event is one line of the input. Source: go doc cmd/test2json, and go help buildjson.
type event struct {
	Action  string
	Package string
	Test    string  // empty if the event is about the whole package
	Elapsed float64 // seconds
	Output  string
}

type duration struct {
	name    string
	seconds float64
}

// A report holds back the output of each package until the package has ended.
type report struct {
	out      io.Writer
	running  map[string]*packageOutput
	packages []duration
	tests    []duration // without subtests
	failed   bool
}

// A packageOutput is the output of one test binary.
type packageOutput struct {
	events []event         // of the action "output", in order
	ended  map[string]bool // by the name of each test that has ended: whether it failed
}

// run writes the report for the events in r, and returns whether everything passed.
func run(r io.Reader, out io.Writer) (passed bool, err error) {
	rep := report{out: out, running: map[string]*packageOutput{}}
	for lines := bufio.NewReader(r); err == nil; {
		var line []byte
		line, err = lines.ReadBytes('\n')
		var e event
		if json.Unmarshal(line, &e) != nil || e.Action == "" {
			fmt.Fprintf(out, "%s", line) // not an event, so it may be an error message
			continue
		}
		rep.add(e)
	}
	if !errors.Is(err, io.EOF) {
		return false, fmt.Errorf("read the events: %w", err)
	}
	for _, name := range slices.Sorted(maps.Keys(rep.running)) {
		rep.running[name].printFailures(out)
		fmt.Fprintf(out, "FAIL\t%s [did not finish]\n", name)
		rep.failed = true
	}
	printSlowest(out, "packages", rep.packages)
	printSlowest(out, "tests", rep.tests)
	return !rep.failed, nil
}

func (r *report) add(e event) {
	if e.Package == "" { // an event of the build
		fmt.Fprint(r.out, e.Output)
		r.failed = r.failed || e.Action == "build-fail"
		return
	}
	p := r.running[e.Package]
	if p == nil {
		p = &packageOutput{ended: map[string]bool{}}
		r.running[e.Package] = p
	}
	switch e.Action {
	case "output":
		p.events = append(p.events, e)
	case "pass", "skip", "fail":
		if e.Test == "" {
			r.endPackage(e, p)
			return
		}
		p.ended[e.Test] = p.ended[e.Test] || e.Action == "fail" // -count repeats a test
		if !strings.Contains(e.Test, "/") {
			r.tests = append(r.tests, duration{e.Package + " " + e.Test, e.Elapsed})
		}
	}
}

func (r *report) endPackage(e event, p *packageOutput) {
	delete(r.running, e.Package)
	r.packages = append(r.packages, duration{e.Package, e.Elapsed})
	if e.Action == "fail" {
		r.failed = true
		p.printFailures(r.out)
	} else if len(p.events) > 0 {
		fmt.Fprint(r.out, p.events[len(p.events)-1].Output) // "ok", or "no test files"
	}
}

// printFailures prints the output of the package itself, of failed tests, and of tests that never
// ended. The last kind has the stack traces of a timeout or a crash. The output of parallel tests
// is grouped by test.
func (p *packageOutput) printFailures(out io.Writer) {
	var order []string
	byTest := map[string][]string{}
	for _, e := range p.events {
		if failed, ended := p.ended[e.Test]; ended && !failed || isSchedulingLine(e.Output) {
			continue
		}
		if byTest[e.Test] == nil && e.Test != "" {
			order = append(order, e.Test)
		}
		byTest[e.Test] = append(byTest[e.Test], e.Output)
	}
	for _, test := range append(order, "") {
		fmt.Fprint(out, strings.Join(byTest[test], ""))
	}
}

// isSchedulingLine reports whether a line only says that a parallel test pauses or continues.
func isSchedulingLine(line string) bool {
	return strings.HasPrefix(line, "=== PAUSE") || strings.HasPrefix(line, "=== CONT")
}

func printSlowest(out io.Writer, what string, all []duration) {
	if len(all) == 0 {
		return
	}
	slices.SortStableFunc(all, func(a, b duration) int { return cmp.Compare(b.seconds, a.seconds) })
	fmt.Fprintf(out, "\nslowest %s:\n", what)
	for _, d := range all[:min(len(all), slowestCount)] {
		fmt.Fprintf(out, "%7.1f s  %s\n", d.seconds, d.name)
	}
}
