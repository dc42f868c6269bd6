package cli

import (
	"context"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
)

func (a *app) brokerRemove() *cobra.Command {
	return a.leaf(leaf{
		use: "remove ID", short: "Unregister a broker that is drained and stopped.",
		example: "ottla broker remove 4",
		args:    cobra.ExactArgs(1), result: []admin.RemovedBroker{},
		flags: a.changes,
		run: func(ctx context.Context, args []string) error {
			id, err := nodeID(args[0])
			if err != nil {
				return err
			}
			return planned[[]admin.RemovedBroker]{
				plan: func(p *admin.Planner, _ *kgo.Client) (*admin.Plan[[]admin.RemovedBroker], error) {
					return p.RemoveBroker(ctx, id)
				},
				show: func(removed []admin.RemovedBroker) error {
					return lines(a, removed, func(b admin.RemovedBroker) (string, string) {
						return number(b.ID), a.tense("removed", "would remove") + " broker " + number(b.ID)
					})
				},
			}.run(ctx, a)
		},
	})
}
