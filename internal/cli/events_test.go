package cli_test

import (
	"testing"

	"ottla/internal/cli"
)

func TestEvents(t *testing.T) {
	t.Parallel()
	n := startSecured(t, "file://"+t.TempDir(), "root", nil)
	n.expect("", "topic create orders", cli.ExitDone)
	n.expect("", "config set topic orders retention.ms=1h --yes", cli.ExitDone)
	n.expect("", "events --since 12h", cli.ExitDone, `info +Node 1 starts for the first time`, `alter topic orders \(retention.ms=3600000\)`)
	n.expect("", "events --node 1 --kind node_started,rebalance -o wide", cli.ExitDone, `node_started +first_start +1 .* It runs ottla`)
	n.expect("", "events --topic ord* -n 1 -o jsonl", cli.ExitDone, `"kind":"change".*"action":"alter"`, "there are older events")
	for _, none := range []string{"--node 7", "--group orders", "--until 1h"} {
		n.expect("", "events "+none, cli.ExitDone, "no event that you may see matches")
	}
	for _, wrong := range []string{"--node one", "--kind crash", "--since soon", "--since 1h --until 2h", "-n -1"} {
		n.expect("", "events "+wrong, cli.ExitUsage)
	}
}
