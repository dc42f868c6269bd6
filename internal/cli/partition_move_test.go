package cli_test

import (
	"strings"
	"testing"

	"ottla/internal/cli"
	"ottla/test/testenv"
)

// A partition moves to the other log directory and back, and keeps its records.
func TestPartitionMove(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	b, disk := startOnDisk(t)
	defer b.Close()
	address := b.Addr("")
	command(t, address, "", "topic", "create", "t")
	command(t, address, "one\ntwo\n", "produce", "t")
	for _, dir := range []string{"/a", "/b", "/a"} {
		if out := command(t, address, "", "partition", "move", "t", "--dir", dir); !strings.Contains(out, "moved") {
			t.Errorf("moving to %s says %q", dir, out)
		}
		if _, err := disk.Stat(dir + "/t-0"); err != nil {
			t.Error(err)
		}
	}
	if out := command(t, address, "", "partition", "move", "t", "--to", "1"); !strings.Contains(out, "moved") {
		t.Errorf("moving to where it is says %q", out)
	}
	out := command(t, address, "", "partition", "move", "t", "--to", "1", "--dry-run")
	if !strings.Contains(out, "would stay") {
		t.Errorf("a dry run says %q", out)
	}
	command(t, address, "", "partition", "move", "t", "--to", "1", "--throttle", "5M", "--no-wait")
	const throttled = "leader.replication.throttled.replicas"
	if out := command(t, address, "", "config", "get", "topic", "t", throttled); !strings.Contains(out, "0:1") {
		t.Errorf("the throttle that stays is %q", out)
	}
	command(t, address, "", "partition", "move", "t", "--throttle", "0")
	if out := command(t, address, "", "config", "get", "topic", "t", throttled); strings.Contains(out, "0:1") {
		t.Errorf("a throttle that was ended is %q", out)
	}
	if records := command(t, address, "", "consume", "t", "-e"); records != "one\ntwo\n" {
		t.Errorf("the topic holds %q", records)
	}
	for _, line := range []struct {
		args string
		code int
		says string
	}{
		{"partition move t", cli.ExitUsage, "--dir"},
		{"partition move t --to 1 --dir /a", cli.ExitUsage, "--dir"},
		{"partition move t --to 1 --throttle fast", cli.ExitUsage, "such as 50M"},
		{"partition move t --to 7", 1, "no such broker is registered"},
		{"partition move t --cancel", 1, "NO_REASSIGNMENT_IN_PROGRESS"},
		{"partition move t --dir /c", 1, "LOG_DIR_NOT_FOUND"},
		{"partition move t:7 --dir /a --broker 1", 1, "REPLICA_NOT_AVAILABLE"},
	} {
		code, _, stderr := tryCommand(t, "", append(strings.Fields(line.args), "-b", address)...)
		if code == 0 || line.code == cli.ExitUsage && code != line.code || !strings.Contains(stderr, line.says) {
			t.Errorf("%s: code %d, %s", line.args, code, stderr)
		}
	}
}
