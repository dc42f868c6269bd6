package main

import (
	"fmt"
	"io"
	"strings"
)

// runCount is how often check runs each plan.
const runCount = 5

// check runs each plan several times, and reports to w whether its traces are identical. It returns
// an error if any differ, or if the test fails: a run that cannot start has identical traces too.
func check(w io.Writer, plans []plan, execute func(plan) (string, error)) error {
	var differing, failing int
	for _, p := range plans {
		first, failure := execute(p)
		verdict := fmt.Sprintf("%d identical traces of %d lines", runCount, strings.Count(first, "\n"))
		for n := 2; n <= runCount; n++ {
			trace, err := execute(p)
			if err != nil {
				failure = err
			}
			if trace != first {
				verdict = fmt.Sprintf("runs 1 and %d differ at %s", n, firstDifference(first, trace))
				differing++
				break
			}
		}
		fmt.Fprintf(w, "%s: %s\n", p.name, verdict)
		if failure != nil {
			fmt.Fprintln(w, failure)
			failing++
		}
	}
	if differing+failing > 0 {
		return fmt.Errorf("of %d plans, %d have differing traces and %d fail the test", len(plans), differing, failing)
	}
	return nil
}

// firstDifference shows the first line in which two unequal traces differ.
func firstDifference(a, b string) string {
	as, bs := strings.SplitAfter(a, "\n"), strings.SplitAfter(b, "\n")
	i := 0
	for as[i] == bs[i] { // only a last element lacks the newline, so i stays within both
		i++
	}
	return fmt.Sprintf("line %d:\n\t%q\n\t%q", i+1, as[i], bs[i])
}
