//go:build slow

package sim

import (
	"fmt"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/vfs"
)

// TestPowerCut cuts the power of a controller at each of its file operations, one a run. With
// -short it cuts at a quarter of them.
func TestPowerCut(t *testing.T) {
	t.Parallel()
	total := 0
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 3, 2)
		powerCutRun(w, w.nodes[0], -1)
		total = int(w.nodes[0].ops.Load())
	})
	step := 1
	if *crashFlag > 0 {
		step = max(1, total / *crashFlag)
	}
	if testing.Short() {
		step *= 4
	}
	t.Logf("%d file operations, the power is cut at every %dth", total, step)
	for at := 1; at <= total; at += step {
		t.Run(fmt.Sprintf("at=%d", at), func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, uint64(at), 3, 2)
				powerCutRun(w, w.nodes[at%3], int64(at))
			})
		})
	}
}

// powerCutRun runs a cluster and cuts the power of the victim at its file operation with number at.
func powerCutRun(w *world, victim *node, at int64) {
	defer w.stopAll()
	callOff := victim.cutPowerAt(at)
	// The victim's disk may fail during the first start. The start is then repeated.
	w.startAllBut(victim)
	for i := range 4 {
		w.createTopic(w.brokers()[i%2], fmt.Sprintf("topic-%d", i))
	}
	callOff()
	victim.crash()
	w.heal()
	w.createTopic(w.brokers()[0], "last")
	w.heal()
	w.compareLogs()
}

// TestControllerWithHangingDisk: the disk of one controller after the other does not answer for a
// while, or is full. The other two decide, so topics can be created.
func TestControllerWithHangingDisk(t *testing.T) {
	t.Parallel()
	for name, full := range map[string]bool{"hangs": false, "is full": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := startWorld(t, 1, 3, 2)
				for i, n := range w.controllers() {
					answer := n.hang(full)
					defer answer() // also if no topic can be created
					w.createTopic(w.brokers()[0], fmt.Sprint("topic-", i))
					answer()
					w.heal()
				}
			})
		})
	}
}

// TestBrokerDiesBesideHangingController: while the disk of the active controller hangs, a broker
// dies. The other controllers give its partitions to another broker.
func TestBrokerDiesBesideHangingController(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 3, 2)
		topic := w.createReplicated("t", 2, 1)
		w.write("t", topic, "a")
		for _, n := range w.controllers() {
			if int32(n.id) == w.activeController() {
				defer n.hang(false)()
			}
		}
		time.Sleep(5 * time.Second)
		w.leaderOf("t").kill()
		w.write("t", topic, "b")
	})
}

// hang has the node's disk answer nothing, or have no room, until the test calls the function that
// it returns.
func (n *node) hang(full bool) (answer func()) {
	answers := make(chan struct{})
	n.fs.Inject(func(op vfs.Op) error {
		if !full {
			<-answers
		} else if op.Kind == vfs.OpWrite {
			return syscall.ENOSPC
		}
		return nil
	})
	return sync.OnceFunc(func() {
		close(answers)
		n.countOperations()
	})
}
