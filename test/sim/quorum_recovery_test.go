//go:build slow

package sim

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/vfs"
	"ottla/internal/config"
	"ottla/internal/node/bootstrap"
	"ottla/internal/storage"
)

// recoverQuorum does what `ottla quorum recover` does on a node that is down.
func (n *node) recoverQuorum() {
	t := n.w.t
	t.Helper()
	c, err := config.Parse(config.Sources{Properties: n.properties()})
	if err != nil {
		t.Fatal(err)
	}
	r, err := bootstrap.OpenQuorumRecovery(n.fs, c, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	_, err = r.Recover()
	if err = errors.Join(err, r.Close()); err != nil {
		t.Fatal(err)
	}
}

// startNow starts a node, and fails the test if that takes more than two minutes.
func (n *node) startNow() {
	n.w.t.Helper()
	ctx, cancel := context.WithTimeout(n.w.t.Context(), 2*time.Minute)
	defer cancel()
	if err := n.start(ctx); err != nil {
		n.w.t.Fatal(err)
	}
}

// forgetQuorum follows the advice to a controller that must not vote: it keeps its partitions, and
// gets a new directory id.
func (n *node) forgetQuorum() {
	dir, err := storage.OpenStopped(n.fs, "/data")
	if err != nil {
		n.w.t.Fatal(err)
	}
	change, err := dir.ForgetVote()
	if err == nil {
		err = change.Apply()
	}
	if err := errors.Join(err, dir.Close()); err != nil {
		n.w.t.Fatal(err)
	}
	n.formatNew = []string{"/data"}
}

func (w *world) newProducerID(through *node) int64 {
	w.t.Helper()
	resp, err := w.ask(w.t.Context(), through, kmsg.NewPtrInitProducerIDRequest())
	if err != nil || resp.(*kmsg.InitProducerIDResponse).ErrorCode != 0 {
		w.t.Fatalf("InitProducerId: %+v, %v", resp, err)
	}
	return resp.(*kmsg.InitProducerIDResponse).ProducerID
}

// TestOneControllerSurvives: two of three nodes are lost, after they have elected leaders and given
// out producer ids without the third. That one founds a new quorum, serves what it has, and reuses
// no id or epoch. One lost node is replaced; the other comes back after all, is refused, and joins
// as its error advises.
func TestOneControllerSurvives(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := combinedWorld(t, 1, 3)
		w.startAll()
		defer w.stopAll()
		survivor, replaced, returns := w.nodes[0], w.nodes[1], w.nodes[2]
		topic := w.createReplicated("r", 3, 2)
		w.write("r", topic, "x")
		w.awaitInSync("r", 3)
		w.newProducerID(survivor)
		time.Sleep(10 * time.Second) // the high watermark is on disk
		survivor.kill()
		time.Sleep(20 * time.Second)
		lastID, lastEpoch := max(w.newProducerID(replaced), w.newProducerID(returns)), w.partitionOf("r").LeaderEpoch
		replaced.kill()
		returns.kill()

		survivor.recoverQuorum()
		survivor.settings = map[string]string{"ottla.leader.recovery.timeout.ms": "1000"}
		survivor.startNow()
		w.awaitInSync("r", 1)
		w.checkReplicas(w.nodes[:1], topic, [][]string{{"x"}})
		if id, epoch := w.newProducerID(survivor), w.partitionOf("r").LeaderEpoch; id <= lastID || epoch <= lastEpoch {
			t.Errorf("producer id %d after %d, leader epoch %d after %d", id, lastID, epoch, lastEpoch)
		}

		replaced.fs, replaced.formatNew = emptyDisk(t), []string{"/data"}
		replaced.startNow()
		if problems := fmt.Sprint(replaced.process.Problems()); !strings.Contains(problems, "ottla quorum add 2") {
			t.Errorf("a controller without a vote has the problems %s", problems)
		}
		w.addVoter(survivor, replaced)
		if err := returns.start(t.Context()); err == nil || !strings.Contains(err.Error(), "--format-new /data") {
			t.Fatalf("a voter of the old quorum starts with %v", err)
		}
		returns.forgetQuorum()
		returns.startNow()
		w.addVoter(survivor, returns)
		w.awaitInSync("r", 3)
		survivor.kill()
		w.write("r", topic, "y")
		w.startAll()
		w.awaitInSync("r", 3)
		w.checkReplicas(w.nodes, topic, [][]string{{"x", "y"}})
	})
}

// TestRecoveredQuorumElectsBestLog: the survivor's metadata is old, and names a leader that has
// left the ISR since. The replicas that have the later records keep them.
func TestRecoveredQuorumElectsBestLog(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 3, 3)
		survivor, topic := w.nodes[0], w.createReplicated("r", 3, 2)
		w.write("r", topic, "x")
		w.awaitInSync("r", 3)
		survivor.stop()
		w.nodes[w.partitionOf("r").Leader-1].stop()
		w.write("r", topic, "y")
		w.stopAll()
		survivor.recoverQuorum()
		for _, lost := range w.nodes[1:3] {
			lost.fs = emptyDisk(t)
		}
		w.startAll()
		w.awaitInSync("r", 3)
		w.checkReplicas(w.brokers(), topic, [][]string{{"x", "y"}})
	})
}

// partitionDirs returns the names of the directories of a topic on a node, stray ones included.
func (n *node) partitionDirs(topic string) (names []string) {
	entries, err := n.fs.ReadDir("/data")
	if err != nil {
		n.w.t.Fatal(err)
	}
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), topic+"-") {
			names = append(names, e.Name())
		}
	}
	return names
}

// TestRecoveryWhileBrokerRuns: the survivor lacks a topic. A broker that was left running stops
// rather than delete it, and after a start keeps it as a stray.
func TestRecoveryWhileBrokerRuns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 3, 1)
		survivor, b := w.nodes[0], w.brokers()[0]
		known := w.createReplicated("known", 1, 1)
		w.write("known", known, "x")
		survivor.stop()
		time.Sleep(5 * time.Second)
		w.write("later", w.createReplicated("later", 1, 1), "y")
		w.nodes[1].kill()
		w.nodes[2].kill()
		survivor.recoverQuorum()
		survivor.startNow()
		time.Sleep(20 * time.Second)
		if err := b.process.Err(); err == nil || !strings.Contains(err.Error(), "start the broker again") {
			t.Fatalf("the broker ended with %v", err)
		}
		b.stop()
		b.startNow()
		w.awaitInSync("known", 1)
		w.checkReplicas(w.brokers(), known, [][]string{{"x"}})
		time.Sleep(5 * time.Minute)
		if dirs := b.partitionDirs("later"); len(dirs) != 1 || !strings.HasSuffix(dirs[0], "-stray") {
			t.Errorf("the directories of the lost topic: %v", dirs)
		}
	})
}

// TestAllControllersLoseTheirDisks: with ottla.cluster.id they found an empty quorum under the old
// id. A broker does not follow it, whatever epoch that has reached, and keeps its copy of the
// metadata. The cluster is recovered from that copy.
func TestAllControllersLoseTheirDisks(t *testing.T) {
	t.Parallel()
	for _, restarts := range []int{0, 3} {
		t.Run(fmt.Sprint(restarts, " restarts"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := startWorld(t, 1, 1, 1)
				n, b := w.nodes[0], w.brokers()[0]
				topic := w.createReplicated("r", 1, 1)
				w.write("r", topic, "x")
				w.stopAll()
				n.fs = emptyDisk(t)
				for range restarts {
					n.startNow()
					time.Sleep(time.Second)
					n.stop()
				}
				n.startNow()
				time.Sleep(time.Minute) // its log grows longer than the broker's
				if err := b.start(t.Context()); err == nil || !strings.Contains(err.Error(), "ottla quorum recover") {
					t.Fatalf("the broker starts with %v", err)
				}

				n.stop()
				entries, err := b.fs.ReadDir(metadataDir)
				err = errors.Join(err, n.fs.RemoveAll(metadataDir), n.fs.MkdirAll(metadataDir, 0o755))
				for _, e := range entries {
					path := filepath.Join(metadataDir, e.Name())
					content, readErr := vfs.ReadFile(b.fs, path)
					err = errors.Join(err, readErr, vfs.WriteFileAtomic(n.fs, path, content))
				}
				if err != nil {
					t.Fatal(err)
				}
				n.recoverQuorum()
				w.startAll()
				w.write("r", topic, "y")
				w.checkReplicas(w.brokers(), topic, [][]string{{"x", "y"}})
			})
		})
	}
}
