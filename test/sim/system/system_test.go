//go:build slow

// Package system tests the whole system with one random workload. It is made of tests only.
//
// A seed draws a plan: a cluster, topics, and overlapping steps of clients, administrators and
// faults. A run executes the plan on real nodes in a testing/synctest bubble, and records in a
// history what everybody was told. The audit then reads each replica as the leader, and the oracle
// judges the history. Health is judged throughout. A plan that fails is shrunk, and printed as a
// script.
//
//	go test -tags slow ./test/sim/system -for 10m          new seeds, until one fails
//	go test -tags slow ./test/sim/system -seed 7 -seeds 1  one seed
//	go test -tags slow ./test/sim/system -plan FILE -v     one script, with its trace
//
// A plan fixes the steps, but not which goroutine runs first, so a failure may need -count 20.
//
// Read plan_test.go, menu_test.go, run_test.go and oracle_test.go, in this order. README.md
// says which check holds which invariant.
package system

import (
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/test/testenv"
	"ottla/test/verdict/tally"
)

var (
	seedFlag     = flag.Uint64("seed", 0, "the first seed; 0 is 1, or with -for one taken from the clock")
	seedsFlag    = flag.Uint64("seeds", 12, "how many seeds to run; with -short, a third of that")
	forFlag      = flag.Duration("for", 0, "run seeds for this long, instead of -seeds")
	shrinkFlag   = flag.Duration("shrink", time.Minute, "how long a failing plan may be shrunk")
	allFlag      = flag.Bool("all", false, "go on after a seed has failed")
	tieredFlag   = flag.Bool("tiered", false, "draw only clusters with tiered storage; a seed then has another plan")
	registryFlag = flag.Bool("registry", false, "draw only clusters with a schema registry; a seed then has another plan")
	mirrorFlag   = flag.Bool("mirror", false, "give each drawn plan a mirror; a seed then has another plan")
	tablesFlag   = flag.Bool("tables", false, "give tables to each drawn plan that can have them; a seed then has another plan")
	coldFlag     = flag.Bool("cold", false, "give little memory and a cold page cache to each drawn plan that can have them; a seed then has another plan")
	disksFlag    = flag.Bool("disks", false, "draw only short plans in which file operations fail; a seed then has another plan")
	stallsFlag   = flag.Bool("stalls", false, "draw only plans with one long fault, which health has to name; a seed then has another plan")
	withFlag     = flag.String("with", "", "skip the seeds whose plan has none of these `operations`, separated by commas")
	planFlag     = flag.String("plan", "", "run the script in this `file` instead of seeds; - is stdin")
	tallyFlag    = flag.String("tally", "", "append the result of each seed to this `file`, for make verdict")
	logFlag      = flag.Bool("log", false, "with -plan, trace all that the nodes log, and not only warnings")
)

const (
	violationPrefix = "VIOLATION "
	gaveUpSuffix    = ", so the run ends here" // in the trace of a run that has no audit
)

// runLimit is the real time after which a run counts as hung. A bubble's clock stands still
// while a goroutine spins or waits for a mutex.
var runLimit = 3 * time.Minute

// TestSystem runs the plans of some seeds, or one script.
func TestSystem(t *testing.T) {
	if *planFlag != "" {
		p := readPlan(t, *planFlag)
		if p.hasAny("measure") {
			runtime.MemProfileRate = heapSampleBytes
		}
		synctest.Test(t, func(t *testing.T) { execute(t, p) })
		return
	}
	if *tallyFlag != "" { // beside the real processes of make verdict, a run may get a tenth of a core
		runLimit *= 10
	}
	first, began := max(*seedFlag, 1), time.Now()
	if *seedFlag == 0 && *forFlag > 0 {
		first = uint64(began.UnixMilli())
	}
	seeds := max(*seedsFlag/uint64(testenv.Stride(3)), 1)
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var started, finished atomic.Uint64
	var workers sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			for ctx.Err() == nil {
				n := started.Add(1) - 1
				if *forFlag == 0 && n >= seeds || *forFlag > 0 && time.Since(began) > *forFlag {
					return
				}
				p := drawPlan(first + n)
				if *withFlag != "" && !p.hasAny(strings.Split(*withFlag, ",")...) {
					continue
				}
				f, trace := traceApart(ctx, p)
				if ctx.Err() == nil {
					if err := tally.Append(*tallyFlag, tallyOf(first+n, p, f, trace)); err != nil {
						t.Error(err)
					}
				}
				if finished.Add(1); f != nil && !*allFlag {
					cancel()
				}
				if f != nil {
					report(t, first+n, f)
				}
			}
		})
	}
	workers.Wait()
	t.Logf("%d seeds from %d on in %v", finished.Load(), first, time.Since(began).Round(time.Second))
}

// tallyOf returns the result of a seed whose plan has run. f is nil if it has not failed.
func tallyOf(seed uint64, p plan, f *failure, trace string) tally.Tally {
	if f == nil && strings.Contains(trace, gaveUpSuffix) {
		return tally.Tally{Counts: map[string]int64{tally.Abandoned: 1}}
	}
	result := tally.Tally{Counts: map[string]int64{tally.Seeds: 1}}
	for kind, holds := range map[string]bool{
		tally.Usual:   hasUsualLayout(p),
		tally.Tiered:  slices.ContainsFunc(p.topics, func(topic args) bool { return topic.bool("remote.storage.enable") }),
		tally.Mirrors: p.hasAny("mirror"),
		tally.Tables:  p.hasAny("table"),
	} {
		if holds {
			result.Counts[kind] = 1
		}
	}
	if f != nil {
		result.Violations = []string{fmt.Sprintf("seed %d%s: %s: %.300s", seed, when(*mirrorFlag, " -mirror")+when(*tieredFlag, " -tiered"), f.kind, f.detail)}
		result.SinceViolation = map[string]int64{}
		for kind := range result.Counts {
			result.SinceViolation[kind] = 0
		}
	}
	return result
}

// hasUsualLayout reports whether a plan starts with the layout that [usualChance] describes.
func hasUsualLayout(p plan) bool {
	c := p.cluster
	return c.int("brokers") == 3 && c.int("controllers") == 3 && c.bool("combined") && c.int("min.insync.replicas") == 2 && c.bool("defaults") &&
		!slices.ContainsFunc(p.topics, func(topic args) bool { return len(topic.ids("replicas")) != 3 })
}

// TestScripts runs the plans in testdata, each of which has shown a fault. With -short it runs
// every third.
func TestScripts(t *testing.T) {
	files, err := filepath.Glob("testdata/*.txt")
	if err != nil || len(files) == 0 {
		t.Fatalf("no scripts: %v", err)
	}
	for i := 0; i < len(files); i += testenv.Stride(3) {
		file := files[i]
		t.Run(filepath.Base(file), func(t *testing.T) {
			t.Parallel()
			f, trace := traceApart(t.Context(), readPlan(t, file))
			if f != nil {
				t.Errorf("%s: %s\n%s", f.kind, f.detail, f.trace)
			} else if line, ok := scriptLines[filepath.Base(file)]; ok && !regexp.MustCompile(line).MatchString(trace) {
				t.Errorf("no node has logged %s\n%s", line, trace)
			}
		})
	}
}

// scriptLines has the pattern of a line that a node must log, by script. These refusals need a
// cluster with a fault.
var scriptLines = map[string]string{
	"offsets-at-deposed-coordinator.txt": `unconfirmed coordinator.* clientId=system-.* remedy="bring back`,
	"resume-at-former-leader.txt":        `unconfirmed leader.* clientId=system-.* remedy="bring back`,
	"sick-broker.txt":                    `clientId=\w.* reason=close_answer .*ottla cluster health names the disk`,
}

func readPlan(t *testing.T, file string) plan {
	script, err := os.ReadFile(file)
	if file == "-" {
		script, err = io.ReadAll(os.Stdin)
	}
	if err != nil {
		t.Fatal(err)
	}
	p, err := parsePlan(string(script))
	if err != nil {
		t.Fatalf("%s: %v", file, err)
	}
	return p
}

// A failure is how a run failed.
type failure struct {
	violation
	trace string
}

var (
	violationLine = regexp.MustCompile(violationPrefix + `([\w-]+): (.*)`)
	invariantLine = regexp.MustCompile(`(?m)^panic: invariant violated: (.*?)(?: \[recovered.*)?$`)
	crashLine     = regexp.MustCompile(`(?m)^(panic: .*|fatal error: .*|WARNING: DATA RACE)`)
)

// runApart runs a plan in a process of its own, so that a panic or a hang is a failure like any
// other, and can be shrunk. It returns nil if the run passed or ctx has ended.
func runApart(ctx context.Context, p plan) *failure {
	f, _ := traceApart(ctx, p)
	return f
}

// traceApart is runApart, and also returns the trace.
func traceApart(ctx context.Context, p plan) (*failure, string) {
	out, err := planCommand(ctx, p, runLimit).CombinedOutput()
	if err == nil || ctx.Err() != nil {
		return nil, string(out)
	}
	return failureOf(err, string(out)), string(out)
}

// planCommand returns a process that runs a plan for at most limit, and prints its trace.
func planCommand(ctx context.Context, p plan, limit time.Duration) *exec.Cmd {
	// A bubble has little to do in parallel, and one thread needs half the CPU of two.
	cmd := exec.CommandContext(ctx, os.Args[0], "-test.run=^TestSystem$", "-test.v", "-test.timeout="+limit.String(), "-plan=-")
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1", "GOGC=400")
	cmd.Stdin = strings.NewReader(p.String())
	return cmd
}

// failureOf finds out why the process of a plan has ended with err.
func failureOf(err error, trace string) *failure {
	f := &failure{violation{"crash", err.Error()}, trace}
	if m := violationLine.FindStringSubmatch(f.trace); m != nil {
		f.kind, f.detail = m[1], m[2]
	} else if m := invariantLine.FindStringSubmatch(f.trace); m != nil {
		f.kind, f.detail = "invariant", m[1]
	} else if line := crashLine.FindString(f.trace); line != "" {
		f.detail = line
	}
	return f
}

// report shrinks the plan of a seed that failed, and fails t with the script and its trace.
func report(t *testing.T, seed uint64, f *failure) {
	if *tallyFlag != "" { // make verdict may end this process at any time, and a failure may not recur
		t.Logf("seed %d before it is shrunk:\n%v\nIts trace:\n%s", seed, drawPlan(seed), f.trace)
	}
	small := shrink(drawPlan(seed), time.Now().Add(*shrinkFlag), func(p plan) bool {
		again := runApart(t.Context(), p)
		if again == nil || again.kind != f.kind {
			return false
		}
		f = again
		return true
	})
	script := fmt.Sprintf("# seed %d: %s: %s\n%v", seed, f.kind, f.detail, small)
	t.Errorf("save this script, and run it with -plan FILE:\n%s\nIts trace:\n%s", script, f.trace)
}
