//go:build slow

package sim

import (
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/vfs"
)

// TestDiskFailsUnderLoad: a broker has several disks, and one of them fails under a replica while
// somebody writes with acks=all. That costs no more time than when the broker dies, whether the
// replica leads or follows.
func TestDiskFailsUnderLoad(t *testing.T) {
	t.Parallel()
	for name, leads := range map[string]bool{"of the leader": true, "of a follower": false} {
		t.Run(name, func(t *testing.T) {
			seeds(t, func(t *testing.T, seed uint64) {
				w := newWorld(t, seed, 1, 3)
				w.giveTwoDisks()
				w.startAll()
				defer w.stopAll()
				topic := w.createReplicated("t", 3, 2)
				w.createReplicated("elsewhere", 3, 2) // on the other disk of each broker
				quiet := w.createReplicated("quiet", 3, 2)
				w.awaitInSync("t", 3)
				w.awaitInSync("quiet", 3)
				w.write("quiet", quiet, "x")
				p := w.partitionOf("t")
				victim := w.nodes[p.Leader-1]
				if !leads {
					victim = w.nodes[p.Leader%3+1]
				}
				took := w.longestPause("t", topic, func() {
					victim.breakDiskOf("t-0")
					w.awaitInSync("quiet", 2)
					began := time.Now()
					w.write("quiet", quiet, "y")
					if took := time.Since(began); took > time.Second {
						t.Errorf("seed %d: a record of another partition on the disk was acknowledged after %s", seed, took)
					}
				})
				if took > time.Second {
					t.Errorf("seed %d: nothing was acknowledged for %s", seed, took)
				}
				victim.kill() // it cannot stop cleanly
			})
		})
	}
}

// TestDisksFailOneAfterTheOther has disks fail while somebody writes with acks=all. A broker whose
// disk failed goes on with its other one, until it dies and is started anew. In the end all
// replicas have all that was acknowledged.
func TestDisksFailOneAfterTheOther(t *testing.T) {
	t.Parallel()
	seeds(t, func(t *testing.T, seed uint64) {
		w := newWorld(t, seed, 1, 3)
		w.giveTwoDisks()
		w.startAll()
		defer w.stopAll()
		topic := w.createReplicated("t", 3, 2)
		stop := w.keepWriting("t", topic, 1, 50*time.Millisecond)
		time.Sleep(time.Second) // until all replicas are made
		synctest.Wait()
		for range 4 {
			w.awaitInSync("t", 3)
			n := w.brokers()[w.rng.IntN(3)]
			n.breakDiskOf("t-0")
			w.awaitInSync("t", 2)
			time.Sleep(time.Duration(w.rng.IntN(3000)) * time.Millisecond)
			if w.rng.IntN(2) == 0 {
				n.kill()
			} else {
				n.crash()
			}
			w.startAll()
		}
		w.awaitInSync("t", 3)
		acknowledged := stop()
		w.checkReplicas(w.brokers(), topic, acknowledged)
	})
}

// breakDiskOf has the log directory fail that holds a partition.
func (n *node) breakDiskOf(partition string) {
	for _, dir := range []string{"/data/a", "/data/b"} {
		if _, err := n.fs.Stat(filepath.Join(dir, partition)); err != nil {
			continue
		}
		n.fs.Inject(func(op vfs.Op) error {
			if strings.HasPrefix(op.Path, dir+"/") {
				return syscall.EIO
			}
			return nil
		})
		return
	}
	n.w.t.Errorf("node %d has no partition %s", n.id, partition)
}
