//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"ottla/test/verdict/tally"
)

// runParts runs units until the parts need no more or ctx ends, and saves each result. A batch of
// faults leaves about one core idle, so the seeds run beside the batches. The models run first and
// alone: they would starve a seed, which then counts as hung.
func runParts(ctx context.Context, all results, selected []*part) error {
	if err := all.save(*resultsFlag); err != nil { // it may have new rounds
		return err
	}
	r := &runner{all: all}
	var models, batches, seeds []*part
	for _, p := range selected {
		switch p {
		case specPart:
			models = append(models, p)
		case seedsPart:
			seeds = append(seeds, p)
		default:
			batches = append(batches, p)
		}
	}
	if err := r.runInTurn(ctx, models); err != nil {
		return err
	}
	both, ctx := errgroup.WithContext(ctx)
	both.Go(func() error { return r.runInTurn(ctx, batches) })
	both.Go(func() error { return r.runInTurn(ctx, seeds) })
	return both.Wait()
}

// A runner lets parts that run side by side share the results.
type runner struct {
	mu  sync.Mutex
	all results
}

// next returns the flags of a part's next unit, and false if it needs none.
func (r *runner) next(p *part) (args string, due bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return p.args(r.all.missing(p)), r.all.due(p)
}

func (r *runner) record(p *part, u unit) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.all.add(p, u)
	return r.all.save(*resultsFlag)
}

func (r *runner) runInTurn(ctx context.Context, parts []*part) error {
	for _, p := range parts {
		if _, due := r.next(p); !due {
			continue
		}
		if !hasTime(ctx, p) {
			fmt.Printf("%s: not started, as a unit needs %v\n", p.name, p.needs)
			continue
		}
		if err := r.runPart(ctx, p); err != nil {
			return fmt.Errorf("%s: %w", p.name, err)
		}
	}
	return nil
}

func hasTime(ctx context.Context, p *part) bool {
	deadline, _ := ctx.Deadline()
	return ctx.Err() == nil && time.Until(deadline) >= p.needs
}

// runPart builds the part's test once, so that later edits do not change what its units run.
func (r *runner) runPart(ctx context.Context, p *part) error {
	commit, err := checkedOut()
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "ottla-verdict-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }() // a leftover harms no result
	binary := filepath.Join(dir, p.name+".test")
	if out, err := command(ctx, "go", "test", "-c", "-o", binary, "-tags=slow,"+p.tags, "./"+p.pkg).CombinedOutput(); err != nil && ctx.Err() == nil {
		return fmt.Errorf("build the test: %w\n%s", err, out)
	}
	for args, due := r.next(p); due && hasTime(ctx, p); args, due = r.next(p) {
		u := unit{Commit: commit, Args: args}
		if err := u.run(ctx, p, binary); err != nil {
			return err
		}
		if len(u.Counts)+len(u.Violations) == 0 {
			fmt.Printf("%s: interrupted without a result\n", p.name)
			return nil
		}
		fmt.Printf("%s: %d violations in %d s\n", p.name, len(u.Violations), u.Seconds)
		if err := r.record(p, u); err != nil {
			return err
		}
	}
	return nil
}

// run runs the test and sets the result. It returns an error if the test could not begin. The logs
// stay after that, after a violation, and for a control.
func (u *unit) run(ctx context.Context, p *part, binary string) error {
	dir, err := os.MkdirTemp("", "ottla-verdict-"+p.name+"-")
	if err != nil {
		return err
	}
	log, err := os.Create(filepath.Join(dir, "test.log"))
	if err != nil {
		return err
	}
	defer log.Close()
	began, tallyPath := time.Now(), filepath.Join(dir, "tally")
	cmd := command(ctx, "nice", "-n", strconv.Itoa(p.nice), binary, "-test.v")
	if p.tallies {
		// A seed takes more than a millisecond, so no two units share one.
		u.Args += fmt.Sprint(" -seed=", began.UnixMilli())
		cmd.Args = append(cmd.Args, "-tally="+tallyPath)
	}
	cmd.Args = append(cmd.Args, strings.Fields(u.Args)...)
	cmd.Dir, cmd.Env, cmd.Stdout, cmd.Stderr = p.pkg, append(os.Environ(), "TMPDIR="+dir), log, log
	fmt.Printf("%s: %s > %s\n", p.name, u.Args, log.Name())
	exit := cmd.Run()
	interrupted := ctx.Err() != nil
	reported, err := tally.Read(tallyPath)
	switch missing := errors.Is(err, os.ErrNotExist); {
	case missing && p.tallies && !interrupted:
		return fmt.Errorf("the test could not begin; see %s", log.Name())
	case err != nil && !missing:
		return err
	}
	u.Tally, u.Seconds = p.judge(reported, exit, interrupted), int(time.Since(began).Seconds())
	if len(u.Violations) == 0 && !p.control {
		_ = os.RemoveAll(dir) // a leftover harms no result
	}
	return nil
}

// command returns a command with its own process group, all of which is killed when ctx ends. So a
// test never sees only its children die, which it would report as a crash.
func command(ctx context.Context, name string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, name, args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	return cmd
}

// checkedOut names the commit of the source. The committed results take only committed source.
func checkedOut() (string, error) {
	name, nameErr := exec.Command("git", "rev-parse", "--short=10", "HEAD").Output()
	changes, changesErr := exec.Command("git", "status", "--porcelain", "--", ":!*.md", ":!"+committedResults+"*").Output()
	if err := errors.Join(nameErr, changesErr); err != nil {
		return "", fmt.Errorf("ask git for the commit: %w", err)
	}
	commit := strings.TrimSpace(string(name))
	switch {
	case len(changes) == 0:
		return commit, nil
	case *resultsFlag == committedResults:
		return "", fmt.Errorf("commit these changes, or set RESULTS to a file for trials:\n%s", changes)
	}
	return commit + "-dirty", nil
}
