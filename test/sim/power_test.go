//go:build slow

package sim

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/vfs"
)

// cutPower cuts the power of all nodes at the same moment.
func (w *world) cutPower() {
	for _, n := range w.nodes {
		n.dark.Store(true)
	}
	for _, n := range w.nodes {
		n.crash()
	}
}

// coordinator returns the broker that coordinates the group. The first call has its topic created.
func (w *world) coordinator() (*node, error) {
	req := kmsg.NewPtrFindCoordinatorRequest()
	req.SetVersion(3)
	req.CoordinatorKey = "g"
	var last error
	for _, n := range w.brokers() {
		resp, err := w.askFor(10*time.Second, n, req)
		if err == nil {
			err = kerr.ErrorForCode(resp.(*kmsg.FindCoordinatorResponse).ErrorCode)
		}
		if err == nil {
			return w.nodes[resp.(*kmsg.FindCoordinatorResponse).NodeID-1], nil
		}
		last = err
	}
	return nil, last
}

// askCoordinator sends a request about the group until it is answered without an error.
func askCoordinator[R kmsg.Response](w *world, req kmsg.Request, code func(R) int16) R {
	w.t.Helper()
	var last error
	for deadline := time.Now().Add(2 * time.Minute); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		n, err := w.coordinator()
		if err != nil {
			last = err
			continue
		}
		resp, err := w.askFor(10*time.Second, n, req)
		if err == nil {
			err = kerr.ErrorForCode(code(resp.(R)))
		}
		if err == nil {
			return resp.(R)
		}
		last = err
	}
	w.t.Fatalf("seed %d: %T was not answered within two minutes: %v", w.seed, req, last)
	panic("not reached")
}

// commitOffset commits an offset of partition 0 of a topic for a group, until that is acknowledged.
func (w *world) commitOffset(topic string, offset int64) {
	w.t.Helper()
	req := kmsg.NewPtrOffsetCommitRequest()
	req.SetVersion(8)
	req.Group, req.Generation = "g", -1
	t, p := kmsg.NewOffsetCommitRequestTopic(), kmsg.NewOffsetCommitRequestTopicPartition()
	p.Offset = offset
	t.Topic, t.Partitions = topic, append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	askCoordinator(w, req, func(r *kmsg.OffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
}

// TestAcksAllTakesOneSync: an answer to acks=all comes after one fsync, which all replicas do at
// the same time, and not when the next background flush or fetch is due. Consumers do not wait for
// it.
func TestAcksAllTakesOneSync(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const fsync = 40 * time.Millisecond
		w := startWorld(t, 1, 1, 3)
		topic := w.createReplicated("r", 3, 2)
		w.write("r", topic, "first")
		for _, n := range w.brokers() {
			n.fs.Inject(func(op vfs.Op) error {
				if op.Kind == vfs.OpSync {
					time.Sleep(fsync)
				}
				return nil
			})
		}
		leader := w.leaderOf("r")
		for i := range 20 {
			time.Sleep(time.Duration(i*70) * time.Millisecond) // a fetch waits for up to 500 ms
			synctest.Wait()
			began := time.Now()
			if err := w.writeOnce(leader, topic, "x"); err != nil {
				t.Fatal(err)
			}
			// Two hops of up to a millisecond each to write, three round trips between the brokers.
			if took := time.Since(began); took < fsync || took > fsync+15*time.Millisecond {
				t.Errorf("write %d took %v, an fsync takes %v", i, took, fsync)
			}
		}
	})
}

// leaderOf returns the broker that leads partition 0 of a topic.
func (w *world) leaderOf(topic string) *node {
	w.t.Helper()
	p, err := w.partition(topic)
	if err != nil || p.Leader < 0 {
		w.t.Fatalf("seed %d: partition 0 of %s is led by %d (%v)", w.seed, topic, p.Leader, err)
	}
	return w.nodes[p.Leader-1]
}
