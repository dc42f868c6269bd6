package quorum

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/vfs"
)

// hang has the disk of a node answer nothing until the test calls the function that it returns.
func (n *node) hang() (answer func()) {
	answers := make(chan struct{})
	n.fs.Inject(func(vfs.Op) error { <-answers; return nil })
	return func() { close(answers) }
}

// TestLeaderWithHangingDisk: the disk of the leader does not answer any more. Soon another voter
// leads, and the brokers follow that one, although the old one still answers them.
func TestLeaderWithHangingDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 3, 1)
		o := c.observe(vfs.NewMem())
		defer o.Close()
		c.propose(0)
		c.catchUp(o)
		old, epoch := c.leader(-1)
		defer old.hang()()
		if err := old.voter.Propose(epoch, [][]byte{topicRecord(1)}); err != nil {
			t.Fatal(err)
		}
		next, epoch := c.leader(epoch)
		if err := next.voter.Propose(epoch, [][]byte{topicRecord(2)}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		if id, _ := old.voter.Leader(); id != NoLeader {
			t.Errorf("the old leader says that %d leads", id)
		}
		if id, _ := o.Leader(); id != next.id || o.HighWatermark() != next.voter.HighWatermark() {
			t.Errorf("the broker follows %d up to offset %d; %d leads, and has committed up to %d", id, o.HighWatermark(), next.id, next.voter.HighWatermark())
		}
	})
}

// TestAllDisksHang: a lone leader stays the leader, since nobody else can be. Of several voters one
// leads again once the disks answer.
func TestAllDisksHang(t *testing.T) {
	for voters, leads := range map[int]bool{1: true, 3: false} {
		synctest.Test(t, func(t *testing.T) {
			c := startCluster(t, voters, 1)
			c.propose(0)
			leader, epoch := c.leader(-1)
			if err := leader.voter.Propose(epoch, [][]byte{topicRecord(1)}); err != nil {
				t.Fatal(err)
			}
			for _, n := range c.nodes {
				defer time.AfterFunc(time.Minute, n.hang()).Stop()
			}
			time.Sleep(time.Minute - time.Millisecond)
			if id, _ := leader.voter.Leader(); leads != (id == leader.id) {
				t.Errorf("of %d voters %d leads while the disks hang", voters, id)
			}
			c.propose(2)
		})
	}
}

// TestAnswersWhileDiskHangs: who asks a leader how the quorum is, or wants to change it, gets an
// answer while the disk gives none.
func TestAnswersWhileDiskHangs(t *testing.T) {
	for voters, want := range map[int]*kerr.Error{1: kerr.RequestTimedOut, 3: kerr.NotLeaderForPartition} {
		synctest.Test(t, func(t *testing.T) {
			c := startCluster(t, voters, 1)
			c.propose(0)
			leader, epoch := c.leader(-1)
			defer leader.hang()()
			if err := leader.voter.Propose(epoch, [][]byte{topicRecord(1)}); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			began := time.Now()
			req := kmsg.NewPtrDescribeQuorumRequest()
			req.Topics = []kmsg.DescribeQuorumRequestTopic{{Topic: Topic, Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}}
			if got := leader.voter.Describe(req).Topics[0].Partitions[0].ErrorCode; got != want.Code {
				t.Errorf("of %d voters the leader describes the quorum with error code %d, want %v", voters, got, want)
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			if err := leader.voter.RemoveVoter(ctx, Replica{NodeID: 77}); !errors.Is(err, kerr.RequestTimedOut) {
				t.Errorf("a voter is removed with %v", err)
			}
			if took := time.Since(began); took > 4*time.Second {
				t.Errorf("the answers took %v", took)
			}
		})
	}
}

// TestSlowDisksElectLeader: the leader stops, and the disks of the others take 300 ms for each
// sync. So a vote takes longer than an election timeout. They elect a leader all the same.
func TestSlowDisksElectLeader(t *testing.T) {
	for seed := range uint64(5) {
		synctest.Test(t, func(t *testing.T) {
			c := startCluster(t, 3, seed)
			c.propose(0)
			c.converge()
			old, epoch := c.leader(-1)
			for _, n := range c.nodes {
				n.fs.Inject(func(op vfs.Op) error {
					if op.Kind == vfs.OpSync || op.Kind == vfs.OpSyncDir {
						time.Sleep(300 * time.Millisecond)
					}
					return nil
				})
			}
			old.stop()
			c.leader(epoch)
		})
	}
}
