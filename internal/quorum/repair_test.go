package quorum

import (
	"bytes"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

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
