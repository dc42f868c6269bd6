package quorum

import (
	"bytes"
	"context"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/vfs"
)

// TestCorruptVote: no flipped bit in the record of the last vote keeps a voter with an intact state
// from starting, or changes what it knows.
func TestCorruptVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const path = "/data/" + votedFile
		c := startCluster(t, 3, 1)
		c.propose(0)
		c.converge()
		n, _ := c.leader(-1)
		want, err := n.voter.store.guard.voted()
		if err != nil || want.term == 0 {
			t.Fatalf("the vote is %+v, error %v", want, err)
		}
		n.stop()
		disk := n.fs
		intact, err := vfs.ReadFile(disk, path)
		if err != nil {
			t.Fatal(err)
		}
		write := func(content []byte) {
			n.fs = disk.Crash(1, c.rng)
			if err := vfs.WriteFileAtomic(n.fs, path, content); err != nil {
				t.Fatal(err)
			}
		}
		flipped := func(at int) []byte {
			content := bytes.Clone(intact)
			content[at] ^= 4
			return content
		}
		// A file without a checksum is valid too.
		old, _, _ := bytes.Cut(intact, []byte(checksumKey))
		contents := [][]byte{old}
		for at := range intact {
			contents = append(contents, flipped(at))
		}
		for _, content := range contents {
			write(content)
			if err := n.open(); err != nil {
				t.Fatalf("with %q: %v", content, err)
			}
			got, err := n.voter.store.guard.voted()
			if n.stop(); err != nil || got != want {
				t.Fatalf("with %q the vote is %+v, error %v; want %+v", content, got, err, want)
			}
		}

		write(flipped(0))
		removeAll(t, n.fs, metadataDir+"/ottla-raft")
		if err := n.open(); err == nil || !strings.Contains(err.Error(), "must not vote") {
			t.Errorf("without raft's state it opened with %v, want a refusal", err)
		}
	})
}

// A follower fails to save a change of the voters. Its record of the last vote must not have that
// change, or the next start would take raft's state for an old copy.
func TestChangeOfVotersNotSaved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startCluster(t, 3, 1)
		c.propose(0)
		c.converge()
		leader, _ := c.leader(-1)
		follower, removed := c.nodes[(leader.id+1)%3], c.nodes[(leader.id+2)%3]
		injected, signal := context.WithTimeout(t.Context(), time.Minute)
		defer signal()
		follower.fs.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpRename && strings.Contains(op.Path, raftDir+"/"+stateFile) {
				signal()
				return syscall.EIO
			}
			return nil
		})
		if err := c.remove(removed.replica()); err != nil {
			t.Fatal(err)
		}
		<-injected.Done()
		synctest.Wait()
		if follower.failed.Load() == nil {
			t.Fatal("the follower has not failed")
		}
		follower.crash()
		follower.start()
		c.propose(1)
		c.converge()
	})
}
