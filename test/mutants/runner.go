package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// A trial is the search for one fault. It is open until the fault is found or err is set.
type trial struct {
	mutant
	id    string // the value of its switch
	drawn bool   // drawn plans of the whole-system test have to find it

	found bool
	err   error // why the tests cannot decide
}

// newTrials returns the trials of the faults that suites have to find, and of those for drawn
// plans.
func newTrials(bySuites, byDrawnPlans []mutant) (trials []*trial) {
	for i, m := range slices.Concat(bySuites, byDrawnPlans) {
		trials = append(trials, &trial{mutant: m, id: strconv.Itoa(i), drawn: i >= len(bySuites)})
	}
	return trials
}

func (t *trial) isOpen() bool { return !t.found && t.err == nil }

// edits reports whether the fault changes a file whose path matches.
func (m *mutant) edits(files *regexp.Regexp) bool {
	return m != nil && (files.MatchString(m.file) || m.also.edits(files))
}

// A runner runs trials in the module of the working directory.
type runner struct {
	cores     int
	huntFor   time.Duration // for the drawn plans of one trial
	timeout   time.Duration // for one run of another suite
	drawFlags []string      // of the whole-system test

	builder  *builder
	controls sync.Map // results of tests without a fault; see [runner.control]

	outMu sync.Mutex
	out   io.Writer
}

// run runs the selected trials, and returns an error that names the faults that are not found. It
// plants all faults, so that go's build cache serves any other selection.
func (r *runner) run(ctx context.Context, all []*trial, isSelected func(*trial) bool) error {
	selected := slices.DeleteFunc(slices.Clone(all), func(t *trial) bool { return !isSelected(t) })
	if len(selected) == 0 {
		return errors.New("no fault matches")
	}
	scratch, err := os.MkdirTemp("", "ottla-mutants-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(scratch) }() // it is in the temporary directory
	r.builder = &builder{dir: scratch}
	if err := r.builder.compile(ctx, all); err != nil {
		return err
	}
	for _, t := range selected {
		if t.err != nil {
			r.print(t, "  "+t.err.Error()+"\n")
		}
	}
	for round := range rounds {
		r.runRound(ctx, round, selected)
	}
	return r.summarize(selected)
}

// runRound runs the suites of a round for the open trials, one trial on each core.
func (r *runner) runRound(ctx context.Context, round round, trials []*trial) {
	trials = slices.DeleteFunc(slices.Clone(trials), func(t *trial) bool { return !t.isOpen() || len(t.suitesOf(round)) == 0 })
	queue := make(chan *trial, len(trials))
	for _, t := range trials {
		queue <- t
	}
	close(queue)
	workers := min(r.cores, len(trials))
	var running sync.WaitGroup
	for range workers {
		running.Go(func() {
			for t := range queue {
				r.try(ctx, t, t.suitesOf(round), r.cores/workers)
			}
		})
	}
	running.Wait()
}

var errStopped = errors.New("the run was stopped")

// try runs suites until one decides a trial, and prints their outcomes.
func (r *runner) try(ctx context.Context, t *trial, suites []suite, cores int) {
	var lines string
	for _, s := range suites {
		var outcome string
		if s.round == drawnPlans {
			t.found, outcome, t.err = r.hunt(ctx, t, cores)
		} else {
			t.found, outcome, t.err = r.runSuite(ctx, t, s)
		}
		if ctx.Err() != nil { // a killed test proves nothing
			t.found, t.err = false, errStopped
			break
		}
		if t.err != nil {
			outcome = t.err.Error()
		}
		lines += fmt.Sprintf("  %-40s %s\n", s.name, outcome)
		if !t.isOpen() {
			break
		}
	}
	if lines != "" {
		r.print(t, lines)
	}
}

func (r *runner) print(t *trial, lines string) {
	r.outMu.Lock()
	defer r.outMu.Unlock()
	fmt.Fprintf(r.out, "%s\n%s", t.name, lines)
}

// summarize prints how many faults were found, and returns an error that names the others.
func (r *runner) summarize(trials []*trial) error {
	var survivors, undecided, left []string
	for _, t := range trials {
		switch {
		case errors.Is(t.err, errStopped):
			left = append(left, t.name)
		case t.err != nil:
			undecided = append(undecided, t.name)
		case !t.found:
			survivors = append(survivors, t.name)
		}
	}
	fmt.Fprintf(r.out, "%d of %d faults found\n", len(trials)-len(survivors)-len(undecided)-len(left), len(trials))
	list := func(title string, names []string) error {
		if len(names) == 0 {
			return nil
		}
		return fmt.Errorf("%s: %s", title, strings.Join(names, "; "))
	}
	return errors.Join(list("no suite finds", survivors), list("cannot be tested", undecided), list("stopped before", left))
}
