package cli

import (
	"context"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
)

func (a *app) brokerDrain() *cobra.Command {
	var how admin.ReassignOptions
	var rate string
	var undo bool
	return a.leaf(leaf{
		use: "drain ID", short: "Decommission a broker: cordon it, and reassign all its replicas to other brokers.",
		example: "ottla broker drain 4 --dry-run\nottla broker drain 4 --throttle 50M\nottla broker drain 4 --undo",
		args:    cobra.ExactArgs(1), complete: a.completeBrokers, result: []admin.MovedPartition{},
		flags: func(f *pflag.FlagSet) {
			f.StringVar(&rate, "throttle", "", "replication throttle for the reassignment, in bytes per second and broker, such as 50M")
			f.BoolVar(&how.NoWait, "no-wait", false, "return immediately; the reassignment continues in the background")
			f.BoolVar(&undo, "undo", false, "uncordon the broker, so that it gets new replicas again; moved replicas do not return")
			a.changes(f)
		},
		run: func(ctx context.Context, args []string) error {
			id, err := nodeID(args[0])
			if err != nil {
				return err
			}
			if how.Throttle, err = parseThrottle(rate); err != nil {
				return err
			}
			if !undo {
				return a.drain(ctx, id, a.withMoveNotes(how))
			}
			client, err := a.dial(ctx)
			if err != nil {
				return err
			}
			defer client.Close()
			if a.dryRun {
				a.note("dry run: nothing changed")
				return nil
			}
			if err = admin.Uncordon(ctx, a.ask(client), id); err == nil {
				a.note("broker %d gets new replicas again; moved replicas do not return", id)
			}
			return err
		},
	})
}

func (a *app) drain(ctx context.Context, id int32, how admin.ReassignOptions) error {
	return planned[admin.ReassignResult]{
		plan: func(p *admin.Planner, _ *kgo.Client) (*admin.Plan[admin.ReassignResult], error) {
			return p.Drain(ctx, id, how)
		},
		show: func(result admin.ReassignResult) error { return a.showReassigned(result, nil) },
	}.run(ctx, a)
}
