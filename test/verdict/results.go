//go:build linux

package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"text/tabwriter"

	"ottla/test/verdict/tally"
)

// results has the rounds of each part, by its name. Nothing is ever removed from it.
type results map[string][]round

// A round is one attempt at a part. A violation fails it, and the fix is followed by a new round.
type round struct {
	Seeds int64  `json:"seeds,omitempty"` // how many it needs by itself
	Units []unit `json:"units"`
}

// A unit is one run of a part's test.
type unit struct {
	Commit  string `json:"commit"`
	Args    string `json:"args"` // of the test, with its seed
	Seconds int    `json:"seconds"`
	tally.Tally
}

// load reads a file of results. A missing file has none.
func load(path string) (results, error) {
	r := results{}
	text, err := os.ReadFile(path)
	if err == nil {
		err = json.Unmarshal(text, &r)
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("read %s: %w", path, err)
	}
	return r, nil
}

// save replaces the file atomically.
func (r results) save(path string) error {
	text, err := json.MarshalIndent(r, "", "\t")
	if err != nil {
		return err
	}
	if err := os.WriteFile(path+".new", append(text, '\n'), 0o644); err != nil {
		return err
	}
	return os.Rename(path+".new", path)
}

// split returns a part's earlier rounds, and its current one.
func (r results) split(p *part) (earlier []round, current round) {
	rounds := r[p.name]
	if len(rounds) == 0 {
		return nil, round{}
	}
	return rounds[:len(rounds)-1], rounds[len(rounds)-1]
}

func (r results) add(p *part, u unit) {
	earlier, current := r.split(p)
	current.Units = append(current.Units, u)
	r[p.name] = append(earlier, current)
}

// repeat begins a new round, which replaces an empty one.
func (r results) repeat(p *part, seeds int64) {
	rounds := slices.DeleteFunc(r[p.name], func(r round) bool { return len(r.Units) == 0 })
	r[p.name] = append(rounds, round{Seeds: seeds})
}

func sum(rounds ...round) (total tally.Tally) {
	for _, r := range rounds {
		for _, u := range r.Units {
			total.Add(u.Tally)
		}
	}
	return total
}

// A row is a goal and how much of it is done.
type row struct {
	goal
	label string
	done  int64
}

func (r results) rows(p *part) (rows []row) {
	_, current := r.split(p)
	done := sum(current)
	if current.Seeds > 0 {
		rows = append(rows, row{goal{tally.Seeds, current.Seeds}, "seeds of this round", done.Counts[tally.Seeds]})
	}
	if p.repeatSeeds > 0 {
		done = sum(r[p.name]...)
	}
	for _, g := range p.goals {
		rows = append(rows, row{g, g.count, done.Counts[g.count]})
	}
	return rows
}

// missing returns how much is lacking of each count that is below its goal.
func (r results) missing(p *part) map[string]int64 {
	missing := map[string]int64{}
	for _, row := range r.rows(p) {
		if lack := row.want - row.done; lack > missing[row.count] {
			missing[row.count] = lack
		}
	}
	return missing
}

// due reports whether a part should run another unit.
func (r results) due(p *part) bool {
	return len(r.missing(p)) > 0 && (p.repeatSeeds > 0 || r.state(p) != failed)
}

type state int

const (
	passed state = iota
	incomplete
	failed
)

func (s state) String() string { return [...]string{"passed", "incomplete", "FAILED"}[s] }

// state returns the worst state of some parts.
func (r results) state(parts ...*part) state {
	worst := passed
	for _, p := range parts {
		if _, current := r.split(p); len(sum(current).Violations) > 0 {
			return failed
		}
		if len(r.missing(p)) > 0 {
			worst = incomplete
		}
	}
	return worst
}

// print writes the table, the violations of all rounds, and the verdict.
func (r results) print(out io.Writer) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "PART\tSTATE\tROUND\tVIOLATED\tCOMMITS\tCOUNT\tWANTED\tDONE")
	for _, p := range parts {
		r.printRows(w, p)
	}
	fmt.Fprintln(w)
	for _, p := range parts {
		for i, round := range r[p.name] {
			for _, u := range round.Units {
				for _, violation := range u.Violations {
					fmt.Fprintf(w, "%s, round %d, %s: %s\n", p.name, i+1, u.Commit, violation)
				}
			}
		}
	}
	fmt.Fprintln(w, "verdict:", r.state(parts...))
	return w.Flush()
}

func (r results) printRows(w io.Writer, p *part) {
	const blank = "\t\t\t\t"
	earlier, current := r.split(p)
	total := sum(current)
	head := fmt.Sprintf("%s\t%v\t%d\t%d\t%s", p.name, r.state(p), len(earlier)+1, len(total.Violations), current.commits())
	for _, row := range r.rows(p) {
		fmt.Fprintf(w, "%s\t%s\t%d\t%d\n", head, row.label, row.want, row.done)
		head = blank
	}
	if total.Rate() > 0 && !p.control {
		fmt.Fprintf(w, "%s\tMB/s, outages included\t%d\t%.1f\n", blank, minRate, total.Rate())
	}
	if p == seedsPart { // a feature needs no warning in the limitations once it has this many
		for _, kind := range []string{tally.Tiered, tally.Mirrors} {
			fmt.Fprintf(w, "%s\t%s, the latest clean in a row\t%d\t%d\n", blank, kind, featureSeeds, sum(r[p.name]...).Clean(kind))
		}
	}
	for _, count := range []string{tally.FromStore, tally.FromMirror, tally.OldRecords, tooSlow, tally.Abandoned} {
		if n := total.Counts[count]; n > 0 {
			fmt.Fprintf(w, "%s\t%s\t\t%d\n", blank, count, n)
		}
	}
}

// commits lists the commits that the round's units ran on.
func (r round) commits() string {
	var all []string
	for _, u := range r.Units {
		all = append(all, u.Commit)
	}
	return strings.Join(slices.Compact(all), " ")
}
