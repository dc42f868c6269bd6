package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/admin"
	"ottla/internal/base/humanize"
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
			if a.dryRun && !unclean {
				a.note("dry run: nothing changed")
				return nil
			}
			client, err := a.dial(ctx)
			if err != nil {
				return err
			}
			defer client.Close()
			if err := admin.WholeTopics(ctx, kadm.NewClient(client), set); err != nil {
				return err
			}
			if unclean {
				return a.electUnclean(ctx, a.ask(client), set)
			}
			rows, err := admin.ElectPreferred(ctx, a.ask(client), set)
			return electionListing.showPartial(a, rows, err)
		},
	})
}

// electUnclean shows which replicas would lead, asks, and runs the election.
func (a *app) electUnclean(ctx context.Context, c *admin.Cluster, set kadm.TopicsSet) error {
	plan, err := admin.PlanUncleanElection(ctx, c, set)
	if err != nil {
		return err
	}
	a.noteLeaders(plan.Leaders)
	if agreed, err := a.confirm("elect leaders that may lack records"); err != nil || !agreed {
		return err
	}
	if plan, err = admin.PlanUncleanElection(ctx, c, set); err != nil { // a broker may have started meanwhile
		return err
	}
	result, err := admin.ElectUnclean(ctx, c, plan)
	err = electionListing.showPartial(a, result.Partitions, err)
	if result.RestoreErr != nil {
		a.note("the replica order was not restored, so the preferred leaders have changed: %s", result.RestoreErr)
	}
	return err
}

func (a *app) noteLeaders(leaders []admin.PlannedLeader) {
	a.note("%s without a leader", humanize.Plural(len(leaders), "partition"))
	for _, l := range leaders[:min(len(leaders), listedRows)] {
		name := partitionName(l.Topic, l.Partition)
		if l.Broker < 0 {
			a.note("%s: no replica has reported its log", name)
			continue
		}
		a.note("%s: broker %d has the best log; records from offset %s on are lost", name, l.Broker, humanize.Count(l.LogEnd))
	}
}
