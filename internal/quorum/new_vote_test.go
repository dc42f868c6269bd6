package quorum

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// oneWay cuts or heals the direction from one node to another.
func (c *cluster) oneWay(from, to *node, up bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.cut[[2]int32{from.host, to.host}] = !up
}

// startPromotion returns a quorum of two voters and a learner, whose promotion the leader has just
// proposed as the entry at. Nothing reaches the leader if deaf is set.
func startPromotion(t *testing.T, seed uint64, deaf bool) (c *cluster, leader, kept, added *node, at logEnd) {
	c = startCluster(t, 3, seed)
	leader, kept, added = c.roles()
	if err := c.remove(added.replica()); err != nil {
		t.Fatal(err)
	}
	added.replaceDisk()
	time.Sleep(3 * time.Second)
	c.converge()
	c.oneWay(kept, leader, !deaf)
	c.oneWay(added, leader, !deaf)
	v := leader.voter
	err := v.call(context.Background(), func() error {
		at = logEnd{v.store.state.term, v.store.raft.last + 1}
		return v.proposeMember(pb.ConfChangeAddNode, member{added.id, added.dir}, false)
	})
	if err != nil {
		t.Fatal(err)
	}
	return c, leader, kept, added, at
}

// TestLeaderIsLostAfterPromotion: of the two voters that are left, one knows that the promotion is
// committed, and the other has the longer log. They elect a leader.
func TestLeaderIsLostAfterPromotion(t *testing.T) {
	for name, addedKnows := range map[string]bool{"the new voter knows": true, "the old voter knows": false} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, leader, knows, longer, at := startPromotion(t, 1, true)
				if addedKnows {
					knows, longer = longer, knows
				}
				time.Sleep(5 * time.Millisecond)
				c.oneWay(leader, knows, false)
				if err := leader.voter.Propose(int32(at.term), [][]byte{topicRecord(1)}); err != nil {
					t.Fatal(err)
				}
				time.Sleep(5 * time.Millisecond)
				c.oneWay(leader, longer, false)
				for _, n := range []*node{knows, longer} {
					leader.tell(n, &pb.Message{Type: pb.MsgAppResp.Enum(), Term: proto.Uint64(at.term), Index: proto.Uint64(at.index)})
				}
				c.oneWay(leader, knows, true)
				time.Sleep(200 * time.Millisecond)
				if a, b := len(knows.voter.Voters()), len(longer.voter.Voters()); a != 3 || b != 2 {
					t.Fatalf("the two nodes know of %d and %d voters, want 3 and 2", a, b)
				}

				leader.crash()
				c.propose(2)
				longer.crash()
				longer.start()
				c.isolate(leader, false)
				leader.start()
				time.Sleep(replaced)
				c.converge()
				c.wantVoters(leader, knows, longer)
				c.wantTopics(3, leader, knows, longer)
			})
		})
	}
}

// TestPromotionOverLossyLinks: the leader's links come and go while it promotes a learner and
// proposes records. It fails for good as soon as another node has the new voters.
func TestPromotionOverLossyLinks(t *testing.T) {
	for seed := range uint64(100) {
		synctest.Test(t, func(t *testing.T) {
			c, leader, kept, added, at := startPromotion(t, seed, false)
			for step := 0; len(kept.voter.Voters()) < 3 && len(added.voter.Voters()) < 3; step++ {
				if step == 1000 {
					t.Fatalf("seed %d: the learner is not promoted", seed)
				}
				synctest.Wait()
				c.oneWay(leader, kept, c.rng.IntN(2) == 0)
				c.oneWay(leader, added, c.rng.IntN(2) == 0)
				_ = leader.voter.Propose(int32(at.term), [][]byte{topicRecord(1)}) // it may have lost the leadership
				time.Sleep(time.Millisecond)
			}
			leader.crash()
			c.propose(2)
		})
	}
}

// TestCopiedDirectoryID: a new controller has the directory id of a voter, as on a cloned machine.
// Raft would take the two for one. It stops, and the voters keep their votes.
func TestCopiedDirectoryID(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 3, 1)
		leader, original, other := c.roles()
		clone := c.addNode()
		clone.dir = original.dir
		clone.start()
		time.Sleep(replaced)
		if err := clone.failed.Load(); err == nil || !strings.Contains((*err).Error(), "ottla quorum forget-vote") {
			t.Error("the clone has not stopped with a remedy")
		}
		clone.stop()
		leader.stop()
		other.stop()
		other.start()
		c.propose(1)
		leader.start()
		time.Sleep(replaced)
		c.wantVoters(leader, original, other)
	})
}
