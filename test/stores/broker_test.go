//go:build stores && linux

package stores

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"ottla/internal/objstore"
	"ottla/internal/objstore/transfer"
	"ottla/test/testenv"
)

// brokerSettings make the broker copy and delete segments without delay.
var brokerSettings = []string{
	"remote.log.storage.system.enable=true",
	"remote.log.manager.task.interval.ms=200",
	"rlmm.config.remote.log.metadata.topic.num.partitions=1",
	"log.retention.check.interval.ms=200",
	"log.segment.delete.delay.ms=0",
	"ottla.remote.delete.delay.ms=0",
}

// testBroker has the binary copy a topic to the store at url, read it back, and delete it there.
func testBroker(t *testing.T, ottla, url string, store objstore.Store) {
	const segmentBytes = transfer.PartBytes + 2<<20 // uploaded in two parts
	logDir := startBroker(t, ottla, url)
	command := func(stdin, line string) string {
		t.Helper()
		stdout, _, err := run(t, stdin, ottla, strings.Fields(line)...)
		must(t, err)
		return stdout
	}
	var records strings.Builder
	count := 0
	for ; records.Len() < 2*segmentBytes+1<<20; count++ {
		fmt.Fprintf(&records, "%01000d\n", count)
	}
	for _, topic := range []string{"expired", "deleted"} {
		command("", fmt.Sprintf("topic create %s -c remote.storage.enable=true -c local.retention.ms=1 -c compression.type=uncompressed -c segment.bytes=%d", topic, segmentBytes))
		command(records.String(), "produce "+topic)
		testenv.Eventually(t, timeout, func() error {
			local, err := os.ReadDir(filepath.Join(logDir, topic+"-0"))
			if slices.ContainsFunc(local, func(e os.DirEntry) bool { return e.Name() == "00000000000000000000.log" }) {
				return fmt.Errorf("the first segment of %s is still on the disk", topic)
			}
			return err
		})
		if len(segmentObjects(t, store, topic)) < 3 {
			t.Fatalf("the store has no segment of %s", topic)
		}
		if got := command("", fmt.Sprintf("consume %s -n %d", topic, count)); got != records.String() {
			t.Fatalf("consumed %d bytes of %s that differ from the %d produced", len(got), topic, records.Len())
		}
	}
	if got := command("", "tier list -o name "+url); got != "deleted\nexpired\n" {
		t.Errorf("tier list prints %q", got)
	}
	command("", "config set topic expired retention.ms=1 --yes")
	command("", "topic delete deleted --yes")
	testenv.Eventually(t, timeout, func() error {
		if left := append(segmentObjects(t, store, "expired"), List(t, store, "deleted")...); len(left) > 0 {
			return fmt.Errorf("the store still has %v", left)
		}
		return nil
	})
}

// startBroker starts a node, makes it the default of commands, and returns its log directory.
func startBroker(t *testing.T, ottla, url string) (logDir string) {
	logDir, ports := t.TempDir(), freePorts(t, 3)
	args := []string{"serve"}
	for _, setting := range slices.Concat(brokerSettings, []string{
		"ottla.remote.url=" + url, "log.dirs=" + logDir, "ottla.console.listener=127.0.0.1:" + ports[2],
		"listeners=PLAINTEXT://127.0.0.1:" + ports[0] + ",CONTROLLER://127.0.0.1:" + ports[1],
	}) {
		args = append(args, "--set", setting)
	}
	daemon(t, ottla, args...)
	awaitPort(t, ports[0])
	t.Setenv("OTTLA_BOOTSTRAP_SERVER", "127.0.0.1:"+ports[0])
	return logDir
}

// segmentObjects lists the objects of a topic's segments, whose names begin with an offset.
func segmentObjects(t *testing.T, store objstore.Store, topic string) []string {
	return slices.DeleteFunc(List(t, store, topic), func(name string) bool { return !strings.Contains(name, "/0/0") })
}
