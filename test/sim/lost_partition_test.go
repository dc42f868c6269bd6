//go:build slow

package sim

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
)

// TestPartitionIsGoneAtStart has one broker lose the directory of a partition while all are
// stopped. It says so when it registers, and does not lead before it has the records again.
// Otherwise the others would cut their logs to its empty one.
func TestPartitionIsGoneAtStart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 1, 3)
		topic := w.createReplicated("r", 3, 2)
		acknowledged := w.writeTen("r", topic)
		w.awaitInSync("r", 3)
		time.Sleep(6 * time.Second) // the checkpoints are written
		for _, n := range w.brokers() {
			n.stop()
		}
		last := w.brokers()[2]
		last.loseDirectory("/data/r-0")
		if err := last.start(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		if p, err := w.partition("r"); err != nil || p.Leader == int32(last.id) {
			t.Errorf("partition 0 is led by %d, which has lost its records (%v)", p.Leader, err)
		}
		w.startAll()
		w.awaitInSync("r", 3)
		w.checkReplicas(w.brokers(), topic, [][]string{acknowledged})
	})
}

// TestLostReplicaIsNotElected: a broker that had stopped was eligible to lead a partition, and lost
// its directory. The leader dies before the records are copied again. The other one must wait for
// it.
func TestLostReplicaIsNotElected(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 1, 2)
		topic := w.createReplicated("r", 2, 2)
		w.write("r", topic, "x")
		w.awaitInSync("r", 2)
		time.Sleep(6 * time.Second) // the checkpoints are written
		leader, other := w.leaderAndFollower("r")
		other.stop()
		other.loseDirectory("/data/r-0")
		w.net.Cut(leader.host(), other.host())
		if err := other.start(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		leader.kill()
		time.Sleep(15 * time.Second)
		if p, err := w.partition("r"); err != nil || p.Leader >= 0 {
			t.Errorf("partition 0 is led by %d, which has lost its records (%v)", p.Leader, err)
		}
		w.net.Heal(leader.host(), other.host())
		w.startAll()
		w.awaitInSync("r", 2)
		w.checkReplicas(w.brokers(), topic, [][]string{{"x"}})
	})
}

// TestLastReplicaIsGoneAtStart: the broker that led last loses the directory of a partition. It
// does not lead with an empty log, although nobody else is known to have all records, and neither
// does it after another start. Once an administrator has another replica lead, all records are
// there.
func TestLastReplicaIsGoneAtStart(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(w *world){
		"stopped":   func(w *world) { w.brokers()[2].stop() },
		"power cut": (*world).cutPower,
	} {
		synctest.Test(t, func(t *testing.T) {
			w := startWorld(t, 1, 1, 3)
			topic := w.createReplicated("r", 3, 1)
			acknowledged := w.writeTen("r", topic)
			w.awaitInSync("r", 3)
			w.leaveLastAlone()
			end(w)
			last := w.brokers()[2]
			last.loseDirectory("/data/r-0")
			w.startInTurn()
			for _, restart := range []func(){func() {}, last.stop, last.kill} {
				restart()
				w.startAll()
				time.Sleep(10 * time.Second)
				if p, err := w.partition("r"); err != nil || p.Leader >= 0 {
					t.Fatalf("%s: partition 0 is led by %d (%v)", name, p.Leader, err)
				}
			}
			w.electUnclean("r")
			w.awaitInSync("r", 3)
			w.checkReplicas(w.brokers(), topic, [][]string{acknowledged})
		})
	}
}

// leaveLastAlone stops two of three brokers, and waits until the third has written its checkpoints.
func (w *world) leaveLastAlone() {
	for _, n := range w.brokers()[:2] {
		n.stop()
	}
	time.Sleep(6 * time.Second)
}

// TestLastReplicaNeedsNoController: with min.insync.replicas=1, the replica that is left after a
// controlled shutdown of the others takes writes without a quorum. The others stop as leaders, or
// as followers.
func TestLastReplicaNeedsNoController(t *testing.T) {
	t.Parallel()
	for last := range 3 {
		synctest.Test(t, func(t *testing.T) {
			w := startWorld(t, 1, 1, 3)
			topic := w.createReplicated("r", 3, 1)
			w.awaitInSync("r", 3)
			for i, n := range w.brokers() {
				if i != last {
					n.stop()
				}
			}
			time.Sleep(time.Second)
			w.nodes[0].kill()
			w.write("r", topic, "x")
		})
	}
}

// TestReplicaIsGoneAfterPowerCut: with min.insync.replicas=1, all replicas were in sync when the
// power failed, and the last to return has lost its directory. That needs no administrator.
func TestReplicaIsGoneAfterPowerCut(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 1, 3)
		topic := w.createReplicated("r", 3, 1)
		acknowledged := w.writeTen("r", topic)
		w.awaitInSync("r", 3)
		w.cutPower()
		w.brokers()[2].loseDirectory("/data/r-0")
		w.startInTurn()
		w.awaitInSync("r", 3)
		w.checkReplicas(w.brokers(), topic, [][]string{acknowledged})
	})
}

// TestAllReplicasAreGoneAtStart: if all replicas of a partition are gone, an administrator can have
// it begin anew.
func TestAllReplicasAreGoneAtStart(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 1, 3)
		topic := w.createReplicated("r", 3, 1)
		w.write("r", topic, "x")
		w.leaveLastAlone()
		w.cutPower()
		for _, n := range w.brokers() {
			n.loseDirectory("/data/r-0")
		}
		w.startInTurn()
		time.Sleep(10 * time.Second)
		w.electUnclean("r")
		w.write("r", topic, "y")
		w.awaitInSync("r", 3)
	})
}

// writeTen writes ten records, one after the other, and returns their values.
func (w *world) writeTen(name string, topic uuid.UUID) (values []string) {
	w.t.Helper()
	for i := range 10 {
		values = append(values, fmt.Sprint("record-", i))
		w.write(name, topic, values[i])
	}
	return values
}

// TestTopicIDRots: one broker reads another topic's id beside the records of a partition, because
// its disk has changed a letter. The others do not cut their logs to the new one that it makes.
func TestTopicIDRots(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 1, 3)
		topic := w.createReplicated("r", 3, 2)
		w.write("r", topic, "x")
		w.awaitInSync("r", 3)
		time.Sleep(6 * time.Second) // the checkpoints are written
		for _, n := range w.brokers() {
			n.stop()
		}
		last := w.brokers()[2]
		const file = "/data/r-0/partition.metadata"
		b, err := vfs.ReadFile(last.fs, file)
		if err != nil {
			t.Fatal(err)
		}
		if letter := &b[len(b)-5]; *letter == 'a' {
			*letter = 'b'
		} else {
			*letter = 'a'
		}
		if err := vfs.WriteFileAtomic(last.fs, file, b); err != nil {
			t.Fatal(err)
		}
		for _, restart := range []func(){func() {}, last.stop, last.kill} {
			restart()
			if err := last.start(t.Context()); err != nil {
				t.Fatal(err)
			}
			time.Sleep(10 * time.Second)
			if p, err := w.partition("r"); err != nil || p.Leader == int32(last.id) {
				t.Fatalf("partition 0 is led by %d, which has lost its records (%v)", p.Leader, err)
			}
		}
		w.startAll()
		w.awaitInSync("r", 3)
		w.checkReplicas(w.brokers(), topic, [][]string{{"x"}})
	})
}

// TestNoNewBeginningWhileABrokerIsDown: one replica is gone, and the broker with the other one is
// down. The partition does not begin anew, although an administrator would have any replica lead.
func TestNoNewBeginningWhileABrokerIsDown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 1, 2)
		topic := w.createReplicated("r", 2, 1)
		w.write("r", topic, "x")
		w.awaitInSync("r", 2)
		time.Sleep(6 * time.Second) // the checkpoints are written
		last, other := w.leaderAndFollower("r")
		other.stop()
		last.stop()
		last.loseDirectory("/data/r-0")
		if err := last.start(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		if err := w.tryElectUnclean(last, "r"); !errors.Is(err, kerr.EligibleLeadersNotAvailable) {
			t.Errorf("the election ended with %v", err)
		}
		w.startAll()
		time.Sleep(5 * time.Second)
		w.electUnclean("r")
		w.awaitInSync("r", 2)
		w.checkReplicas(w.brokers(), topic, [][]string{{"x"}})
	})
}

func (n *node) loseDirectory(path string) {
	n.w.t.Helper()
	if err := errors.Join(n.fs.RemoveAll(path), n.fs.SyncDir("/data")); err != nil {
		n.w.t.Fatal(err)
	}
}

// startInTurn starts the nodes that are down, one after the other.
func (w *world) startInTurn() {
	w.t.Helper()
	for _, n := range w.nodes {
		if n.process == nil {
			if err := n.start(w.t.Context()); err != nil {
				w.t.Fatal(err)
			}
		}
	}
}

// electUnclean has any replica of partition 0 of a topic lead that is left.
func (w *world) electUnclean(topic string) {
	w.t.Helper()
	if err := w.tryElectUnclean(w.brokers()[0], topic); err != nil {
		w.t.Fatalf("seed %d: elect a leader: %v", w.seed, err)
	}
}

func (w *world) tryElectUnclean(through *node, topic string) error {
	return w.tryElect(through, topic, unclean)
}

// The types of an election, with Kafka's codes.
const (
	preferred int8 = 0
	unclean   int8 = 1
)

// tryElect asks a broker for an election in the first partition of a topic.
func (w *world) tryElect(through *node, topic string, election int8) error {
	req := kmsg.NewPtrElectLeadersRequest()
	req.SetVersion(2)
	req.ElectionType, req.TimeoutMillis = election, 10_000
	t := kmsg.NewElectLeadersRequestTopic()
	t.Topic, t.Partitions = topic, []int32{0}
	req.Topics = append(req.Topics, t)
	return kerr.ErrorForCode(mustAsk[*kmsg.ElectLeadersResponse](through, req).Topics[0].Partitions[0].ErrorCode)
}
