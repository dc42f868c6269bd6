package cli

import (
	"errors"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"ottla/internal/admin"
	"ottla/internal/base/humanize"
)

// What `topic delete` and `group delete` have in common.

func deletedLine(d admin.Deleted) (name, line string) {
	if d.Missing {
		return d.Name, "missing " + d.Name
	}
	return d.Name, "deleted " + d.Name
}

// A deletion has the flags that say what to delete.
type deletion struct{ regex, ifExists bool }

func (a *app) deletionFlags(f *pflag.FlagSet, d *deletion, what string) {
	f.BoolVarP(&d.regex, "regex", "r", false, "treat names as regular expressions instead of globs")
	f.BoolVar(&d.ifExists, "if-exists", false, "a "+what+" that does not exist is not an error")
	a.changes(f)
}

// missing returns those patterns that are names of nothing that was found.
func (d deletion) missing(patterns, found []string) (out []admin.Deleted) {
	for _, p := range patterns {
		if !d.regex && !isGlob(p) && !slices.Contains(found, p) {
			out = append(out, admin.Deleted{Name: p, Missing: true})
		}
	}
	return out
}

// delete asks whether to delete topics or groups, has do delete them, and prints what became of
// each. do returns an error for each name that is still there.
func (a *app) delete(what, with string, names []string, results []admin.Deleted, do func() (map[string]error, error)) error {
	if len(names) == 0 {
		if len(results) == 0 {
			a.note("no %s matches", what)
		}
		return lines(a, results, deletedLine)
	}
	a.note("deletes %s with %s: %s", humanize.Plural(len(names), what), with, strings.Join(names, ", "))
	agreed, err := a.confirm("delete " + humanize.Plural(len(names), what))
	if err != nil || !agreed {
		return err
	}
	failures, err := do()
	if err != nil {
		return err
	}
	var errs []error
	for _, name := range names {
		if err := failures[name]; err != nil {
			errs = append(errs, err)
			continue
		}
		results = append(results, admin.Deleted{Name: name})
	}
	return errors.Join(append(errs, lines(a, results, deletedLine))...)
}
