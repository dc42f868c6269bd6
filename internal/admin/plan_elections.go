package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/humanize"
)

// ElectPreferred plans an election by the function [ElectPreferred], which loses nothing. It adds
// the partitions of whole topics to set.
func (p *Planner) ElectPreferred(ctx context.Context, set kadm.TopicsSet) (*Plan[[]Election], error) {
	if err := WholeTopics(ctx, p.c.admin, set); err != nil {
		return nil, err
	}
	topics, err := p.topics()
	if err != nil {
		return nil, err
	}
	plan := &Plan[[]Election]{Apply: func(ctx context.Context) ([]Election, error) { return ElectPreferred(ctx, p.c, set) }}
	var elected kadm.TopicsSet
	topics.EachPartition(func(d kadm.PartitionDetail) {
		if (set == nil || set.Lookup(d.Topic, d.Partition)) && slices.Index(d.Replicas, d.Leader) != 0 {
			plan.Result = append(plan.Result, Election{d.Topic, d.Partition, wouldElect})
			elected.Add(d.Topic, d.Partition)
		}
	})
	plan.Effects = []string{"elects the preferred leader of " + humanize.Plural(len(plan.Result), "partition") + ", where it is in sync"}
	others, err := p.withoutElection(&plan.Preview, set, elected)
	plan.Result = sortElections(append(plan.Result, others...))
	return plan, err
}

// ElectUnclean plans the election of [PlanUncleanElection]. It adds the partitions of whole topics
// to set. A partition that loses its leader after the plan gets no election.
func (p *Planner) ElectUnclean(ctx context.Context, set kadm.TopicsSet) (*Plan[UncleanElection], error) {
	if err := WholeTopics(ctx, p.c.admin, set); err != nil {
		return nil, err
	}
	election, err := PlanUncleanElection(ctx, p.c, set)
	if err != nil {
		return nil, err
	}
	plan, offline := &Plan[UncleanElection]{}, kadm.TopicsSet{}
	var effects []string
	for _, l := range election.Leaders {
		effect := fmt.Sprintf("broker %d has the best log; records from offset %s on are lost", l.Broker, humanize.Count(l.LogEnd))
		if l.Broker < 0 {
			effect = "no replica has reported its log"
		}
		offline.Add(l.Topic, l.Partition)
		effects = append(effects, fmt.Sprintf("partition %s-%d: %s", l.Topic, l.Partition, effect))
		plan.Result.Partitions = append(plan.Result.Partitions, Election{l.Topic, l.Partition, wouldElect})
	}
	others, err := p.withoutElection(&plan.Preview, set, offline)
	if err != nil {
		return nil, err
	}
	election.set, plan.Result.Partitions = offline, sortElections(append(plan.Result.Partitions, others...))
	if plan.EffectsOnPartitions(effects); len(offline) > 0 {
		plan.Action = "elect leaders that may lack records"
		plan.Losses = []string{"records that only stopped replicas have are lost, in " + humanize.Plural(len(effects), "partition") + " without a leader"}
	}
	plan.RestOn("other partitions lack a leader now, or other replicas have the best logs", election.Leaders, election.bestFirst, election.original)
	plan.Apply = func(ctx context.Context) (result UncleanElection, err error) {
		if len(offline) > 0 {
			result, err = ElectUnclean(ctx, p.c, election)
		}
		result.Partitions = sortElections(append(result.Partitions, others...))
		return result, errors.Join(err, plan.Refusal)
	}
	return plan, nil
}

// withoutElection returns the results of the partitions in set that get no election. The plan
// refuses those that do not exist.
func (p *Planner) withoutElection(plan *Preview, set, elected kadm.TopicsSet) (rows []Election, err error) {
	topics, err := p.topics()
	for _, t := range set.Sorted() {
		for _, id := range t.Partitions {
			if _, exists := topics[t.Topic].Partitions[id]; !exists {
				rows = append(rows, Election{t.Topic, id, ErrorName(kerr.UnknownTopicOrPartition)})
				plan.Refusal = errors.Join(plan.Refusal, Failed(fmt.Sprintf("elect a leader of %s-%d", t.Topic, id), kerr.UnknownTopicOrPartition, "", ""))
			} else if !elected.Lookup(t.Topic, id) {
				rows = append(rows, Election{t.Topic, id, notNeeded})
			}
		}
	}
	return rows, err
}
