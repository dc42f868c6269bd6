package quorum

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/vfs"
	"ottla/test/testenv"
)

var firstSegment = fmt.Sprintf("%s/%020d.log", metadataDir, 0)

// corruptTopic flips a bit in a file's record of the topic with a number.
func corruptTopic(t *testing.T, fs *vfs.Mem, path string, number int) {
	t.Helper()
	content, err := vfs.ReadFile(fs, path)
	at := bytes.Index(content, []byte(topicNames(number + 1)[number]))
	if at < 0 {
		t.Fatalf("%s lacks topic %d, error %v", path, number, err)
	}
	content[at] ^= 1
	if err := vfs.WriteFileAtomic(fs, path, content); err != nil {
		t.Fatal(err)
	}
}

// corruptVoter returns the only voter of a cluster with ten topics. It is stopped, and the last or
// an earlier batch of its metadata log is corrupt. A snapshot may have the first five topics.
func corruptVoter(t *testing.T, seed int, snapshot, last bool) (*cluster, *node) {
	c := startCluster(t, 1, uint64(seed))
	n := c.nodes[0]
	for i := range 10 {
		if c.propose(i); snapshot && i == 4 {
			saveTopics(t, n, i+1)
		}
	}
	n.stop()
	number := 7
	if last {
		number = 9
	}
	corruptTopic(t, n.fs, firstSegment, number)
	return c, n
}

// TestRepairIsInterrupted: wherever the power fails while a corrupt metadata log is built again,
// the next start has all records.
func TestRepairIsInterrupted(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for _, snapshot := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			for at, interrupted := 0, true; interrupted; at += testenv.Stride(11) {
				c, n := corruptVoter(t, at, snapshot, false)
				interrupted = interruptRebuild(t, c, n, at)
			}
		})
	}
}

// TestNoRepairFromCorruptSnapshot: the log is the only other copy of what the snapshot had, so its
// intact batches stay.
func TestNoRepairFromCorruptSnapshot(t *testing.T) {
	for _, corrupt := range []string{"the last batch", "an earlier batch"} {
		synctest.Test(t, func(t *testing.T) {
			_, n := corruptVoter(t, 1, true, corrupt == "the last batch")
			entries, _ := n.fs.ReadDir(metadataDir)
			for _, e := range entries {
				if strings.HasSuffix(e.Name(), ".checkpoint") {
					corruptTopic(t, n.fs, metadataDir+"/"+e.Name(), 0)
				}
			}
			if err := n.open(); err == nil || !strings.Contains(err.Error(), ".checkpoint is corrupt") {
				t.Fatalf("%s: opened with %v, want an error that names the snapshot", corrupt, err)
			}
			corruptTopic(t, n.fs, firstSegment, 0) // fails unless the log still has it
		})
	}
}

// stoppedVoter returns the only voter of a cluster with ten topics, stopped. It has taken a
// snapshot after each number of topics in saved, and keeps as few as it may.
func stoppedVoter(t *testing.T, seed int, saved ...int) (*cluster, *node) {
	c := newCluster(t, 1, uint64(seed))
	c.log = LogOptions{SegmentBytes: 400, MaxBytes: 1}
	n := c.nodes[0]
	n.start()
	for i := range 10 {
		if c.propose(i); slices.Contains(saved, i+1) {
			saveTopics(t, n, i+1)
		}
	}
	n.stop()
	return c, n
}

// filesOf returns the paths of the files in a directory whose names end in a suffix, sorted.
func filesOf(n *node, dir, suffix string) (paths []string) {
	entries, _ := n.fs.ReadDir(dir)
	for _, e := range entries {
		if strings.HasSuffix(e.Name(), suffix) {
			paths = append(paths, dir+"/"+e.Name())
		}
	}
	return paths
}

// TestAnyCorruptByteIsRepaired: a lone voter that has stopped keeps its topics, whichever byte of
// its newest snapshot or of raft's log is corrupt. It also does at the start after that. Corruption
// in the last segment can hide where raft's log ends: the voter then starts without that log.
func TestAnyCorruptByteIsRepaired(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for _, saved := range [][]int{{5}, {2, 4, 7}} {
		synctest.Test(t, func(t *testing.T) {
			c, n := stoppedVoter(t, 1, saved...)
			intact, snapshots := n.fs, filesOf(n, metadataDir, checkpointSuffix)
			segments := filesOf(n, metadataDir+"/"+raftDir, ".log")
			for _, path := range append(segments, snapshots[len(snapshots)-1]) {
				content, _ := vfs.ReadFile(intact, path)
				for at := 0; at < len(content); at += testenv.Stride(7) {
					n.fs = intact.Crash(1, nil)
					corrupt := slices.Clone(content)
					corrupt[at] ^= 1 << (at % 8)
					if err := vfs.WriteFileAtomic(n.fs, path, corrupt); err != nil {
						t.Fatal(err)
					}
					for count := 11; count <= 12; count++ {
						err := n.open()
						if err != nil && count == 11 && path == segments[len(segments)-1] {
							removeAll(t, n.fs, metadataDir+"/"+raftDir)
							err = n.open()
						}
						if err != nil {
							t.Fatalf("byte %d of %s: %v", at, path, err)
						}
						c.propose(count - 1)
						if got := topics(t, n.voter); !slices.Equal(got, topicNames(count)) {
							t.Errorf("byte %d of %s: topics %v", at, path, got)
						}
						n.stop()
					}
				}
			}
		})
	}
}

// TestRepairFromLogIsInterrupted: both the newest snapshot and raft's log are corrupt. Wherever the
// power fails during their repair, the next start has all records.
func TestRepairFromLogIsInterrupted(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for at, interrupted := 0, true; interrupted; at += testenv.Stride(5) {
			c, n := stoppedVoter(t, at, 2, 4, 7)
			corruptTopicIn(t, n, filesOf(n, metadataDir, checkpointSuffix)[1:], 0)
			corruptTopicIn(t, n, filesOf(n, metadataDir+"/"+raftDir, ".log"), 7)
			interrupted = interruptRebuild(t, c, n, at)
		}
	})
}

// corruptTopicIn is corruptTopic for the first of some files that has the topic.
func corruptTopicIn(t *testing.T, n *node, paths []string, number int) {
	t.Helper()
	for _, path := range paths {
		if content, _ := vfs.ReadFile(n.fs, path); bytes.Contains(content, []byte(topicNames(number + 1)[number])) {
			corruptTopic(t, n.fs, path, number)
			return
		}
	}
	t.Fatalf("none of %v has topic %d", paths, number)
}

// TestNoRepairFromCorruptLog: raft's log and the metadata log are both corrupt. Each has what the
// other lacks, so the start gives up neither.
func TestNoRepairFromCorruptLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, n := stoppedVoter(t, 1)
		entries := filesOf(n, metadataDir+"/"+raftDir, ".log")
		corruptTopicIn(t, n, entries, 3)
		corruptTopicIn(t, n, filesOf(n, metadataDir, ".log"), 7)
		if err := n.open(); err == nil {
			n.stop()
			t.Fatal("the voter has started")
		}
		if s, err := readState(n.fs, metadataDir); err != nil || s.base.index > 0 {
			t.Errorf("raft's state is %+v, error %v; want all entries to count", s, err)
		}
		corruptTopicIn(t, n, entries, 7) // fails unless raft's log still has it
	})
}

// TestRepairedVoterLeads: a follower needs entries that the leader has given up, and gets a
// snapshot in their place.
func TestRepairedVoterLeads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 3, 1)
		defer c.stopAll()
		repaired, behind, other := c.nodes[0], c.nodes[1], c.nodes[2]
		c.propose(0)
		c.converge()
		behind.stop()
		for i := 1; i < 10; i++ {
			c.propose(i)
		}
		time.Sleep(time.Second) // until both have applied all
		other.stop()
		repaired.stop()
		corruptTopicIn(t, repaired, filesOf(repaired, metadataDir+"/"+raftDir, ".log"), 5)
		repaired.start()
		behind.start()
		for range 1000 {
			if time.Sleep(100 * time.Millisecond); repaired.voter.LacksSnapshot() {
				saveTopics(t, repaired, 10)
			}
		}
		if got := topics(t, behind.voter); !slices.Equal(got, topicNames(10)) {
			t.Errorf("the follower has the topics %v", got)
		}
	})
}

// TestSnapshotAfterRepair: a repaired voter asks for a snapshot. It skips one that its controller
// takes while it replays entries that raft's log has given up.
func TestSnapshotAfterRepair(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, n := stoppedVoter(t, 1)
		corruptTopicIn(t, n, filesOf(n, metadataDir+"/"+raftDir, ".log"), 3)
		n.start()
		defer n.stop()
		c.leader(0)
		early := SnapshotID{EndOffset: 5, Epoch: n.voter.log.log.Epochs().At(4)}
		if err := n.voter.SaveSnapshot(early, func(func([]byte)) error { return nil }); err != nil || !n.voter.LacksSnapshot() {
			t.Errorf("an early snapshot: error %v; one is still lacking: %t", err, n.voter.LacksSnapshot())
		}
		saveTopics(t, n, 10)
		if files := filesOf(n, metadataDir, checkpointSuffix); len(files) != 1 || n.voter.LacksSnapshot() {
			t.Errorf("the snapshots are %v; one is still lacking: %t", files, n.voter.LacksSnapshot())
		}
	})
}

// TestObserverPassesCorruptBatch: the metadata log becomes corrupt under a running leader. An
// observer that needs the batch gets a new snapshot instead.
func TestObserverPassesCorruptBatch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count = 5
		c := startCluster(t, 3, 1)
		for i := range count {
			c.propose(i)
		}
		c.converge()
		c.stopAll() // so that the batches are not served from memory
		c.startAll()
		leader, epoch := c.leader(-1)
		content, err := vfs.ReadFile(leader.fs, firstSegment)
		if err != nil {
			t.Fatal(err)
		}
		overwrite(t, leader.fs, firstSegment, int64(bytes.Index(content, []byte("topic-2"))), 'x')
		o := c.observe(vfs.NewMem())
		defer func() { _ = o.Close() }()
		time.Sleep(time.Second)
		if !leader.voter.LacksSnapshot() {
			t.Error("the leader does not ask for a snapshot")
		}
		err = leader.voter.SaveSnapshot(SnapshotID{EndOffset: leader.voter.HighWatermark(), Epoch: epoch}, func(emit func([]byte)) error {
			for i := range count {
				emit(topicRecord(i))
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
		c.propose(count)
		c.catchUp(o)
		if got := topics(t, o); !slices.Equal(got, topicNames(count+1)) {
			t.Errorf("the observer has the topics %v", got)
		}
	})
}

// observerBehindSnapshot returns the disk of an observer whose log begins behind its only snapshot,
// and that snapshot's path. The cluster then has count topics.
func observerBehindSnapshot(t *testing.T, c *cluster, count int) (*vfs.Mem, string) {
	disk := vfs.NewMem()
	o := c.observeWith(ObserverOptions{FS: disk, Call: c.call, Log: LogOptions{SegmentBytes: 100, MaxBytes: 1}})
	for i := range count {
		c.propose(i)
		if c.catchUp(o); i < count-1 {
			saveSnapshot(t, o, o.log)
		}
	}
	v := o.log.view()
	if err := o.Close(); err != nil || len(v.snapshots) != 1 || o.log.log.StartOffset() == 0 {
		t.Fatalf("the snapshots are %v, and the log begins at %d; error %v", v.snapshots, o.log.log.StartOffset(), err)
	}
	return disk, checkpointPath(o.log.dir, v.snapshots[0])
}

// TestObserverLosesOnlySnapshot: the observer fetches everything again, wherever the power fails.
func TestObserverLosesOnlySnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count = 6
		c := startCluster(t, 1, 1)
		disk, snapshot := observerBehindSnapshot(t, c, count)
		overwrite(t, disk, snapshot, 70, 0xff)
		var disks []*vfs.Mem
		disk.Inject(func(vfs.Op) error {
			disks = append(disks, disk.Crash(0, nil), disk.Crash(1, nil))
			return nil
		})
		m, err := openObserverLog(&ObserverOptions{FS: disk, Dir: "/data", Logger: slog.New(slog.DiscardHandler)})
		if disk.Inject(nil); err != nil || m.close() != nil {
			t.Fatalf("open the log: %v", err)
		}
		for i, disk := range append(disks, disk) {
			o := c.observe(disk)
			c.catchUp(o)
			if got := topics(t, o); o.Close() != nil || !slices.Equal(got, topicNames(count)) {
				t.Fatalf("disk %d: the observer has the topics %v", i, got)
			}
		}
	})
}

// TestObserverKeepsUnreadableSnapshot: an error is no proof of corruption. The start fails, and
// leaves no file open.
func TestObserverKeepsUnreadableSnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, snapshot := observerBehindSnapshot(t, startCluster(t, 1, 1), 6)
		disk.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpRead && op.Path == snapshot {
				return syscall.EIO
			}
			return nil
		})
		_, err := openObserverLog(&ObserverOptions{FS: disk, Dir: "/data", Logger: slog.New(slog.DiscardHandler)})
		if _, gone := disk.Stat(snapshot); !errors.Is(err, syscall.EIO) || gone != nil || len(disk.OpenFiles()) > 0 {
			t.Errorf("error %v; the snapshot: %v; open files: %v", err, gone, disk.OpenFiles())
		}
	})
}
