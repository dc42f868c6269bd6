package cli_test

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"ottla/internal/cli"
)

func TestLegacyClientsAreNamed(t *testing.T) {
	n := startShared(t)
	for user, password := range map[string]string{"alice": "hers", "admin": "secret"} {
		client, err := kgo.NewClient(kgo.SeedBrokers(n.broker.Addr()), kgo.ClientID("old\x1b[2J"+user), kgo.MaxVersions(kversion.V1_0_0()),
			kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha512Mechanism()))
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		if _, err := kmsg.NewPtrDescribeLogDirsRequest().RequestWith(t.Context(), client.SeedBrokers()[0]); err != nil {
			t.Fatal(err)
		}
	}
	const admins, hers = `^admin +\S*old\S+ +DescribeLogDirs 0 +1 .* ago`, `^alice +\S*old\S+ +DescribeLogDirs 0 +1 .* ago`
	all := n.expect("", "cluster usage", cli.ExitDone, admins, hers)
	all += n.expect("", "cluster check", cli.ExitCondition, `^warn +legacy-clients .*old.*alice.*DescribeLogDirs 0`)
	own := n.as("alice", "hers").expect("", "cluster usage", cli.ExitDone, hers) + n.expect("", "cluster usage --user alice", cli.ExitDone, hers)
	if strings.Contains(all, "\x1b") || strings.Contains(own, "admin") {
		t.Errorf("an escape sequence, or another user:\n%s%s", all, own)
	}
}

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
	n.expect("", "cluster check", cli.ExitCondition, `^pass +legacy-clients`)
	alice.expect("", "cluster usage -o name", cli.ExitDone, `\Aalice\nthis is the load of alice`)
}
