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

// TestFailedStartClosesFiles fails each operation of a start in turn. A program that embeds a node
// goes on after that.
func TestFailedStartClosesFiles(t *testing.T) {
	for at, reached := int64(1), true; reached; at++ {
		synctest.Test(t, func(t *testing.T) {
			c := startCluster(t, 1, 1)
			n := c.nodes[0]
			c.propose(0)
			saveTopics(t, n, 1)
			c.propose(1)
			n.crash()
			var ops atomic.Int64
			var failed atomic.Value
			n.fs.Inject(func(op vfs.Op) error {
				if ops.Add(1) != at {
					return nil
				}
				failed.Store(op)
				return errPower
			})
			err := n.open()
			reached = err != nil || ops.Load() >= at
			if open := n.fs.OpenFiles(); err != nil && len(open) > 0 {
				t.Errorf("after the failure of %+v, these files are open: %v", failed.Load(), open)
			}
		})
	}
}

// TestNeedlessTransferEnds: a follower has caught up without the checkpoint that a former leader
// has named, and no longer has. It stops asking for that, and removes the unfinished file.
func TestNeedlessTransferEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 3, 1)
		_, n, former := c.roles()
		group := membership{voters: []member{{n.id, n.dir}, {former.id, former.dir}}}
		n.tell(former, &pb.Message{Type: pb.MsgSnap.Enum(), Term: proto.Uint64(1), Snapshot: &pb.Snapshot{
			Data:     group.append(appendSnapshotID(nil, SnapshotID{EndOffset: 1, Epoch: 1})),
			Metadata: &pb.SnapshotMetadata{Index: proto.Uint64(2), Term: proto.Uint64(1)},
		}})
		isTransferring := func() bool {
			synctest.Wait()
			return slices.ContainsFunc(n.fs.OpenFiles(), func(path string) bool { return strings.HasSuffix(path, partSuffix) })
		}
		if !isTransferring() {
			t.Fatal("no transfer has begun")
		}
		time.Sleep(time.Minute)
		if isTransferring() {
			t.Error("the follower still fetches the checkpoint")
		}
	})
}
