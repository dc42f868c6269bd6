//go:build slow

package sim

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/vfs"
)

const farRoundTrip = 300 * time.Millisecond

// farWorld forms a cluster of three combined nodes that are farRoundTrip apart.
func farWorld(t *testing.T) *world {
	w := combinedWorld(t, 1, 3)
	for _, n := range w.nodes {
		n.settings = map[string]string{
			"offsets.topic.replication.factor": "3", "share.coordinator.state.topic.replication.factor": "3", "share.coordinator.state.topic.num.partitions": "2",
			"transaction.state.log.replication.factor": "3", "transaction.state.log.min.isr": "2", "transaction.state.log.num.partitions": "2",
		}
		w.net.Delay("client", n.host(), 100*time.Microsecond) // else a client that asks again at once stops the clock
	}
	w.spreadOut(farRoundTrip)
	w.startAll()
	t.Cleanup(w.stopAll)
	return w
}

// TestFarFailover: across regions, the controllers replace a leader that was killed or stopped,
// and its partitions get another.
func TestFarFailover(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := farWorld(t)
		topic := w.createReplicated("t", 3, 2)
		for round := range 2 {
			w.awaitInSync("t", 3)
			time.Sleep(5 * time.Second)
			q := w.describeQuorum(w.nodes[0])
			leader, other := w.nodes[q.LeaderID-1], w.nodes[q.LeaderID%3]
			if round%2 == 0 {
				leader.kill()
			} else {
				leader.stop()
			}
			began := time.Now()
			w.describeQuorum(other)
			w.write("t", topic, "x")
			if took := time.Since(began); took > 15*time.Second {
				t.Errorf("round %d: the next write took %s", round, took)
			}
			w.startAll()
		}
	})
}

// TestFarTransactions: across regions, transactions commit at a steady rate, also with slow disks
// and other producers on their partitions.
func TestFarTransactions(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := farWorld(t)
		for i := range accounts {
			topic := w.createReplicated(account(i), 3, 2)
			defer w.keepWriting(account(i), topic, 4, 10*time.Millisecond)()
		}
		for _, n := range w.nodes {
			n.fs.Inject(func(op vfs.Op) error {
				if op.Kind == vfs.OpSync {
					time.Sleep(150 * time.Millisecond)
				}
				return nil
			})
		}
		cl := w.teller("teller")
		defer cl.Close()
		for i := range 4 {
			began := time.Now()
			if err := transfer(cl, "teller", i+1); err != nil {
				t.Fatal(err)
			}
			if took := time.Since(began); took > 50*farRoundTrip {
				t.Errorf("transaction %d took %s", i, took)
			}
		}
	})
}

// TestFarQueue: across regions, a share group finishes its records.
func TestFarQueue(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := farWorld(t)
		w.createReplicated("jobs", 3, 2)
		s := &shop{w: w, open: map[string]bool{}, turns: map[string][]turn{}}
		s.beginAtEarliest()
		var working sync.WaitGroup
		defer working.Wait()
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		working.Go(func() { s.work(ctx) })
		orders, done := context.WithCancel(ctx)
		done() // the least that it orders
		s.order(orders)
		s.awaitDone()
		s.audit()
	})
}
