//go:build slow

package sim

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/quorum"
)

// describeQuorum asks a node who leads, who votes, and who follows.
func (w *world) describeQuorum(through *node) kmsg.DescribeQuorumResponseTopicPartition {
	w.t.Helper()
	req := kmsg.NewPtrDescribeQuorumRequest()
	req.SetVersion(2)
	topic := kmsg.NewDescribeQuorumRequestTopic()
	topic.Topic, topic.Partitions = quorum.Topic, append(topic.Partitions, kmsg.NewDescribeQuorumRequestTopicPartition())
	req.Topics = append(req.Topics, topic)
	var last error
	for range 100 {
		resp, err := w.ask(w.t.Context(), through, req)
		last = err
		if err == nil {
			if p := resp.(*kmsg.DescribeQuorumResponse).Topics[0].Partitions[0]; p.ErrorCode == 0 {
				return p
			}
		}
		time.Sleep(100 * time.Millisecond)
	}
	w.t.Fatalf("seed %d: nobody describes the quorum: %v", w.seed, last)
	panic("not reached")
}

// directoryOf returns the directory with which a node follows the quorum now: one that it lost may
// be known for some minutes still.
func (w *world) directoryOf(through, n *node) [16]byte {
	for range 20 { // a controller may be started before its first fetch has reached the leader
		q := w.describeQuorum(through)
		directory, heard := uuid.Zero, int64(-2)
		for _, r := range slices.Concat(q.Observers, q.CurrentVoters) {
			if int(r.ReplicaID) == n.id && r.LastFetchTimestamp > heard {
				directory, heard = r.ReplicaDirectoryID, r.LastFetchTimestamp
			}
		}
		if directory != uuid.Zero {
			return directory
		}
		time.Sleep(100 * time.Millisecond)
	}
	w.t.Fatalf("seed %d: node %d does not follow the quorum", w.seed, n.id)
	panic("not reached")
}

// addVoter lets a controller vote, through a broker.
func (w *world) addVoter(through, n *node) {
	w.t.Helper()
	w.changeVoter(through, n, func() kmsg.Request {
		req := kmsg.NewPtrAddRaftVoterRequest()
		req.VoterID, req.VoterDirectoryID, req.TimeoutMillis, req.Listeners = int32(n.id), w.directoryOf(through, n), 1000, []kmsg.AddRaftVoterRequestListener{}
		return req
	})
}

// removeVoter takes the vote from a controller with that directory, through a broker.
func (w *world) removeVoter(through, n *node, directory [16]byte) {
	w.t.Helper()
	w.changeVoter(through, n, func() kmsg.Request {
		req := kmsg.NewPtrRemoveRaftVoterRequest()
		req.VoterID, req.VoterDirectoryID = int32(n.id), directory
		return req
	})
}

// changeVoter sends a request that says whether a controller votes, until that is done or refused.
func (w *world) changeVoter(through, n *node, request func() kmsg.Request) {
	w.t.Helper()
	var err error
	for range 100 {
		ctx, cancel := context.WithTimeout(w.t.Context(), 20*time.Second)
		var resp kmsg.Response
		resp, err = w.ask(ctx, through, request())
		cancel()
		switch r := resp.(type) {
		case *kmsg.AddRaftVoterResponse:
			err = kerr.ErrorForCode(r.ErrorCode)
		case *kmsg.RemoveRaftVoterResponse:
			err = kerr.ErrorForCode(r.ErrorCode)
		}
		if err == nil || errors.Is(err, kerr.VoterNotFound) { // a try whose answer was lost has removed it
			return
		}
		if !errors.Is(err, kerr.RequestTimedOut) && !errors.Is(err, kerr.NotController) {
			break
		}
	}
	w.t.Fatalf("seed %d: change whether node %d votes: %v", w.seed, n.id, err)
}

// TestControllersComeAndGo: one controller becomes three, whose configuration never names more than
// the first. Then the first one's disk is lost and replaced, and at last it goes.
func TestControllersComeAndGo(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, 1)
		first, broker := w.nodes[0], w.brokers()[0]
		first.settings = map[string]string{"controller.quorum.voters": "1@node1:9093"}
		for _, n := range w.nodes[1:] {
			n.settings = map[string]string{"controller.quorum.voters": "", "controller.quorum.bootstrap.servers": "node1:9093"}
		}
		w.startAll()
		defer w.stopAll()
		w.createTopic(broker, "a")
		for _, n := range w.nodes[1:3] {
			w.addVoter(broker, n)
		}
		if voters := w.describeQuorum(broker).CurrentVoters; len(voters) != 3 {
			t.Fatalf("voters %+v", voters)
		}
		lost := w.directoryOf(broker, first)
		first.stop()
		w.createTopic(broker, "b")

		first.fs = emptyDisk(t)
		first.settings = map[string]string{"controller.quorum.voters": "1@node1:9093", "controller.quorum.bootstrap.servers": "node1:9093,node2:9093,node3:9093"}
		if err := first.start(t.Context()); err == nil || !strings.Contains(err.Error(), "belongs to cluster") {
			t.Fatalf("the node from which the cluster grew begins another one: %v", err)
		}
		first.settings = map[string]string{"controller.quorum.voters": "", "controller.quorum.bootstrap.servers": "node2:9093,node3:9093"}
		if err := first.start(t.Context()); err == nil {
			t.Fatal("a voter with an emptied disk started")
		}
		first.formatNew = []string{"/data"}
		if err := first.start(t.Context()); err != nil {
			t.Fatal(err)
		}
		w.removeVoter(broker, first, lost)
		w.addVoter(broker, first)
		w.nodes[1].stop()
		w.createTopic(broker, "c") // the new disk is needed for that
		w.startAll()
		w.compareLogs()
	})
}

// TestControllerKilledWhileItJoins: a new controller is killed at any moment while it joins the
// quorum, and started again. It votes soon after.
func TestControllerKilledWhileItJoins(t *testing.T) {
	t.Parallel()
	for after := time.Duration(0); after < 180*time.Millisecond; after += 3 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 1, 2, 1)
			defer w.stopAll()
			first, second, broker := w.nodes[0], w.nodes[1], w.brokers()[0]
			first.settings = map[string]string{"controller.quorum.voters": "1@node1:9093"}
			second.settings = map[string]string{"controller.quorum.voters": "", "controller.quorum.bootstrap.servers": "node1:9093"}
			for _, n := range []*node{first, broker, second} {
				if n == second {
					n.fs.Inject(func(vfs.Op) error { time.Sleep(time.Millisecond); return nil })
				}
				if err := n.start(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			isSecond := func(r kmsg.DescribeQuorumResponseTopicPartitionReplicaState) bool {
				return int(r.ReplicaID) == second.id
			}
			for i := 0; i < 1000 && !slices.ContainsFunc(w.describeQuorum(broker).Observers, isSecond); i++ {
				time.Sleep(time.Millisecond) // its start does not wait for its first fetch
			}
			var joining sync.WaitGroup
			joining.Go(func() { w.addVoter(broker, second) })
			time.Sleep(after)
			second.kill()
			if err := second.start(t.Context()); err != nil {
				t.Fatal(err)
			}
			began := time.Now()
			if joining.Wait(); time.Since(began) > 20*time.Second {
				t.Errorf("killed after %v, it votes only after %v", after, time.Since(began))
			}
		})
	}
}
