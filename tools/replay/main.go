// Command replay runs a plan of the whole-system test so that each run has the same trace. It
// builds test/sim/system with an overlay of Go's standard library, in which one number, the
// schedule, decides the order of goroutines and all random numbers. Run it in the module's root:
//
//	go run ./tools/replay -seed 7                 the trace of a seed
//	go run ./tools/replay -plan FILE -schedule 2  that of a script, in another order of goroutines
//	go run ./tools/replay -seed 7 -- -tiered      the test's flags for drawing plans follow --
//	go run ./tools/replay -check 50               compares five runs of each of 50 seeds
//
// The overlay is for tests only: it makes crypto/rand predictable.
package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"time"
)

var (
	seedFlag     = flag.Uint64("seed", 1, "the seed that draws the plan; with -check, the first one")
	planFlag     = flag.String("plan", "", "run the script in this `file` instead of a seed")
	scheduleFlag = flag.Uint64("schedule", 1, "the `number` that decides the order of goroutines")
	checkFlag    = flag.Uint64("check", 0, "compare five runs of each of `n` seeds, or of the script")
)

const (
	testDir = "./test/sim/system"
	// binary is in testDir. Git ignores it. It is kept so that the next run need not link it.
	binary = "./replay.test"
	// runLimit is the real time after which a run counts as hung. Without time slices, the test's
	// own timeout could not interrupt a goroutine that spins.
	runLimit = 3 * time.Minute
)

func main() {
	log.SetFlags(0)
	log.SetPrefix("replay: ")
	flag.Parse()
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	plans, err := prepare()
	if err != nil {
		return err
	}
	if *checkFlag > 0 {
		return check(os.Stdout, plans, execute)
	}
	trace, err := execute(plans[0])
	fmt.Print(trace)
	return err
}

// prepare builds the test, and returns the plans to run.
func prepare() (plans []plan, err error) {
	scratch, err := os.MkdirTemp("", "ottla-replay-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(scratch)) }()
	if err := build(scratch); err != nil {
		return nil, err
	}
	return loadPlans(scratch)
}

// build compiles the test with the overlay.
func build(scratch string) error {
	goroot, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		return fmt.Errorf("go env GOROOT: %w", err)
	}
	module, err := os.Getwd()
	if err != nil {
		return err
	}
	o, err := newOverlay(strings.TrimSpace(string(goroot)), module)
	if err != nil {
		return err
	}
	file, err := o.write(scratch)
	if err != nil {
		return err
	}
	cmd := exec.Command("go", "test", "-c", "-tags=slow", "-overlay", file, "-trimpath", "-vet=off",
		"-gcflags=all=-dwarf=false", "-ldflags=-w", "-o", filepath.Join(testDir, binary), testDir)
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build %s: %w\n%s", testDir, err, out)
	}
	return nil
}

// A plan is a script of the whole-system test.
type plan struct {
	name   string
	script []byte
}

// loadPlans returns the plans that the flags select, at least one.
func loadPlans(scratch string) ([]plan, error) {
	if *planFlag != "" {
		script, err := os.ReadFile(*planFlag)
		return []plan{{*planFlag, script}}, err
	}
	var plans []plan
	for i := range max(*checkFlag, 1) {
		seed := fmt.Sprint(*seedFlag + i)
		file := filepath.Join(scratch, seed+".txt")
		args := append([]string{"-test.run=^TestSavePlan$", "-seed", seed, "-save", file}, flag.Args()...)
		if out, err := testCommand(context.Background(), args...).CombinedOutput(); err != nil {
			return nil, fmt.Errorf("draw seed %s: %w\n%s", seed, err, out)
		}
		script, err := os.ReadFile(file)
		if err != nil {
			return nil, err
		}
		plans = append(plans, plan{"seed " + seed, script})
	}
	return plans, nil
}

// realTime matches the duration that package testing appends to its verdict.
var realTime = regexp.MustCompile(`(?m)^(--- \w+: TestSystem) \([\d.]+s\)$`)

// execute runs a plan once, and returns all output but the real duration, even if the test fails.
func execute(p plan) (trace string, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), runLimit)
	defer cancel()
	cmd := testCommand(ctx, "-test.run=^TestSystem$", "-test.v", "-log", "-plan=-")
	cmd.Stdin = bytes.NewReader(p.script)
	// An inherited stdout may be non-blocking. A goroutine would then yield to a slow reader.
	out, err := cmd.CombinedOutput()
	if err != nil {
		err = fmt.Errorf("run %s: %w", p.name, errors.Join(err, ctx.Err()))
	}
	return realTime.ReplaceAllString(string(out), "$1"), err
}

// testCommand returns a process of the test. It prints its goroutines and exits if ctx ends.
func testCommand(ctx context.Context, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, binary, args...)
	cmd.Dir = testDir
	// The garbage collector would preempt goroutines, and empty each sync.Pool, by real time.
	cmd.Env = []string{"GOMAXPROCS=1", "GOGC=off", "TZ=UTC", fmt.Sprint("SCHEDULE=", *scheduleFlag)}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGQUIT) }
	cmd.WaitDelay = 10 * time.Second
	return cmd
}
