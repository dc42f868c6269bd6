package cli

import (
	"context"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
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
			return a.move(ctx, func(p *admin.Planner, client *kgo.Client) (*movePlan, error) {
				topics, err := a.matchTopics(ctx, a.adminOf(client), args, false, len(args) == 0)
				if err != nil {
					return nil, err
				}
				if least > 0 {
					topics = admin.WithFewerReplicas(topics, least)
				}
				return p.ReplicationFactor(ctx, topics, max(factor, least), a.withMoveNotes(how))
			})
		},
	})
}
