package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
)

// A RemovedBroker is a broker that the cluster has forgotten.
type RemovedBroker struct {
	ID int32 `json:"id"`
}

func (a *app) brokerRemove() *cobra.Command {
	return a.leaf(leaf{
		use: "remove ID", short: "Unregister a broker that is drained and stopped.",
		example: "ottla broker remove 4",
		args:    cobra.ExactArgs(1), result: []RemovedBroker{},
		flags: a.changes,
		run: a.withNode(func(ctx context.Context, client *kgo.Client, id int32) error {
			c := a.ask(client)
			plan, err := admin.PlanBrokerRemoval(ctx, c, id)
			if err != nil {
				return err
			}
			agreed, err := a.confirm(fmt.Sprintf("remove broker %d", id))
			if err != nil || !agreed {
				return err
			}
			if err := admin.RemoveBroker(ctx, c, plan); err != nil {
				return err
			}
			return lines(a, []RemovedBroker{{id}}, func(b RemovedBroker) (string, string) { return number(b.ID), fmt.Sprintf("removed broker %d", b.ID) })
		}),
	})
}
