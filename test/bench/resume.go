//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strings"

	"ottla/test/bench/report"
)

// resume returns the id of the run in filed, and those of the chosen workloads that it lacks. now
// describes the present call. It is an error if the two differ in commit, machine or parameters, as
// their figures would be published as those of one run.
func resume(filed report.Results, now report.Line, chosen []workload) (id string, rest []workload, err error) {
	if len(filed) == 0 || !filed[0].About {
		return "", nil, errors.New("the results file has no run to resume; start one without -resume")
	}
	run := filed[0]
	if c := now.Text["commit"]; !isClean(c) {
		return "", nil, fmt.Errorf("the commit is %s, so the source may have changed; check out %s, or start over without -resume", c, run.Text["commit"])
	}
	for _, key := range slices.Sorted(maps.Keys(now.Text)) {
		if was, is := run.Text[key], now.Text[key]; key != "run" && was != is {
			return "", nil, fmt.Errorf("the run of %s had %s %q, and this one has %q; restore that, or start over without -resume", run.Run, key, was, is)
		}
	}
	return run.Run, slices.DeleteFunc(slices.Clone(chosen), func(w workload) bool {
		return slices.ContainsFunc(filed, func(l report.Line) bool { return l.Of == w.name })
	}), nil
}

const (
	unknown = "unknown" // in place of a fact about a run that could not be read
	dirty   = "-dirty"  // ends the name of a commit whose source has changes
)

// isClean reports whether the name of a commit identifies the source.
func isClean(commit string) bool { return commit != unknown && !strings.HasSuffix(commit, dirty) }

// commit names the commit that is checked out in dir. Changes to the files that a run writes do not
// make it dirty.
func commit(ctx context.Context, dir string) string {
	name, nameErr := exec.CommandContext(ctx, "git", "-C", dir, "describe", "--always", "--abbrev=10").Output()
	changes, changesErr := exec.CommandContext(ctx, "git", "-C", dir, "status", "--porcelain", "--untracked-files=no",
		"--", ":!README.md", ":!"+published+"/performance*").Output()
	switch {
	case nameErr != nil || changesErr != nil:
		return unknown
	case len(changes) > 0:
		return strings.TrimSpace(string(name)) + dirty
	}
	return strings.TrimSpace(string(name))
}
