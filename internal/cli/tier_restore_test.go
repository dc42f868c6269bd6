package cli_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"ottla"
	"ottla/internal/cli"
	"ottla/test/testenv"
)

// TestTierRestore: a cluster is lost with its disks, and a new one has its topics back from the
// object store, once the user says that the old one is gone.
func TestTierRestore(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	store := "file://" + t.TempDir()
	start := func() *ottla.Broker {
		b, err := ottla.Start(t.Context(), ottla.Config{Properties: map[string]string{
			"remote.log.storage.system.enable": "true", "ottla.remote.url": store, "remote.log.manager.task.interval.ms": "100", "log.retention.check.interval.ms": "100",
			"rlmm.config.remote.log.metadata.topic.replication.factor": "1", "rlmm.config.remote.log.metadata.topic.min.isr": "1", "rlmm.config.remote.log.metadata.topic.num.partitions": "1",
		}})
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	fails := func(b *ottla.Broker, args ...string) string {
		t.Helper()
		code, stdout, stderr := tryCommand(t, "", append(args, "-b", b.Addr())...)
		if code == cli.ExitDone {
			t.Fatalf("%v succeeds: %s", args, stdout)
		}
		return stderr
	}

	old := start()
	command(t, old.Addr(), "", "topic", "create", "events", "table", "-p", "3", "-c", "remote.storage.enable=true", "-c", "segment.bytes=1048576", "-c", "local.retention.ms=100", "-c", "retention.ms=-1")
	var lines strings.Builder
	for i := range 300 {
		fmt.Fprintf(&lines, "record %d\n", i)
	}
	command(t, old.Addr(), lines.String(), "produce", "events", "--partition", "1") // the others stay empty
	copied := regexp.MustCompile(`(?m)^events +3 .* 0 B +[1-9]`)                    // nothing of it is on the disk
	for began := time.Now(); !copied.MatchString(command(t, old.Addr(), "", "topic", "list", "-o", "wide")); {
		if time.Since(began) > 20*time.Second {
			t.Fatalf("the records are not copied:\n%s", command(t, old.Addr(), "", "topic", "list", "-o", "wide"))
		}
		<-time.After(100 * time.Millisecond)
	}
	if text := fails(old, "tier", "restore", store, "other"); !strings.Contains(text, "has no topic other") {
		t.Errorf("restoring a topic that is not there says %s", text)
	}
	if err := old.Close(); err != nil {
		t.Fatal(err)
	}

	b := start()
	defer b.Close()
	if text := command(t, b.Addr(), "", "tier", "restore", store, "--dry-run"); !regexp.MustCompile(`(?m)^events +3 +1 +- `).MatchString(text) {
		t.Errorf("to be restored is\n%s", text)
	}
	if text := fails(b, "tier", "restore", store, "--dry-run", "--replication-factor", "2"); !strings.Contains(text, "events") {
		t.Errorf("a dry run with more replicas than brokers says %s", text)
	}
	refused := fails(b, "tier", "restore", store, "--yes")
	lost := regexp.MustCompile(`add (--lost-cluster) (\S+)`).FindStringSubmatch(refused)
	if lost == nil {
		t.Fatalf("what belongs to another cluster is refused with %s", refused)
	}
	var out, errs bytes.Buffer
	answers := iotest.OneByteReader(strings.NewReader("n\ny\n"))
	cli.Run(t.Context(), cli.IO{Args: []string{"tier", "restore", store, lost[1], lost[2], "-b", b.Addr()}, Terminal: true, In: answers, Out: &out, Err: &errs})
	if text := command(t, b.Addr(), "", "topic", "list"); strings.Contains(text, "events") {
		t.Fatalf("who does not take the store from the lost cluster has its topics all the same:\n%s", errs.String())
	}
	if text := command(t, b.Addr(), "", "tier", "restore", store, "--yes", lost[1], lost[2]); !regexp.MustCompile(`(?m)^events +3 +1 +300 `).MatchString(text) {
		t.Errorf("restored is\n%s", text)
	}
	text := command(t, b.Addr(), "", "consume", "events", "-e")
	for i := range 300 {
		if !strings.Contains(text, fmt.Sprintf("record %d\n", i)) {
			t.Fatalf("record %d is missing", i)
		}
	}
}

// TestTierRestoreKeepsReplicasAndLogStart: a restored topic has the replication factor and the log
// start offset that it had.
func TestTierRestoreKeepsReplicasAndLogStart(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	old := startTiered(t, dir, 3)
	for _, topic := range []struct {
		name            string
		replicas, start int
	}{{"two", 2, 40}, {"three", 3, 100}, {"overridden", 2, 1}} {
		old.fill(topic.name, fmt.Sprintf("--replication-factor %d -c local.retention.ms=100", topic.replicas))
		old.awaitUploaded(topic.name)
		old.expect(fmt.Sprintf("topic trim %s --offset %d --yes", topic.name, topic.start), cli.ExitDone)
		old.until("the log start offset is stored", func() bool {
			names, _ := filepath.Glob(filepath.Join(dir, topic.name+"-*", "0", "topic.json")) // the pattern is valid
			if len(names) == 0 {
				return false
			}
			b, err := os.ReadFile(names[0])
			return err == nil && bytes.Contains(b, fmt.Appendf(nil, `"logStartOffset":%d`, topic.start))
		})
	}
	lost := old.id()
	old.stop()

	c := startTiered(t, dir, 2)
	restore := "tier restore file://" + dir + " --lost-cluster " + lost
	c.expect(restore+" overridden --replication-factor 1 --yes", cli.ExitDone, `^overridden +1 +1 +99 `)
	c.expect(restore+" --yes", cli.ExitDone, `^two +1 +2 +60 `, `^three +1 +2 +0 `, "topic three had 3 replicas of each partition, and gets 2")
	c.expectRecords("two", 40)
	c.expectRecords("three", 100)
}

// TestTierRestoreDeletedTopic: what `topic delete` says of a tiered topic is true.
func TestTierRestoreDeletedTopic(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	c := startTiered(t, dir, 1)
	c.fill("events", "-c local.retention.ms=100")
	c.awaitUploaded("events")
	c.expect("topic trim events --offset 10 --yes", cli.ExitDone)
	c.expect("topic delete events --yes", cli.ExitDone, "keeps the remote segments of events for 1h .* ottla tier restore")
	c.expect("tier undelete events --yes", cli.ExitNotFound, "ottla tier restore")
	c.fill("other", "-c local.retention.ms=100")
	c.awaitUploaded("other") // so the broker has looked for deleted topics meanwhile
	c.expect("tier restore file://"+dir+" events --yes", cli.ExitDone, `^events +1 +1 +90 `)
	c.expectRecords("events", 10)
}
