package cli

import (
	"context"
	"slices"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
)

// A deletion has the flags of the commands that delete topics, groups or users.
type deletion struct{ regex, ifExists, force bool }

func (a *app) deletionFlags(f *pflag.FlagSet, d *deletion, what string) {
	f.BoolVarP(&d.regex, "regex", "r", false, "treat names as regular expressions instead of globs")
	f.BoolVar(&d.ifExists, "if-exists", false, "a "+what+" that does not exist is not an error")
	a.changes(f)
}

// forceFlag adds the flag for what the cluster itself depends on. --yes is not enough for that:
// scripts pass it always. See [admin.Own].
func forceFlag(f *pflag.FlagSet, force *bool, what string) {
	f.BoolVar(force, "force", false, "also delete "+what+" that the cluster itself depends on")
}

// delete carries out the plan of a deletion, and prints what became of each name. plan also returns
// the names that it has found.
func (a *app) delete(ctx context.Context, d deletion, what string, patterns []string,
	plan func(*admin.Planner, *kgo.Client) (*admin.Plan[[]admin.Deleted], []string, error),
) error {
	var found []string
	return planned[[]admin.Deleted]{
		plan: func(p *admin.Planner, client *kgo.Client) (deletion *admin.Plan[[]admin.Deleted], err error) {
			p.Force = d.force
			deletion, found, err = plan(p, client)
			return deletion, err
		},
		show: func(deleted []admin.Deleted) error {
			var rows []admin.Deleted
			for _, p := range patterns {
				if !d.regex && !isGlob(p) && !slices.Contains(found, p) {
					rows = append(rows, admin.Deleted{Name: p, Missing: true})
				}
			}
			if len(rows)+len(found) == 0 {
				a.note("no %s matches", what)
			}
			return lines(a, append(rows, deleted...), func(d admin.Deleted) (name, line string) {
				if d.Missing {
					return d.Name, "missing " + d.Name
				}
				return d.Name, a.tense("deleted ", "would delete ") + d.Name
			})
		},
	}.run(ctx, a)
}
