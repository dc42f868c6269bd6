// Command mutants plants known faults in ottla, and shows which test finds each, how fast and why.
// A fault that no suite finds is a hole in the tests.
//
//	go run ./test/mutants [-run REGEXP] [-files REGEXP] [-system] [-for DURATION] [-- FLAGS]
//
// Run it in the module's root. FLAGS, such as -tiered, tell the whole-system test how to draw its
// plans. No file is changed: one overlay has all faults, each behind a switch, so a test binary is
// built once. README.md has the details.
package main

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"regexp"
	"runtime"
	"slices"
	"syscall"
	"time"
)

var (
	runFlag     = flag.String("run", "", "try only the faults whose names match this `regexp`")
	filesFlag   = flag.String("files", "", "try only the faults in files whose paths match this `regexp`")
	systemFlag  = flag.Bool("system", false, "try only the faults that the whole-system test has to find")
	forFlag     = flag.Duration("for", 10*time.Minute, "how long drawn plans may look for a fault")
	timeoutFlag = flag.Duration("timeout", 10*time.Minute, "how long any other suite may look for a fault")
	totalFlag   = flag.Duration("total", 0, "stop after this time, and list the faults that are left; 0 is no limit")
)

func main() {
	flag.Parse()
	if err := run(); err != nil {
		fmt.Fprintln(os.Stderr, "mutants:", err)
		os.Exit(1)
	}
}

func run() error {
	names, err := regexp.Compile(*runFlag)
	if err != nil {
		return err
	}
	files, err := regexp.Compile(*filesFlag)
	if err != nil {
		return err
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if *totalFlag > 0 {
		ctx, stop = context.WithTimeout(ctx, *totalFlag)
		defer stop()
	}
	r := &runner{out: os.Stdout, cores: runtime.GOMAXPROCS(0), huntFor: *forFlag, timeout: *timeoutFlag, drawFlags: flag.Args()}
	return r.run(ctx, allTrials(), func(t *trial) bool {
		return names.MatchString(t.name) && t.edits(files) && (!*systemFlag || t.drawn || t.script != "")
	})
}

// allTrials returns a trial for each known fault.
func allTrials() []*trial {
	return newTrials(slices.Concat(mutants, scriptMutants, integrityMutants, retentionMutants, mirrorMutants, schemaMutants, healthMutants, networkMutants, steadyMutants, clientMutants), systemMutants)
}
