package quorum

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"ottla/internal/base/vfs"
)

// A laggard is a voter that lacks entries, and runs alone. The test gives it the messages of the
// other two, which left it a snapshot.
type laggard struct {
	*node
	leader, other *node
	id            SnapshotID
	at            raftMark // where the snapshot ends
	term          uint64   // in which leader led
	group         membership
	file          []byte
}

func newLaggard(t *testing.T, c *cluster) *laggard {
	t.Helper()
	c.startAll()
	c.propose(0)
	c.converge()
	leader, _ := c.leader(-1)
	l := &laggard{node: c.nodes[(leader.id+1)%3], leader: leader, other: c.nodes[(leader.id+2)%3]}
	l.stop()
	c.propose(1)
	c.propose(2)
	saveTopics(t, leader, 3)
	err := leader.voter.call(t.Context(), func() error {
		l.at, l.term, l.group = leader.voter.store.state.snapshot, leader.voter.store.state.term, leader.voter.store.state.membership
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	l.id = SnapshotID{EndOffset: l.at.offset, Epoch: l.at.epoch}
	if l.file, err = vfs.ReadFile(leader.fs, checkpointPath(leader.voter.log.dir, l.id)); err != nil {
		t.Fatal(err)
	}
	leader.stop()
	l.other.stop()
	l.start()
	time.Sleep(rollCallTimeout + time.Second)
	return l
}

// offer gives the laggard raft's message that names a snapshot. The snapshot reaches some entries
// further than the one that there is.
func (l *laggard) offer(term uint64, further int64) {
	index := l.at.index + uint64(further)
	l.tell(l.leader, &pb.Message{Type: pb.MsgSnap.Enum(), Term: &term, Snapshot: &pb.Snapshot{
		Data:     l.group.append(appendSnapshotID(nil, SnapshotID{EndOffset: l.id.EndOffset + further, Epoch: l.id.Epoch})),
		Metadata: &pb.SnapshotMetadata{Index: &index, Term: &l.at.term, ConfState: l.group.confState()},
	}})
}

// send gives the laggard a whole snapshot as one piece.
func (l *laggard) send(file []byte) {
	piece := chunk{id: l.id, size: int64(len(file)), bytes: file}
	l.give(l.leader, chunkKind, piece.encode())
}

// TestDamagedSnapshot: a voter does not give up its log for a snapshot that cannot be read. It
// takes the same one when that comes sound.
func TestDamagedSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		defer c.stopAll()
		l := newLaggard(t, c)
		damaged := slices.Clone(l.file)
		damaged[len(damaged)*2/3] ^= 1
		for _, test := range []struct {
			file []byte
			want int
		}{{damaged, 1}, {l.file, 3}} {
			l.offer(l.term, 0)
			synctest.Wait()
			l.send(test.file)
			synctest.Wait()
			if got := topics(t, l.voter); !slices.Equal(got, topicNames(test.want)) {
				t.Errorf("the voter has the topics %v, want %d", got, test.want)
			}
		}
	})
}

func TestCloseDuringTransfer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		defer c.stopAll()
		l := newLaggard(t, c)
		isPart := func(name string) bool { return strings.HasSuffix(name, partSuffix) }
		l.offer(l.term, 0)
		synctest.Wait()
		before := l.fs.OpenFiles()
		l.stop()
		if after := l.fs.OpenFiles(); !slices.ContainsFunc(before, isPart) || len(after) > 0 {
			t.Errorf("the voter had %v open, and has left %v open", before, after)
		}
	})
}

// TestLeaderWithDamagedSnapshot: the leader's snapshot is damaged. It asks for a new one, and the
// voter that is behind gets that.
func TestLeaderWithDamagedSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		c.log = LogOptions{MaxAge: 1} // only the newest snapshot stays
		c.startAll()
		defer c.stopAll()
		c.propose(0)
		leader, epoch := c.leader(-1)
		away := c.nodes[(leader.id+1)%3]
		away.stop()
		for i := 1; i < 3; i++ { // raft's entries up to the last snapshot but one are deleted
			c.propose(i)
			saveTopics(t, leader, i+1)
		}
		newest, _ := newestOf(leader.voter.log)
		overwrite(t, leader.fs, checkpointPath(leader.voter.log.dir, newest), 70, 0xff)
		away.start()
		time.Sleep(time.Second)
		if !leader.voter.LacksSnapshot() {
			t.Fatal("the leader does not ask for a new snapshot")
		}
		c.propose(3)
		id := SnapshotID{EndOffset: leader.voter.HighWatermark(), Epoch: epoch}
		if err := leader.voter.SaveSnapshot(id, func(emit func([]byte)) error {
			for i := range 4 {
				emit(topicRecord(i))
			}
			return nil
		}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		if got := topics(t, away.voter); !slices.Equal(got, topicNames(4)) {
			t.Errorf("the voter that was away has the topics %v", got)
		}
	})
}

// TestNewerSnapshotBehindLastPiece: the last piece of a snapshot and the offer of a newer one come
// together. The voter installs the first.
func TestNewerSnapshotBehindLastPiece(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		defer c.stopAll()
		l := newLaggard(t, c)
		l.offer(l.term, 0)
		synctest.Wait()
		l.together(func() {
			l.send(l.file)
			l.offer(l.term, 10)
		})
		if got := topics(t, l.voter); !slices.Equal(got, topicNames(3)) {
			t.Errorf("the voter has the topics %v", got)
		}
	})
}

// TestSnapshotOfFormerLeader: the last piece of a snapshot comes when another voter leads, and raft
// does not want it. The first one leads again and offers the same snapshot. The voter takes it.
func TestSnapshotOfFormerLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1)
		defer c.stopAll()
		l := newLaggard(t, c)
		l.offer(l.term, 0)
		synctest.Wait()
		l.together(func() {
			l.tell(l.other, &pb.Message{Type: pb.MsgHeartbeat.Enum(), Term: proto.Uint64(l.term + 1), Commit: proto.Uint64(0)})
			l.send(l.file)
		})
		l.offer(l.term+2, 0)
		synctest.Wait()
		l.send(l.file)
		synctest.Wait()
		if got := topics(t, l.voter); !slices.Equal(got, topicNames(3)) {
			t.Errorf("the voter has the topics %v", got)
		}
	})
}
