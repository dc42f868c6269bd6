package cli_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ottla/internal/admin"
	"ottla/test/testenv"
)

func tempFile(t *testing.T, name, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// awaitLayout waits until all partitions of topic t have factor replicas in sync, and the brokers
// lead these numbers of them.
func (c *tieredCluster) awaitLayout(factor int, leaders map[int32]int) {
	c.t.Helper()
	c.until(fmt.Sprintf("t has %d replicas in sync, and the leaders %v", factor, leaders), func() bool {
		var partitions []admin.Partition
		if err := json.Unmarshal([]byte(command(c.t, c.brokers[0].Addr(), "", "partition", "list", "t", "-o", "json")), &partitions); err != nil {
			c.t.Fatal(err)
		}
		got := map[int32]int{}
		for _, p := range partitions {
			if len(p.Replicas) == factor && len(p.ISR) == factor {
				got[p.Leader]++
			}
		}
		return maps.Equal(got, leaders)
	})
}

// TestSetReplicationFactor: a topic on one broker spreads to three and shrinks again, with even
// leaders and all its records.
func TestSetReplicationFactor(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := startTiered(t, t.TempDir(), 3)
	address := c.brokers[0].Addr()
	command(t, address, "", "topic", "create", "t", "--replica-assignment", "1,1,1")
	command(t, address, "one\ntwo\n", "produce", "t")
	even := map[int32]int{1: 1, 2: 1, 3: 1}
	command(t, address, "", "topic", "set-replication-factor", "t", "--to", "3")
	c.awaitLayout(3, even)
	if _, _, stderr := tryCommand(t, "", "topic", "set-replication-factor", "t", "--to", "1", "-b", address); !strings.Contains(stderr, "needs --yes") {
		t.Errorf("lowering it without --yes says %q", stderr)
	}
	command(t, address, "", "topic", "set-replication-factor", "t", "--to", "1", "--yes")
	c.awaitLayout(1, even)
	if records := command(t, address, "", "consume", "t", "-e"); records != "one\ntwo\n" && records != "two\none\n" {
		t.Errorf("the topic holds %q", records)
	}
}

// TestDrainTwoBrokers: a broker that was drained gets nothing from the next drain, although it has
// the fewest replicas.
func TestDrainTwoBrokers(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	c := startTiered(t, t.TempDir(), 3)
	address := c.brokers[0].Addr()
	command(t, address, "", "topic", "create", "t", "--replica-assignment", "1,2,3")
	c.awaitLayout(1, map[int32]int{1: 1, 2: 1, 3: 1})
	for i, id := range []string{"3", "2"} {
		command(t, address, "", "broker", "drain", id, "--yes")
		c.until("broker "+id+" is cordoned", func() bool {
			return strings.Count(command(t, address, "", "broker", "list"), "cordoned") == i+1
		})
	}
	c.awaitLayout(1, map[int32]int{1: 3})
	if _, _, stderr := tryCommand(t, "", "broker", "drain", "1", "--yes", "-b", address); !strings.Contains(stderr, "ottla broker drain 2 --undo") {
		t.Errorf("with only cordoned brokers left, a drain says %q", stderr)
	}
}

func TestReassignmentFileWithLogDirs(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	b, disk := startOnDisk(t)
	t.Cleanup(func() {
		if err := b.Close(); err != nil {
			t.Error(err)
		}
	})
	command(t, b.Addr(""), "", "topic", "create", "t")
	command(t, b.Addr(""), "one\n", "produce", "t")
	file := func(dir string) string {
		return tempFile(t, "plan.json", fmt.Sprintf(`{"partitions": [{"topic": "t", "partition": 0, "replicas": [1], "log_dirs": [%q]}]}`, dir))
	}
	for _, dir := range []string{"/b", "/a"} {
		command(t, b.Addr(""), "", "partition", "move", "--from-file", file(dir))
		if _, err := disk.Stat(dir + "/t-0"); err != nil {
			t.Error(err)
		}
	}
	if _, _, stderr := tryCommand(t, "", "partition", "move", "--from-file", file("/c"), "-b", b.Addr("")); !strings.Contains(stderr, `no log directory "/c"`) {
		t.Errorf("an unknown directory: %q", stderr)
	}
}
