//go:build slow

package sim

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestDesiredBrokers: an autoscaler may take the last broker away once that is cordoned and holds
// no replica, not before. All nodes say so.
func TestDesiredBrokers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 1, 3)
		w.createReplicated("t", 3, 1)
		w.awaitInSync("t", 3)
		expect := func(when string, want int) {
			t.Helper()
			time.Sleep(time.Minute)
			for _, n := range w.nodes {
				if got := n.process.DesiredBrokers(); got != want {
					t.Errorf("%s node %d wants %d brokers, want %d", when, n.id, got, want)
				}
			}
		}
		last := w.nodes[len(w.nodes)-1]
		expect("at first", 3)
		last.stop()
		last.settings = map[string]string{"cordoned.log.dirs": "*"}
		w.startAll()
		expect("with the last broker cordoned", 3)
		w.reassign("t", []int32{int32(last.id) - 2, int32(last.id) - 1})
		w.awaitReassigned("t")
		expect("with the last broker empty", 2)
		// The cluster may grow meanwhile. By the old number an autoscaler would stop new brokers.
		w.net.CutOneWay(w.nodes[0].host(), last.host())
		time.Sleep(time.Minute)
		if got := last.process.DesiredBrokers(); got != 0 {
			t.Errorf("a node that has not heard the controller for a minute wants %d brokers", got)
		}
		last.isolate(false)
	})
}
