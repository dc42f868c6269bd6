//go:build linux

package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"ottla/test/verdict/tally"
)

const (
	minRate      = 5 // MB/s; a slower batch of faults does not count
	seedsPerUnit = 250
	allSeeds     = 10_000
	featureSeeds = 3000     // with tiered storage, and with mirrors
	passes       = "passes" // counts the units of a part whose test has no tally
)

// A part is one test of the verdict.
type part struct {
	name  string
	goals []goal

	// control is set if the test must fail. The part fails if a unit loses no acknowledged record.
	control bool
	// repeatSeeds is set for the part whose cases are independent. It continues after a violation,
	// and all its rounds count for its goals. A new round has this many seeds by default.
	repeatSeeds int64

	pkg, tags string        // of the test
	tallies   bool          // the test has the flags -seed and -tally
	needs     time.Duration // no unit starts with less time left
	nice      int           // is added to the niceness of the test's processes
	// args returns the test's flags for a unit. missing is what each goal still lacks.
	args func(missing map[string]int64) string
}

// A goal is the least value of a count.
type goal struct {
	count string
	want  int64
}

var (
	specPart = &part{
		name: "spec", goals: []goal{{passes, 1}},
		pkg: "test/spec", tags: "spec", needs: 5 * time.Minute,
		args: func(map[string]int64) string { return "-test.timeout=15m" },
	}
	seedsPart = &part{
		name: "seeds", repeatSeeds: 2000,
		goals: []goal{{tally.Seeds, allSeeds}, {tally.Usual, 5000}, {tally.Tiered, featureSeeds}, {tally.Mirrors, featureSeeds}, {tally.Tables, 1000}},
		pkg:   "test/sim/system", tallies: true, needs: 10 * time.Second, nice: 10, args: seedsArgs,
	}

	// The controls come first, as the batches prove nothing without them.
	parts = []*part{specPart, controlPart("xfs"), controlPart("ext4"), faultsPart("xfs"), faultsPart("ext4"), seedsPart}
)

// seedsArgs draws only plans with a mirror whenever those are behind their share, as one plan in
// ten has a mirror by itself. The other kinds reach their goals without help.
func seedsArgs(missing map[string]int64) string {
	seeds, draw := missing[tally.Seeds], *drawFlag
	if missing[tally.Mirrors]*allSeeds > seeds*featureSeeds {
		seeds, draw = missing[tally.Mirrors], draw+" -mirror"
	}
	if seeds == 0 { // another kind is still short
		seeds = seedsPerUnit
	}
	return strings.TrimSpace(fmt.Sprintf("-test.run=^TestSystem$ -all -seeds=%d %s", min(seeds, seedsPerUnit), strings.TrimSpace(draw)))
}

const batchArgs = "-test.run=^TestVerdict$ -test.timeout=30m -verdict="

func faultsPart(fileSystem string) *part {
	return &part{
		name: fileSystem, goals: []goal{{tally.PowerFailures, 50}, {tally.OtherFaults, 50}, {tally.Overloads, 30}},
		pkg: "test/chaos", tags: "chaos", tallies: true, needs: 10 * time.Minute,
		args: func(missing map[string]int64) string {
			size := func(count string) int64 { return min(max(missing[count], 1), *batchFlag) }
			return fmt.Sprintf("%s%s -cuts=%d -others=%d", batchArgs, fileSystem, size(tally.PowerFailures), size(tally.OtherFaults))
		},
	}
}

func controlPart(fileSystem string) *part {
	p := faultsPart(fileSystem)
	p.name, p.control, p.goals = "control-"+fileSystem, true, []goal{{tally.Lost, 1}}
	p.needs = 4 * time.Minute
	p.args = func(map[string]int64) string { return batchArgs + fileSystem + " -cuts=3 -others=0 -durable=false" }
	return p
}

// partsNamed returns the parts whose names are in a list, separated by spaces.
func partsNamed(list string) (named []*part, err error) {
	var names []string
	for _, p := range parts {
		names = append(names, p.name)
	}
	for name := range strings.FieldsSeq(list) {
		i := slices.Index(names, name)
		if i < 0 {
			return nil, fmt.Errorf("there is no part %q; the parts are: %s", name, strings.Join(names, " "))
		}
		named = append(named, parts[i])
	}
	return named, nil
}

// judge returns what counts of a unit's tally. exit is the error of its process, and interrupted
// says that the time limit or a signal has ended that.
func (p *part) judge(t tally.Tally, exit error, interrupted bool) tally.Tally {
	switch {
	case p.control && t.Counts[tally.Lost] > 0:
		t.Violations = nil
	case p.control && interrupted:
		return tally.Tally{}
	case p.control:
		t.Violations = []string{"the judges reported no loss without durable acks"}
	case exit != nil && !interrupted && len(t.Violations) == 0:
		t.Violations = []string{"the test failed: " + exit.Error()}
	case exit == nil && !p.tallies:
		t.Counts = map[string]int64{passes: 1}
	case t.Counts[tally.LoadMillis] > 0 && t.Rate() < minRate:
		t.Counts = map[string]int64{tooSlow: 1}
	}
	return t
}

var tooSlow = fmt.Sprintf("batches below %d MB/s, not counted", minRate)
