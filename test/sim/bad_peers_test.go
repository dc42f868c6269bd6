//go:build slow

package sim

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
)

const otherCluster = "AAAAAAAAAAAAAAAAAAAAEQ"

// emptyDisk returns a disk with an empty data directory.
func emptyDisk(t *testing.T) *vfs.Mem {
	t.Helper()
	disk := vfs.NewMem()
	if err := errors.Join(disk.MkdirAll("/data", 0o755), disk.SyncDir("/")); err != nil {
		t.Fatal(err)
	}
	return disk
}

// expectRefusal starts a node that must not get in, and checks the error and the log. The others
// must go on as before.
func (w *world) expectRefusal(n *node, code *kerr.Error, says, logs string) {
	w.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	err := n.start(ctx)
	if err == nil {
		n.stop()
	}
	if !errors.Is(err, code) || !strings.Contains(err.Error(), says) {
		w.t.Errorf("the start ended with %v; want %s, and %q", err, code.Message, says)
	}
	if !strings.Contains(w.log.String(), logs) {
		w.t.Errorf("the log does not say %q:\n%s", logs, &w.log)
	}
}

// TestBrokerOfAnotherCluster: it is told so, and does not start.
func TestBrokerOfAnotherCluster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 3, 2)
		stranger := w.brokers()[1]
		stranger.stop()
		stranger.fs, w.clusterID = emptyDisk(t), otherCluster
		w.expectRefusal(stranger, kerr.InconsistentClusterID, "log.dirs", "a controller belongs to another cluster")
		w.createTopic(w.brokers()[0], "unharmed")
	})
}

// TestControllerOfAnotherCluster: it takes no part in the quorum, and both sides say why.
func TestControllerOfAnotherCluster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 3, 1)
		stranger := w.nodes[2]
		stranger.stop()
		stranger.fs, w.clusterID = emptyDisk(t), otherCluster
		if err := stranger.start(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		for _, peer := range []string{"nodeId=1", "nodeId=3"} {
			if !strings.Contains(w.log.String(), `msg="another controller belongs to another cluster`) || !strings.Contains(w.log.String(), peer) {
				t.Errorf("the log does not speak of %s:\n%s", peer, &w.log)
			}
		}
		w.createTopic(w.brokers()[0], "unharmed")
	})
}

// TestSameNodeID: of two brokers with the same node.id the first stays.
func TestSameNodeID(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 1, 2)
		first := w.brokers()[1]
		w.createTopic(first, "before")
		twin := &node{w: w, id: first.id, fs: emptyDisk(t), settings: map[string]string{
			"listeners": "PLAINTEXT://twin:9092", "initial.broker.registration.timeout.ms": "5000"}}
		w.expectRefusal(twin, kerr.DuplicateBrokerRegistration, "same node.id", "another process is registered with this node.id")
		w.createTopic(first, "after")
	})
}

// TestStaleBrokerEpoch: a former incarnation of a leader cannot change the in-sync replicas.
func TestStaleBrokerEpoch(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 1, 3)
		topic := w.createReplicated("r", 3, 2)
		w.write("r", topic, "x")
		w.awaitInSync("r", 3)
		p := w.partitionOf("r")
		req := kmsg.NewPtrAlterPartitionRequest()
		req.SetVersion(3)
		req.BrokerID, req.BrokerEpoch = p.Leader, 1
		rt, rp := kmsg.NewAlterPartitionRequestTopic(), kmsg.NewAlterPartitionRequestTopicPartition()
		member := kmsg.NewAlterPartitionRequestTopicPartitionNewEpochISR()
		member.BrokerID, member.BrokerEpoch = p.Leader, -1
		rp.LeaderEpoch, rp.NewEpochISR = p.LeaderEpoch, append(rp.NewEpochISR, member)
		rt.TopicID, rt.Partitions = topic, append(rt.Partitions, rp)
		req.Topics = append(req.Topics, rt)
		resp := mustAsk[*kmsg.AlterPartitionResponse](w.nodes[0], req)
		if resp.ErrorCode != kerr.StaleBrokerEpoch.Code {
			t.Errorf("answered with error code %d, want STALE_BROKER_EPOCH", resp.ErrorCode)
		}
		if after, err := w.partition("r"); err != nil || len(after.ISR) != 3 {
			t.Errorf("in sync are %v, %v", after.ISR, err)
		}
	})
}

// TestFetchBeyondTheEnd: a follower that claims to have more than its leader is refused, and does
// not move the high watermark.
func TestFetchBeyondTheEnd(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 1, 2)
		topic := w.createReplicated("r", 2, 1)
		w.write("r", topic, "x")
		w.awaitInSync("r", 2)
		p := w.partitionOf("r")
		leader, follower := w.leaderAndFollower("r")
		follower.vanish()
		if err := w.writeOnce(leader, topic, "y"); !errors.Is(err, kerr.RequestTimedOut) {
			t.Errorf("without the follower a write ended with %v", err)
		}
		for _, last := range []int32{-1, p.LeaderEpoch} {
			req := followerFetch(follower, topic, p.LeaderEpoch, 1000)
			req.Topics[0].Partitions[0].LastFetchedEpoch = last
			got := mustAsk[*kmsg.FetchResponse](leader, req).Topics[0].Partitions[0]
			answer := fmt.Sprintf("error code %d, diverging at %d", got.ErrorCode, got.DivergingEpoch.EndOffset)
			want := "error code 1, diverging at -1"
			if last >= 0 {
				want = "error code 0, diverging at 2"
			}
			if answer != want {
				t.Errorf("with last fetched epoch %d: %s, want %s", last, answer, want)
			}
		}
		if values := leader.readReplica(topic); len(values) != 1 {
			t.Errorf("consumers see %v, although the second record is on the leader alone", values)
		}
		follower.isolate(false)
	})
}

// TestFetchWithAnotherBrokerEpoch: what is fetched in a follower's name without its broker epoch
// does not count as fetched by the follower. No record is acknowledged that only the leader has.
func TestFetchWithAnotherBrokerEpoch(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 1, 2)
		topic := w.createReplicated("r", 2, 2)
		w.write("r", topic, "x")
		w.awaitInSync("r", 2)
		p := w.partitionOf("r")
		leader, follower := w.leaderAndFollower("r")
		follower.vanish()
		written := make(chan error)
		go func() { written <- w.writeOnce(leader, topic, "y") }()
		time.Sleep(time.Second)
		for _, x := range []struct {
			version int16
			epoch   int64
		}{{17, -1}, {17, 1 << 62}, {14, -1}} { // 14 is the last version without a broker epoch
			req := followerFetch(follower, topic, p.LeaderEpoch, 2)
			req.SetVersion(x.version)
			req.ReplicaID, req.ReplicaState.Epoch = int32(follower.id), x.epoch
			got := mustAsk[*kmsg.FetchResponse](leader, req).Topics[0].Partitions[0]
			if got.ErrorCode != kerr.NotLeaderForPartition.Code {
				t.Errorf("version %d with broker epoch %d: error code %d", x.version, x.epoch, got.ErrorCode)
			}
		}
		if err := <-written; !errors.Is(err, kerr.RequestTimedOut) {
			t.Errorf("without the follower a write ended with %v", err)
		}
		follower.isolate(false)
	})
}

// followerFetch returns a fetch in a follower's name, without its broker epoch.
func followerFetch(follower *node, topic uuid.UUID, leaderEpoch int32, offset int64) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.SetVersion(17)
	req.ReplicaState.ID, req.ReplicaState.Epoch, req.SessionEpoch, req.MaxBytes = int32(follower.id), -1, -1, 1<<20
	ft, fp := kmsg.NewFetchRequestTopic(), kmsg.NewFetchRequestTopicPartition()
	fp.FetchOffset, fp.LastFetchedEpoch, fp.CurrentLeaderEpoch, fp.PartitionMaxBytes = offset, leaderEpoch, leaderEpoch, 1<<20
	ft.TopicID, ft.Partitions = topic, append(ft.Partitions, fp)
	req.Topics = append(req.Topics, ft)
	return req
}
