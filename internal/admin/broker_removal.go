package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/humanize"
)

// A BrokerRemoval is the plan to unregister a broker that is stopped and has no replicas.
type BrokerRemoval struct{ id int32 }

// PlanBrokerRemoval checks that a broker can be removed. It returns an error if the broker has
// replicas, or is running.
func PlanBrokerRemoval(ctx context.Context, c *Cluster, id int32) (BrokerRemoval, error) {
	m, err := c.admin.Metadata(ctx)
	if err != nil {
		return BrokerRemoval{}, Failed("fetch metadata", err, "", "")
	}
	held := 0
	m.Topics.EachPartition(func(p kadm.PartitionDetail) {
		if slices.Contains(p.Replicas, id) {
			held++
		}
	})
	what := fmt.Sprintf("remove broker %d", id)
	switch {
	case held > 0:
		return BrokerRemoval{}, Failed(what, fmt.Errorf("it has %s", humanize.Plural(held, "replica")), "", fmt.Sprintf("ottla broker drain %d moves them to the others", id))
	case slices.Contains(m.Brokers.NodeIDs(), id):
		return BrokerRemoval{}, Failed(what, errors.New("it is running, and would register again"), "", "stop it first")
	}
	return BrokerRemoval{id}, nil
}

// RemoveBroker deletes a broker's registration from the cluster's metadata.
func RemoveBroker(ctx context.Context, c *Cluster, plan BrokerRemoval) error {
	what := fmt.Sprintf("remove broker %d", plan.id)
	req := kmsg.NewPtrUnregisterBrokerRequest()
	req.BrokerID = plan.id
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return Failed(what, err, "", "")
	}
	return Failed(what, kerr.ErrorForCode(resp.ErrorCode), deref(resp.ErrorMessage), "see: ottla broker list")
}
