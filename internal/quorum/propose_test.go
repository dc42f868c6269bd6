package quorum

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/vfs"
)

// TestProposeWhileHandingOver: raft takes no proposals while it hands the leadership over. When
// nobody takes it, those that came meanwhile are committed after all, in their order and in the
// same epoch.
func TestProposeWhileHandingOver(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 3, 1)
		leader, epoch := c.leader(-1)
		c.propose(0)
		c.converge()
		c.isolate(leader, true)
		go leader.voter.Resign(t.Context())
		synctest.Wait()
		for i := range 5 {
			if err := leader.voter.Propose(epoch, [][]byte{topicRecord(i + 1)}); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(300 * time.Millisecond) // too short for the others to elect another
		c.isolate(leader, false)
		time.Sleep(5 * time.Second)
		if _, now := c.leader(-1); now != epoch {
			t.Errorf("epoch %d, want still %d", now, epoch)
		}
		if got := topics(t, leader.voter); !slices.Equal(got, topicNames(6)) {
			t.Errorf("topics %v, want the first 6 in order", got)
		}
	})
}

// TestProposeWhileDeposed: a leader that is proposed to all the time meets a newer one. It becomes
// a follower and goes on.
func TestProposeWhileDeposed(t *testing.T) {
	for seed := range uint64(10) {
		synctest.Test(t, func(t *testing.T) {
			c := startCluster(t, 3, seed)
			old, epoch := c.leader(-1)
			c.propose(0)
			proposing := make(chan struct{})
			go func() {
				defer close(proposing)
				for old.voter.Propose(epoch, [][]byte{topicRecord(7)}) == nil {
					time.Sleep(time.Duration(200+50*seed) * time.Microsecond)
				}
			}()
			c.isolate(old, true)
			for _, n := range c.nodes {
				if n != old {
					n.voter.Disconnected(old.id)
				}
			}
			c.leader(epoch)
			c.isolate(old, false)
			<-proposing
			c.propose(1)
			c.converge()
			if err := old.failed.Load(); err != nil {
				t.Errorf("seed %d: the old leader ended: %v", seed, *err)
			}
		})
	}
}

// TestResignWithHangingDisk: who stops a node does not wait for ever for a disk that does not
// answer.
func TestResignWithHangingDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 3, 1)
		c.propose(0)
		leader, epoch := c.leader(-1)
		hangs, answers := make(chan struct{}), make(chan struct{})
		var once sync.Once
		leader.fs.Inject(func(vfs.Op) error {
			once.Do(func() { close(hangs) })
			<-answers
			return nil
		})
		if err := leader.voter.Propose(epoch, [][]byte{topicRecord(1)}); err != nil {
			t.Fatal(err)
		}
		<-hangs
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		began := time.Now()
		leader.voter.Resign(ctx)
		if took := time.Since(began); took > time.Second {
			t.Errorf("it took %s", took)
		}
		close(answers)
	})
}
