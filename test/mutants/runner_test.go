package main

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"ottla/test/testenv"
)

// sample is a module with the packages that the suites name. Its functions have each kind of
// parameter that a switch must pass on.
var sample = fstest.MapFS{
	"go.mod": {Data: []byte("module sample\n\ngo 1.27\n")},
	"calc/calc.go": {Data: []byte(`package calc

const Limit = 3

type Box[T any] struct{ Value T }

func (*Box[T]) Sum(_ string, terms ...int) (sum int) {
	for _, term := range terms {
		sum += term
	}
	return
}

func Zero[T any](int, bool) T { return *new(T) }

func Check(n int) {
	if n > Limit {
		panic("invariant violated: too large")
	}
}
`)},
	"calc/other.go": {Data: []byte("package calc\n\nfunc One() int { return 1 }\n\nfunc Unused() int { return 7 }\n")},
	"calc/calc_test.go": {Data: []byte(`package calc

import "testing"

func TestSum(t *testing.T) {
	if got := new(Box[int]).Sum("", 1, 2); got != 3 {
		t.Errorf("sum %d", got)
	}
}

func TestCheck(t *testing.T) { Check(Zero[int](0, false) + One()) }
`)},
	"broken/broken_test.go":             {Data: []byte("package broken\nimport \"testing\"\nfunc TestBroken(t *testing.T) { t.Error(\"always\") }\n")},
	"internal/controller/model_test.go": {Data: []byte("package controller\n")},
	"test/sim/sim_test.go":              {Data: []byte("package sim\n")},
	"test/sim/system/system_test.go": {Data: []byte(`package system

import (
	"flag"
	"testing"

	"sample/calc"
)

var (
	seed, seeds = flag.Uint64("seed", 0, ""), flag.Int("seeds", 12, "")
	_, _        = flag.Duration("for", 0, ""), flag.Duration("shrink", 0, "")
)

// The third seed finds a fault.
func TestSystem(t *testing.T) {
	if calc.One() != 1 {
		t.Errorf("# seed %d: lost: a record", *seed+2)
	}
}

func TestScripts(t *testing.T) {
	t.Run("one.txt", func(t *testing.T) {
		if calc.One() != 1 {
			t.Error("altered: a record\n--- FAIL: TestSystem (0.1s)")
		}
	})
}
`)},
}

func TestRunner(t *testing.T) {
	testenv.Long(t)
	t.Chdir(t.TempDir())
	if err := os.CopyFS(".", sample); err != nil {
		t.Fatal(err)
	}
	const calc, other = "calc/calc.go", "calc/other.go"
	cases := []struct {
		mutant
		want string // the line after its name
	}{
		{mutant{name: "subtracts", file: calc, old: "+=", new: "-="}, `go test ./calc +found in \S+ by TestSum: calc_test.go:7: sum -3`},
		{mutant{name: "doubles", file: calc, old: "+= term", new: "+= 2 * term"}, `.* by TestSum: calc_test.go:7: sum 6`},
		{mutant{name: "generic", file: calc, old: "return *new(T)", new: `panic("boom")`}, `.* by TestCheck: panic: boom`},
		{
			mutant{name: "two edits", file: calc, old: "n > Limit", new: "n > 1", also: &mutant{file: other, old: "return 1", new: "return 2"}},
			`.* by TestCheck: invariant violated: too large`,
		},
		{mutant{name: "scripted", file: other, old: "return 1", new: "return 2", script: "one.txt"}, `one.txt +found .* by TestScripts/one.txt: .* altered: a record`},
		{mutant{name: "survives", file: other, old: "7", new: "8"}, `simulation +not found in`},
		{mutant{name: "misspelled", file: calc, old: "+= term", new: "+= turn + term"}, `does not compile: .*:9: undefined: turn`},
		{mutant{name: "outdated", file: calc, old: "-=", new: "+="}, `calc/calc.go has this text 0 times`},
		{mutant{name: "constant", file: calc, old: "= 3", new: "= 0"}, `.*only the body of a function`},
		{mutant{name: "misjudged", file: other, old: "7", new: "8", tests: "broken"}, `.* TestBroken also fails without the fault: .*always`},
		{mutant{name: "drawn", file: other, old: "return 1", new: "return 0"}, `whole system +found in \S+ and 3 seeds, by seed \d+: lost: a record`},
	}
	var all []mutant
	for _, c := range cases {
		all = append(all, c.mutant)
	}
	run := func(files string) (string, error) {
		var out strings.Builder
		r := &runner{out: &out, cores: 2, huntFor: time.Minute, timeout: time.Minute}
		err := r.run(t.Context(), newTrials(all[:len(all)-1], all[len(all)-1:]), func(t *trial) bool { return t.edits(regexp.MustCompile(files)) })
		return out.String(), err
	}

	out, err := run("^calc/")
	for _, c := range cases {
		if !regexp.MustCompile(`(?m)^` + c.name + `\n  ` + c.want).MatchString(out) {
			t.Errorf("%s: no line matches %s", c.name, c.want)
		}
	}
	const want = "no suite finds: survives\ncannot be tested: misspelled; outdated; constant; misjudged"
	if err == nil || err.Error() != want || !strings.HasSuffix(out, "6 of 11 faults found\n") {
		t.Errorf("got error %v, want %s", err, want)
	}
	if t.Failed() {
		t.Log(out)
	}
	if _, err := run("^absent/"); err == nil {
		t.Error("a selection without faults has passed")
	}
}
