package cli_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"ottla"
	"ottla/internal/cli"
	"ottla/internal/config"
)

// TestSecureInit: a broker starts with what `secure init` has made. The admin gets in, and may do
// everything; others get in once they have a password, and may do nothing yet.
func TestSecureInit(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "security")
	if code, _, stderr := tryCommand(t, "", "secure", "init", "--dir", dir, "--host", "localhost"); code != 0 {
		t.Fatal(stderr)
	}
	properties, err := config.ReadProperties(filepath.Join(dir, "server.properties"))
	if err != nil {
		t.Fatal(err)
	}
	properties["listeners"] = "CLIENTS://127.0.0.1:0,CONTROLLER://127.0.0.1:0"
	properties["advertised.listeners"] = "CLIENTS://localhost:0"
	properties["ottla.console.listener"] = "127.0.0.1:0"
	b := startBroker(t, ottla.Config{Dir: t.TempDir(), Properties: properties})
	admin := filepath.Join(dir, "client.properties")
	run := func(as string, args ...string) (int, string) {
		code, stdout, stderr := tryCommand(t, "geheim", append(args, "-b", b.Addr(), "--command-config", as)...)
		return code, stdout + stderr
	}
	for _, line := range []string{"topic create t", "user create alice --password-stdin"} {
		if code, out := run(admin, strings.Fields(line)...); code != 0 {
			t.Fatalf("%s: %s", line, out)
		}
	}
	// Who asks the console for figures logs in there, too.
	if code, _, said := tryCommand(t, "", "beside", "--command-config", admin, "--console", strings.TrimPrefix(b.ConsoleURL(), "http://"), "--", "true"); code != 0 || strings.Contains(said, "not throttled") {
		t.Errorf("beside: code %d, %s", code, said)
	}
	text, err := os.ReadFile(admin)
	if err != nil {
		t.Fatal(err)
	}
	alice := filepath.Join(dir, "alice.properties")
	own := strings.NewReplacer("sasl.mechanism=PLAIN", "sasl.mechanism=SCRAM-SHA-512").Replace(string(text))
	own = own[:strings.Index(own, "sasl.jaas.config")] + `sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required username="alice" password="geheim";`
	if err := os.WriteFile(alice, []byte(own), 0o600); err != nil {
		t.Fatal(err)
	}
	if code, out := run(alice, "topic", "list"); code != 0 || strings.Contains(out, "t ") {
		t.Errorf("alice: code %d, %s", code, out)
	}
	if code, out := run(alice, "topic", "create", "hers"); code == 0 {
		t.Errorf("alice creates a topic: %s", out)
	}
	// The rights of a consumer are enough to look at its topic and its group.
	for _, line := range []string{"produce t", "acl create --allow-principal alice --consumer --topic t --group g", "topic create last"} {
		if code, out := run(admin, strings.Fields(line)...); code != 0 { // a new topic is waited for, and so are the ACLs
			t.Fatalf("%s: %s", line, out)
		}
	}
	for _, test := range []struct{ args, says string }{
		{"topic list", "\nt "},
		{"topic describe t", "1 partition\nTOPIC"},
		{"topic describe t", "the settings of t are not shown: that requires the DESCRIBE_CONFIGS permission"},
		{"topic describe t -o json", `"configs_denied": true`},
		{"consume t -n 1", "geheim"},
		{"consume t -n 1 -g g", "geheim"},
		{"group list", "\ng "},
		{"group describe g", "\nt "},
	} {
		if code, out := run(alice, strings.Fields(test.args)...); code != 0 || !strings.Contains(out, test.says) {
			t.Errorf("%s: code %d, %s", test.args, code, out)
		}
	}
	// A refusal is told as one, and not as a broker that is down.
	for _, test := range []struct {
		args string
		code int
		says string
	}{
		{"cluster health", cli.ExitForbidden, "CLUSTER_AUTHORIZATION_FAILED (no ACL allows it"},
		{"cluster status", cli.ExitForbidden, "CLUSTER_AUTHORIZATION_FAILED"},
		{"topic list -X sasl.mechanism=PLAIN", cli.ExitForbidden, "SASL_AUTHENTICATION_FAILED (check sasl.mechanism"},
		{"topic list -X security.protocol=PLAINTEXT", cli.ExitNoBroker, "--command-config"},
		{"topic list -X ssl.truststore.location=", cli.ExitNoBroker, "--command-config"},
	} {
		code, out := run(alice, strings.Fields(test.args)...)
		if code != test.code || !strings.Contains(out, test.says) {
			t.Errorf("%s: code %d, %s", test.args, code, out)
		}
	}
	if code, _, _ := tryCommand(t, "", "secure", "init", "--dir", dir); code == 0 {
		t.Error("the certificates of a cluster are overwritten")
	}
}
