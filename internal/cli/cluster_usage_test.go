package cli_test

import (
	"strings"
	"testing"

	"ottla/internal/cli"
)

func TestClusterUsage(t *testing.T) {
	n := startShared(t)
	n.expect("", "acl create --allow-principal alice --operation all --topic shop.orders", cli.ExitDone)
	n.expect("", "topic create shop.orders shop.returns -p 2", cli.ExitDone)
	alice := n.as("alice", "hers")
	alice.expect(strings.Repeat("record\n", 1000), "produce shop.orders -X client.id=till\x1b[2J", cli.ExitDone)
	alice.expect("", "consume shop.orders -e -X client.id=report -X client.rack=b", cli.ExitDone)

	const some, none = ` +[1-9][\d.]* \w*B/s`, ` +0 B/s`
	out := n.expect("", "cluster usage --user alice --sort produced", cli.ExitDone,
		`^alice`+some+some+some, `^alice +\S*till\S+`+some+none+none+`.*\nalice +report`+none+some+some, `^shop\. +2 +4 +[1-9]`, `^consumers`+none+some+none)
	if strings.Contains(out, "\x1b") || strings.Contains(out, "admin") {
		t.Errorf("an escape sequence, or another user: %q", out)
	}
	n.expect("", "cluster usage --sort fetched --top 1 -o name", cli.ExitDone, `\Aalice\n\z`)
	n.expect("", "cluster usage --user ANONYMOUS -o json", cli.ExitDone, `"users": \[\]`)
	n.expect("", "cluster usage --sort bytes", cli.ExitUsage, "choose load")
	alice.expect("", "cluster usage -o name", cli.ExitDone, `\Aalice\nthis is the load of alice`)
}
