//go:build slow

package sim

import (
	"errors"
	"path/filepath"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/vfs"
)

// TestDiskReturnsWithOldReplica: a disk was missing for a while, and its replica was made anew on
// the broker's other one. Back again, the old replica does not take the place of the newer one, nor
// does it when that one's disk is missing.
func TestDiskReturnsWithOldReplica(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 1, 3)
		w.giveTwoDisks()
		w.startAll()
		defer w.stopAll()
		topic := w.createReplicated("r", 2, 1)
		w.write("r", topic, "old")
		w.awaitInSync("r", 2)
		p := w.partitionOf("r")
		x, y := w.nodes[p.Replicas[0]-1], w.nodes[p.Replicas[1]-1]
		other := int32(2 + 3 + 4 - x.id - y.id)
		restart := func(change func()) {
			t.Helper()
			x.stop()
			change()
			if err := x.start(t.Context()); err != nil {
				t.Fatal(err)
			}
			time.Sleep(5 * time.Second)
		}

		first := x.dirOf("r-0")
		restart(func() { x.unmount(first) })
		w.reassign("r", []int32{int32(y.id), other})
		w.awaitReassigned("r")
		w.reassign("r", []int32{int32(x.id), int32(y.id)})
		w.awaitReassigned("r")
		w.awaitInSync("r", 2)
		w.write("r", topic, "new")
		second := x.dirOf("r-0")
		restart(func() { x.mount(first) })
		w.awaitInSync("r", 2)

		y.stop()
		w.write("r", topic, "newest") // only x has it
		restart(func() { x.unmount(second) })
		if p := w.partitionOf("r"); p.Leader >= 0 {
			t.Errorf("broker %d leads with %v, and the disk with the newer replica is missing", p.Leader, w.nodes[p.Leader-1].readReplica(topic))
		}
		w.startAll()
		time.Sleep(5 * time.Second)
		restart(func() { x.mount(second) })
		w.awaitInSync("r", 2)
		w.checkReplicas([]*node{x, y}, topic, [][]string{{"old", "new", "newest"}})
	})
}

// TestDiskReturnsAfterMove: the only replica in sync moved to another disk, the process was killed,
// and that disk was missing at the next start. When it is back, the replica leads again.
func TestDiskReturnsAfterMove(t *testing.T) {
	t.Parallel()
	diskReturnsAfter(t, 6*time.Second, func(n *node, _, to string) { // the checkpoints are written
		n.move("r", to)
		time.Sleep(200 * time.Millisecond)
		n.kill()
	})
}

// TestDiskReturnsAfterInterruptedMove: the only replica in sync was about to move to another disk
// when the process was killed, and that disk is missing at the next start. When it is back, the
// replica leads again.
func TestDiskReturnsAfterInterruptedMove(t *testing.T) {
	t.Parallel()
	diskReturnsAfter(t, 0, func(n *node, from, to string) {
		var disk *vfs.Mem
		var once sync.Once
		fs := n.fs
		fs.Inject(func(op vfs.Op) error { // the controller has noted the new place by then
			if op.Kind == vfs.OpOpen && op.Path == from+"/r-0/ottla-moved-to.tmp" {
				once.Do(func() { disk = fs.Crash(1, nil) })
			}
			return nil
		})
		n.move("r", to)
		time.Sleep(200 * time.Millisecond)
		n.kill()
		if n.fs = disk; disk == nil {
			n.w.t.Fatal("the replica did not move")
		}
	})
}

// diskReturnsAfter leaves one replica in sync, which gets one more record after a pause. Then its
// node is killed in a move, and starts once without the disk to which the replica was to go.
func diskReturnsAfter(t *testing.T, pause time.Duration, moveAndKill func(n *node, from, to string)) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 1, 3)
		w.giveTwoDisks()
		w.startAll()
		defer w.stopAll()
		topic := w.createReplicated("r", 3, 1)
		w.write("r", topic, "x")
		w.awaitInSync("r", 3)
		last := w.leaderOf("r")
		for _, n := range w.brokers() {
			if n != last {
				n.stop()
			}
		}
		time.Sleep(pause)
		w.write("r", topic, "y")
		first := last.dirOf("r-0")
		second := map[string]string{"/data/a": "/data/b", "/data/b": "/data/a"}[first]
		moveAndKill(last, first, second)
		last.unmount(second)
		if err := last.start(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		last.stop()
		last.mount(second)
		w.startAll()
		w.awaitInSync("r", 3)
		w.checkReplicas(w.brokers(), topic, [][]string{{"x", "y"}})
	})
}

// move has the node's replica of partition 0 of a topic move to another log directory.
func (n *node) move(topic, dir string) {
	n.w.t.Helper()
	req := kmsg.NewPtrAlterReplicaLogDirsRequest()
	req.SetVersion(2)
	d, t := kmsg.NewAlterReplicaLogDirsRequestDir(), kmsg.NewAlterReplicaLogDirsRequestDirTopic()
	t.Topic, t.Partitions = topic, []int32{0}
	d.Dir, d.Topics = dir, append(d.Topics, t)
	req.Dirs = append(req.Dirs, d)
	if err := kerr.ErrorForCode(mustAsk[*kmsg.AlterReplicaLogDirsResponse](n, req).Topics[0].Partitions[0].ErrorCode); err != nil {
		n.w.t.Fatalf("seed %d: move %s on node %d to %s: %v", n.w.seed, topic, n.id, dir, err)
	}
}

// dirOf returns the log directory that has a partition.
func (n *node) dirOf(partition string) string {
	n.w.t.Helper()
	for _, dir := range []string{"/data/a", "/data/b"} {
		if _, err := n.fs.Stat(filepath.Join(dir, partition)); err == nil {
			return dir
		}
	}
	n.w.t.Fatalf("node %d has no partition %s", n.id, partition)
	return ""
}

// unmount takes the disk at a log directory away, and mount brings it back.
func (n *node) unmount(dir string) {
	n.w.t.Helper()
	if err := n.fs.Rename(dir, dir+"-away"); err != nil {
		n.w.t.Fatal(err)
	}
}

func (n *node) mount(dir string) {
	n.w.t.Helper()
	if err := errors.Join(n.fs.RemoveAll(dir), n.fs.Rename(dir+"-away", dir)); err != nil {
		n.w.t.Fatal(err)
	}
}
