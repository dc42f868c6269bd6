//go:build linux

package main

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ottla/test/verdict/tally"
)

type counts = map[string]int64

func unitOf(c counts, violations ...string) unit {
	return unit{Commit: "abc", Tally: tally.Tally{Counts: c, Violations: violations}}
}

// expect checks what a later run finds in the saved results.
func expect(t *testing.T, r results, p *part, want state, due bool, missing counts) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "results.json")
	if err := r.save(path); err != nil {
		t.Fatal(err)
	}
	r, err := load(path)
	if err != nil {
		t.Fatal(err)
	}
	if r.state(p) != want || r.due(p) != due || !maps.Equal(r.missing(p), missing) {
		t.Errorf("got %v, due %t, missing %v; want %v, %t, %v", r.state(p), r.due(p), r.missing(p), want, due, missing)
	}
}

func TestFaultsStartOverAfterViolation(t *testing.T) {
	r, p := results{}, faultsPart("xfs")
	half := counts{tally.PowerFailures: 25, tally.OtherFaults: 25, tally.Overloads: 15}
	r.add(p, unitOf(half))
	expect(t, r, p, incomplete, true, half)
	r.add(p, unitOf(nil, "a loss"))
	expect(t, r, p, failed, false, half)
	r.repeat(p, 0)
	r.repeat(p, 0)
	r.add(p, unitOf(half))
	expect(t, r, p, incomplete, true, half)
	r.add(p, unitOf(half))
	expect(t, r, p, passed, false, nil)
	expectTable(t, r, "xfs passed 2 0 abc power failures of all nodes 50 50", "xfs, round 1, abc: a loss", "verdict: incomplete")
}

func expectTable(t *testing.T, r results, texts ...string) {
	t.Helper()
	var table strings.Builder
	if err := r.print(&table); err != nil {
		t.Fatal(err)
	}
	for _, want := range texts {
		if !strings.Contains(strings.Join(strings.Fields(table.String()), " "), want) {
			t.Errorf("the table lacks %q:\n%s", want, &table)
		}
	}
}

func TestSeedsContinueAfterViolation(t *testing.T) {
	r, p := results{}, seedsPart
	r.add(p, unitOf(counts{tally.Seeds: 10_000, tally.Usual: 5100, tally.Tiered: 3000, tally.Mirrors: 2990, tally.Tables: 1800}, "seed 7"))
	expect(t, r, p, failed, true, counts{tally.Mirrors: 10})
	r.repeat(p, 2000)
	r.add(p, unitOf(counts{tally.Seeds: 1990, tally.Mirrors: 200}))
	expect(t, r, p, incomplete, true, counts{tally.Seeds: 10})
	if args := p.args(r.missing(p)); !strings.HasSuffix(args, " -seeds=10") {
		t.Errorf("the last unit has the flags %s", args)
	}
	r.add(p, unitOf(counts{tally.Seeds: 10}))
	expect(t, r, p, passed, false, nil)
}

// TestSeedsMeetAllGoals runs the part on a test whose plans have the kinds in their usual shares.
func TestSeedsMeetAllGoals(t *testing.T) {
	r, p := results{}, seedsPart
	for r.due(p) {
		var n int64
		args := p.args(r.missing(p))
		if _, err := fmt.Sscanf(args, "-test.run=^TestSystem$ -all -seeds=%d", &n); err != nil {
			t.Fatal(err)
		}
		c := counts{tally.Seeds: n, tally.Usual: n / 2, tally.Tiered: n * 4 / 10, tally.Mirrors: n / 10, tally.Tables: n / 6}
		if strings.HasSuffix(args, " -mirror") {
			c[tally.Usual], c[tally.Mirrors], c[tally.Tables] = n*6/10, n, 0
		}
		r.add(p, unitOf(c))
	}
	if got := sum(r[p.name]...).Counts; got[tally.Seeds] > allSeeds+seedsPerUnit || got[tally.Mirrors] > featureSeeds+seedsPerUnit {
		t.Errorf("the goals took %v", got)
	}
}

func TestCleanSeedsInARow(t *testing.T) {
	tiered, both := counts{tally.Tiered: 1}, counts{tally.Tiered: 1, tally.Mirrors: 1}
	var first tally.Tally
	for _, seed := range []tally.Tally{{Counts: both}, {Counts: tiered, Violations: []string{"seed 2"}, SinceViolation: counts{tally.Tiered: 0}}, {Counts: both}} {
		first.Add(seed)
	}
	r := results{}
	r.add(seedsPart, unitOf(counts{tally.Tiered: 100, tally.Mirrors: 100}))
	r.add(seedsPart, unit{Tally: first})
	r.repeat(seedsPart, 2000)
	r.add(seedsPart, unitOf(counts{tally.Tiered: 40, tally.Mirrors: 10}))
	expectTable(t, r, "with tiered storage, the latest clean in a row 3000 41 ", "with mirrors, the latest clean in a row 3000 112 ")
}

func TestJudge(t *testing.T) {
	faults, control, exit := faultsPart("xfs"), controlPart("xfs"), errors.New("exit status 1")
	at := func(bytes int64) counts {
		return counts{tally.PowerFailures: 100, tally.OtherFaults: 100, tally.Overloads: 50, tally.LoadBytes: bytes, tally.LoadMillis: 1000}
	}
	for name, test := range map[string]struct {
		part        *part
		reported    unit
		exit        error
		interrupted bool
		want        state
	}{
		"models hold":                  {specPart, unit{}, nil, false, passed},
		"models fail":                  {specPart, unit{}, exit, false, failed},
		"models interrupted":           {specPart, unit{}, exit, true, incomplete},
		"fast enough":                  {faults, unitOf(at(5_000_000)), nil, false, passed},
		"too slow":                     {faults, unitOf(at(4_999_999)), nil, false, incomplete},
		"too slow, with a loss":        {faults, unitOf(at(1), "lost"), exit, false, failed},
		"failure that is not reported": {faults, unitOf(at(5_000_000)), exit, false, failed},
		"interrupted after a loss":     {faults, unitOf(nil, "lost"), exit, true, failed},
		"control loses":                {control, unitOf(counts{tally.Lost: 3}, "lost"), exit, false, passed},
		"control loses nothing":        {control, unitOf(at(5_000_000)), nil, false, failed},
		"control only stalls":          {control, unitOf(nil, "stuck"), exit, false, failed},
		"control interrupted":          {control, unitOf(nil, "stuck"), exit, true, incomplete},
	} {
		r := results{}
		r.add(test.part, unit{Tally: test.part.judge(test.reported.Tally, test.exit, test.interrupted)})
		if got := r.state(test.part); got != test.want {
			t.Errorf("%s: got %v, want %v", name, got, test.want)
		}
	}
}

func TestTallySumsLines(t *testing.T) {
	path := filepath.Join(t.TempDir(), "tally")
	for _, u := range []unit{{}, unitOf(counts{tally.Seeds: 1}, "two\nlines"), unitOf(counts{tally.Seeds: 1, tally.Tables: 1})} {
		if err := tally.Append(path, u.Tally); err != nil {
			t.Fatal(err)
		}
	}
	got, err := tally.Read(path)
	if err != nil || !maps.Equal(got.Counts, counts{tally.Seeds: 2, tally.Tables: 1}) || len(got.Violations) != 1 {
		t.Errorf("got %+v, %v", got, err)
	}
}

func TestLoadRefusesCorruptResults(t *testing.T) {
	path := filepath.Join(t.TempDir(), "results.json")
	if r, err := load(path); err != nil || r.state(parts...) != incomplete {
		t.Errorf("without a file: %v, %v", r, err)
	}
	if err := os.WriteFile(path, []byte(`{"xfs": [`), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := load(path); err == nil {
		t.Error("a truncated file was accepted, and would be overwritten")
	}
}
