//go:build slow

package sim

import (
	"errors"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"
)

// TestLostDiskIsTakenOut: a broker of several disks stops cleanly, and is eligible to lead a
// partition. One disk is lost, and taken out of log.dirs. The broker makes its replica anew on the
// other disk, and must not lead before it has the records again: the others would cut their logs to
// its empty one.
func TestLostDiskIsTakenOut(t *testing.T) {
	t.Parallel()
	for name, leads := range map[string]bool{"the other broker is stopped": false, "the other broker dies too soon": true} {
		synctest.Test(t, func(t *testing.T) {
			w := twoDisksWorld(t)
			defer w.stopAll()
			topic := w.createReplicated("r", 2, 2)
			w.write("r", topic, "x")
			w.awaitInSync("r", 2)
			leader, other := w.leaderAndFollower("r")
			other.stop()
			if leads {
				w.net.Cut(leader.host(), other.host())
			} else {
				leader.stop()
			}
			other.takeOutDiskOf("r-0")
			if err := other.start(t.Context()); err != nil {
				t.Fatal(err)
			}
			time.Sleep(5 * time.Second)
			if leads {
				leader.kill()
			}
			time.Sleep(15 * time.Second)
			if p, err := w.partition("r"); err != nil || p.Leader >= 0 {
				t.Errorf("%s: partition 0 is led by %d, which has lost its records (%v)", name, p.Leader, err)
			}
			w.net.Heal(leader.host(), other.host())
			w.startAll()
			w.awaitInSync("r", 2)
			w.checkReplicas(w.brokers(), topic, [][]string{{"x"}})
		})
	}
}

// TestDiskOfLastLeaderIsTakenOut: the broker that led last has lost the disk. Its new replica
// waits. An administrator has any replica lead that is left, and that is the one with records.
func TestDiskOfLastLeaderIsTakenOut(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := twoDisksWorld(t)
		defer w.stopAll()
		topic := w.createReplicated("r", 2, 1)
		w.write("r", topic, "x")
		w.awaitInSync("r", 2)
		last, other := w.leaderAndFollower("r")
		other.stop()
		last.stop()
		last.takeOutDiskOf("r-0")
		w.startAll()
		time.Sleep(10 * time.Second)
		if p, err := w.partition("r"); err != nil || p.Leader >= 0 {
			t.Errorf("partition 0 is led by %d (%v)", p.Leader, err)
		}
		w.electUnclean("r")
		w.awaitInSync("r", 2)
		w.checkReplicas(w.brokers(), topic, [][]string{{"x"}})
	})
}

// twoDisksWorld starts two brokers with two log directories each.
func twoDisksWorld(t *testing.T) *world {
	w := newWorld(t, 1, 1, 2)
	w.giveTwoDisks()
	w.startAll()
	return w
}

// giveTwoDisks gives each broker the log directories /data/a and /data/b, and no other settings.
func (w *world) giveTwoDisks() {
	for _, n := range w.brokers() {
		n.settings = map[string]string{"log.dirs": "/data/a,/data/b", "metadata.log.dir": "/data/meta"}
	}
}

// takeOutDiskOf loses the log directory that holds a partition. The next start does without it.
func (n *node) takeOutDiskOf(partition string) {
	n.w.t.Helper()
	lost, left := "/data/a", "/data/b"
	if _, err := n.fs.Stat(filepath.Join(left, partition)); err == nil {
		lost, left = left, lost
	}
	if err := errors.Join(n.fs.RemoveAll(lost), n.fs.SyncDir("/data")); err != nil {
		n.w.t.Fatal(err)
	}
	n.settings["log.dirs"], n.formatNew = left, []string{left}
}
