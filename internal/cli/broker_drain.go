package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ottla/internal/admin"
	"ottla/internal/base/humanize"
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
			client, err := a.dial(ctx)
			if err != nil {
				return err
			}
			defer client.Close()
			if undo && a.dryRun {
				a.note("dry run: nothing changed")
				return nil
			}
			if undo {
				err := admin.Uncordon(ctx, a.ask(client), id)
				if err == nil {
					a.note("broker %d gets new replicas again; moved replicas do not return", id)
				}
				return err
			}
			return a.drain(ctx, a.ask(client), id, how)
		},
	})
}

func (a *app) drain(ctx context.Context, c *admin.Cluster, id int32, how admin.ReassignOptions) error {
	plan, err := admin.PlanDrain(ctx, c, id, how.NoWait)
	if err != nil {
		return err
	}
	if a.dryRun {
		a.note("dry run: nothing changed")
		var rows []admin.MovedPartition
		for _, m := range plan.Moves {
			rows = append(rows, admin.MovedPartition{Topic: m.Topic, Partition: m.Partition, Brokers: m.To, Result: "would move"})
		}
		return errors.Join(movedListing.show(a, rows), plan.Skipped)
	}
	agreed, err := a.confirm(fmt.Sprintf("move %s away from broker %d", humanize.Plural(len(plan.Moves), "replica"), id))
	if err != nil || !agreed {
		return err
	}
	return a.showReassigned(admin.Drain(ctx, c, plan, a.withMoveNotes(how)))
}
