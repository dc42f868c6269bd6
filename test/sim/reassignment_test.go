//go:build slow

package sim

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// reassign has the partition of a topic move to these brokers, or stay if there are none.
func (w *world) reassign(topic string, replicas []int32) {
	w.t.Helper()
	w.reassignThrough(w.brokers()[0], topic, replicas)
}

// reassignThrough is reassign through a broker.
func (w *world) reassignThrough(through *node, topic string, replicas []int32) {
	w.t.Helper()
	req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
	req.SetVersion(1)
	req.AllowReplicationFactorChange, req.TimeoutMillis = true, 10_000
	t, p := kmsg.NewAlterPartitionAssignmentsRequestTopic(), kmsg.NewAlterPartitionAssignmentsRequestTopicPartition()
	p.Replicas = replicas
	t.Topic, t.Partitions = topic, append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	resp := mustAsk[*kmsg.AlterPartitionAssignmentsResponse](through, req)
	code := resp.Topics[0].Partitions[0].ErrorCode
	if err := kerr.ErrorForCode(code); err != nil && err != kerr.NoReassignmentInProgress {
		w.t.Fatalf("seed %d: reassign %s to %v: %v", w.seed, topic, replicas, err)
	}
}

// awaitReassigned waits until no partition of the topic is being moved.
func (w *world) awaitReassigned(topic string) {
	w.t.Helper()
	req := kmsg.NewPtrListPartitionReassignmentsRequest()
	for deadline := time.Now().Add(time.Minute); ; <-time.After(100 * time.Millisecond) {
		resp := mustAsk[*kmsg.ListPartitionReassignmentsResponse](w.brokers()[0], req)
		if len(resp.Topics) == 0 {
			return
		}
		if time.Now().After(deadline) {
			p, err := w.partition(topic)
			w.t.Fatalf("seed %d: still reassigning %+v; in sync are %v, %v", w.seed, resp.Topics[0].Partitions, p.ISR, err)
		}
	}
}
