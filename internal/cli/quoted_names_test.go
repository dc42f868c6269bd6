package cli_test

import (
	"strings"
	"testing"

	"ottla"
)

// TestNamesCannotControlTheTerminal: text output quotes escape sequences and line feeds.
func TestNamesCannotControlTheTerminal(t *testing.T) {
	const name, quoted = "a\x1b[2J\nforged", `a\x1b[2J\nforged`
	b := startBroker(t, ottla.Config{Properties: map[string]string{
		"group.initial.rebalance.delay.ms": "0",
		"authorizer.class.name":            "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS",
	}})
	command(t, b.Addr(), "x\n", "produce", "t", "--create")
	command(t, b.Addr(), "", "consume", "t", "-n", "1", "--group", name)
	for _, test := range []struct{ line, want string }{
		{"group list", quoted},
		{"group list -o name", quoted},
		{"group describe", quoted},
		{"group describe a\x1b\nforged", `a\x1b\nforged`},
		{"group delete a* --dry-run", quoted},
		{"group delete a*", quoted},
		{"group seek NAME --to-earliest", `ottla group seek $'a\033[2J\nforged' hello`},
		{"group seek NAME t --to-earliest", quoted},
		{"group delete-offsets NAME", `ottla group delete-offsets $'a\033[2J\nforged' hello`},
		{"user create NAME", quoted},
		{"user create NAME", `ottla user password $'a\033[2J\nforged' gives`},
		{"user list", quoted},
		{"quota set --client-id NAME producer_byte_rate=1M", quoted},
		{"quota list", quoted},
		{"acl create --allow-principal NAME --operation read --group NAME", quoted},
		{"acl list", quoted},
		{"acl check NAME --group NAME", quoted},
		{"txn describe NAME", quoted},
	} {
		args := strings.Split(strings.ReplaceAll(test.line, "NAME", name), " ")
		_, stdout, stderr := tryCommand(t, "", append(args, "-b", b.Addr())...)
		out := stdout + stderr
		if !strings.Contains(out, test.want) || strings.Contains(out, "\x1b") || strings.Contains(out, "\nforged") {
			t.Errorf("%q printed %q, want %s", test.line, out, test.want)
		}
	}
}
