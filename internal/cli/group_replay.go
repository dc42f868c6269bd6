package cli

import (
	"context"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/admin/deadletters"
)

func (a *app) groupReplay() *cobra.Command {
	var o deadletters.Options
	var from string
	return a.leaf(leaf{
		use: "replay GROUP", short: "Give a share group its failed jobs again, from where the last replay ended, or discard them.",
		example: "ottla group replay workers --dry-run\nottla group replay workers -n 1 --yes\nottla group replay workers --to jobs-retry\nottla group replay workers --discard",
		args:    cobra.ExactArgs(1), complete: a.completeGroups, result: deadletters.Replay{},
		flags: func(f *pflag.FlagSet) {
			f.StringVar(&from, "from", "", "the dead-letter `topic` (default: all of the group's)")
			f.StringVar(&o.To, "to", "", "the `topic` that gets the jobs (default: the one that each came from)")
			f.Int64VarP(&o.Limit, "number", "n", 0, "replay at most this `number` of jobs (default: all)")
			f.BoolVar(&o.Discard, "discard", false, "give the jobs up instead; those in a built-in dead-letter topic are deleted")
			a.changes(f)
		},
		run: func(ctx context.Context, args []string) error {
			if o.Limit < 0 || args[0] == "" {
				return usagef("group replay: specify a group, and with -n a positive number")
			}
			if o.Discard && o.To != "" {
				return usagef("group replay: --discard produces nothing, so it takes no --to")
			}
			return planned[deadletters.Replay]{
				plan: func(_ *admin.Planner, client *kgo.Client) (_ *admin.Plan[deadletters.Replay], err error) {
					o.Client, o.Timeout, o.Group, o.From = client, a.timeout, args[0], []string{from}
					if from == "" {
						if o.From, err = a.ask(client).DeadLetterTopics(ctx, o.Group); err != nil {
							return nil, err
						}
					}
					plan, err := deadletters.NewPlan(ctx, o)
					if err != nil {
						return nil, err
					}
					return plan.Change(), nil
				},
				show: func(r deadletters.Replay) error {
					verb := "replay"
					if r.Discard {
						verb = "discard"
					}
					return a.showLine(r, r.Group, a.tense(verb+"ed ", "would "+verb+" ")+r.String())
				},
			}.run(ctx, a)
		},
	})
}
