package cli_test

import (
	"bytes"
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"ottla"
	"ottla/internal/audit"
	"ottla/internal/cli"
	"ottla/test/testenv"
)

// TestTeamInTheAuditTrail: no command that a team may run logs a denial, and `ottla audit` has the
// team's changes.
func TestTeamInTheAuditTrail(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	log, dir := new(testenv.Log), t.TempDir()
	denials := func() int { return strings.Count(log.String(), "msg=denied") }
	b, err := ottla.Start(t.Context(), ottla.Config{Logger: slog.New(slog.NewTextHandler(log, nil)), Properties: map[string]string{
		"listeners": "PLAINTEXT://127.0.0.1:0,TEAMS://127.0.0.1:0,CONTROLLER://127.0.0.1:0", "sasl.enabled.mechanisms": "PLAIN",
		"listener.security.protocol.map":             "PLAINTEXT:PLAINTEXT,TEAMS:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT",
		"listener.name.teams.plain.sasl.jaas.config": `org.apache.kafka.common.security.plain.PlainLoginModule required user_shop="secret";`,
		"authorizer.class.name":                      "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS",
		"ottla.schema.registry.listener": "127.0.0.1:0", "group.initial.rebalance.delay.ms": "0",
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	admin := "-b " + b.Addr()
	shop := "-b " + b.Info().Endpoints[1].HostPort() + " -X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=PLAIN -X sasl.username=shop -X sasl.password=secret"
	run := func(as, command string, wantCode int) string {
		t.Helper()
		var out, messages bytes.Buffer
		args := strings.Fields(strings.ReplaceAll(command, "DIR", dir) + " " + as)
		if code := cli.Run(t.Context(), cli.IO{Args: args, In: strings.NewReader("a\nb\n"), Out: &out, Err: &messages}); code != wantCode {
			t.Fatalf("%s: exit code %d: %s", command, code, &messages)
		}
		return out.String()
	}
	for name, content := range map[string]string{"s.avsc": `"string"`, "t.yaml": "topics:\n  shop.orders:\n    config:\n      retention.ms: 2d\nversion: 1\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	run(admin, "acl create --allow-principal shop --operation all --resource-pattern-type prefixed --topic shop. --group shop. --transactional-id shop.", 0)
	run(admin, "topic create search.index", 0)
	run(admin, "group seek search.readers search.index --to-latest --yes", 0)
	for _, command := range []string{
		"topic create shop.orders", "topic list", "topic describe", "partition list shop.orders", "broker list", "config get topic shop.orders",
		"produce shop.orders", "consume shop.orders -n 2 -g shop.readers", "group list", "group describe", "txn list", "txn hanging",
		"group seek shop.readers shop.orders --to-earliest --yes", "group delete shop.readers --yes",
		"schema register shop.orders-value DIR/s.avsc", "schema list", "table list", "export topics", "apply -f DIR/t.yaml --yes", "audit",
		"topic delete shop.orders --yes",
	} {
		before := denials()
		if run(shop, command, 0); denials() > before {
			t.Errorf("%s has logged a denial", command)
		}
	}
	for _, command := range []string{"acl list", "cluster status"} {
		before := denials()
		cli.Run(t.Context(), cli.IO{Args: strings.Fields(command + " " + shop), Out: new(bytes.Buffer), Err: new(bytes.Buffer)})
		if denials() == before {
			t.Errorf("%s has logged no denial", command)
		}
	}

	want := regexp.MustCompile(`^TIME +USER +ADDRESS +ACTION +RESOURCE +CHANGES
[\d :-]+ shop +127.0.0.1 +create +topic shop.orders +id=\S+, partitions=1, replicas=1
[\d :-]+ shop +127.0.0.1 +seek +group shop.readers +shop.orders:0: 2 → 0
[\d :-]+ shop +127.0.0.1 +delete +group shop.readers +shop.orders:0: 0 → none
[\d :-]+ shop +127.0.0.1 +register +subject shop.orders-value +id=1, type=AVRO, version=1
[\d :-]+ shop +127.0.0.1 +alter +topic shop.orders +retention.ms=172800000
[\d :-]+ shop +127.0.0.1 +delete +topic shop.orders +id: \S+ → none, partitions: 1 → none, replicas: 1 → none, and 1 more
$`)
	if got := run(shop, "audit", 0); !want.MatchString(got) {
		t.Errorf("the team sees\n%s", got)
	}
	for flags, want := range map[string]string{
		"--user ANONYMOUS --type group": "search.readers", "--topic shop.* --type subject": "shop.orders-value", "--resource shop.r* --since 1h -n 1": "shop.readers",
		"--until 1h": "", "--sign-ins": "",
	} {
		if got := strings.TrimSpace(run(admin, "audit -o name "+flags, 0)); got != want {
			t.Errorf("%s: %q, want %q", flags, got, want)
		}
	}
	var entries []audit.Entry
	if err := json.Unmarshal([]byte(run(admin, "audit --type acl -n 0 -o json", 0)), &entries); err != nil || len(entries) != 3 || entries[0].Resource != "shop.*" {
		t.Errorf("%+v, %v", entries, err)
	}
	for _, flags := range []string{"--type topics", "--since 30", "-n -1"} {
		run(admin, "audit "+flags, cli.ExitUsage)
	}
}
