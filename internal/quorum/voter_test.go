package quorum

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/vfs"
)

// TestStored: a voter that lost its power tells what its files hold before it has anybody to decide
// with, and a lone one, too.
func TestStored(t *testing.T) {
	for _, voters := range []int{1, 3} {
		t.Run(fmt.Sprint(voters), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, voters, 1)
				c.startAll()
				for i := range 5 {
					c.propose(i)
				}
				c.converge()
				for _, n := range c.nodes {
					n.crash()
				}
				for _, n := range c.nodes {
					n.start()
					if got := storedTopics(t, n.voter); !slices.Equal(got, topicNames(5)) {
						t.Errorf("below %d is committed, and stored are the topics %v", n.voter.HighWatermark(), got)
					}
					n.stop()
				}
			})
		})
	}
}

// TestFailover: when the leader's process dies its connections break, and the others have a new
// leader at once, however far apart their ticks are.
func TestFailover(t *testing.T) {
	for apart := time.Duration(0); apart < 100*time.Millisecond; apart += time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 3, 1)
			for _, n := range c.nodes {
				n.start()
				time.Sleep(apart)
			}
			defer c.stopAll()
			c.propose(0)
			c.converge()
			old, epoch := c.leader(-1)
			old.stop()
			killed := time.Now()
			for _, n := range c.nodes {
				if n.voter != nil {
					n.voter.Disconnected(old.id)
				}
			}
			c.leader(epoch)
			if took := time.Since(killed); took > 350*time.Millisecond {
				t.Errorf("ticks %v apart: a new leader after %v", apart, took)
			}
			old.start()
			c.converge()
		})
	}
}

// TestSplitVote: the leader is silent, and both other voters become candidates at the same moment.
// One of them wins the next term, long before an election timeout has passed.
func TestSplitVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 3, 1)
		c.propose(0)
		c.converge()
		old, epoch := c.leader(-1)
		c.isolate(old, true)
		time.Sleep(10 * time.Millisecond) // for the last heartbeat
		began := time.Now()
		for _, n := range c.nodes {
			if n != old {
				n.voter.post(func() error { return errors.Join(n.voter.node.ForgetLeader(), n.voter.node.Campaign()) })
			}
		}
		if _, next := c.leader(epoch); next != epoch+2 {
			t.Errorf("the epoch after %d is %d; want exactly one split vote", epoch, next)
		}
		if took := time.Since(began); took > 250*time.Millisecond {
			t.Errorf("a new leader after %v", took)
		}
	})
}

// TestResign: a leader that is about to stop hands over without an election's wait.
func TestResign(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 3, 1)
		c.propose(0)
		old, epoch := c.leader(-1)
		began := time.Now()
		old.voter.Resign(context.Background())
		if next, _ := c.leader(epoch); next == old {
			t.Error("the leader leads again")
		}
		if took := time.Since(began); took > 100*time.Millisecond {
			t.Errorf("handing over took %v", took)
		}
		c.propose(1)
	})
}

// TestPartitionedLeader: a leader without a majority says so, and what it proposed alone is not
// kept.
func TestPartitionedLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 3, 1)
		c.propose(0)
		old, epoch := c.leader(-1)
		cursor := old.voter.Cursor()
		for _, n := range c.nodes {
			if n != old {
				c.link(old.id, n.id, false)
			}
		}
		if err := old.voter.Propose(epoch, [][]byte{topicRecord(77)}); err != nil {
			t.Fatal(err)
		}
		for {
			event, err := cursor.Next(context.Background())
			if err != nil {
				t.Fatal(err)
			}
			if change, ok := event.(LeaderChange); ok && change.ID == NoLeader && change.Epoch == epoch {
				break
			}
		}
		if err := old.voter.Propose(epoch, [][]byte{topicRecord(78)}); !errors.Is(err, ErrNotLeader) {
			t.Errorf("proposing after the loss: %v", err)
		}
		c.leader(epoch)
		c.propose(1)
		for _, n := range c.nodes {
			c.link(old.id, n.id, true)
		}
		c.converge()
		if got := topics(t, old.voter); !slices.Equal(got, topicNames(2)) {
			t.Errorf("topics %v", got)
		}
	})
}

// TestSnapshots: a follower that was away while the log was compacted gets the checkpoint, and goes
// on from there.
func TestSnapshots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 3, 1)
		c.propose(0)
		c.converge()
		leader, _ := c.leader(-1)
		away := c.nodes[(leader.id+1)%3]
		away.stop()
		next := 1
		for range 3 {
			for range 30 {
				c.propose(next)
				next++
			}
			for _, n := range c.nodes {
				if n != away {
					saveTopics(t, n, next)
				}
			}
		}
		away.start()
		c.propose(next)
		for range 10_000 {
			if away.voter.HighWatermark() == leader.voter.HighWatermark() {
				break
			}
			time.Sleep(time.Millisecond)
		}
		for _, n := range c.nodes {
			if got := topics(t, n.voter); !slices.Equal(got, topicNames(next+1)) {
				t.Errorf("node %d has %d topics: %v", n.id, len(got), got)
			}
		}
		for _, n := range c.nodes {
			n.crash()
			n.start()
		}
		c.propose(next + 1)
		time.Sleep(5 * time.Second)
		for _, n := range c.nodes {
			if got := topics(t, n.voter); !slices.Equal(got, topicNames(next+2)) {
				t.Errorf("after the crash node %d has %d topics: %v", n.id, len(got), got)
			}
		}
	})
}

// TestLoneVoter: alone, a voter leads at once, in a new epoch each time, and keeps what it
// committed.
func TestLoneVoter(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 1)
		n := c.nodes[0]
		for round := range 5 {
			began := time.Now()
			n.start()
			_, epoch := c.leader(int32(round))
			if took := time.Since(began); took > 5*time.Millisecond {
				t.Errorf("led after %v", took)
			}
			if epoch != int32(round)+1 {
				t.Errorf("epoch %d in round %d", epoch, round)
			}
			c.propose(round)
			if got := topics(t, n.voter); !slices.Equal(got, topicNames(round+1)) {
				t.Errorf("topics %v in round %d", got, round)
			}
			if round%2 == 0 {
				n.stop()
			} else {
				n.crash()
			}
		}
	})
}

// TestTamperedFiles: what makes a voter forget its votes is refused, with a message that names the
// file, and is refused again by the next start.
func TestTamperedFiles(t *testing.T) {
	const dir = "/data/__cluster_metadata-0"
	for _, test := range []struct {
		name, want string
		damage     func(t *testing.T, fs *vfs.Mem)
	}{
		{"raft state garbage", "ottla-raft/state", func(t *testing.T, fs *vfs.Mem) { overwrite(t, fs, dir+"/ottla-raft/state", 20, 0xff) }},
		{"quorum-state garbage", "quorum-state", func(t *testing.T, fs *vfs.Mem) { overwrite(t, fs, dir+"/quorum-state", 0, 'x') }},
		{"both logs corrupt", "corrupt", func(t *testing.T, fs *vfs.Mem) {
			overwrite(t, fs, dir+"/00000000000000000000.log", 70, 0xff)
			overwrite(t, fs, dir+"/ottla-raft/00000000000000000001.log", 70, 0xff)
		}},
		{"raft's log lost", "raft's log", func(t *testing.T, fs *vfs.Mem) {
			truncate(t, fs, dir+"/ottla-raft/00000000000000000001.log", 0)
		}},
		{"raft state lost", "quorum-state", func(t *testing.T, fs *vfs.Mem) {
			remove(t, fs, dir+"/ottla-raft/state")
			remove(t, fs, dir+"/quorum-state")
		}},
	} {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t, 1, 1)
				n := c.nodes[0]
				n.start()
				for i := range 10 {
					c.propose(i)
				}
				n.stop()
				test.damage(t, n.fs)
				for range 2 {
					err := n.open()
					if err == nil {
						n.stop()
					}
					if err == nil || !strings.Contains(err.Error(), test.want) {
						t.Errorf("opened with %v, want an error with %q", err, test.want)
					}
				}
			})
		})
	}
}

func overwrite(t *testing.T, fs vfs.FS, name string, at int64, b byte) {
	t.Helper()
	f, err := fs.OpenReadWrite(name)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt(bytes.Repeat([]byte{b}, 8), at); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		t.Fatal(err)
	}
}

func truncate(t *testing.T, fs vfs.FS, name string, size int64) {
	t.Helper()
	f, err := fs.OpenReadWrite(name)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(f.Truncate(size), f.Sync(), f.Close()); err != nil {
		t.Fatal(err)
	}
}

func remove(t *testing.T, fs vfs.FS, name string) {
	t.Helper()
	if err := errors.Join(fs.Remove(name), fs.SyncDir(filepath.Dir(name))); err != nil {
		t.Fatal(err)
	}
}
