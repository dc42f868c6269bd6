package main

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"time"
)

// systemTest is the package of the whole-system test.
const systemTest = "./test/sim/system"

var failedSeed = regexp.MustCompile(`# seed (\d+): (.*)`)

// hunt runs the whole-system test with a fault planted, on seeds taken from the clock, until one
// fails or limit has passed. A seed counts only if it passes without the fault. hunt prints the
// outcome, and reports whether the fault was found.
func hunt(overlay string, limit time.Duration) (found bool, err error) {
	sound, faulty := filepath.Join(filepath.Dir(overlay), "sound.test"), filepath.Join(filepath.Dir(overlay), "faulty.test")
	for _, args := range [][]string{{"-o", sound}, {"-o", faulty, "-overlay", overlay}} {
		if out, err := exec.Command("go", append(append([]string{"test", "-c"}, args...), systemTest)...).CombinedOutput(); err != nil {
			return false, fmt.Errorf("%w\n%s", err, out)
		}
	}
	began := time.Now()
	first := uint64(began.UnixMilli())
	for next := first; time.Since(began) < limit; {
		seed, violation, err := firstFailure(faulty, "-seed", fmt.Sprint(next), "-for", (limit - time.Since(began)).String())
		if err != nil {
			return false, err
		}
		if violation == "" {
			break
		}
		took := time.Since(began).Round(time.Second)
		_, without, err := firstFailure(sound, "-seed", fmt.Sprint(seed), "-seeds", "1", "-test.count", "5")
		if err != nil {
			return false, err
		}
		if without == "" {
			fmt.Printf("  %-40s found in %s and %d seeds, by seed %d: %s\n", "whole system", took, seed-first+1, seed, violation)
			return true, nil
		}
		fmt.Printf("  seed %d also fails without the fault: %s\n", seed, without)
		next = seed + 1
	}
	fmt.Printf("  %-40s not found in %s\n", "whole system", limit)
	return false, nil
}

// firstFailure runs a binary of the whole-system test, and returns the first seed that fails with
// its violation. The violation is "" if all seeds pass.
func firstFailure(binary string, args ...string) (seed uint64, violation string, err error) {
	out, err := exec.Command(binary, append([]string{"-test.run", "^TestSystem$", "-shrink", "0"}, args...)...).CombinedOutput()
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
