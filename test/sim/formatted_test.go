//go:build slow

package sim

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/quorum"
)

// format does what `kafka-storage format` does on a controller, given --initial-controllers with
// those voters, or --no-initial-controllers if there are none. The cluster begins with the records
// in values, or with the latest levels of all features.
func (n *node) format(directory uuid.UUID, voters []quorum.Replica, values ...[]byte) {
	n.w.t.Helper()
	text := fmt.Sprintf("version=1\ncluster.id=%s\nnode.id=%d\ndirectory.id=%s\n", clusterID, n.id, directory)
	err := vfs.WriteFileAtomic(n.fs, "/data/meta.properties", []byte(text))
	if err := errors.Join(err, quorum.Format(n.fs, "/data", voters, values)); err != nil {
		n.w.t.Fatal(err)
	}
}

// bootstrapWorld is a world whose nodes know the controllers by
// controller.quorum.bootstrap.servers.
func bootstrapWorld(t *testing.T, seed uint64) *world {
	w := newWorld(t, seed, 3, 1)
	for _, n := range w.nodes {
		n.settings = map[string]string{"controller.quorum.voters": "", "controller.quorum.bootstrap.servers": "node1:9093,node2:9093,node3:9093"}
	}
	return w
}

func (w *world) asVoters(directories ...uuid.UUID) (voters []quorum.Replica) {
	for i, d := range directories {
		n := w.nodes[i]
		voters = append(voters, quorum.Replica{NodeID: int32(n.id), DirectoryID: d, Endpoints: []quorum.Endpoint{{Name: "CONTROLLER", Host: n.host(), Port: 9093}}})
	}
	return voters
}

// TestFormattedControllers: controllers whose directories name them all decide together. One whose
// disk is lost has no vote until it is added, even if it is formatted again.
func TestFormattedControllers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := bootstrapWorld(t, 1)
		voters := w.asVoters(uuid.Random(), uuid.Random(), uuid.Random())
		for i, v := range voters {
			w.nodes[i].format(v.DirectoryID, voters)
		}
		w.startAll()
		defer w.stopAll()
		w.createTopic(w.brokers()[0], "a")
		n := w.nodes[0]
		n.stop()
		if err := n.start(t.Context()); err != nil {
			t.Fatal(err)
		}
		w.createTopic(w.brokers()[0], "b")

		n.stop()
		n.fs = emptyDisk(t)
		replacement := uuid.Random()
		voters[0].DirectoryID = replacement
		n.format(voters[0].DirectoryID, voters)
		if err := n.start(t.Context()); err != nil {
			t.Fatal(err)
		}
		w.createTopic(w.brokers()[0], "c")
		now := w.describeQuorum(w.brokers()[0]).CurrentVoters
		if slices.ContainsFunc(now, func(r kmsg.DescribeQuorumResponseTopicPartitionReplicaState) bool {
			return r.ReplicaDirectoryID == replacement
		}) {
			t.Errorf("the new disk votes: %+v", now)
		}
		w.heal()
		w.compareLogs()
	})
}

// TestControllerToBeAdded: one controller was formatted with --standalone, and leads alone. The
// others follow until they are added.
func TestControllerToBeAdded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := bootstrapWorld(t, 1)
		voters := w.asVoters(uuid.Random())
		w.nodes[0].format(voters[0].DirectoryID, voters)
		w.nodes[1].format(uuid.Random(), nil)
		w.nodes[2].format(uuid.Random(), voters)
		defer w.stopAll()
		w.startAll()
		broker := w.brokers()[0]
		for _, n := range w.nodes[1:3] {
			w.addVoter(broker, n)
		}
		w.nodes[0].stop()
		w.createTopic(broker, "a")
	})
}
