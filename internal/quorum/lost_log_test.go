package quorum

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/vfs"
	"ottla/test/testenv"
)

const metadataDir = "/data/__cluster_metadata-0"

// What of a voter's files somebody may delete, at any time.
var losses = []struct {
	name string
	lose func(t *testing.T, fs *vfs.Mem)
}{
	{"the metadata log with all that is in its directory", func(t *testing.T, fs *vfs.Mem) { removeAll(t, fs, metadataDir) }},
	{"raft's directory", func(t *testing.T, fs *vfs.Mem) { removeAll(t, fs, metadataDir+"/ottla-raft") }},
	{"raft's state", func(t *testing.T, fs *vfs.Mem) { remove(t, fs, metadataDir+"/ottla-raft/state") }},
	{"raft's log", func(t *testing.T, fs *vfs.Mem) { removeSegments(t, fs, metadataDir+"/ottla-raft") }},
	{"the metadata log", func(t *testing.T, fs *vfs.Mem) { removeSegments(t, fs, metadataDir) }},
}

func removeAll(t *testing.T, fs *vfs.Mem, dir string) {
	t.Helper()
	if err := errors.Join(fs.RemoveAll(dir), fs.SyncDir(filepath.Dir(dir))); err != nil {
		t.Fatal(err)
	}
}

func removeSegments(t *testing.T, fs *vfs.Mem, dir string) { removeSegmentsFrom(t, fs, dir, 0) }

// removeSegmentsFrom removes the segments that begin at offset or behind it.
func removeSegmentsFrom(t *testing.T, fs *vfs.Mem, dir string, offset int64) {
	t.Helper()
	entries, err := fs.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		ext := filepath.Ext(e.Name())
		if (ext == ".log" || ext == ".index" || ext == ".timeindex") && e.Name() >= fmt.Sprintf("%020d", offset) {
			remove(t, fs, filepath.Join(dir, e.Name()))
		}
	}
}

// TestVoterLosesItsLog: a record is committed by the leader and one follower while the third voter
// is cut off. Then the leader stops, and the follower loses its files. It must not help the third,
// which lacks the record, to lead.
func TestVoterLosesItsLog(t *testing.T) {
	for _, loss := range losses {
		for _, crashed := range []bool{false, true} {
			name := loss.name + ", stopped"
			if crashed {
				name = loss.name + ", power lost"
			}
			t.Run(name, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					c := startCluster(t, 3, 1)
					c.propose(0)
					c.converge()
					leader, epoch := c.leader(-1)
					follower, behind := c.nodes[(leader.id+1)%3], c.nodes[(leader.id+2)%3]
					c.isolate(behind, true)
					c.propose(1)

					leader.stop()
					if crashed {
						follower.crash()
					} else {
						follower.stop()
					}
					loss.lose(t, follower.fs)
					c.isolate(behind, false)
					if err := follower.open(); err != nil {
						t.Log(err)
						if strings.Contains(err.Error(), "empty") {
							t.Errorf("the error advises to empty something: %v", err)
						}
					}
					time.Sleep(10 * time.Second)
					leader.start()
					c.leader(epoch)
					c.propose(2)
					now, _ := c.leader(-1)
					if got := topics(t, now.voter); !slices.Equal(got, topicNames(3)) {
						t.Errorf("topics %v: what was committed is lost", got)
					}
				})
			})
		}
	}
}

// TestMetadataLogIsBuiltAgain: a voter whose metadata log is gone, or the end of it, has everything
// in raft's log still, behind its newest snapshot if it has one. Wherever the power fails while the
// log is built again, the next start completes it.
func TestMetadataLogIsBuiltAgain(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	for _, x := range []struct {
		name     string
		snapshot bool
		lostFrom int64 // offset
	}{
		{"from the beginning", false, 0},
		{"behind a snapshot", true, 0},
		{"in the place of some segments", false, 8},
	} {
		t.Run(x.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				for at := 0; ; at += testenv.Stride(11) {
					c := newCluster(t, 1, uint64(at))
					if x.lostFrom > 0 {
						c.log.SegmentBytes = 100 // one batch
					}
					n := c.nodes[0]
					n.start()
					for i := range 10 {
						if c.propose(i); x.snapshot && i%3 == 2 {
							saveTopics(t, n, i+1)
						}
					}
					n.stop()
					removeSegmentsFrom(t, n.fs, metadataDir, x.lostFrom)

					if !interruptRebuild(t, c, n, at) {
						t.Logf("%d operations", at)
						return
					}
				}
			})
		})
	}
}

// interruptRebuild starts a lone voter, and has the power fail at a file operation. The next start
// must have all ten topics. It reports whether the first start came to that operation.
func interruptRebuild(t *testing.T, c *cluster, n *node, at int) bool {
	t.Helper()
	failed := n.failAt(at)
	if n.open() == nil {
		time.Sleep(time.Millisecond) // of the bubble: the voter does all that it can at once
		n.stop()
	}
	n.fs.Inject(nil)
	n.fs = n.fs.Crash(c.rng.Float64(), c.rng)
	n.failed.Store(nil)
	n.start()
	c.leader(0)
	if got := topics(t, n.voter); !slices.Equal(got, topicNames(10)) {
		t.Fatalf("after a power failure at operation %d: topics %v", at, got)
	}
	n.stop()
	return failed.Load()
}

// TestLoneVoterLosesItsLog: the only controller does not begin an empty cluster where there was
// one. With a broker's copy of the metadata log it goes on from the end of that.
func TestLoneVoterLosesItsLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 1)
		n := c.nodes[0]
		n.start()
		for i := range 10 {
			c.propose(i)
		}
		_, epoch := c.leader(-1)
		n.stop()
		disk := n.fs.Crash(1, c.rng)
		removeAll(t, disk, metadataDir+"/ottla-raft") // what is left is what a broker has

		removeAll(t, n.fs, metadataDir)
		if err := n.open(); err == nil || !strings.Contains(err.Error(), "from a broker") {
			t.Fatalf("opened with %v, want an error that says where to get the log", err)
		}
		if _, err := n.fs.Stat(metadataDir); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("the start that was refused left a directory in the place of the lost one (%v)", err)
		}
		n.fs = disk
		n.start()
		defer n.stop()
		c.leader(epoch)
		c.propose(10)
		if got := topics(t, n.voter); !slices.Equal(got, topicNames(11)) {
			t.Errorf("topics %v", got)
		}
	})
}

// TestOlderCopy: a voter whose directory was replaced by a copy from an earlier term has forgotten
// what it confirmed since. One of several must not start; a lone one goes on, in a term of its own.
func TestOlderCopy(t *testing.T) {
	for _, voters := range []int{1, 3} {
		t.Run(fmt.Sprint(voters), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := startCluster(t, voters, 1)
				c.propose(0)
				c.converge()
				n, epoch := c.leader(-1)
				n.stop()
				older := n.fs.Crash(1, c.rng)
				n.start()
				c.leader(epoch)
				c.propose(1)
				c.converge()
				_, epoch = c.leader(-1)
				n.stop()
				mark, err := vfs.ReadFile(n.fs, "/data/"+votedFile)
				if err != nil {
					t.Fatal(err)
				}
				if err := vfs.WriteFileAtomic(older, "/data/"+votedFile, mark); err != nil {
					t.Fatal(err)
				}

				n.fs = older
				err = n.open()
				if voters > 1 {
					if err == nil || !strings.Contains(err.Error(), "older copy") {
						t.Errorf("opened with %v, want an error about an older copy", err)
					}
					return
				}
				if err != nil {
					t.Fatal(err)
				}
				if _, next := c.leader(-1); next <= epoch {
					t.Errorf("epoch %d is used again: the last one was %d", next, epoch)
				}
			})
		})
	}
}
