//go:build slow

package sim

import (
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// combinedWorld is a world of nodes that are controller and broker each.
func combinedWorld(t *testing.T, seed uint64, count int) *world {
	w := newWorld(t, seed, count, 0)
	for _, n := range w.nodes {
		n.combined = true
	}
	return w
}

// TestStopTogether: nodes that are told to stop at the same time do not wait for each other's
// sessions to end. With the next start they are soon in sync again.
func TestStopTogether(t *testing.T) {
	t.Parallel()
	seeds(t, func(t *testing.T, seed uint64) {
		w := combinedWorld(t, seed, 3)
		w.startAll()
		defer w.stopAll()
		topic := w.createReplicated("r", 3, 2)
		w.write("r", topic, "x")
		began := time.Now()
		var stopping sync.WaitGroup
		for _, n := range w.nodes {
			stopping.Go(n.stop)
		}
		stopping.Wait()
		// A hand-over may use up aloneWait and resignWait. A controlled shutdown waits for 5 s.
		if took := time.Since(began); took > 2*time.Second {
			t.Errorf("seed %d: to stop took %v", seed, took)
		}
		began = time.Now()
		w.startAll()
		w.awaitInSync("r", 3)
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("seed %d: all were in sync %v after the start", seed, took)
		}
		w.write("r", topic, "y")
	})
}

// TestStopOneByOne: the last nodes have no quorum any more, and stop as quickly.
func TestStopOneByOne(t *testing.T) {
	t.Parallel()
	for _, broker := range []int{0, 1} { // one that is no controller, too
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, 1, 3, broker)
			for _, n := range w.controllers() {
				n.combined = true
			}
			w.startAll()
			for _, n := range w.nodes {
				began := time.Now()
				n.stop()
				if took := time.Since(began); took > 700*time.Millisecond {
					t.Errorf("to stop node %d took %v", n.id, took)
				}
			}
		})
	}
}
