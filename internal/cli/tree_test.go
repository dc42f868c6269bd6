package cli

import (
	"bytes"
	"context"
	"flag"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

var update = flag.Bool("update", false, "rewrite the golden files; read the diff")

// run runs a command line that needs no broker.
func run(t *testing.T, stdin string, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	var out, err bytes.Buffer
	code = Run(context.Background(), IO{Args: args, In: strings.NewReader(stdin), Out: &out, Err: &err})
	return code, out.String(), err.String()
}

// leaves returns the commands that do something, but for those that cobra makes.
func leaves(cmd *cobra.Command) []*cobra.Command {
	if cmd.Name() == "completion" || cmd.Name() == "help" {
		return nil
	}
	if !cmd.HasSubCommands() {
		return []*cobra.Command{cmd}
	}
	var out []*cobra.Command
	for _, c := range cmd.Commands() {
		out = append(out, leaves(c)...)
	}
	return out
}

func TestEveryLeaf(t *testing.T) {
	root := newApp(IO{In: strings.NewReader(""), Out: io.Discard, Err: io.Discard}).root()
	seen := map[string]bool{}
	for _, cmd := range leaves(root) {
		path := cmd.CommandPath()
		if cmd.Flags().Lookup("output") == nil || cmd.Flags().ShorthandLookup("o") == nil {
			t.Errorf("%s has no -o", path)
		}
		if !strings.Contains(cmd.Example, path) {
			t.Errorf("%s has no example", path)
		}
		if !strings.HasSuffix(cmd.Short, ".") {
			t.Errorf("%s: its line %q is no sentence", path, cmd.Short)
		}
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if f.Usage == "" {
				t.Errorf("%s --%s has no line", path, f.Name)
			}
		})
		golden := filepath.Join("testdata", "schema", strings.ReplaceAll(strings.TrimPrefix(path, "ottla "), " ", "-")+".json")
		seen[golden] = true
		_, schema, _ := run(t, "", append(strings.Fields(path)[1:], "--schema")...)
		checkGolden(t, golden, schema)
	}
	files, err := filepath.Glob("testdata/schema/*.json")
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range files {
		if !seen[f] {
			t.Errorf("%s belongs to no command", f)
		}
	}
}

func checkGolden(t *testing.T, path, got string) {
	t.Helper()
	if *update {
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatalf("%v (go test ./internal/cli -update writes it)", err)
	}
	if diff := cmp.Diff(string(want), got); diff != "" {
		t.Errorf("%s: the JSON is a contract; %s", path, diff)
	}
}

// TestCommandsOfTheDocumentation: the commands of these pages are there, with their flags.
func TestCommandsOfTheDocumentation(t *testing.T) {
	var commands [][]string
	for _, page := range []string{"reference/kafka-commands.md", "howto/alerts.md"} {
		text, err := os.ReadFile("../../docs/" + page)
		if err != nil {
			t.Fatal(err)
		}
		found := regexp.MustCompile("`ottla ([^`]+)`").FindAllStringSubmatch(string(text), -1)
		if len(found) < 20 {
			t.Errorf("%s has only %d commands", page, len(found))
		}
		commands = append(commands, found...)
	}
	for _, c := range commands {
		root := newApp(IO{In: strings.NewReader(""), Out: io.Discard, Err: io.Discard}).root()
		root.InitDefaultHelpCmd() // Execute adds it
		cmd, args, err := root.Find(strings.Fields(c[1]))
		if err == nil {
			err = cmd.ParseFlags(args)
		}
		if err == nil {
			err = cmd.ValidateArgs(cmd.Flags().Args())
		}
		if err != nil || cmd.HasSubCommands() {
			t.Errorf("ottla %s: %v", c[1], err)
		}
	}
}

func TestBareCommandPrintsTenLines(t *testing.T) {
	code, stdout, stderr := run(t, "")
	if n := strings.Count(stdout, "\n"); code != 0 || n != 10 || stderr != "" {
		t.Errorf("code %d, %d lines, stderr %q:\n%s", code, n, stderr, stdout)
	}
}

func TestUsageErrors(t *testing.T) {
	for _, test := range []struct{ line, want string }{
		{"topik", "ottla has no command topik; did you mean topic?"},
		{"topik list -o json", "ottla has no command topik; did you mean topic?"},
		{"topic lst", "ottla topic has no command lst; did you mean list?"},
		{"topic frobnicate", "ottla topic has no command frobnicate (see: ottla topic --help)"},
		{"group reset-offsets g --to-earliest", "ottla group has no command reset-offsets; did you mean: ottla group seek?"},
		{"config describe topic a", "ottla config has no command describe; did you mean: ottla config get?"},
		{"status", "ottla has no command status; did you mean: ottla balance status, or ottla cluster status, or ottla quorum status?"},
		{"kafka-consumer-groups.sh --list", "ottla has no command kafka-consumer-groups.sh; did you mean: ottla group?"},
		{"console-consumer", "ottla has no command console-consumer; did you mean: ottla consume?"},
		{"kafka-storage.sh format -t x -c server.properties", "ottla has no command kafka-storage.sh: `ottla serve` formats new log directories, and generates the id of a new cluster"},
		{"kafka-acls.sh --list", "ottla has no command kafka-acls.sh; did you mean: ottla acl?"},
		{"acls --add --allow-principal User:a", "ottla acl has no flag --add; did you mean: ottla acl create?"},
		{"acl create --operation read --topic a", "acl create: specify a principal with --allow-principal or --deny-principal"},
		{"acl create --allow-principal a --deny-host 10.0.0.1 --producer --topic a", "acl create: --deny-host requires --deny-principal"},
		{"acl create --deny-principal a --allow-host 10.0.0.1 --producer --topic a", "acl create: --allow-host requires --allow-principal"},
		{"acl create --allow-principal a --topic a", "acl create: specify the operations with --operation, --producer or --consumer"},
		{"acl create --allow-principal a --consumer --topic a", "acl create: --consumer requires --group"},
		{"acl create --allow-principal a --operation raed --topic a", "--operation raed: did you mean read?"},
		{"acl delete", "acl delete: specify a principal or a resource with --principal, --topic, --group, --cluster, …"},
		{"acl check alice", "acl check: specify a resource, as in: ottla acl check alice --topic hello"},
		{"log dump --files a.log", "ottla log dump has no flag --files: pass files and directories as arguments"},
		{"log dump --cluster-metadata-decoder a.log", "ottla log dump has no flag --cluster-metadata-decoder; did you mean --deep?"},
		{"topic create a --partitons 3", "ottla topic create has no flag --partitons; did you mean --partitions?"},
		{"topic create a --partitions=abc", "--partitions abc: write a whole number"},
		{"topic create a --partitions 3000000000", "--partitions 3000000000: the number is out of range"},
		{"topic list --timeout soon", "--timeout soon: write a duration, such as 10s"},
		{"topic --create --topic foo", "ottla topic has no flag --create; did you mean: ottla topic create?"},
		{"topic --bootstrap-server h:9092 --describe --topic foo", "ottla topic has no flag --describe; did you mean: ottla topic describe?"},
		{"topic list --describe", "ottla topic list has no flag --describe; did you mean: ottla topic describe?"},
		{"topic --under-replicated", "ottla topic has no flag --under-replicated (see: ottla topic --help)"},
		{"group --reset-offsets --group g", "ottla group has no flag --reset-offsets; did you mean: ottla group seek?"},
		{"config --alter --entity-type topics", "ottla config has no flag --alter; did you mean: ottla config set?"},
		{"--list", "ottla has no flag --list; did you mean: ottla acl list, or ottla broker list, or ottla group list, or ottla log quarantine list, or ottla mirror list, or ottla partition list, or ottla policy list, or ottla profile list, or ottla quota list, or ottla schema list, or ottla table list, or ottla tier list, or ottla topic list, or ottla txn list, or ottla user list?"},
		{"topic ls", "ottla topic has no command ls; did you mean: ottla topic list?"},
		{"topic rm a", "ottla topic has no command rm; did you mean: ottla topic delete?"},
		{"lag g", "ottla has no command lag; did you mean: ottla group describe?"},
		{"config reset topic a retention.ms", "ottla config has no command reset; did you mean: ottla config unset?"},
		{"topic alter a", "topic alter: nothing to change; add -c key=value or --delete-config key"},
		{"topic alter a --partitions 3", "ottla topic alter has no flag --partitions; did you mean: ottla topic add-partitions?"},
		{"topic --alter --topic a", "ottla topic has no flag --alter; did you mean: ottla topic add-partitions, or ottla config set topic?"},
		{"topic describe a --partitions 3", "ottla topic describe has no flag --partitions; did you mean: ottla topic add-partitions?"},
		{"group seek g a --to-earliest --execute", "ottla group seek has no flag --execute; did you mean --yes?"},
		{"serve --port 9192", "ottla serve has no flag --port; did you mean --set listeners=PLAINTEXT://:PORT?"},
		{"serve --node.id=2", "ottla serve has no flag --node.id; did you mean --set node.id=…?"},
		{"consume a --from-beginning", "ottla consume has no flag --from-beginning: records are consumed from the beginning unless --offset is given"},
		{"schema get a --version 0", "--version 0: write latest, or a number from 1"},
		{"consume a --offset 2:10", "--offset 2:10: write start, end, 42, -10, +10, @2h or @2026-12-24"},
		{"produce a --broker-list h:9092", "ottla produce has no flag --broker-list; did you mean --bootstrap-server?"},
		{"topic create a -Q", "ottla topic create has no flag -Q (see: ottla topic create --help)"},
		{"topic create", "topic create: specify a topic, as in: ottla topic create hello"},
		{"topic create a -p 2 --replica-assignment 1,1", "topic create: --replica-assignment cannot be combined with --partitions or --replication-factor"},
		{"topic create a -c retention.ms", "--config retention.ms: write key=value"},
		{"topic create a -c retention.ms=soon", `--config retention.ms: "soon" is not a duration (write 250ms, 90s, 1h30m, 7d)`},
		{"topic list -o jsn", "-o jsn: did you mean json?"},
		{"topic list -o xml", "-o xml: choose one of table, wide, json, jsonl, name"},
		{"topic add-partitions", "ottla topic add-partitions: accepts 1 arg(s), received 0 (usage: ottla topic add-partitions NAME [flags])"},
		{"topic add-partitions a", "topic add-partitions: specify --to N or --add N"},
		{"topic trim a", "topic trim: use one of --offset, --before and --all"},
		{"consume", "consume: specify a topic, as in: ottla consume hello"},
		{"consume a --offset soon", "--offset soon: write start, end, 42, -10, +10, @2h or @2026-12-24"},
		{"consume a -f %q", "-f %q: unknown escape sequence %q"},
		{"produce a some text", "produce: records come from stdin, as in: echo 'some text' | ottla produce a; or from a file: ottla produce a <FILE"},
		{"produce a -i xml", "-i xml: choose one of lines, jsonl, csv, raw"},
		{"produce a --acks 2", "--acks 2: choose all, 1 or 0"},
		{"config get plant a", "plant has no settings; specify topic NAME, broker ID, broker-loggers ID, cluster, group NAME or client-metrics NAME"},
		{"config set user alice producer_byte_rate=1000", "user has no settings; for quotas see: ottla quota --help"},
		{"config get broker x", "broker x: write a node id, or cluster for all brokers"},
		{"config set topic a b", "b: write key=value"},
		{"partition elect", "partition elect: name partitions, or use --all"},
		{"partition elect a:b", "a:b: write TOPIC or TOPIC:PARTITION"},
		{"group seek g a", "group seek: specify one of --to-earliest, --to-latest, --to-current, --to-offset, --shift-by, --by-duration, --to-datetime and --from-file"},
		{"group seek g a --to-earliest --to-offset 0", "group seek: specify one of --to-earliest, --to-latest, --to-current, --to-offset, --shift-by, --by-duration, --to-datetime and --from-file"},
		{"group seek g --to-earliest", "group seek: specify topics, as in: ottla group seek g hello --to-earliest, or --all-topics"},
		{"group seek g a --by-duration soon", `--by-duration: "soon" is not a duration (write 250ms, 90s, 1h30m, 7d)`},
		{"group seek g a:-1 --to-earliest", "a:-1: write TOPIC or TOPIC:PARTITION"},
		{"group delete-offsets g", "group delete-offsets: specify topics, as in: ottla group delete-offsets g hello"},
		{"group describe g -w --max-lag 1", "group describe: -w cannot be combined with --max-lag or --max-behind, because it never exits"},
		{"kafka-mirror-maker.sh", "ottla has no command kafka-mirror-maker.sh; did you mean: ottla mirror?"},
		{"mirror create m --source h:9092", "mirror create: specify the topics, as in: --topics '.*'"},
		{"mirror create m --topics a", "the source has no address; add --source host:port"},
		{"mirror create m --topics *", "--topics *: missing argument to repetition operator: `*` (write a regular expression, such as '.*' for all topics)"},
		{"mirror create m --topics a,b", "--topics a,b: it is a regular expression; did you mean 'a|b'?"},
		{"mirror create m --topics a --follow offset", "--follow offset: did you mean offsets?"},
		{"mirror create m --topics a --source h:9092 --source-config=", "--source-config is empty: name a file of client properties"},
		{"mirror reverse m", "mirror reverse: specify the old source with --to-bootstrap-server or --to-profile"},
		{"bench produce --records x", "--records x: write a number, such as 200000 or 5M"},
		{"topic list -X acks", "-X acks: write key=value"},
		{"topic list -X acks=2", "client property acks=2: choose all, 1 or 0"},
		{"topic list -X security.protocol=SASL_PLAINTEXT -X sasl.mechanism=PLAIN", `client property sasl.jaas.config has no username="…", and sasl.username is not set`},
	} {
		code, stdout, stderr := run(t, "", strings.Fields(test.line)...)
		if code != ExitUsage || stdout != "" || stderr != "ottla: "+test.want+"\n" {
			t.Errorf("ottla %s: code %d, stdout %q, stderr\n got  %s want ottla: %s", test.line, code, stdout, stderr, test.want)
		}
	}
}

// TestFlagsInHelp: only commands that ask a broker list the flags that say how.
func TestFlagsInHelp(t *testing.T) {
	for line, want := range map[string]bool{
		"serve --help": false, "log dump --help": false, "topic list --help": true,
		"tier list --help": false, "tier restore --help": true,
	} {
		if code, stdout, _ := run(t, "", strings.Fields(line)...); code != 0 || strings.Contains(stdout, "--bootstrap-server") != want {
			t.Errorf("ottla %s: code %d, names the flag: %t", line, code, !want)
		}
	}
}

func TestNoBroker(t *testing.T) {
	code, _, stderr := run(t, "", "topic", "list", "-b", "127.0.0.1:1")
	want := "ottla: no broker responds at 127.0.0.1:1: connect: connection refused (start one: ottla serve; or specify another: -b host:port)\n"
	if code != ExitNoBroker || stderr != want {
		t.Errorf("code %d, stderr %q", code, stderr)
	}
}

func TestInterrupted(t *testing.T) {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if code := Run(ctx, IO{Args: []string{"topic", "list", "-b", "127.0.0.1:1"}, In: strings.NewReader(""), Out: io.Discard, Err: io.Discard}); code != ExitInterrupted {
		t.Errorf("code %d", code)
	}
}

func TestConfigCommands(t *testing.T) {
	file := filepath.Join(t.TempDir(), "server.properties")
	write := func(text string) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("num.partitions=3\nnum.io.threads=9\nnum.partitons=4\nssl.key.password=geheim\n")
	code, stdout, stderr := run(t, "", "config", "check", file, "--no-env")
	want := `KEY               VALUE  VERDICT  WHY
num.io.threads    9      ignored  requests run on their connection's goroutine
num.partitions    3      used
num.partitons     ****   unknown  is not a known key; did you mean num.partitions?
ssl.key.password  ****   used
`
	if diff := cmp.Diff(want, stdout); code != 0 || diff != "" {
		t.Errorf("code %d, %s", code, diff)
	}
	if want := "2 used, 1 ignored, 1 unknown; ottla starts with this configuration\n"; !strings.HasSuffix(stderr, want) || !strings.Contains(stderr, "(min.insync.replicas=1)\n") {
		t.Errorf("stderr %q", stderr)
	}
	code, stdout, _ = run(t, "", "config", "show", file, "--no-env", "--set", "num.partitions=5")
	if code != 0 || stdout != "num.io.threads=9\nnum.partitions=5\nnum.partitons=****\nssl.key.password=****\n" {
		t.Errorf("code %d, %q", code, stdout)
	}
	write("process.roles=controller\nnode.id=7\nlisteners=CONTROLLER://:9093\ncontroller.listener.names=CONTROLLER\n" +
		"controller.quorum.bootstrap.servers=localhost:9093\nlog.dirs=" + t.TempDir() + "\n")
	code, _, stderr = run(t, "", "config", "check", file, "--no-env")
	if code != ExitFailed || !strings.Contains(stderr, "does not start") || !strings.Contains(stderr, "controller.quorum.voters=7@host:port") {
		t.Errorf("code %d, stderr %q", code, stderr)
	}
	write("num.partitions=0\nauthorizer.class.name=x\n")
	code, _, stderr = run(t, "", "config", "check", file, "--no-env")
	if code != ExitFailed || stderr != "1 refused, 1 invalid; ottla does not start with this configuration\nottla: Invalid value 0 for configuration num.partitions: Value must be at least 1, from "+file+"\n" {
		t.Errorf("code %d, stderr %q", code, stderr)
	}
}

// Commands returns the paths of all commands that do something, without the program's name.
func Commands() (paths []string) {
	for _, cmd := range leaves(newApp(IO{In: strings.NewReader(""), Out: io.Discard, Err: io.Discard}).root()) {
		paths = append(paths, strings.TrimPrefix(cmd.CommandPath(), "ottla "))
	}
	return paths
}
