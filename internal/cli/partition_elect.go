package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
)

var electionListing = listing[admin.Election]{
	columns: []column[admin.Election]{
		{title: "TOPIC", cell: func(e admin.Election) string { return e.Topic }},
		{title: "PARTITION", right: true, cell: func(e admin.Election) string { return number(e.Partition) }},
		{title: "RESULT", cell: func(e admin.Election) string { return e.Result }},
	},
	name:  func(e admin.Election) string { return fmt.Sprintf("%s-%d", e.Topic, e.Partition) },
	empty: "no partition needed an election",
}

func (a *app) partitionElect() *cobra.Command {
	var unclean, all bool
	return a.leaf(leaf{
		use: "elect [TOPIC[:PARTITION]…]", short: "Run a preferred leader election, or with --unclean an unclean one.",
		example: "ottla partition elect --all\nottla partition elect hello:0 hello:1\nottla partition elect hello:2 --unclean",
		args:    cobra.ArbitraryArgs, complete: a.completeTopics, result: []admin.Election{},
		flags: func(f *pflag.FlagSet) {
			f.BoolVar(&unclean, "unclean", false, "if no in-sync replica is available, elect the replica with the most recent log; records may be lost")
			f.BoolVar(&all, "all", false, "every partition")
			a.changes(f)
		},
		run: func(ctx context.Context, args []string) error {
			if all == (len(args) > 0) {
				return usagef("partition elect: name partitions, or use --all")
			}
			set, err := parsePartitions(args)
			if err != nil {
				return err
			}
			if unclean {
				return a.electUnclean(ctx, set)
			}
			return planned[[]admin.Election]{
				plan: func(p *admin.Planner, _ *kgo.Client) (*admin.Plan[[]admin.Election], error) {
					return p.ElectPreferred(ctx, set)
				},
				show: electionListing.on(a),
			}.run(ctx, a)
		},
	})
}

func (a *app) electUnclean(ctx context.Context, set kadm.TopicsSet) error {
	return planned[admin.UncleanElection]{
		plan: func(p *admin.Planner, _ *kgo.Client) (*admin.Plan[admin.UncleanElection], error) {
			return p.ElectUnclean(ctx, set)
		},
		show: func(result admin.UncleanElection) error {
			if result.RestoreErr != nil {
				a.note("the replica order was not restored, so the preferred leaders have changed: %s", result.RestoreErr)
				if result.Partitions == nil { // the election has failed too
					return nil
				}
			}
			return electionListing.show(a, result.Partitions)
		},
	}.run(ctx, a)
}
