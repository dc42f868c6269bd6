package cli_test

import (
	"bytes"
	"compress/gzip"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"ottla"
	"ottla/internal/cli"
	"ottla/test/testenv"
)

// sourcePassword is that of the source of declaredMirror. No output and no log may have it.
const sourcePassword = "hunter2-of-east"

const declaredMirror = `version: 1
mirrors:
  east:
    source: SOURCE
    topics: 'shop\..*|last'
    follow: [settings, offsets, acls, schemas]
    throttle: 10M
    syncInterval: 100ms
    config: {retention.ms: 30d}
    sourceConfig:
      security.protocol: SASL_PLAINTEXT
      sasl.mechanism: SCRAM-SHA-512
      sasl.username: admin
      sasl.password: ${env:EAST_PASSWORD}
`

// A mirrorSite is a node with ACLs and a schema registry, on which files declare mirrors.
type mirrorSite struct {
	t      *testing.T
	broker *ottla.Broker
	dir    string
}

func startMirrorSite(t *testing.T) mirrorSite {
	var log bytes.Buffer
	t.Cleanup(func() { // after the broker has stopped
		if strings.Contains(log.String(), sourcePassword) {
			t.Error("the log has the source's password")
		}
	})
	dir := filepath.Join(t.TempDir(), "data")
	return mirrorSite{t, startBroker(t, ottla.Config{Dir: dir, Logger: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug})), Properties: map[string]string{
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:ANONYMOUS", "offsets.topic.num.partitions": "1",
		"ottla.schema.registry.listener": "127.0.0.1:0",
	}}), dir}
}

// run returns the exit code and all output of a command line.
func (s mirrorSite) run(stdin, line string) (code int, output string) {
	s.t.Helper()
	var out, notes bytes.Buffer
	code = cli.Run(s.t.Context(), cli.IO{Args: strings.Fields(line), In: strings.NewReader(stdin), Out: &out, Err: &notes,
		Env: []string{"EAST_PASSWORD=" + sourcePassword, "EMPTY=", "OTTLA_BOOTSTRAP_SERVER=" + s.broker.Addr()}})
	if output = out.String() + notes.String(); strings.Contains(output, sourcePassword) {
		s.t.Errorf("ottla %s shows the source's password:\n%s", line, output)
	}
	return code, output
}

func (s mirrorSite) expect(stdin, line string, wantCode int, patterns ...string) string {
	s.t.Helper()
	code, output := s.run(stdin, line)
	checkCommand(s.t, line, code, output, wantCode, patterns)
	return output
}

// await repeats a command line until its output has a text.
func (s mirrorSite) await(line, text string) {
	s.t.Helper()
	for began := time.Now(); ; <-time.After(50 * time.Millisecond) {
		_, output := s.run("", line)
		if strings.Contains(output, text) {
			return
		}
		if time.Since(began) > 2*time.Minute {
			s.t.Fatalf("ottla %s does not show %q:\n%s", line, text, output)
		}
	}
}

// TestDeclaredMirror follows a mirror from its creation by apply to its failover, through export,
// backup and the commands that could reveal its password.
func TestDeclaredMirror(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	source := startSecured(t, "file://"+t.TempDir(), sourcePassword, map[string]string{"ottla.schema.registry.listener": "127.0.0.1:0"})
	const (
		// shared is a file that both sites use.
		shared = "version: 1\ntopics: {shop.orders: {partitions: 2, config: {segment.ms: 1h}}}\n" +
			"acls: [{principal: ops, operations: [describe], resourceType: cluster}]\n" +
			"schemas: {shop.orders-value: {versions: [{type: avro, schema: '\"long\"'}]}}\n"
		apply = "apply -f - --yes --timeout 1m"
		prune = apply + " --prune"
	)
	source.expect(shared, "apply -f - --yes", cli.ExitDone)
	source.expect("", "topic alter shop.orders -c segment.ms=2h", cli.ExitDone)
	source.expect("", "topic create shop.returns", cli.ExitDone)
	source.expect("", "acl create --allow-principal clerk --operation read --topic shop.returns", cli.ExitDone)
	s := startMirrorSite(t)
	file := strings.Replace(declaredMirror, "SOURCE", source.broker.Addr(), 1)

	s.expect(strings.Replace(file, "EAST_PASSWORD", "EMPTY", 1), apply, cli.ExitFailed, "line 14: sasl.password: the secret is empty")
	s.expect(file, apply, cli.ExitDone, `^\+ create mirror east`, "retention.ms: 30d")
	s.await("acl list", "User:clerk")
	s.await("schema list", "shop.orders-value")
	s.await("topic list", "shop.returns")
	s.expect(file, prune, cli.ExitDone, "nothing to change", "cannot be compared")
	both := file + "---\n" + shared
	s.expect(both, prune, cli.ExitDone, "applied 1 change", "User:ops", "while mirror east copies them: 1", "the schemas stay", "!clerk")
	s.await("acl list", "User:ops")
	s.expect(both, prune, cli.ExitDone, "nothing to change", "!do not declare")

	exported := s.expect("", "export", cli.ExitDone, `^    topics: shop\\\.\.\*\|last$`, `follow: \[settings, offsets, acls, schemas\]`, "throttle: 10000000", "syncInterval: 100ms",
		"User:ops", "!clerk", "!shop.orders", "!sourceConfig")
	s.expect(exported, prune, cli.ExitDone, "nothing to change")
	s.expect(strings.Replace(exported, "30d", "1d", 1), apply+" --dry-run", cli.ExitCondition, "retention.ms: 30d → 1d", "DATA LOSS")
	s.expect(strings.Replace(exported, "source: 127.0.0.1", "source: localhost", 1), apply, cli.ExitFailed, "Give them again")
	faster := strings.NewReplacer("10M", "20M", "config: {retention.ms: 30d}", "").Replace(file)
	s.expect(faster, apply, cli.ExitDone, "throttle: 10000000 → 20000000", "!retention.ms", "do not declare: 1")
	s.await("export mirrors", "20000000")
	s.expect(faster, prune, cli.ExitDone, `retention.ms: 30d → \(not set\)`, "DATA LOSS")
	properties := tempFile(t, "east.properties", "security.protocol=SASL_PLAINTEXT\nsasl.mechanism=SCRAM-SHA-512\nsasl.username=admin\nsasl.password="+sourcePassword)
	inFile, _, _ := strings.Cut(faster, "sourceConfig:")
	s.expect(inFile+"sourceConfig: "+properties, apply+" --reset-secrets", cli.ExitDone, `sourceConfig: \*+ → \*+`)
	source.expect("", "topic create last", cli.ExitDone)
	s.await("topic list", "last")
	other := strings.NewReplacer("east:", "other:", `shop\..*|last`, "none", ", acls, schemas", "").Replace(file)
	s.expect(other, prune+" --dry-run", cli.ExitCondition, "the undeclared mirror east stays", "!delete")

	saved := s.expect("", "backup - -q", cli.ExitDone, `"name": "east"`)
	startMirrorSite(t).expect(saved, "restore - --dry-run", cli.ExitDone, "mirror east of .* is not restored, so its 4 topics will be writable")
	s.expect(saved, "restore - --yes --skip schemas", cli.ExitDone, "has all that is in the backup", "!not restored")
	s.expectNoPassword()

	s.expect("", "mirror failover east --yes --timeout 1m", cli.ExitDone)
	s.expect(both, prune, cli.ExitDone, "segment.ms: 2h → 1h", "mirror east is failed-over, and stays", "spares until mirror east is deleted: 2", "!- delete")
	s.expect("", "export", cli.ExitDone, "shop.returns:", "clerk", "shop.orders-value", "!^mirrors")
}

// expectNoPassword runs the commands that show a node's metadata.
func (s mirrorSite) expectNoPassword() {
	s.t.Helper()
	log := filepath.Join(s.dir, "__cluster_metadata-0")
	s.expect("", "log dump --deep "+log, cli.ExitDone, `ottla.mirror/east.*sasl.jaas.config\\",\\"value\\":\\"\*\*\*\*`)
	s.expect("", "log dump --print-data-log -o json "+log, cli.ExitDone, "ottla.mirror/east")
	segment, err := os.ReadFile(filepath.Join(log, "00000000000000000000.log"))
	if err != nil || !bytes.Contains(segment, []byte(sourcePassword)) {
		s.t.Fatalf("the first segment lacks the password: %v", err)
	}
	for _, name := range []string{"00000000000000000000.log", "00000000000000000100-0000000001.checkpoint"} { // copies in another directory
		s.expect("", "log dump --print-data-log "+tempFile(s.t, name, string(segment)), cli.ExitDone, "ottla.mirror/east")
	}
	bundle := filepath.Join(s.t.TempDir(), "bundle.tar.gz")
	s.expect("", "debug bundle --to "+bundle, cli.ExitDone)
	if text, err := unpacked(bundle); err != nil || !strings.Contains(text, `"name":"east"`) || strings.Contains(text, sourcePassword) {
		s.t.Errorf("the bundle lacks the mirror, or has its password: %v", err)
	}
}

// unpacked returns the contents of all files in a .tar.gz.
func unpacked(path string) (string, error) {
	packed, err := os.ReadFile(path)
	if err != nil {
		return "", err
	}
	in, err := gzip.NewReader(bytes.NewReader(packed))
	if err != nil {
		return "", err
	}
	text, err := io.ReadAll(in) // a tar file has them as they are
	return string(text), err
}

// TestPruneByTopicOwner: a user without Describe on the cluster prunes its own topics, and no
// mirrored one.
func TestPruneByTopicOwner(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	source := startBroker(t, ottla.Config{}).Addr()
	command(t, source, "", "topic", "create", "shop.orders", "secret")
	root := startSecured(t, "file://"+t.TempDir(), "root", nil)
	root.expect("", "mirror create east --topics .* --source "+source, cli.ExitDone, "2 topics")
	root.expect("pw", "user create ada --password-stdin", cli.ExitDone)
	root.expect("", "acl create --allow-principal ada --operation all --topic shop. --resource-pattern-type prefixed", cli.ExitDone)
	root.expect("", "topic create shop.kept shop.retired", cli.ExitDone) // it waits for all before it
	ada := root.as("ada", "pw")
	ada.expect("", "mirror list", cli.ExitForbidden)
	const file, prune = "version: 1\ntopics: {shop.kept: {}}", "apply -f - --prune --yes --max-deletions 9"
	ada.expect(file, prune, cli.ExitDone, "delete topic shop.retired", "applied 1 change")
	root.expect("", "mirror failover east --yes", cli.ExitDone)
	ada.expect(file, prune, cli.ExitDone, "spares until mirror east is deleted: 1", "nothing to change")
}
