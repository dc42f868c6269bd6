package quorum

import (
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"ottla/internal/base/vfs"
	"ottla/test/testenv"
)

// TestCrashAtEveryOperation: wherever the power fails, a voter starts again with all that was
// committed.
func TestCrashAtEveryOperation(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for at := 0; ; at += testenv.Stride(7) {
			if !crashAt(t, at) {
				t.Logf("%d operations", at)
				return
			}
		}
	})
}

var errPower = errors.New("the power failed")

// crashAt runs a lone voter on a disk whose operation number at, and all behind it, fail. It
// returns false if the run was over before.
func crashAt(t *testing.T, at int) bool {
	c := newCluster(t, 1, uint64(at))
	n := c.nodes[0]
	crashed := n.failAt(at)
	acked := 0
	for range 2 {
		if n.open() != nil {
			break
		}
		acked += runLone(n, acked)
		n.stop()
		n.failed.Store(nil)
		if crashed.Load() {
			break
		}
	}
	n.fs.Inject(nil)
	n.fs = n.fs.Crash(c.rng.Float64(), c.rng)
	n.failed.Store(nil)
	if err := n.open(); err != nil {
		t.Fatalf("after a crash at operation %d (%d records committed): %v", at, acked, err)
	}
	c.leader(0)
	got := topics(t, n.voter)
	if len(got) < acked || !slices.Equal(got, topicNames(len(got))) {
		t.Errorf("after a crash at operation %d: topics %v, %d were committed", at, got, acked)
	}
	n.stop()
	return crashed.Load()
}

// failAt lets the node's disk fail after so many further operations, until another Inject. It
// returns whether that has come.
func (n *node) failAt(after int) *atomic.Bool {
	var count atomic.Int64
	failed := new(atomic.Bool)
	n.fs.Inject(func(vfs.Op) error {
		if count.Add(1) <= int64(after) {
			return nil
		}
		failed.Store(true)
		return errPower
	})
	return failed
}

// runLone commits records, and saves a snapshot now and then, until the disk fails. It returns how
// many were committed.
func runLone(n *node, from int) (acked int) {
	for range 12 {
		var epoch int32
		for range 100 {
			id, e := n.voter.Leader()
			if epoch = e; id == n.id || n.failed.Load() != nil {
				break
			}
			time.Sleep(time.Millisecond)
		}
		before := n.voter.HighWatermark()
		if n.voter.Propose(epoch, [][]byte{topicRecord(from + acked)}) != nil {
			return acked
		}
		synctest.Wait()
		if n.voter.HighWatermark() <= before {
			return acked
		}
		acked++
		if acked%4 == 0 {
			id := SnapshotID{EndOffset: n.voter.HighWatermark(), Epoch: epoch}
			err := n.voter.SaveSnapshot(id, func(emit func([]byte)) error {
				for i := range from + acked {
					emit(topicRecord(i))
				}
				return nil
			})
			if err != nil {
				return acked
			}
		}
	}
	return acked
}

const chaosSeeds = 20

// TestChaos crashes, stops and partitions three voters at random, and has their disks hang; in the
// end all have the same log, with all that was committed.
func TestChaos(t *testing.T) {
	t.Parallel()
	for seed := range uint64(chaosSeeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { chaos(t, seed) })
		})
	}
}

func chaos(t *testing.T, seed uint64) {
	c := startCluster(t, 3, seed)
	next := 0
	c.propose(next)
	next++
	for range 30 {
		n := c.nodes[c.rng.IntN(3)]
		switch c.rng.IntN(5) {
		case 0:
			n.crash()
		case 1:
			n.stop()
		case 2:
			other := c.nodes[(n.id+1)%3]
			c.link(n.id, other.id, false)
		case 3:
			time.AfterFunc(time.Duration(c.rng.IntN(6000))*time.Millisecond, n.hang())
		}
		time.Sleep(time.Duration(c.rng.IntN(2000)) * time.Millisecond)
		for a := range int32(3) {
			c.link(a, (a+1)%3, true)
		}
		if n.voter == nil {
			n.start()
		}
		c.propose(next)
		next++
		if c.rng.IntN(3) == 0 {
			saveTopics(t, c.nodes[c.rng.IntN(3)], 0)
		}
	}
	time.Sleep(5 * time.Second)
	c.propose(next)
	time.Sleep(5 * time.Second)
	want := topics(t, c.nodes[0].voter)
	seen := make(map[string]bool)
	for _, name := range want {
		seen[name] = true
	}
	for i := range next + 1 {
		if name := fmt.Sprintf("topic-%d", i); !seen[name] {
			t.Errorf("seed %d: %s was committed and is gone", seed, name)
		}
	}
	for _, n := range c.nodes[1:] {
		if got := topics(t, n.voter); !slices.Equal(got, want) {
			t.Errorf("seed %d: node %d (end %d) has %d topics, node 0 (end %d) has %d:\n%v\n%v", seed, n.id, n.voter.HighWatermark(), len(got), c.nodes[0].voter.HighWatermark(), len(want), got, want)
		}
	}
}

// TestCrashWhileSnapshotIsInstalled: a voter gets a snapshot, as it was away for too long. Wherever
// the power fails, it starts again, whatever is left of the log that the snapshot replaces.
func TestCrashWhileSnapshotIsInstalled(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for at := 0; installSnapshot(t, at); at += testenv.Stride(7) {
		}
	})
}

// installSnapshot has the power fail at operation number at of the voter. It returns false if there
// were fewer.
func installSnapshot(t *testing.T, at int) bool {
	const topicsBefore, all = 20, 22
	c := startCluster(t, 3, uint64(at))
	defer c.stopAll()
	for i := range topicsBefore { // they take several sectors, and are not synced
		c.propose(i)
	}
	c.converge()
	leader, _ := c.leader(-1)
	n := c.nodes[(leader.id+1)%3]
	c.isolate(n, true)
	for i := topicsBefore; i < all; i++ { // raft's entries up to the last snapshot but one are deleted
		c.propose(i)
		saveTopics(t, leader, i+1)
	}
	crashed := n.failAt(at)
	c.isolate(n, false)
	time.Sleep(2 * time.Second)
	n.stop()
	disk := n.fs
	for range 5 {
		n.fs = disk.Crash(0.5, c.rng)
		n.failed.Store(nil)
		if err := n.open(); err != nil {
			t.Errorf("crash at operation %d: the voter does not start any more: %v", at, err)
			return false
		}
		n.stop()
	}
	n.start()
	time.Sleep(10 * time.Second) // the leader may still take the first transfer to be under way
	if got := topics(t, n.voter); !slices.Equal(got, topicNames(all)) {
		t.Errorf("crash at operation %d: the voter has the topics %v", at, got)
	}
	return crashed.Load()
}

// TestCrashWhileEntriesAreReplaced: a follower gets committed entries in the place of others that
// never were, and a vote request behind them. Wherever the power fails, it starts again, and shows
// only what was committed.
func TestCrashWhileEntriesAreReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for at := 0; replaceEntries(t, at); at += testenv.Stride(3) {
		}
	})
}

// replaceEntries has the power fail at operation number at of the follower. It returns false if
// there were fewer.
func replaceEntries(t *testing.T, at int) bool {
	c := startCluster(t, 3, uint64(at))
	c.propose(0)
	c.converge()
	old, _ := c.leader(-1)
	n, next := c.nodes[(old.id+1)%3], c.nodes[(old.id+2)%3]
	old.stop()
	next.stop()
	var last, lastTerm, term uint64
	err := n.voter.call(t.Context(), func() (err error) {
		last, term = n.voter.store.raft.last, n.voter.store.state.term
		lastTerm, err = n.voter.store.raft.Term(last)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	send := func(from *node, term, commit uint64, topics ...int) {
		m := &pb.Message{Type: pb.MsgApp.Enum(), Term: &term, Index: &last, LogTerm: &lastTerm, Commit: &commit}
		for i, topic := range topics {
			m.Entries = append(m.Entries, &pb.Entry{Term: &term, Index: proto.Uint64(last + 1 + uint64(i)), Type: pb.EntryNormal.Enum(),
				Data: appendBatch(nil, 1, [][]byte{topicRecord(topic)})})
		}
		n.tell(from, m)
	}
	send(old, term+1, last, 66, 67, 68)
	synctest.Wait()
	send(next, term+2, last) // another voter leads now
	synctest.Wait()
	crashed := n.failAt(at)
	n.together(func() {
		send(next, term+2, last+2, 1, 2)
		n.tell(old, &pb.Message{Type: pb.MsgVote.Enum(), Term: proto.Uint64(term + 3), Index: proto.Uint64(last + 2), LogTerm: proto.Uint64(term + 2),
			Context: []byte("CampaignTransfer")})
	})
	n.crash()
	if err := n.open(); err != nil {
		t.Errorf("crash at operation %d: the follower does not start any more: %v", at, err)
		return crashed.Load()
	}
	synctest.Wait()
	if got := topics(t, n.voter); !slices.Equal(got, topicNames(len(got))) {
		t.Errorf("crash at operation %d: the follower shows the topics %v", at, got)
	}
	return crashed.Load()
}
