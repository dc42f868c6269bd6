package cli_test

import (
	"bytes"
	"io/fs"
	"os"
	"testing"

	"ottla/internal/cli"
	"ottla/test/testenv"
)

func TestTopicCompactErasesInTheStore(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	dir := t.TempDir()
	c := startTiered(t, dir, 2)
	storeHas := func(text string) (found bool) {
		store := os.DirFS(dir)
		_ = fs.WalkDir(store, ".", func(path string, _ fs.DirEntry, _ error) error {
			data, _ := fs.ReadFile(store, path) // a directory has none
			found = found || bytes.Contains(data, []byte(text))
			return nil
		})
		return found
	}
	produce := func(lines string) {
		command(t, c.brokers[0].Addr(), lines, "produce", "people", "-z", "none", "--tombstone", "-f", `%k %v\n`)
	}
	c.expect("config set cluster ottla.remote.delete.delay.ms=0", cli.ExitDone)
	c.expect("topic create people -p 1 --replication-factor 2 -c cleanup.policy=compact -c remote.storage.enable=true", cli.ExitDone)
	produce("ann ann's-address\nbob bob's-address\n")
	c.expect("topic compact people", cli.ExitDone, `^people +0 +2 +brokers \d,\d and the object store$`)
	if !storeHas("ann's-address") {
		t.Fatal("the store lacks the last value of a key")
	}
	produce("ann \n")
	c.expect("topic compact people", cli.ExitDone, `^people +0 +3 `)
	if storeHas("ann's-address") || !storeHas("bob's-address") {
		t.Error("the store must have the value of bob, and not that of ann")
	}
	c.expect("audit --topic people", cli.ExitDone, "compact")

	c.expect("config set topic people remote.log.copy.disable=true", cli.ExitDone)
	produce("bob \n")
	c.expect("topic compact people --wait 3s", cli.ExitFailed, "people:0 in the object store waits for .*remote.log.copy.disable=false")
}
