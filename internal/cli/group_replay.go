package cli

import (
	"context"
	"errors"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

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
			client, err := a.dial(ctx)
			if err != nil {
				return err
			}
			defer client.Close()
			o.Client, o.Timeout, o.Group = client, a.timeout, args[0]
			if from != "" {
				o.From = []string{from}
			} else if o.From, err = a.ask(client).DeadLetterTopics(ctx, o.Group); err != nil {
				return err
			}
			plan, err := deadletters.NewPlan(ctx, o)
			if err != nil {
				return err
			}
			return a.replayDeadLetters(ctx, plan)
		},
	})
}

func (a *app) replayDeadLetters(ctx context.Context, plan *deadletters.Plan) error {
	for _, note := range plan.Notes() {
		a.note("%s", note)
	}
	verb, past := "replay ", "replayed "
	if plan.Discard {
		verb, past = "discard ", "discarded "
	}
	if a.dryRun {
		return errors.Join(plan.Refusal, a.showLine(plan.Preview, plan.Group, "would "+verb+plan.Preview.String()))
	}
	if plan.Preview.Jobs+plan.Preview.Empty > 0 {
		if agreed, err := a.confirm(verb + plan.Preview.String()); err != nil || !agreed {
			return err
		}
	}
	done, err := plan.Run(ctx)
	return errors.Join(err, a.showLine(done, plan.Group, past+done.String()))
}
