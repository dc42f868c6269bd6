package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"ottla/internal/admin"
	"ottla/internal/base/humanize"
)

func (a *app) topicSetReplicationFactor() *cobra.Command {
	var how admin.ReassignOptions
	var factor, least int
	var rate string
	return a.leaf(leaf{
		use: "set-replication-factor [NAME…]", short: "Change the replication factor of topics, and spread their leaders evenly.",
		example: "ottla topic set-replication-factor hello --to 3\nottla topic set-replication-factor --at-least 3 --throttle 50M",
		args:    cobra.ArbitraryArgs, complete: a.completeTopics, result: []admin.MovedPartition{},
		flags: func(f *pflag.FlagSet) {
			f.IntVar(&factor, "to", 0, "new number of replicas of each partition")
			f.IntVar(&least, "at-least", 0, "only raise partitions with fewer replicas to this number; without NAME, those of all topics")
			f.StringVar(&rate, "throttle", "", "replication throttle for the reassignment, in bytes per second and broker, such as 50M")
			f.BoolVar(&how.NoWait, "no-wait", false, "return immediately; the reassignment continues in the background")
			a.changes(f)
		},
		run: func(ctx context.Context, args []string) error {
			switch {
			case factor != 0 && least != 0, max(factor, least) < 1:
				return usagef("topic set-replication-factor: specify --to N or --at-least N, with at least 1")
			case factor > 0 && len(args) == 0:
				return usagef("topic set-replication-factor: --to needs the names of topics")
			}
			var err error
			if how.Throttle, err = parseThrottle(rate); err != nil {
				return err
			}
			client, err := a.dial(ctx)
			if err != nil {
				return err
			}
			defer client.Close()
			topics, err := a.matchTopics(ctx, a.adminOf(client), args, false, len(args) == 0)
			if err != nil {
				return err
			}
			if least > 0 {
				topics, factor = admin.WithFewerReplicas(topics, least), least
			}
			c := a.ask(client)
			moves, err := admin.PlanReplicationFactor(ctx, c, topics, factor)
			if err != nil {
				return err
			}
			if a.dryRun {
				return a.showDryRun(moves)
			}
			if agreed, err := a.confirmShrinking(moves); err != nil || !agreed {
				return err
			}
			return a.showReassigned(admin.ChangeReplicationFactor(ctx, c, moves, a.withMoveNotes(how)))
		},
	})
}

// confirmShrinking asks whether to go on if partitions would lose replicas.
func (a *app) confirmShrinking(moves []admin.Reassignment) (bool, error) {
	fewer := 0
	for _, m := range moves {
		if m.Shrinks() {
			fewer++
		}
	}
	if fewer == 0 && !a.dryRun {
		return true, nil
	}
	return a.confirm(fmt.Sprintf("lower the replication factor of %s", humanize.Plural(fewer, "partition")))
}
