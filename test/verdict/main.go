//go:build linux

// Verdict is a finite test of the fault model's promises. `make verdict` runs it, as root and from
// the root of the repository. README.md describes its use.
//
// The verdict has parts (parts.go), each with goals. A part runs in units of some minutes
// (run.go) until it meets them. Each unit's result is saved (results.go), so the next run resumes.
//
// The exit status is 0 if the selected parts have passed, 1 after a violation, 2 if they could not
// run, and 3 if work remains.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"syscall"
	"time"
)

const (
	maxTime          = 45 * time.Minute
	committedResults = "test/verdict/results.json"
)

var (
	forFlag     = flag.Duration("for", maxTime, "the time limit; 0 only prints the table")
	partsFlag   = flag.String("parts", "", "the `names` of the parts to run, separated by spaces; all by default")
	repeatFlag  = flag.String("repeat", "", "the `names` of the parts that begin a new round")
	seedsFlag   = flag.Int64("seeds", 0, "begin a new round of this many seeds")
	drawFlag    = flag.String("draw", "", "`flags` of the whole-system test for all seeds: -tiered, -mirror or both")
	batchFlag   = flag.Int64("batch", 13, "the most power failures in a batch, and the most other faults")
	resultsFlag = flag.String("results", committedResults, "the `file` of the results")
)

func main() {
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM, syscall.SIGHUP)
	outcome, err := run(ctx)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "verdict:", err)
		os.Exit(2)
	}
	os.Exit(map[state]int{passed: 0, failed: 1, incomplete: 3}[outcome])
}

func run(ctx context.Context) (state, error) {
	if *forFlag < 0 || *forFlag > maxTime || *seedsFlag < 0 || *batchFlag < 1 || flag.NArg() > 0 {
		return 0, fmt.Errorf("want -for between 0 and %v, positive numbers for -seeds and -batch, and no arguments", maxTime)
	}
	selected, selectErr := partsNamed(*partsFlag)
	repeated, repeatErr := partsNamed(*repeatFlag)
	all, loadErr := load(*resultsFlag)
	if err := errors.Join(selectErr, repeatErr, loadErr); err != nil {
		return 0, err
	}
	if len(selected) == 0 {
		selected = parts
	}
	for _, p := range repeated {
		all.repeat(p, p.repeatSeeds)
	}
	if *seedsFlag > 0 {
		all.repeat(seedsPart, *seedsFlag)
	}
	var err error
	if *forFlag > 0 {
		ctx, cancel := context.WithTimeout(ctx, *forFlag)
		defer cancel()
		err = runParts(ctx, all, selected)
	}
	return all.state(selected...), errors.Join(err, all.print(os.Stdout))
}
