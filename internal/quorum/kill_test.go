package quorum

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"ottla/internal/base/vfs"
)

// killBefore calls provoke, and kills the node before its first operation of a kind on a path with
// that suffix. Unsynced writes stay in the page cache.
func (n *node) killBefore(kind vfs.OpKind, suffix string, provoke func()) {
	n.c.t.Helper()
	var left atomic.Pointer[vfs.Mem]
	disk := n.fs
	disk.Inject(func(op vfs.Op) error {
		if left.Load() == nil && op.Kind == kind && strings.HasSuffix(op.Path, suffix) {
			left.Store(disk.Kill())
		}
		if left.Load() != nil {
			return errPower
		}
		return nil
	})
	provoke()
	time.Sleep(200 * time.Millisecond)
	n.stop()
	synctest.Wait()
	if n.fs = left.Load(); n.fs == nil {
		n.c.t.Fatalf("node %d did no %s of %s", n.id, kind, suffix)
	}
	n.failed.Store(nil)
}

// TestKilledBeforeEntryIsSynced: the next process finds the entry in the page cache, and
// acknowledges it. It must survive a power failure then.
func TestKilledBeforeEntryIsSynced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 3, 1)
		c.propose(0)
		c.converge()
		leader, epoch := c.leader(-1)
		n, lagging := c.nodes[(leader.id+1)%3], c.nodes[(leader.id+2)%3]
		c.link(leader.id, lagging.id, false)
		n.killBefore(vfs.OpSync, ".log", func() {
			if err := leader.voter.Propose(epoch, [][]byte{topicRecord(1)}); err != nil {
				t.Fatal(err)
			}
		})
		n.start()
		time.Sleep(400 * time.Millisecond)
		if got := topics(t, leader.voter); !slices.Equal(got, topicNames(2)) {
			t.Fatalf("the leader has committed the topics %v", got)
		}
		disk := n.fs.Crash(0, nil)
		n.stop()
		leader.stop()
		n.fs = disk
		n.start()
		next, _ := c.leader(epoch)
		if got := topics(t, next.voter); !slices.Equal(got, topicNames(2)) {
			t.Errorf("the next leader has the topics %v", got)
		}
	})
}

// TestKilledBeforeVoteIsSynced: the next process finds the vote, and would repeat it without a
// write. It must survive a power failure then.
func TestKilledBeforeVoteIsSynced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 3, 1)
		c.propose(0)
		c.converge()
		leader, epoch := c.leader(-1)
		n, term := c.nodes[(leader.id+1)%3], uint64(epoch)+1
		c.isolate(n, true)
		n.killBefore(vfs.OpSyncDir, raftDir, func() {
			n.tell(leader, &pb.Message{Type: pb.MsgVote.Enum(), Term: &term, Index: proto.Uint64(100), LogTerm: proto.Uint64(term - 1),
				Context: []byte("CampaignTransfer")})
		})
		n.start()
		if s, err := readState(n.fs.Crash(0, nil), metadataDir); err != nil || s.term != term {
			t.Errorf("a power failure leaves %+v, error %v; want the vote of term %d", s, err, term)
		}
	})
}
