package admin

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
)

// RunBalance carries out moves that [Cluster.Plan] returned. Unless opts.NoWait is set, it then
// elects the planned leaders. It moves nothing if the cluster no longer has a plan: the cluster may
// have started to balance itself since. The result and the error are as those of [Reassign].
func RunBalance(ctx context.Context, c *Cluster, plan []Move, opts ReassignOptions) (ReassignResult, error) {
	if _, unknown, err := c.Plan(ctx); err != nil {
		return ReassignResult{}, err
	} else if unknown != "" {
		return ReassignResult{}, fmt.Errorf("the balance plan is outdated: %s", unknown)
	}
	moving := kadm.TopicsSet{}
	for _, m := range plan {
		moving.Add(m.Topic, m.Partition)
	}
	current, err := c.admin.ListTopics(ctx, moving.Topics()...)
	if err != nil {
		return ReassignResult{}, Failed("look up the partitions", err, "", "")
	}
	var moves []Reassignment
	leaders := kadm.TopicsSet{}
	for _, m := range plan {
		from := current[m.Topic].Partitions[m.Partition].Replicas
		moves = append(moves, Reassignment{Topic: m.Topic, Partition: m.Partition, From: from, To: m.Replicas})
		if m.Leads {
			leaders.Add(m.Topic, m.Partition)
		}
	}
	result, err := Reassign(ctx, c, moves, opts)
	if err != nil || len(leaders) == 0 || opts.NoWait {
		return result, err
	}
	_, err = c.admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, leaders)
	return result, Failed("elect the new leaders", err, "", "retry with: ottla partition elect --all")
}
