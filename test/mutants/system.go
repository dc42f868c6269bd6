package main

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"time"
)

// systemTest is the package of the whole-system test.
const systemTest = "./test/sim/system"

var failedSeed = regexp.MustCompile(`# seed (\d+): (.*)`)

// hunt runs the whole-system test with the fault switched on, on seeds taken from the clock, until
// one fails or the time is over. A seed counts only if it passes without the fault.
func (r *runner) hunt(ctx context.Context, t *trial, cores int) (found bool, outcome string, err error) {
	b, err := r.builder.binary(ctx, systemTest)
	if err != nil {
		return false, "", err
	}
	// firstFailure returns the first seed that fails with its violation, which is "" if all pass.
	firstFailure := func(id string, args ...string) (seed uint64, violation string, err error) {
		cmd := b.command(ctx, id, slices.Concat([]string{"-test.run", "^TestSystem$", "-shrink", "0"}, r.drawFlags, args)...)
		cmd.Env = append(cmd.Env, fmt.Sprint("GOMAXPROCS=", cores)) // the number of seeds at a time
		out, err := cmd.CombinedOutput()
		if err == nil {
			return 0, "", nil
		}
		m := failedSeed.FindSubmatch(out)
		if m == nil {
			return 0, "", fmt.Errorf("%w\n%s", err, out)
		}
		seed, err = strconv.ParseUint(string(m[1]), 10, 64)
		return seed, string(m[2]), err
	}
	began := time.Now()
	first := uint64(began.UnixMilli())
	var others string // the seeds that fail for another reason
	for next := first; ; {
		left := r.huntFor - time.Since(began)
		if left <= 0 {
			break
		}
		seed, violation, err := firstFailure(t.id, "-seed", fmt.Sprint(next), "-for", left.String())
		if err != nil {
			return false, "", err
		}
		if violation == "" {
			break
		}
		took := time.Since(began).Round(time.Second)
		_, without, err := firstFailure(noFault, "-seed", fmt.Sprint(seed), "-seeds", "1", "-test.count", "5")
		if err != nil {
			return false, "", err
		}
		if without == "" {
			return true, fmt.Sprintf("found in %s and %d seeds, by seed %d: %s%s", took, seed-first+1, seed, violation, others), nil
		}
		others += fmt.Sprintf("\n  seed %d also fails without the fault: %s", seed, without)
		next = seed + 1
	}
	return false, fmt.Sprintf("not found in %s%s", r.huntFor, others), nil
}
