package quorum

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// forgetCommit has one follower commit topic 1 with the leader while the other is down, and then
// rolls its disk back. Both followers are down afterwards, so only the leader has the topic.
func forgetCommit(c *cluster) (leader, rolledBack, lagging *node) {
	c.propose(0)
	c.converge()
	leader, _ = c.leader(-1)
	rolledBack, lagging = c.nodes[(leader.id+1)%3], c.nodes[(leader.id+2)%3]
	backup := rolledBack.fs.Crash(1, c.rng)
	lagging.stop()
	c.propose(1)
	rolledBack.stop()
	rolledBack.fs = backup
	time.Sleep(5 * time.Second) // the leader steps down
	return leader, rolledBack, lagging
}

func wantNoLeader(t *testing.T, nodes ...*node) {
	t.Helper()
	for _, n := range nodes {
		if id, epoch := n.voter.Leader(); id == n.id {
			t.Fatalf("node %d leads in epoch %d without the committed topic", id, epoch)
		}
	}
}

// TestRolledBackVoterAwaitsOthers: a rolled-back voter and a lagging one are a majority that lacks
// a committed entry. They elect no leader while the third may still return.
func TestRolledBackVoterAwaitsOthers(t *testing.T) {
	for name, heardOnce := range map[string]bool{"the third is not heard": false, "the third is heard and then cut off": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := startCluster(t, 3, 1)
				leader, rolledBack, lagging := forgetCommit(c)
				c.isolate(leader, true)
				rolledBack.start()
				lagging.start()
				if heardOnce {
					for _, n := range []*node{rolledBack, lagging} {
						n.give(leader, helloKind, leader.introduction())
					}
				}
				time.Sleep(rollCallTimeout / 2)
				wantNoLeader(t, rolledBack, lagging)
				c.isolate(leader, false)
				c.converge()
				for _, n := range c.nodes {
					if got := topics(t, n.voter); !slices.Equal(got, topicNames(2)) {
						t.Errorf("node %d has the topics %v", n.id, got)
					}
				}
			})
		})
	}
}

func (n *node) introduction() (body []byte) {
	n.c.t.Helper()
	if err := n.voter.call(n.c.t.Context(), func() error { body = n.voter.introduction().encode(); return nil }); err != nil {
		n.c.t.Fatal(err)
	}
	return body
}

// TestRollCallTimesOut: a voter that never returns delays the others, and does not stop them.
func TestRollCallTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 3, 1)
		c.propose(0)
		c.converge()
		c.stopAll()
		began := time.Now()
		c.nodes[1].start()
		c.nodes[2].start()
		c.propose(1)
		if took := time.Since(began); took < rollCallTimeout || took > rollCallTimeout+5*time.Second {
			t.Errorf("the first commit took %v", took)
		}
	})
}

// TestCommittedEntryIsLost: the only voter that has it returns after the roll call has timed out.
// It can never follow the others, and says what to do.
func TestCommittedEntryIsLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 3, 1)
		absent, rolledBack, lagging := forgetCommit(c)
		c.isolate(absent, true)
		rolledBack.start()
		lagging.start()
		time.Sleep(rollCallTimeout + 5*time.Second)
		c.isolate(absent, false)
		time.Sleep(5 * time.Second)
		if err := absent.failed.Load(); err == nil || !strings.Contains((*err).Error(), "leads without metadata changes that are committed here") {
			t.Errorf("it ended with %v", err)
		}
		if rolledBack.failed.Load() != nil || lagging.failed.Load() != nil {
			t.Error("a voter of the majority has ended")
		}
	})
}

// TestRollCallNeedsNotAll: of five voters, one may be absent without any wait.
func TestRollCallNeedsNotAll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 5, 1)
		c.propose(0)
		c.converge()
		c.stopAll()
		began := time.Now()
		for _, n := range c.nodes[:4] {
			n.start()
		}
		c.propose(1)
		if took := time.Since(began); took > time.Second {
			t.Errorf("the first commit took %v", took)
		}
	})
}

// TestRolledBackVoterHasNoSecondVote: a voter may have voted in any term that another has reached.
func TestRolledBackVoterHasNoSecondVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 3, 1)
		c.propose(0)
		c.converge()
		n := c.nodes[1]
		backup := n.fs.Crash(1, c.rng)
		c.stopAll()
		c.startAll()
		_, epoch := c.leader(-1)
		c.converge()
		bodies := [][]byte{c.nodes[0].introduction(), nil, c.nodes[2].introduction()}
		c.stopAll()
		n.fs = backup
		n.start()
		n.give(c.nodes[0], welcomeKind, bodies[0])
		n.give(c.nodes[2], welcomeKind, bodies[2])
		synctest.Wait()
		if s := n.voter.store.state; s.term != uint64(epoch) || s.vote == 0 {
			t.Errorf("the voter is in term %d with vote %d; the others have reached term %d", s.term, s.vote, epoch)
		}
	})
}

// TestRaftPositionIsATaggedField: an introduction is valid with and without the field.
func TestRaftPositionIsATaggedField(t *testing.T) {
	sent := introduction{who: []Replica{{NodeID: 1, Endpoints: []Endpoint{{"CONTROLLER", "a", 1}}}}, position: raftPosition{7, logEnd{6, 300}}}
	b := sent.encode()
	if got, err := decodeIntroduction(b); err != nil || got.position != sent.position {
		t.Errorf("got %+v, error %v", got.position, err)
	}
	old := append(b[:len(b)-positionSize-len(positionField)], 0)
	if got, err := decodeIntroduction(old); err != nil || got.position != (raftPosition{}) || len(got.who) != 1 {
		t.Errorf("without the field: got %+v, error %v", got, err)
	}
}
