//go:build slow

package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/observe/health"
	"ottla/test/testenv"
)

const firstSegmentOfR = "/data/r-0/00000000000000000000.log"

// TestBestLogLeadsAfterCrashOfAll: all three replicas are killed, and one comes back with less than
// it had. Whichever it is, and whether it returns first or last, nothing acknowledged is lost and
// no election counts as unclean.
func TestBestLogLeadsAfterCrashOfAll(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	for _, fault := range []string{"shortened", "old copy", "directory gone"} {
		for victim := range 3 {
			for _, returns := range []string{"first", "last"} {
				t.Run(fmt.Sprint(fault, "/", victim, "/", returns), func(t *testing.T) {
					synctest.Test(t, func(t *testing.T) {
						w := startWorld(t, 1, 1, 3)
						topic := w.createReplicated("r", 3, 2)
						w.write("r", topic, "x")
						w.awaitInSync("r", 3)
						damaged := w.brokers()[victim]
						oldCopy := damaged.fs.Crash(1, nil)
						acknowledged := w.writeTen("r", topic)
						time.Sleep(6 * time.Second) // the checkpoints are written
						w.killAll()
						switch fault {
						case "shortened":
							damaged.halve(firstSegmentOfR)
						case "old copy":
							damaged.fs = oldCopy
						case "directory gone":
							damaged.loseDirectory("/data/r-0")
						}
						intact := slices.DeleteFunc(w.brokers(), func(n *node) bool { return n == damaged })
						order := [][]*node{{w.nodes[0], damaged}, intact}
						if returns == "last" {
							order = [][]*node{append([]*node{w.nodes[0]}, intact...), {damaged}}
						}
						for _, nodes := range order {
							w.startThese(nodes...)
							time.Sleep(15 * time.Second)
						}
						w.awaitInSync("r", 3)
						w.checkReplicas(w.brokers(), topic, [][]string{acknowledged})
						if strings.Contains(w.log.String(), "unclean election") {
							t.Errorf("an election was logged as unclean:\n%s", &w.log)
						}
					})
				})
			}
		}
	}
}

// TestReplicaNeverReturnsAfterCrashOfAll: the other two serve the partition within a minute.
func TestReplicaNeverReturnsAfterCrashOfAll(t *testing.T) {
	t.Parallel()
	for gone := range 3 {
		synctest.Test(t, func(t *testing.T) {
			w := startWorld(t, 1, 1, 3)
			topic := w.createReplicated("r", 3, 2)
			w.awaitInSync("r", 3)
			acknowledged := w.writeTen("r", topic)
			w.cutPower()
			left := slices.Delete(w.brokers(), gone, gone+1)
			began := time.Now()
			w.startThese(w.nodes[0], left[0], left[1])
			for p, err := w.partition("r"); err != nil || len(p.ISR) < 2 || slices.Contains(p.ISR, int32(gone+2)); p, err = w.partition("r") {
				if time.Sleep(time.Second); time.Since(began) > time.Minute {
					t.Fatalf("broker %d is gone: after a minute the partition is %+v (%v)", gone+2, p, err)
				}
			}
			w.write("r", topic, "y")
			w.checkReplicas(left, topic, [][]string{append(acknowledged, "y")})
		})
	}
}

// TestOldCopyWhileAnotherNeverReturns: after a crash of all replicas one comes back from an old
// copy of its disk, and one not at all. The intact one leads, also if the controller has removed it
// from the ISR first, so that the metadata lists it neither in the ELR nor in the last known ELR.
func TestOldCopyWhileAnotherNeverReturns(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	for first := range 3 {
		for step := 1; step <= 2; step++ {
			t.Run(fmt.Sprint(first, "/", step), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					w := startWorld(t, 1, 1, 3)
					topic := w.createReplicated("r", 3, 2)
					w.write("r", topic, "x")
					w.awaitInSync("r", 3)
					intact, restored := w.brokers()[first], w.brokers()[(first+step)%3]
					oldCopy := restored.fs.Crash(1, nil)
					acknowledged := w.writeTen("r", topic)
					w.killAll()
					restored.fs = oldCopy
					w.startThese(w.nodes[0], intact)
					w.startThese(restored)
					w.write("r", topic, "y")
					w.checkReplicas([]*node{intact, restored}, topic, [][]string{append(acknowledged, "y")})
				})
			})
		}
	}
}

// TestIncompleteLogWaitsForAll: a replica that has lost its tail does not lead while a member is
// absent, also after another restart has overwritten the evidence. If all have lost theirs, the
// best leads, and health says so.
func TestIncompleteLogWaitsForAll(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 1, 2)
		topic := w.createReplicated("r", 2, 2)
		w.awaitInSync("r", 2)
		w.writeTen("r", topic)
		time.Sleep(70 * time.Second) // the recovery points are written
		w.killAll()
		first, second := w.brokers()[0], w.brokers()[1]
		first.halve(firstSegmentOfR)
		second.halve(firstSegmentOfR)
		second.halve(firstSegmentOfR)
		for range 2 {
			first.stop()
			w.startThese(w.nodes[0], first)
			time.Sleep(2 * time.Minute)
			if p, err := w.partition("r"); err != nil || p.Leader >= 0 {
				t.Fatalf("partition 0 is led by %d, which has lost records (%v)", p.Leader, err)
			}
		}
		w.startThese(second)
		w.awaitInSync("r", 2)
		if values := second.readReplica(topic); len(values) < 4 {
			t.Errorf("the shorter log has won: %v", values)
		}
		for n, want := range map[*node]bool{first: true, second: false} {
			if problems := kinds(n.process.Problems()); strings.Contains(problems, string(health.IncompleteLeader)) != want {
				t.Errorf("the problems of broker %d are %q", n.id, problems)
			}
			if _, err := n.fs.Stat("/data/r-0/ottla-incomplete"); err == nil {
				t.Errorf("the log of broker %d is in sync, and still marked as incomplete", n.id)
			}
		}
	})
}

// TestTopicRecreatedWhileItsReplicaIsDown: a broker that finds the log of a deleted topic under the
// name of a new one has lost nothing, and leads.
func TestTopicRecreatedWhileItsReplicaIsDown(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 1, 3)
		w.write("r", w.createReplicated("r", 3, 1), "old")
		w.awaitInSync("r", 3)
		time.Sleep(6 * time.Second) // the checkpoints are written
		for _, n := range w.brokers() {
			n.crash()
		}
		// The controller has not noticed yet, and places the new topic on them.
		deletion := kmsg.NewPtrDeleteTopicsRequest()
		deletion.Topics = []kmsg.DeleteTopicsRequestTopic{{Topic: kmsg.StringPtr("r")}}
		deletion.Version = deletion.MaxVersion()
		mustAsk[*kmsg.DeleteTopicsResponse](w.nodes[0], deletion)
		created := mustAsk[*kmsg.CreateTopicsResponse](w.nodes[0], createTopicOf("r", 1, 3)).Topics[0]
		if created.ErrorCode != 0 {
			t.Fatalf("%+v", created)
		}
		w.startInTurn()
		w.awaitInSync("r", 3)
		w.write("r", created.TopicID, "new")
		w.checkReplicas(w.brokers(), created.TopicID, [][]string{{"new"}})
	})
}

// killAll kills the processes of all nodes at the same moment.
func (w *world) killAll() {
	for _, n := range w.nodes {
		n.kill()
	}
}

// startThese starts those of the nodes that are down, one after the other.
func (w *world) startThese(nodes ...*node) {
	w.t.Helper()
	for _, n := range nodes {
		if n.process != nil {
			continue
		}
		if err := n.start(w.t.Context()); err != nil {
			w.t.Fatal(err)
		}
	}
}

// halve truncates a file to half its size.
func (n *node) halve(path string) {
	n.w.t.Helper()
	info, err := n.fs.Stat(path)
	if err != nil {
		n.w.t.Fatal(err)
	}
	f, err := n.fs.OpenReadWrite(path)
	if err != nil {
		n.w.t.Fatal(err)
	}
	defer f.Close()
	if err := f.Truncate(info.Size() / 2); err != nil {
		n.w.t.Fatal(err)
	}
}
