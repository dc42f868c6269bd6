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

// A RemovedBroker is a broker that the cluster has forgotten, or with DryRun would forget.
type RemovedBroker struct {
	ID     int32 `json:"id"`
	DryRun bool  `json:"dry_run,omitempty"`
}

// RemoveBroker plans to unregister a broker. It returns an error if the broker has replicas, or is
// running.
func (p *Planner) RemoveBroker(ctx context.Context, id int32) (*Plan[[]RemovedBroker], error) {
	m, err := p.c.admin.Metadata(ctx)
	if err != nil {
		return nil, Failed("fetch metadata", err, "", "")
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
		return nil, Failed(what, fmt.Errorf("it has %s", humanize.Plural(held, "replica")), "", fmt.Sprintf("ottla broker drain %d moves them to the others", id))
	case slices.Contains(m.Brokers.NodeIDs(), id):
		return nil, Failed(what, errors.New("it is running, and would register again"), "", "stop it first")
	}
	plan := &Plan[[]RemovedBroker]{Result: []RemovedBroker{{id, true}}, Preview: Preview{
		Action: what, Warnings: []string{fmt.Sprintf("the cluster forgets broker %d, and no longer reports that it is missing", id)},
	}}
	plan.Apply = func(ctx context.Context) ([]RemovedBroker, error) {
		if err := p.c.unregister(ctx, what, id); err != nil {
			return nil, err
		}
		return []RemovedBroker{{ID: id}}, nil
	}
	return plan, nil
}

// unregister deletes a broker's registration from the cluster's metadata.
func (c *Cluster) unregister(ctx context.Context, what string, id int32) error {
	req := kmsg.NewPtrUnregisterBrokerRequest()
	req.BrokerID = id
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return Failed(what, err, "", "")
	}
	return Failed(what, kerr.ErrorForCode(resp.ErrorCode), deref(resp.ErrorMessage), "see: ottla broker list")
}
