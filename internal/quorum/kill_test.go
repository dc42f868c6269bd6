package quorum

import (
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
	"ottla/test/testenv"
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

// failSyncAt has the disk's fsync of a file with the given number fail, as on Linux. It returns
// whether that has come.
func failSyncAt(disk *vfs.Mem, at int64) *atomic.Bool {
	var count atomic.Int64
	failed := new(atomic.Bool)
	disk.Inject(func(op vfs.Op) error {
		if op.Kind != vfs.OpSync || count.Add(1) != at {
			return nil
		}
		failed.Store(true)
		return errors.Join(vfs.ErrDropped, errPower)
	})
	return failed
}

// TestRestartAfterEveryFailedSync: whichever fsync fails, the next process finds its bytes in the
// page cache only. A later power failure must not take what that process has committed.
func TestRestartAfterEveryFailedSync(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for at := int64(1); ; at++ {
			c := newCluster(t, 1, uint64(at))
			c.log.MaxBytes = 0 // the logs keep what the snapshots cover
			n := c.nodes[0]
			failed := failSyncAt(n.fs, at)
			if n.open() == nil {
				runLone(n, 0)
				n.stop()
			}
			if !failed.Load() {
				return
			}
			n.fs = n.fs.Kill()
			n.failed.Store(nil)
			n.start()
			c.leader(0)
			c.propose(len(topics(t, n.voter)))
			want := topics(t, n.voter)
			n.stop()
			n.fs = n.fs.Crash(0, nil)
			for _, path := range []string{metadataDir, metadataDir + "/" + raftDir} {
				if err := checkBatches(n.fs, path); err != nil {
					t.Fatalf("fsync %d has failed: %v", at, err)
				}
			}
			n.start()
			c.leader(0)
			if got := topics(t, n.voter); !slices.Equal(got, want) {
				t.Errorf("fsync %d has failed: topics %v, and %v were committed", at, got, want)
			}
			n.stop()
		}
	})
}

// checkBatches returns an error unless the segments in dir are all intact batches. A start would
// repair one of a voter's logs from the other.
func checkBatches(fsys vfs.FS, dir string) error {
	entries, err := fsys.ReadDir(dir)
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), ".log") {
			b, readErr := vfs.ReadFile(fsys, dir+"/"+e.Name())
			err = errors.Join(err, readErr, eachBatch(b, func(record.Header, []byte) error { return nil }))
		}
	}
	return err
}

// TestObserverAfterFailedSync: an observer syncs its log when it stops. If that fails, the next
// process makes the records durable.
func TestObserverAfterFailedSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 1, 1)
		disk := vfs.NewMem()
		o := c.observe(disk)
		for i := range 20 {
			c.propose(i)
		}
		c.catchUp(o)
		disk.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpSync && strings.HasSuffix(op.Path, ".log") {
				return vfs.ErrDropped
			}
			return nil
		})
		if err := o.Close(); !errors.Is(err, vfs.ErrDropped) {
			t.Fatalf("the stop ended with %v", err)
		}
		disk = disk.Kill()
		o = c.observe(disk)
		defer o.Close()
		c.catchUp(o)
		disk.DropCaches()
		if got := topics(t, o); !slices.Equal(got, topicNames(20)) {
			t.Errorf("after an eviction the observer has the topics %v", got)
		}
	})
}
