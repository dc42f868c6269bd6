package admin

import (
	"context"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/topicpartition"
)

// A RunningReassignment is a reassignment that has started and not ended.
type RunningReassignment struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Adding    []int32 `json:"adding" doc:"brokers that get a replica"`
	Removing  []int32 `json:"removing" doc:"brokers that lose their replica once the new ones are in sync"`
}

// RunningReassignments asks the active controller which of the partitions in set are being
// reassigned. They are sorted by topic and partition.
func (c *Cluster) RunningReassignments(ctx context.Context, set kadm.TopicsSet) ([]RunningReassignment, error) {
	listed, err := c.admin.ListPartitionReassignments(ctx, set)
	if err != nil {
		return nil, Failed("list reassignments", err, "", "")
	}
	running := []RunningReassignment{}
	for _, r := range listed.Sorted() {
		running = append(running, RunningReassignment{r.Topic, r.Partition, filled(r.AddingReplicas), filled(r.RemovingReplicas)})
	}
	return running, nil
}

// additions has the brokers whose replicas are being added, by partition.
type additions map[topicpartition.ByName][]int32

// additions asks the active controller, for leaders that do not say so themselves. It returns none
// if that fails.
func (c *Cluster) additions(ctx context.Context) additions {
	ctx, cancel := context.WithTimeout(ctx, c.wait)
	defer cancel()
	req := kmsg.NewPtrListPartitionReassignmentsRequest() // of all topics
	req.TimeoutMillis = int32(c.wait.Milliseconds())
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil {
		return nil
	}
	all := additions{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			all[topicpartition.ByName{Topic: t.Topic, Partition: p.Partition}] = p.AddingReplicas
		}
	}
	return all
}
