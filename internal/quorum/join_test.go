package quorum

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/uuid"
)

// replaced is more than a replacement of a voter takes.
const replaced = 15 * time.Second

// startJoining starts three voters with VoterOptions.Join, and returns them as roles does.
func startJoining(t *testing.T, seed uint64) (c *cluster, leader, follower, other *node) {
	c = newCluster(t, 3, seed)
	for _, n := range c.nodes {
		n.join = true
	}
	c.startAll()
	t.Cleanup(c.stopAll)
	leader, follower, other = c.roles()
	return c, leader, follower, other
}

// replaceDisk stops a node, and starts it with an empty disk.
func (n *node) replaceDisk() {
	n.stop()
	n.emptyDisk()
	n.dir = uuid.UUID{n.dir[0] + 1, byte(n.id)}
	n.start()
}

// twin returns a new node with the same id, at another address and with another disk.
func (n *node) twin() *node {
	twin := n.c.addNode()
	twin.id, twin.join = n.id, true
	return twin
}

// wantVoters fails the test unless exactly these nodes vote with their present disks, as each of
// them sees it.
func (c *cluster) wantVoters(nodes ...*node) {
	c.t.Helper()
	for _, n := range nodes {
		voters := n.voter.Voters()
		for _, want := range nodes {
			if len(voters) != len(nodes) || !slices.ContainsFunc(voters, func(r Replica) bool { return r.NodeID == want.id && r.DirectoryID == want.dir }) {
				c.t.Fatalf("node %d has the voters %v, want %d with node %d on directory %s", n.id, voters, len(nodes), want.id, want.dir)
			}
		}
		if s := n.voter.Status(); s != (Status{PeersRespond: true}) {
			c.t.Errorf("node %d has the status %+v", n.id, s)
		}
	}
}

func (c *cluster) wantTopics(count int, nodes ...*node) {
	c.t.Helper()
	for _, n := range nodes {
		// A record whose leader was lost was proposed twice.
		if got := slices.Compact(topics(c.t, n.voter)); !slices.Equal(got, topicNames(count)) {
			c.t.Errorf("node %d has the topics %v, want %d", n.id, got, count)
		}
	}
}

// TestJoinWithReplacedDisk: a new disk gets the vote, and so does the old one when it returns.
func TestJoinWithReplacedDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, n, a, b := startJoining(t, 1)
		n.stop()
		oldDisk, oldDir := n.fs, n.dir
		n.replaceDisk()
		c.propose(1)
		time.Sleep(time.Second)
		if s := n.voter.Status(); !s.NoVote || !s.OtherDirectory || !s.Joins {
			t.Errorf("before the replacement its status is %+v", s)
		}
		time.Sleep(replaced)
		c.wantVoters(n, a, b)
		a.stop()
		c.propose(2) // the new disk is needed for that
		a.start()

		n.stop()
		n.fs, n.dir = oldDisk, oldDir
		n.start()
		time.Sleep(2 * time.Second)
		if s := n.voter.Status(); s.Pending == "" && !s.NoVote {
			t.Error("the old disk passes for a voter")
		}
		time.Sleep(replaced)
		c.wantVoters(n, a, b)
		c.wantTopics(3, n, a, b)
	})
}

// TestJoinWithTwoProcesses: of two processes with one id, the one that has the vote keeps it for as
// long as it responds, also through elections and a quick restart.
func TestJoinWithTwoProcesses(t *testing.T) {
	for name, leads := range map[string]bool{"the leader": true, "a follower": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, a, n, b := startJoining(t, 1)
				if leads {
					a, n = n, a
				}
				twin := n.twin()
				twin.start()
				wantNoChange := func(voter, waiting *node) {
					t.Helper()
					time.Sleep(replaced)
					before := voter.voter.HighWatermark()
					time.Sleep(time.Minute)
					c.wantVoters(voter, a, b)
					if s := waiting.voter.Status(); !s.NoVote || !s.OtherDirectory || voter.voter.HighWatermark() != before {
						t.Fatalf("the other process has the status %+v, and the log grew from %d to %d", s, before, voter.voter.HighWatermark())
					}
				}
				wantNoChange(n, twin)
				n.stop()
				time.Sleep(2 * time.Second)
				n.start()
				wantNoChange(n, twin)

				c.isolate(n, true)
				time.Sleep(replaced)
				c.propose(1)
				c.isolate(n, false)
				wantNoChange(twin, n)

				twin.stop()
				time.Sleep(replaced)
				c.wantVoters(n, a, b)
				c.wantTopics(2, n, a, b)
			})
		})
	}
}

// TestJoinWithTwoEmptiedDisks: the one voter that is left is no majority. Nobody leads, and nobody
// is ready, until one of the old disks is back.
func TestJoinWithTwoEmptiedDisks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, left, a, b := startJoining(t, 1)
		a.stop()
		b.stop()
		oldDisk, oldDir := a.fs, a.dir
		a.replaceDisk()
		b.replaceDisk()
		time.Sleep(10 * time.Minute)
		wantNoLeader(t, left, a, b)
		left.wantPending(noLeaderKnown)
		a.wantPending("not a member")
		b.wantPending("not a member")

		a.stop()
		a.fs, a.dir = oldDisk, oldDir
		a.start()
		time.Sleep(rollCallTimeout + replaced)
		c.wantVoters(left, a, b)
		c.wantTopics(1, left, a, b)
	})
}

// TestJoinRespectsRemoval: a controller that an administrator has removed stays without a vote
// until its next start.
func TestJoinRespectsRemoval(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, n, a, b := startJoining(t, 1)
		if err := c.remove(n.replica()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		c.wantVoters(a, b)
		if s := n.voter.Status(); !s.NoVote || s.Joins {
			t.Errorf("its status is %+v", s)
		}
		n.stop()
		n.start()
		time.Sleep(replaced)
		c.wantVoters(n, a, b)
	})
}

// TestJoinIsInterrupted: the power fails after the old voter is demoted and before the new one is
// promoted, or shortly after.
func TestJoinIsInterrupted(t *testing.T) {
	for victims := 1; victims < 8; victims++ { // a bit for each node
		for _, delay := range []time.Duration{0, 97 * time.Millisecond, 100 * time.Millisecond} {
			synctest.Test(t, func(t *testing.T) {
				c, leader, n, other := startJoining(t, uint64(victims))
				n.replaceDisk()
				for began := time.Now(); len(leader.voter.Voters()) == 3; time.Sleep(time.Millisecond) {
					if time.Since(began) > replaced {
						t.Fatal("the old voter is not demoted")
					}
				}
				time.Sleep(delay)
				for i, victim := range c.nodes {
					if victims&(1<<i) != 0 {
						victim.crash()
					}
				}
				time.Sleep(3 * time.Second)
				for _, victim := range c.nodes {
					if victim.voter == nil {
						victim.start()
					}
				}
				time.Sleep(replaced)
				c.propose(1)
				c.converge()
				c.wantVoters(leader, n, other)
				c.wantTopics(2, leader, n, other)
			})
		}
	}
}
