package pages

import (
	"context"
	"errors"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/admin"
	"ottla/internal/auth"
)

// Reassignments are those of a topic that are in progress.
type Reassignments struct {
	Running []admin.RunningReassignment `json:"running"`
}

// Reassignments lists the partitions of a topic that are moving. It needs Describe on the cluster.
func (p *Pages) Reassignments(ctx context.Context, topic string) (Reassignments, error) {
	o, err := p.Overview(ctx)
	if err != nil {
		return Reassignments{}, err
	}
	if o.Controller < 0 { // the request would wait, and so would all others on its connection
		return Reassignments{}, errors.New("there is no active controller to ask")
	}
	t, err := p.Topic(ctx, topic)
	if err != nil {
		return Reassignments{}, err
	}
	return remember(ctx, &p.memory, "reassignments "+topic, func(ctx context.Context) (Reassignments, error) {
		set := kadm.TopicsSet{}
		for _, partition := range t.Partitions {
			set.Add(topic, partition.Partition)
		}
		running, err := p.ask().RunningReassignments(ctx, set)
		return Reassignments{running}, err
	})
}

// NewReplicas say where the replicas of partitions are to be.
type NewReplicas struct {
	Partitions []int32 `json:"partitions"`
	Brokers    []int32 `json:"brokers,omitempty"` // the preferred leader first
	Cancel     bool    `json:"cancel,omitempty"`  // instead of brokers: end the reassignments in progress
}

// Reassign starts to move partitions of a topic to other brokers, or cancels that.
func (p *Pages) Reassign(ctx context.Context, topic string, wanted NewReplicas) (*admin.Plan[[]admin.MovedPartition], error) {
	if err := p.authorizeCluster(auth.Alter); err != nil {
		return nil, err
	}
	if _, err := p.Topic(ctx, topic); err != nil {
		return nil, err
	}
	switch {
	case len(wanted.Partitions) == 0:
		return nil, wrong("name a partition")
	case wanted.Cancel == (len(wanted.Brokers) > 0):
		return nil, wrong("either name the brokers, or cancel")
	case wanted.Cancel:
		wanted.Brokers = nil // on the wire, only a null list cancels
	}
	var set kadm.TopicsSet
	set.Add(topic, wanted.Partitions...)
	moves, err := admin.PlanReassignments(ctx, p.ask(), set, wanted.Brokers)
	if err != nil {
		return nil, err
	}
	plan, err := p.planner(ctx).Moves(ctx, moves, admin.ReassignOptions{NoWait: true})
	if err != nil {
		return nil, err
	}
	if plan.Refusal != nil {
		return nil, plan.Refusal
	}
	if !wanted.Cancel {
		plan.Notef("automatic balancing may move the partitions again, unless it is paused")
	}
	return &admin.Plan[[]admin.MovedPartition]{Preview: plan.Preview, Result: plan.Result.Partitions, Apply: func(ctx context.Context) ([]admin.MovedPartition, error) {
		result, err := plan.Apply(ctx)
		return result.Partitions, err
	}}, nil
}
