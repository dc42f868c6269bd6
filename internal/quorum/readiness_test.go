package quorum

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/test/testenv"
)

// cutTowards cuts or heals the connections that some nodes open to n. Those that n opens still
// work, as when it has a new address.
func (c *cluster) cutTowards(n *node, cut bool, from ...*node) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, other := range from {
		c.cut[[2]int32{other.host, n.host}] = cut
	}
}

// roles lets a cluster of three commit a record, and returns its nodes once all are ready.
func (c *cluster) roles() (leader, follower, other *node) {
	c.t.Helper()
	c.propose(0)
	time.Sleep(time.Second)
	for _, n := range c.nodes[:3] {
		n.wantPending("")
	}
	leader, _ = c.leader(-1)
	return leader, c.nodes[(leader.id+1)%3], c.nodes[(leader.id+2)%3]
}

// wantPending fails the test unless the node waits for something that contains text, or for
// nothing if text is empty.
func (n *node) wantPending(text string) {
	n.c.t.Helper()
	if got := n.voter.Status().Pending; (got == "") != (text == "") || !strings.Contains(got, text) {
		n.c.t.Errorf("node %d waits for %q, want %q", n.id, got, text)
	}
}

// TestRestartWithNewAddress: for 30 s the others cannot connect to a voter that has restarted. It
// is not ready meanwhile, does not skip its roll call, and does not take the quorum for lost.
func TestRestartWithNewAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, log := newCluster(t, 3, 1), new(testenv.Log)
		c.logger = slog.New(slog.NewTextHandler(log, nil))
		c.startAll()
		defer c.stopAll()
		leader, n, other := c.roles()
		n.stop()
		c.cutTowards(n, true, leader, other)
		n.start()
		time.Sleep(time.Second)
		if n.inRollCall() {
			t.Error("after a second it is still in its roll call")
		}
		time.Sleep(29 * time.Second)
		if n.wantPending("have not reached this one"); !n.voter.Status().PeersRespond {
			t.Error("it does not know that the others respond")
		}

		// Only the other follower could stand in for the leader.
		c.cutTowards(n, false, leader)
		time.Sleep(5 * time.Second)
		n.wantPending("have not reached this one")
		c.cutTowards(n, false, other)
		time.Sleep(time.Second)
		for _, n := range c.nodes {
			n.wantPending("")
		}
		if text := log.String(); strings.Contains(text, "voting without") || strings.Contains(text, "quorum recover") {
			t.Errorf("the log:\n%s", text)
		}
	})
}

func (n *node) inRollCall() (yes bool) {
	n.c.t.Helper()
	if err := n.voter.call(n.c.t.Context(), func() error { yes = n.voter.node == nil; return nil }); err != nil {
		n.c.t.Fatal(err)
	}
	return yes
}

// TestNotReadyIfItCannotConnect: the other follower reaches a voter, which cannot reach it.
func TestNotReadyIfItCannotConnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 3, 1)
		_, n, other := c.roles()
		n.stop()
		other.stop()
		c.cutTowards(other, true, n)
		n.start()
		other.start()
		time.Sleep(time.Minute)
		n.wantPending("it cannot reach them")
		other.wantPending("have not reached this one")
		c.cutTowards(other, false, n)
		time.Sleep(time.Second)
		n.wantPending("")
		other.wantPending("")
	})
}

// TestReadinessWithoutOthers: a voter is not ready in its roll call or without a leader. One voter
// that stays down does not keep the two others from getting ready.
func TestReadinessWithoutOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 3, 1)
		c.roles()
		c.stopAll()
		n := c.nodes[0]
		n.start()
		n.wantPending("it ")
		time.Sleep(rollCallTimeout / 2)
		n.wantPending("it waits for controllers [1 2]")
		time.Sleep(rollCallTimeout)
		if n.wantPending(noLeaderKnown); n.voter.Status().PeersRespond {
			t.Error("it takes the others for running")
		}
		c.nodes[1].start()
		time.Sleep(rollCallTimeout + 5*time.Second)
		n.wantPending("")
		c.nodes[1].wantPending("")
		c.nodes[1].stop()
		time.Sleep(10 * time.Second)
		n.wantPending(noLeaderKnown)
	})
}

// TestReadyOnceCaughtUp: a voter has all that it missed at the moment when it gets ready.
func TestReadyOnceCaughtUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 3, 1)
		leader, n, _ := c.roles()
		n.stop()
		for i := 1; i < 30; i++ {
			c.propose(i)
		}
		saveTopics(t, leader, 30)
		n.start()
		for began := time.Now(); n.voter.Status().Pending != ""; time.Sleep(100 * time.Microsecond) {
			if time.Since(began) > 10*time.Second {
				t.Fatalf("it still waits: %s", n.voter.Status().Pending)
			}
		}
		if got, want := n.voter.HighWatermark(), leader.voter.HighWatermark(); got != want {
			t.Errorf("it is ready at offset %d of %d", got, want)
		}
	})
}

// TestResignChoosesReachableFollower: both followers have the whole log, and one has just become
// unreachable. The other leads when Resign returns.
func TestResignChoosesReachableFollower(t *testing.T) {
	for lost := range 2 {
		synctest.Test(t, func(t *testing.T) {
			c := startCluster(t, 3, 1)
			leader, a, b := c.roles()
			followers := []*node{a, b}
			c.cutTowards(followers[lost], true, leader)
			time.Sleep(250 * time.Millisecond)
			ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
			defer cancel()
			leader.voter.Resign(ctx)
			if id, _ := leader.voter.Leader(); id != followers[1-lost].id {
				t.Errorf("node %d leads, want node %d", id, followers[1-lost].id)
			}
		})
	}
}
