package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
)

// A RemovedBroker is a broker that the cluster has forgotten.
type RemovedBroker struct {
	ID int32 `json:"id"`
}

func (a *app) brokerRemove() *cobra.Command {
	return a.leaf(leaf{
		use: "remove ID", short: "Have the cluster forget a broker that was drained and stopped.",
		example: "ottla broker remove 4",
		args:    cobra.ExactArgs(1), result: []RemovedBroker{},
		flags: a.changes,
		run: a.withNode(func(ctx context.Context, client *kgo.Client, id int32) error {
			what := fmt.Sprintf("remove broker %d", id)
			m, err := kadm.NewClient(client).Metadata(ctx)
			if err != nil {
				return admin.Failed("ask for metadata", err, "", "")
			}
			held := 0
			m.Topics.EachPartition(func(p kadm.PartitionDetail) {
				if slices.Contains(p.Replicas, id) {
					held++
				}
			})
			switch {
			case held > 0:
				return admin.Failed(what, fmt.Errorf("it has %s", plenty(held, "replica")), "", fmt.Sprintf("ottla broker drain %d moves them to the others", id))
			case slices.Contains(m.Brokers.NodeIDs(), id):
				return admin.Failed(what, errors.New("it is running, and would register again"), "", "stop it first")
			}
			agreed, err := a.confirm(what)
			if err != nil || !agreed {
				return err
			}
			req := kmsg.NewPtrUnregisterBrokerRequest()
			req.BrokerID = id
			resp, err := req.RequestWith(ctx, client)
			if err != nil {
				return admin.Failed(what, err, "", "")
			}
			if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
				return admin.Failed(what, err, deref(resp.ErrorMessage), "ottla broker list shows what there is")
			}
			return lines(a, []RemovedBroker{{id}}, func(b RemovedBroker) (string, string) { return number(b.ID), fmt.Sprintf("removed broker %d", b.ID) })
		}),
	})
}
