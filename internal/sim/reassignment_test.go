package sim

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// TestReassignment moves a partition between five brokers, with more replicas or fewer, while it is
// written to with acks=all and brokers fail. Some moves are taken back or replaced by another
// before they have ended. In the end the replicas are where they should be, and only there, with
// every record that was acknowledged.
func TestReassignment(t *testing.T) {
	seeds(t, func(t *testing.T, seed uint64) {
		w := startWorld(t, seed, 1, 5)
		topic := w.createReplicated("r", 3, 2)
		stop := w.keepWriting("r", topic, 1, 50*time.Millisecond)
		var target []int32
		for range 6 {
			target = nil
			for _, i := range w.rng.Perm(5)[:2+w.rng.IntN(3)] {
				target = append(target, int32(w.brokers()[i].id))
			}
			w.reassign("r", target)
			switch w.rng.IntN(4) {
			case 0:
				w.brokerMishap()
			case 1:
				time.Sleep(time.Duration(w.rng.IntN(100)) * time.Millisecond)
				w.reassign("r", nil)
			case 2:
				continue // the next one replaces it
			}
			w.awaitReassigned("r")
			time.Sleep(time.Duration(w.rng.IntN(2000)) * time.Millisecond)
		}
		w.reassign("r", target)
		w.awaitReassigned("r")
		acknowledged := stop()
		w.awaitInSync("r", len(target))
		time.Sleep(2 * time.Second) // until the followers know the high watermark
		synctest.Wait()
		p, err := w.partition("r")
		if err != nil || !slices.Equal(p.Replicas, target) {
			t.Fatalf("seed %d: the replicas are on %v, want %v; %v", seed, p.Replicas, target, err)
		}
		var replicas []*node
		for _, n := range w.brokers() {
			if slices.Contains(target, int32(n.id)) {
				replicas = append(replicas, n)
			} else if _, err := n.fs.Stat("/data/r-0"); err == nil {
				t.Errorf("seed %d: node %d still has the partition", seed, n.id)
			}
		}
		w.checkReplicas(replicas, topic, acknowledged)
	})
}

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
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(100 * time.Millisecond) {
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
