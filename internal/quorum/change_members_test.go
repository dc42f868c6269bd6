package quorum

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/test/testenv"
)

func (n *node) replica() Replica { return Replica{NodeID: n.id, DirectoryID: n.dir} }

// change asks whoever leads to change the voters, until that is done or refused.
func (c *cluster) change(change func(context.Context, *Voter) error) error {
	c.t.Helper()
	for range 100 {
		leader, _ := c.leader(-1)
		ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
		err := change(ctx, leader.voter)
		cancel()
		if !errors.Is(err, ErrNotLeader) {
			return err
		}
		time.Sleep(10 * time.Millisecond)
	}
	c.t.Fatal("no leader stays for long enough to change the voters")
	return nil
}

func (c *cluster) add(n *node) error {
	return c.change(func(ctx context.Context, v *Voter) error { return v.AddVoter(ctx, n.replica()) })
}

func (c *cluster) remove(r Replica) error {
	return c.change(func(ctx context.Context, v *Voter) error { return v.RemoveVoter(ctx, r) })
}

// voterIDs returns the node ids of the voters, as the leader's log names them.
func (c *cluster) voterIDs() (ids []int32) {
	leader, _ := c.leader(-1)
	for _, r := range leader.voter.Voters() {
		ids = append(ids, r.NodeID)
	}
	slices.Sort(ids)
	return ids
}

// TestOneGrowsToThree: a lone voter takes two others in, which have nothing yet. Then any two of
// the three are enough.
func TestOneGrowsToThree(t *testing.T) {
	for name, snapshots := range map[string]bool{"from the beginning": false, "from a snapshot": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 1, 1)
				first := c.nodes[0]
				first.start()
				defer c.stopAll()
				for i := range 30 {
					if c.propose(i); snapshots && i%10 == 9 {
						saveTopics(t, first, i+1)
					}
				}
				second, third := c.addNode(), c.addNode()
				second.start()
				third.start()
				for _, n := range []*node{second, third} {
					if err := c.add(n); err != nil {
						t.Fatal(err)
					}
				}
				if got := c.voterIDs(); !slices.Equal(got, []int32{0, 1, 2}) {
					t.Fatalf("voters %v", got)
				}
				c.converge()
				for i, n := range c.nodes {
					n.stop()
					c.propose(30 + i)
					n.start()
					c.converge()
				}
				for _, n := range c.nodes {
					if got := topics(t, n.voter); !slices.Equal(got, topicNames(33)) {
						t.Errorf("node %d has the topics %v", n.id, got)
					}
				}
			})
		})
	}
}

// TestReplacedDisk: a voter whose disk was emptied follows without a vote. It votes again once the
// old disk is out of the quorum.
func TestReplacedDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 3, 1)
		c.propose(0)
		n := c.nodes[0]
		old := n.replica()
		n.stop()
		n.emptyDisk()
		n.dir = uuid.UUID{9, 9}
		n.start()
		c.propose(1)
		c.converge()

		if err := c.add(n); !errors.Is(err, kerr.DuplicateVoter) {
			t.Errorf("added beside the old disk: %v", err)
		}
		if err := c.remove(old); err != nil {
			t.Fatal(err)
		}
		if err := c.add(n); err != nil {
			t.Fatal(err)
		}
		if err := c.remove(old); !errors.Is(err, kerr.VoterNotFound) {
			t.Errorf("removed again: %v", err)
		}
		c.nodes[1].stop()
		c.propose(2) // the new disk is needed for that
		c.nodes[1].start()
		c.converge()
	})
}

// TestRemovedVoter: who has no vote any more follows on, and the others do not need it.
func TestRemovedVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 3, 1)
		c.propose(0)
		leader, _ := c.leader(-1)
		if err := c.remove(leader.replica()); err != nil {
			t.Fatal(err)
		}
		if now, _ := c.leader(-1); now == leader || slices.Contains(c.voterIDs(), leader.id) {
			t.Fatalf("node %d leads, and the voters are %v: node %d was removed", now.id, c.voterIDs(), leader.id)
		}
		c.propose(1)
		c.converge()
		leader.stop()
		c.propose(2)
		leader.start()
		c.converge()
		for len(c.voterIDs()) > 1 {
			now, _ := c.leader(-1)
			if err := c.remove(now.replica()); err != nil {
				t.Fatal(err)
			}
		}
		last, _ := c.leader(-1)
		if err := c.remove(last.replica()); !errors.Is(err, kerr.InvalidRequest) {
			t.Errorf("the last voter was removed: %v", err)
		}
		for _, n := range c.nodes {
			if n != last {
				n.stop()
			}
		}
		c.propose(3) // nobody else is needed for that
		for _, n := range c.nodes {
			if n != last {
				n.start()
			}
		}
		c.converge()
	})
}

// TestRemovalKeepsMajority: while one of three voters is down, only that one can be removed.
func TestRemovalKeepsMajority(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 3, 1)
		c.propose(0)
		leader, _ := c.leader(-1)
		down := c.nodes[slices.IndexFunc(c.nodes, func(n *node) bool { return n != leader })]
		gone := down.replica()
		down.stop()
		time.Sleep(time.Minute)
		for _, n := range c.nodes {
			if n == down {
				continue
			}
			if err := c.remove(n.replica()); !errors.Is(err, kerr.InvalidRequest) {
				t.Fatalf("the removal of voter %d, while %d is down: %v", n.id, down.id, err)
			}
		}
		if err := c.remove(gone); err != nil {
			t.Fatal(err)
		}
		c.propose(1)
	})
}

// TestVoterCatchesUpFirst: a controller that lacks entries does not vote. So the others can go on
// without it.
func TestVoterCatchesUpFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 1, 1)
		n := c.addNode()
		n.start()
		c.propose(0)
		c.converge()
		c.isolate(n, true)
		c.propose(1)
		if err := c.add(n); !errors.Is(err, kerr.RequestTimedOut) {
			t.Errorf("added without the newest entries: %v", err)
		}
		c.propose(2)
		c.isolate(n, false)
		if err := c.add(n); err != nil {
			t.Fatal(err)
		}
		c.converge()
	})
}

// TestForgottenLearner: a controller that was away for so long that the leader dropped it comes
// back by itself.
func TestForgottenLearner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 1, 1)
		n := c.addNode()
		n.start()
		c.propose(0)
		c.converge()
		n.stop()
		time.Sleep(observerSession + time.Minute)
		leader, _ := c.leader(-1)
		if !leader.voter.store.state.isAlone(leader.voter.self) {
			t.Errorf("the members are %+v", leader.voter.store.state.membership)
		}
		c.propose(1)
		n.start()
		c.propose(2)
		c.converge()
	})
}

// TestMembersAtRandom changes the voters while they lose their power and their links. What was
// committed stays, and all have the same log in the end.
func TestMembersAtRandom(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for seed := uint64(0); seed < 50; seed += uint64(testenv.Stride(4)) {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 3, seed)
			c.addNode()
			c.addNode()
			c.startAll()
			defer c.stopAll()
			for i := range 25 {
				c.propose(i)
				n := c.nodes[c.rng.IntN(len(c.nodes))]
				switch c.rng.IntN(6) {
				case 0:
					_ = c.add(n) // which may be refused
				case 1:
					_ = c.remove(n.replica())
				case 2:
					n.crash()
					n.start()
				case 3:
					n.stop()
					time.Sleep(time.Duration(c.rng.IntN(3000)) * time.Millisecond)
					n.start()
				case 4:
					c.isolate(n, true)
					time.Sleep(time.Duration(c.rng.IntN(3000)) * time.Millisecond)
					c.isolate(n, false)
				case 5:
					saveTopics(t, n, 0)
				}
			}
			c.propose(25)
			c.converge()
			for _, n := range c.nodes {
				// A record whose leader was lost was proposed twice.
				if got := slices.Compact(topics(t, n.voter)); !slices.Equal(got, topicNames(26)) {
					t.Errorf("seed %d: node %d has the topics %v", seed, n.id, got)
				}
			}
		})
	}
}

// TestLoneVoterCrashesAfterChange: the start has changes of the members to apply again, and no
// other controller is left. The voter leads.
func TestLoneVoterCrashesAfterChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 1, 1)
		n := c.addNode()
		n.start()
		c.propose(0)
		c.converge()
		n.stop()
		time.Sleep(observerSession + time.Minute)
		lone, epoch := c.leader(-1)
		lone.crash()
		lone.start()
		c.leader(epoch)
		if got := topics(t, lone.voter); !slices.Equal(got, topicNames(1)) {
			t.Errorf("the voter has the topics %v", got)
		}
	})
}

// TestCrashWithTwoChangesUnapplied: a voter stores two changes of the voters, and crashes before it
// saves the commit index. A majority of the old voters must not elect it beside the leader.
func TestCrashWithTwoChangesUnapplied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 3, 1)
		c.propose(0)
		added := c.addNode()
		added.start()
		c.converge()
		leader, _ := c.leader(-1)
		kept, removed := c.nodes[(leader.id+1)%3], c.nodes[(leader.id+2)%3]
		c.isolate(removed, true)
		if err := errors.Join(c.add(added), c.remove(removed.replica())); err != nil {
			t.Fatal(err)
		}
		removed.killBefore(vfs.OpOpen, stateFile+".tmp", func() { c.isolate(removed, false) })
		c.isolate(kept, true)
		c.isolate(removed, true)
		c.link(kept.id, removed.id, true)
		removed.start()
		c.propose(1)
		time.Sleep(2 * rollCallTimeout)
		c.isolate(kept, false)
		c.isolate(removed, false)
		c.converge()
	})
}

// TestForgottenLearnerIsInterrupted: a learner that catches up passes the entry that dropped it. It
// starts again if it is killed there.
func TestForgottenLearnerIsInterrupted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 1, 1)
		n := c.addNode()
		n.start()
		c.propose(0)
		c.converge()
		n.stop()
		time.Sleep(observerSession + time.Minute)
		c.propose(1)
		c.isolate(n, true)
		n.start()
		n.killBefore(vfs.OpSyncDir, "/data", func() { // that of votedFile, after a change is saved
			c.isolate(n, false)
			time.Sleep(5 * time.Second)
		})
		n.start()
		c.converge()
	})
}
