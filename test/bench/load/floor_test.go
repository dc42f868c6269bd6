//go:build linux

package main

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"

	"golang.org/x/sys/unix"

	"ottla/test/testenv"
)

// smallJournal returns a journal whose halves have one block each, and its path.
func smallJournal(t *testing.T) (*floorJournal, string) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "journal")
	j, err := newFloorJournal(path, 2*blockBytes)
	if errors.Is(err, unix.EINVAL) {
		t.Skip("needs a file system with direct I/O")
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { unix.Close(j.fd) })
	return j, path
}

// TestFloor writes small and large batches to three nodes. Each has all of them in its segments.
func TestFloor(t *testing.T) {
	testenv.Slow(t)
	smallJournal(t) // skips without direct I/O
	const nodes, partitions = 3, 4
	ports, err := testenv.FreePorts(nodes)
	if err != nil {
		t.Fatal(err)
	}
	var addrs, dirs []string
	for _, port := range ports {
		addrs, dirs = append(addrs, fmt.Sprint("127.0.0.1:", port)), append(dirs, t.TempDir())
	}
	cluster := []string{"-addr", strings.Join(addrs, ","), "-partitions", strconv.Itoa(partitions), "-timeout", "1m"}
	for i, dir := range dirs {
		own := []string{"floor", "-node", strconv.Itoa(i), "-dir", dir, fmt.Sprint("-sync-segments=", i == 0)}
		node := exec.CommandContext(t.Context(), os.Args[0], append(own, cluster...)...)
		if err := node.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = node.Wait() }) // the end of the test's context kills it
	}
	lines(t, "ready", cluster...)
	lines(t, "keyed", append(cluster, "-rate", "1000", "-warm", "0s", "-time", "200ms")...)
	large := lines(t, "produce", append(cluster, "-conns", "3", "-bytes", "2000000")...)[0]
	holds(t, large, map[string]any{"errors": 0., "lost": 0.})

	stored := 0
	for p := range partitions {
		var segments [nodes][]byte
		for i, dir := range dirs {
			if segments[i], err = os.ReadFile(filepath.Join(dir, fmt.Sprint(p, ".log"))); err != nil {
				t.Fatal(err)
			}
			if !bytes.Equal(segments[i], segments[0]) {
				t.Errorf("nodes 0 and %d differ in partition %d", i, p)
			}
		}
		stored += len(segments[0])
	}
	if least := int(large["bytes"].(float64)) + 200*1000; stored < least {
		t.Errorf("a node has %d bytes, want at least %d", stored, least)
	}
}

// A countingConn counts the writes to it.
type countingConn struct {
	net.Conn
	writes int
}

func (c *countingConn) Write(b []byte) (int, error) {
	c.writes++
	return len(b), nil
}

// A floor that responded before the last commit would be too fast.
func TestFloorWaitsForAllCommits(t *testing.T) {
	for last := range 3 {
		n := &floorNode{log: &floorLog{}, followers: []*follower{{}, {}}}
		commits := []func(uint64){n.log.committed.Store, n.followers[0].committed.Store, n.followers[1].committed.Store}
		var producer, leader countingConn
		n.await(&n.waiting.responses, reply{sequence: 1, to: &producer})
		n.await(&n.waiting.acks, reply{sequence: 1, to: &leader})
		commits[(last+1)%3](1)
		commits[(last+2)%3](1)
		n.respond()
		if acks := min(last, 1); producer.writes != 0 || leader.writes != acks {
			t.Errorf("without commit %d: %d responses and %d acknowledgements, want 0 and %d", last, producer.writes, leader.writes, acks)
		}
		commits[last](1)
		n.respond()
		if producer.writes != 1 || leader.writes != 1 {
			t.Errorf("after commit %d: %d responses and %d acknowledgements, want one each", last, producer.writes, leader.writes)
		}
	}
}

// Each batch of a commit goes to the journal, or its segment is synced.
func TestSplitEntries(t *testing.T) {
	batch, err := newBatch(30, 1000, "none", false) // two of them are large
	if err != nil {
		t.Fatal(err)
	}
	entries := func(partitions ...int32) (all []byte) {
		for _, p := range partitions {
			all = appendEntry(all, p, batch)
		}
		return all
	}
	small, large := splitEntries(entries(1, 0, 1, 2, 1), 3)
	if !bytes.Equal(small, entries(0, 2)) || !slices.Equal(large, []int32{1}) {
		t.Errorf("%d bytes go to the journal and partitions %v are synced, want the batches of 0 and 2, and [1]", len(small), large)
	}
}

func TestFloorJournalWaitsForCheckpoint(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j, path := smallJournal(t)
		finish := make(chan struct{})
		j.checkpoint = func() error { <-finish; return nil }
		go func() {
			for _, entries := range []string{"first", "second", "third"} {
				if err := j.write([]byte(entries)); err != nil {
					t.Error(err)
				}
			}
		}()
		has := func(entries ...string) {
			t.Helper()
			synctest.Wait()
			file, err := os.ReadFile(path)
			for _, e := range entries {
				if err != nil || !bytes.Contains(file, []byte(e)) {
					t.Errorf("the journal lacks %q: %v", e, err)
				}
			}
		}
		has("first", "second")
		close(finish)
		has("second", "third")
	})
}
