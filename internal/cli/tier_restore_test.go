package cli_test

import (
	"bytes"
	"fmt"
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
