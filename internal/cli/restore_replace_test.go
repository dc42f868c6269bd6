package cli_test

import (
	"path/filepath"
	"testing"

	"ottla/internal/cli"
	"ottla/test/testenv"
)

// TestRestoreAfterClientsHaveReturned: a topic that a client has created again is replaced if it
// has never had a record. Otherwise it stays, and the restore fails.
func TestRestoreAfterClientsHaveReturned(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir, file := t.TempDir(), filepath.Join(t.TempDir(), "backup.json")
	old := startTiered(t, dir, 1)
	for _, topic := range []string{"idle", "used", "alone"} {
		old.fill(topic, "-p 2 -c local.retention.ms=100")
		old.awaitUploaded(topic)
	}
	old.expect("topic create state -c cleanup.policy=compact", cli.ExitDone)
	old.expect("group seek readers idle:0 --to-offset 70 --yes --timeout 1m", cli.ExitDone)
	old.expect("backup "+file, cli.ExitDone)
	from := " file://" + dir + " --yes --timeout 1m --lost-cluster " + old.id()
	old.stop()

	c := startTiered(t, dir, 2)
	c.expect("topic create idle used alone state -p 1", cli.ExitDone)
	c.expect("group seek readers idle --to-earliest --yes --timeout 1m", cli.ExitDone)
	c.produce("used", 0)
	c.expect("topic trim used --all --yes", cli.ExitDone)
	const leftOut = "topic used is not restored: another topic has its name"

	c.expect("tier restore"+from+" alone used", cli.ExitFailed, `^alone +2 +1 +100 `, leftOut)
	c.expect("restore "+file+from+" --dry-run", cli.ExitFailed, "topic idle was created again.* replaces it", leftOut)
	c.expect("topic list", cli.ExitDone, `^idle +1 `)
	c.expect("restore "+file+from, cli.ExitFailed, `^topics +2 +1$`, leftOut)
	c.expect("config get topic state", cli.ExitDone, `cleanup.policy +compact`)
	if got := command(t, c.brokers[0].Addr(), "", "consume", "idle", "-g", "readers", "-e"); got != recordsFrom(70) {
		t.Errorf("the group continues with\n%s", got)
	}
	c.expect("restore "+file+from, cli.ExitFailed, `^topics +0 +3$`, leftOut)
	c.produce("used", 0) // it still takes records

	c.expect("topic delete used --yes", cli.ExitDone)
	c.expect("restore "+file+from, cli.ExitDone, `^topics +1 +3$`)
	c.expectRecords("used", 0)
}
