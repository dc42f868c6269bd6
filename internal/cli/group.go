package cli

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
)

func (a *app) groups() *cobra.Command {
	return plural(group("group", "Consumer, share and streams groups: list, describe (lag), seek (reset offsets), replay dead letters, delete offsets, delete.",
		a.groupList(), a.groupDescribe(), a.groupPassed(), a.groupSeek(), a.groupReplay(), a.groupDeleteOffsets(), a.groupDelete()))
}

var groupListing = listing[admin.GroupLag]{
	columns: []column[admin.GroupLag]{
		{title: "NAME", cell: func(g admin.GroupLag) string { return g.Name }},
		{title: "TYPE", cell: func(g admin.GroupLag) string { return orDash(g.Type) }},
		{title: "STATE", cell: func(g admin.GroupLag) string { return orDash(g.State) }},
		{title: "MEMBERS", right: true, cell: func(g admin.GroupLag) string { return offset(int64(g.Members)) }},
		{title: "LAG", right: true, cell: func(g admin.GroupLag) string { return lagRecords(g.Backlog) }},
		{title: "BEHIND", right: true, cell: func(g admin.GroupLag) string { return behind(g.LagSeconds, g.LagEstimated) }},
		{title: "PROTOCOL TYPE", wide: true, cell: func(g admin.GroupLag) string { return orDash(g.ProtocolType) }},
		{title: "COORDINATOR", wide: true, right: true, cell: func(g admin.GroupLag) string { return number(g.Coordinator) }},
	},
	name:  func(g admin.GroupLag) string { return g.Name },
	empty: "no groups",
}

func (a *app) groupList() *cobra.Command {
	var regex bool
	var states, types []string
	return a.leaf(leaf{
		use: "list [NAME…]", short: "List consumer, share and streams groups with their lag, optionally filtered by name, state or type.",
		example: "ottla group list\nottla group list 'flink-*' --state Empty\nottla group list --type consumer -o name",
		args:    cobra.ArbitraryArgs, complete: a.completeGroups, result: []admin.GroupLag{},
		flags: func(f *pflag.FlagSet) {
			f.BoolVarP(&regex, "regex", "r", false, "treat names as regular expressions instead of globs")
			f.StringSliceVar(&states, "state", nil, "only groups in these states, such as Stable, Empty or Dead")
			f.StringSliceVar(&types, "type", nil, "only groups of these types: classic, consumer, share, streams")
		},
		run: a.withClient(func(ctx context.Context, client *kgo.Client, args []string) error {
			groups, incomplete := matchGroups(ctx, a.adminOf(client), args, regex)
			if incomplete != nil && len(groups) == 0 {
				return incomplete
			}
			groups = slices.DeleteFunc(groups, func(g kadm.ListedGroup) bool { return !among(states, g.State) || !among(types, g.GroupType) })
			rows := admin.UnknownLags(groups)
			if a.format != "name" {
				var err error
				// Listing needs fewer permissions than describing, so this is no failure.
				if rows, err = a.ask(client).GroupLags(ctx, groups); err != nil {
					a.note("the lags are unknown: %s", err)
				}
			}
			return errors.Join(groupListing.show(a, rows), incomplete)
		}),
	})
}

// among reports whether some contains word, whatever the case of its letters. An empty list
// contains every word.
func among(some []string, word string) bool {
	return len(some) == 0 || slices.ContainsFunc(some, func(s string) bool { return strings.EqualFold(s, word) })
}

// matchGroups returns the groups that match one of the patterns, sorted by name. Without patterns
// it returns all. A name without wildcards that does not exist is an error, and so is a broker that
// does not answer, unless each group was named. The groups that were found are returned beside it.
func matchGroups(ctx context.Context, adm *kadm.Client, patterns []string, regex bool) ([]kadm.ListedGroup, error) {
	all, incomplete := admin.Groups(ctx, adm)
	names, err := matchNames(all.Groups(), patterns, regex)
	if err != nil {
		return nil, err
	}
	var out []kadm.ListedGroup
	var missing []error
	for _, name := range names {
		if g, ok := all[name]; ok {
			out = append(out, g)
		} else {
			missing = append(missing, noGroup(name, all.Groups()))
		}
	}
	if len(missing) > 0 {
		return out, cmp.Or(incomplete, errors.Join(missing...))
	}
	if len(patterns) > 0 && !regex && !slices.ContainsFunc(patterns, isGlob) {
		return out, nil
	}
	return out, incomplete
}

func noGroup(name string, all []string) error {
	return admin.Failed("group "+name, kerr.GroupIDNotFound, "", suggestion(name, all, "see: ottla group list"))
}

func (a *app) groupDelete() *cobra.Command {
	var how deletion
	return a.leaf(leaf{
		use: "delete NAME…", short: "Delete consumer groups that have no members, with their committed offsets.",
		example: "ottla group delete old-job\nottla group delete 'test-*' --yes\nottla group delete -r '^console-' --dry-run",
		args:    cobra.MinimumNArgs(1), complete: a.completeGroups, result: []admin.Deleted{},
		flags: func(f *pflag.FlagSet) { a.deletionFlags(f, &how, "group") },
		run: func(ctx context.Context, args []string) error {
			return a.delete(ctx, how, "group", args, func(p *admin.Planner, client *kgo.Client) (_ *admin.Plan[[]admin.Deleted], names []string, _ error) {
				groups, err := matchGroups(ctx, a.adminOf(client), args, how.regex)
				if err != nil && !(how.ifExists && errors.Is(err, kerr.GroupIDNotFound)) {
					return nil, nil, err
				}
				for _, g := range groups {
					names = append(names, g.Group)
				}
				plan, err := p.DeleteGroups(ctx, groups...)
				return plan, names, err
			})
		},
	})
}
