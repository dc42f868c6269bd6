//go:build slow

package sim

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
)

// TestFailover ends a node in several ways while somebody writes with acks=all, and measures the
// longest time without an acknowledgement. Then the node comes back, and all replicas are soon in
// sync.
func TestFailover(t *testing.T) {
	t.Parallel()
	leader := func(p kmsg.MetadataResponseTopicPartition) int32 { return p.Leader }
	follower := func(p kmsg.MetadataResponseTopicPartition) int32 {
		return p.Replicas[slices.IndexFunc(p.Replicas, func(id int32) bool { return id != p.Leader })]
	}
	for _, c := range []struct {
		name     string
		combined bool // the nodes are controllers, too, and the victim is the active one
		victim   func(kmsg.MetadataResponseTopicPartition) int32
		end      func(*node)
		within   time.Duration
	}{
		{"the leader is killed", false, leader, (*node).kill, 200 * time.Millisecond},
		{"a follower is killed", false, follower, (*node).kill, 100 * time.Millisecond},
		{"the leader stops", false, leader, (*node).stop, 100 * time.Millisecond},
		{"a follower stops", false, follower, (*node).stop, 100 * time.Millisecond},
		{"leader and controller are killed", true, leader, (*node).kill, time.Second},
		{"leader and controller stop", true, leader, (*node).stop, 200 * time.Millisecond},
	} {
		t.Run(c.name, func(t *testing.T) {
			seeds(t, func(t *testing.T, seed uint64) {
				w := newWorld(t, seed, 1, 3)
				if c.combined {
					w = combinedWorld(t, seed, 3)
				}
				w.startAll()
				defer w.stopAll()
				name, topic := w.createLed(c.combined)
				w.awaitInSync(name, 3)
				p := w.partitionOf(name)
				victim := w.nodes[c.victim(p)-1]
				if took := w.longestPause(name, topic, func() { c.end(victim) }); took > c.within {
					t.Errorf("seed %d: nothing was acknowledged for %s", seed, took)
				}
				w.startAll()
				began := time.Now()
				w.awaitInSync(name, 3)
				if took := time.Since(began); took > 3*time.Second {
					t.Errorf("seed %d: all were in sync %v after the start", seed, took)
				}
			})
		})
	}
}

// createLed creates a topic of one partition with three replicas. If byController is set, the node
// of the active controller leads it.
func (w *world) createLed(byController bool) (name string, id uuid.UUID) {
	w.t.Helper()
	for i := range 20 {
		name = fmt.Sprint("t", i)
		id = w.createReplicated(name, 3, 2)
		p := w.partitionOf(name)
		if !byController || p.Leader == w.activeController() {
			return name, id
		}
	}
	w.t.Fatalf("seed %d: the node of the active controller leads none of 20 partitions", w.seed)
	return "", uuid.Zero
}

func (w *world) activeController() int32 {
	w.t.Helper()
	return w.describeQuorum(w.brokers()[0]).LeaderID
}

// longestPause writes with acks=all for a second, one record after the other, and meanwhile calls
// fault. It returns the longest time without an acknowledgement.
func (w *world) longestPause(name string, topic uuid.UUID, fault func()) time.Duration {
	ctx, stop := context.WithCancel(context.Background())
	longest := make(chan time.Duration)
	go func() {
		var pause time.Duration
		for last := time.Now(); ctx.Err() == nil; last = time.Now() {
			w.write(name, topic, "x")
			pause = max(pause, time.Since(last))
			time.Sleep(5 * time.Millisecond)
		}
		longest <- pause
	}()
	time.Sleep(500 * time.Millisecond)
	fault()
	time.Sleep(500 * time.Millisecond)
	stop()
	return <-longest
}

// TestSessionTimeoutIsRespected: with broker.session.timeout.ms set, a broker that cannot be
// reached keeps its partitions until its session has ended.
func TestSessionTimeoutIsRespected(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 1, 3)
		for _, n := range w.brokers() {
			n.settings = map[string]string{"broker.session.timeout.ms": "9000"}
		}
		w.startAll()
		defer w.stopAll()
		w.createReplicated("t", 3, 2)
		p := w.partitionOf("t")
		w.nodes[p.Leader-1].isolate(true)
		for _, check := range []struct {
			after time.Duration
			moved bool
		}{{6 * time.Second, false}, {4 * time.Second, true}} {
			time.Sleep(check.after)
			var now kmsg.MetadataResponseTopicPartition
			for _, n := range w.brokers() {
				if int32(n.id) != p.Leader {
					now = w.partitionAt(n, "t")
				}
			}
			if (now.Leader != p.Leader) != check.moved {
				t.Errorf("%s later broker %d leads, before it was %d", check.after, now.Leader, p.Leader)
			}
		}
		w.nodes[p.Leader-1].isolate(false)
	})
}

func (w *world) partitionAt(n *node, topic string) kmsg.MetadataResponseTopicPartition {
	w.t.Helper()
	return mustAsk[*kmsg.MetadataResponse](n, metadataOf(topic)).Topics[0].Partitions[0]
}

// TestFailoverWithOtherListener: controllers that are no brokers need not be configured with the
// name of the brokers' listener to notice that one of them was killed.
func TestFailoverWithOtherListener(t *testing.T) {
	t.Parallel()
	seeds(t, func(t *testing.T, seed uint64) {
		w := newWorld(t, seed, 1, 3)
		for _, n := range w.brokers() {
			n.settings = map[string]string{
				"listeners": "INTERNAL://" + n.address(), "inter.broker.listener.name": "INTERNAL",
				"listener.security.protocol.map": "CONTROLLER:PLAINTEXT,INTERNAL:PLAINTEXT",
			}
		}
		w.startAll()
		defer w.stopAll()
		name, topic := w.createLed(false)
		w.awaitInSync(name, 3)
		p := w.partitionOf(name)
		if took := w.longestPause(name, topic, w.nodes[p.Leader-1].kill); took > 200*time.Millisecond {
			t.Errorf("seed %d: nothing was acknowledged for %s", seed, took)
		}
	})
}

// TestRefusalIsNoProof: a firewall refuses the controllers' connections to the brokers, which live
// and heartbeat. They keep their partitions, also when another controller becomes the active one.
func TestRefusalIsNoProof(t *testing.T) {
	t.Parallel()
	seeds(t, func(t *testing.T, seed uint64) {
		w := newWorld(t, seed, 3, 3)
		for _, n := range w.brokers() {
			n.settings = map[string]string{"connections.max.idle.ms": "1000"} // the controllers must connect again
		}
		w.startAll()
		defer w.stopAll()
		w.createReplicated("t", 3, 2)
		before := w.partitionOf("t")
		for _, n := range w.controllers() {
			n.refused.Store(true)
		}
		time.Sleep(5 * time.Second)
		w.nodes[w.activeController()-1].stop()
		time.Sleep(5 * time.Second)
		after := w.partitionOf("t")
		if after.LeaderEpoch != before.LeaderEpoch || len(after.ISR) != 3 {
			t.Errorf("seed %d: the partition was %+v, and is %+v", seed, before, after)
		}
	})
}

// TestQuickRestart: a broker that is killed and started at once registers at once, and nothing that
// is known of the former process is held against the new one.
func TestQuickRestart(t *testing.T) {
	t.Parallel()
	seeds(t, func(t *testing.T, seed uint64) {
		w := startWorld(t, seed, 1, 3)
		topic := w.createReplicated("t", 3, 2)
		for range 5 {
			n := w.brokers()[w.rng.IntN(3)]
			n.kill()
			time.Sleep(time.Duration(w.rng.IntN(40)) * time.Millisecond)
			began := time.Now()
			w.startAll()
			if took := time.Since(began); took > time.Second {
				t.Errorf("seed %d: the start took %s", seed, took)
			}
			w.awaitInSync("t", 3)
			if pause := w.longestPause("t", topic, func() {}); pause > 100*time.Millisecond {
				t.Errorf("seed %d: nothing was acknowledged for %s after the start", seed, pause)
			}
		}
	})
}

// TestStopLosesNothing: a leader that stops loses no record that it has acknowledged, not even with
// acks=1.
func TestStopLosesNothing(t *testing.T) {
	t.Parallel()
	seeds(t, func(t *testing.T, seed uint64) {
		w := startWorld(t, seed, 1, 3)
		topic := w.createReplicated("t", 3, 2)
		ctx, stop := context.WithCancel(context.Background())
		written := make(chan []string)
		go func() {
			var acknowledged []string
			for i := 0; ctx.Err() == nil; i++ {
				time.Sleep(time.Millisecond)
				value := fmt.Sprint(i)
				p, err := w.partition("t")
				if err == nil && p.Leader < 0 {
					err = kerr.LeaderNotAvailable
				}
				if err == nil {
					err = w.writeWithAcks(w.nodes[p.Leader-1], topic, value, 1)
				}
				if err == nil {
					acknowledged = append(acknowledged, value)
				}
			}
			written <- acknowledged
		}()
		for range 5 {
			time.Sleep(time.Duration(w.rng.IntN(500)) * time.Millisecond)
			p := w.partitionOf("t")
			w.nodes[p.Leader-1].stop()
			w.startAll()
			w.awaitInSync("t", 3)
		}
		stop()
		acknowledged := <-written
		w.checkReplicas(w.brokers(), topic, [][]string{acknowledged})
	})
}
