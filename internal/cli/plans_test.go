package cli_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla"
	"ottla/internal/cli"
	"ottla/internal/console/pages"
	"ottla/test/testnode"
)

// A kindOfChange is one change, as each front end is asked for it.
type kindOfChange struct {
	name        string
	setUp       []string // command lines; see [site.do]
	command     string
	route, body string // of the console; empty if it has no such change
	property    string // of the broker, key=value
	file        string // for apply; empty if files cannot declare the change
	asks        bool
	says        string // matches the plan in each front end
	probe, want string // a command whose output then matches, and did not before
	meanwhile   string // a command that makes the plan out of date
}

const (
	withRecords = "topic create t -p 1 && produce t"
	compacted   = "topic create t -p 1 -c cleanup.policy=compact && produce t"
	withGroup   = withRecords + " && group seek g t --to-offset 1 --yes"
	withLetters = "topic create t dlq.w -p 1 && config set group w errors.deadletterqueue.topic.name=dlq.w && group seek w t --queue --to-earliest && " +
		"produce dlq.w -H __dlq.errors.group=w -H __dlq.errors.topic=t"
	withTable    = withRecords + " && table create t --mode debezium --connector-checked"
	withMirror   = "source topic create t -p 1 && source produce t && mirror create m --source SOURCE --topics t --sync-interval 200ms"
	withRegistry = "ottla.schema.registry.listener=127.0.0.1:0"
	readsT       = `{"permission":"ALLOW","principal":"User:bob","operation":"READ","resource_type":"TOPIC","resource":"t","pattern_type":"LITERAL","host":"*"}`
)

var kindsOfChange = []kindOfChange{
	{name: "retention falls", setUp: []string{withRecords}, command: "config set topic t retention.ms=7", route: "topics/t/configs", body: `{"configs":{"retention.ms":"7"}}`,
		file: "topics: {t: {config: {retention.ms: 7}}}", asks: true, says: "(?s)7 days.*older than 7 milliseconds are deleted: up to 3 records of topic t",
		probe: "config get topic t", want: "retention.ms +7 ", meanwhile: "config set topic t retention.ms=9d"},
	{name: "retention falls, and no record is that old", setUp: []string{withRecords}, command: "topic alter t -c retention.ms=36h", route: "topics/t/configs", body: `{"configs":{"retention.ms":"36h"}}`,
		file: "topics: {t: {config: {retention.ms: 36h}}}", says: "36 hours are deleted: no existing record", probe: "config get topic t", want: "129600000"},
	{name: "retention rises to the default", setUp: []string{withRecords, "config set topic t retention.ms=3d"}, command: "config unset topic t retention.ms", route: "topics/t/configs",
		body: `{"configs":{"retention.ms":null}}`, says: "to 7 days; it is 3 days", probe: "config get topic t retention.ms", want: "604800000"},
	{name: "size falls", setUp: []string{withRecords}, command: "config set broker 1 log.retention.bytes=1", route: "configs", body: `{"broker":1,"configs":{"log.retention.bytes":"1"}}`,
		file: "brokers: {1: {log.retention.bytes: 1}}", asks: true, says: "(?s)unlimited.*beyond 1 B are deleted: up to 3 records", probe: "config get broker 1", want: "log.retention.bytes"},
	{name: "the cluster's retention falls", setUp: []string{withRecords, "topic create own -c retention.ms=1d"}, command: "config set cluster log.retention.ms=1m", route: "configs",
		body: `{"configs":{"log.retention.ms":"1m"}}`, file: "cluster: {log.retention.ms: 1m}", asks: true, says: "(?s)7 days.*up to 3 records.*no effect on 1 topic with its own retention.ms",
		probe: "config get cluster", want: "log.retention.ms +60000"},
	{name: "the cluster's retention falls, and a topic begins to inherit it", setUp: []string{withRecords, "topic create own -p 1 -c retention.ms=1d && produce own"},
		command: "config set cluster log.retention.ms=1m", route: "configs", body: `{"configs":{"log.retention.ms":"1m"}}`, file: "cluster: {log.retention.ms: 1m}",
		asks: true, says: "up to 3 records of topic t", probe: "config get cluster", want: "log.retention.ms +60000", meanwhile: "config unset topic own retention.ms"},
	{name: "a broker overrides the cluster", setUp: []string{withRecords, "config set broker 1 log.retention.ms=10d"}, command: "config set cluster log.retention.ms=1m", route: "configs",
		body: `{"configs":{"log.retention.ms":"1m"}}`, file: "cluster: {log.retention.ms: 1m}", says: "roker 1 keeps its own log.retention.ms, 10 days", probe: "config get cluster", want: "log.retention.ms"},
	{name: "compaction begins", setUp: []string{withRecords}, command: "config set topic t cleanup.policy=compact", route: "topics/t/configs", body: `{"configs":{"cleanup.policy":"compact"}}`,
		file: "topics: {t: {config: {cleanup.policy: compact}}}", asks: true, says: "all but the latest record.*up to 3 records", probe: "config get topic t", want: "compact"},
	{name: "retention begins", setUp: []string{"topic create t -p 1 -c cleanup.policy=compact", "produce old"}, command: "config set topic t cleanup.policy=compact,delete", route: "topics/t/configs",
		body: `{"configs":{"cleanup.policy":"compact,delete"}}`, file: `topics: {t: {config: {cleanup.policy: "compact,delete"}}}`, asks: true,
		says: "older than 7 days are deleted: up to 1 record of", probe: "config get topic t", want: "compact,delete"},
	{name: "more partitions", setUp: []string{withRecords}, command: "topic add-partitions t --to 2", route: "topics/t/partitions", body: `{"partitions":2}`,
		file: "topics: {t: {partitions: 2}}", says: "hash to other partitions", probe: "partition list t -o name", want: "t-1"},
	{name: "more partitions, compacted", setUp: []string{compacted}, command: "topic add-partitions t --to 3", route: "topics/t/partitions", body: `{"partitions":3}`,
		file: "topics: {t: {partitions: 3, config: {cleanup.policy: compact}}}", asks: true, says: "tombstones then miss.*up to 3 records",
		probe: "partition list t -o name", want: "t-2", meanwhile: "topic add-partitions t --to 2 --yes"},
	{name: "a topic goes", setUp: []string{withRecords, "topic create stays"}, command: "topic delete t", route: "topics/t/delete", body: `{"name":"t"}`, file: "topics: {stays: {}}",
		asks: true, says: "up to 3 records", probe: "topic list -o name", want: `\Astays\n\z`, meanwhile: "topic delete t --yes && topic create t -p 1"},
	{name: "a transactional topic goes", setUp: []string{"topic create t stays -p 1 && begin && begin"}, command: "topic delete t", route: "topics/t/delete", body: `{"name":"t"}`, file: "topics: {stays: {}}",
		asks: true, says: "it has up to 3 records", probe: "topic list -o name", want: `\Astays\n\z`}, // a committed record, its marker, and one beyond the last stable offset
	{name: "a move", setUp: []string{withRecords}, command: "partition move t:0 --to 1", route: "topics/t/reassignments", body: `{"partitions":[0],"brokers":[1]}`, says: "has no effect"},
	{name: "a reset", setUp: []string{withGroup}, command: "group seek g --all-topics --to-latest", route: "groups/g/seek", body: `{"to":"latest"}`, asks: true, says: "skips up to 2 records",
		probe: "group describe g -o jsonl", want: `"committed":3`, meanwhile: "group seek g t --to-earliest --yes"},
	{name: "a reset past the end", setUp: []string{withGroup}, command: "group seek g t:0 --to-offset 99", route: "groups/g/seek", body: `{"to":"offset","offset":99,"topic":"t","partition":0}`,
		asks: true, says: "goes to the end", probe: "group describe g -o jsonl", want: `"committed":3`},
	{name: "a group goes", setUp: []string{withGroup}, command: "group delete g", route: "groups/g/delete", body: `{"name":"g"}`, asks: true, says: "1 committed offset",
		probe: "group list -o json", want: `^\[\]`, meanwhile: "group seek g t --to-earliest --yes"},
	{name: "a replay", setUp: []string{withLetters}, command: "group replay w", route: "groups/w/replay", body: `{}`, asks: true, says: "3 dead letters",
		probe: "consume t -e", want: "c\n", meanwhile: "group replay w -n 1 --yes"},
	{name: "an abort", setUp: []string{withRecords, "begin"}, command: "txn abort x", route: "transactions/x/abort", body: `{"name":"x"}`, asks: true, says: "is fenced",
		probe: "txn list --state Ongoing -o json", want: `^\[\]`, meanwhile: "begin"},
	{name: "a denial for a super user", command: "acl create --deny-principal root --operation read --topic t", route: "acls",
		body: `{"acls":[` + strings.NewReplacer("ALLOW", "DENY", "bob", "root").Replace(readsT) + `]}`, file: "acls: [{principal: root, permission: deny, operations: [read], resourceType: topic, resource: t}]",
		says: "no effect on root, who is a super user", probe: "acl list", want: "User:root"},
	{name: "one of three ACLs goes", setUp: []string{"acl create --allow-principal bob --allow-host *,10.0.0.1 --deny-principal bob --operation read --topic t"},
		command: "acl delete --principal bob --host * --permission allow", route: "acls/delete", body: `{"acls":[` + readsT + `]}`,
		file: "acls: [{principal: bob, operations: [read], resourceType: topic, resource: t, host: 10.0.0.1}, {principal: bob, permission: deny, operations: [read], resourceType: topic, resource: t}]",
		asks: true, says: "lose that access", probe: "acl list -o name", want: `\Aallow .* from 10.0.0.1\ndeny .*\n\z`},
	{name: "a quota for a principal", setUp: []string{"user create shoq"}, command: "quota set --user User:shop producer_byte_rate=10MB", route: "quotas", body: `{"user":"User:shop","key":"producer_byte_rate","value":"10MB"}`,
		file: `quotas: [{user: "User:shop", producer_byte_rate: 10MB}]`, says: `may limit nobody; did you mean shoq\?`, probe: "quota list", want: "^shop .* 10 MB/s"},
	{name: "a quota goes", setUp: []string{"quota set --user * request_percentage=10", "quota set --user shop request_percentage=50"}, command: "quota unset --user shop request_percentage", route: "quotas",
		body: `{"user":"shop","key":"request_percentage"}`, says: `which is 50 %; then it is 10 %, by the quota of user \*`, probe: "quota list -o name", want: `\A\*\n\z`},
	{name: "a user inherits", setUp: []string{"acl create --allow-principal bob --operation read --topic t"}, command: "user create bob", route: "users", body: `{"name":"bob","password":"x"}`,
		file: `users: {console: {}, bob: {password: "${env:PASSWORD}"}}`, says: "inherits 1 ACL", probe: "user list", want: "bob"},
	{name: "a new password", setUp: []string{"user create bob"}, command: "user password bob", route: "users/bob/password", body: `{"password":"x"}`, says: "old password cannot connect"},
	{name: "a user goes", setUp: []string{"user create bob"}, command: "user delete bob", route: "users/bob/delete", body: `{"name":"bob"}`, file: "users: {console: {}}",
		asks: true, says: "no longer authenticate", probe: "user list -o name", want: `\Aconsole\n\z`},
	{name: "the user * goes", setUp: []string{"user create bob && scram *"}, command: "user delete *", route: "users/*/delete", body: `{"name":"*"}`, file: "users: {console: {}, bob: {}}",
		asks: true, says: "no longer authenticate", probe: "user list -o name", want: `\Abob\nconsole\n\z`},
	{name: "the user .. goes", setUp: []string{"user create bob && user create .."}, command: "user delete ..", route: "users/,../delete", body: `{"name":".."}`, file: "users: {console: {}, bob: {}}",
		asks: true, says: "no longer authenticate", probe: "user list -o name", want: `\Abob\nconsole\n\z`},
	// Only the command line has these.
	{name: "a trim", setUp: []string{withRecords}, command: "topic trim t --all", asks: true, says: "DATA LOSS: .*up to 3 records of t",
		probe: "consume t -e", want: `\A\z`, meanwhile: "topic delete t --yes && " + withRecords},
	{name: "offsets go", setUp: []string{withGroup, "topic create u -p 1 && group seek g u --to-earliest"}, command: "group delete-offsets g t", asks: true, says: "deletes 1 committed offset of group g",
		probe: "group delete-offsets g t --dry-run", want: "no committed offsets", meanwhile: "group seek g t --to-earliest --yes"},
	{name: "a hanging transaction", property: "transaction.partition.verification.enable=false", setUp: []string{withRecords, "hang 9000"}, command: "txn hanging --older-than 0s --abort",
		asks: true, says: "producer 9000 in t-0, from offset 3 on", probe: "consume t -e", want: `\Aa\nb\nc\n\z`, meanwhile: "hang 9001"},
	{name: "a preferred election", setUp: []string{withRecords}, command: "partition elect t", says: "preferred leader of 0 partitions"},
	{name: "an unclean election that is not needed", setUp: []string{withRecords}, command: "partition elect t --unclean", says: "^t +0 +not needed"},
	{name: "a subject goes softly", property: withRegistry, setUp: []string{"register a"}, command: "schema delete s", says: "^would delete 1 version of s softly", probe: "schema list --deleted", want: "deleted"},
	{name: "a subject goes", property: withRegistry, setUp: []string{"register a"}, command: "schema delete s --permanent", asks: true, says: "DATA LOSS: .*no longer be decoded",
		probe: "schema list --deleted", want: "no subjects", meanwhile: "schema delete s --permanent --yes && register b"},
	{name: "the latest version goes", property: withRegistry, setUp: []string{"register a"}, command: "schema delete s --version latest --permanent", asks: true,
		says: "deletes version 1 of s permanently", meanwhile: "register b"},
	{name: "a table lacks its snapshot", setUp: []string{withRecords, "topic trim t --all --yes"}, command: "table create t --mode debezium --connector-checked", asks: true,
		says: "has deleted the first", probe: "table list", want: "running, inexact"},
	{name: "a table's connector is unchecked", setUp: []string{withRecords}, command: "table create t --mode debezium", asks: true,
		says: "without skipped.operations=none, truncated rows stay", probe: "table list", want: "running, inexact"},
	{name: "a table goes", setUp: []string{withTable}, command: "table delete t", asks: true, says: "leaves the built-in catalog",
		probe: "table list", want: "no tables", meanwhile: "table delete t --yes && table create t"},
	{name: "a table's retention falls", setUp: []string{withRecords, "table create t"}, command: "table update t --retention 7d", asks: true, says: "DATA LOSS: rows that are older than 7 days",
		probe: "table describe t -o jsonl", want: `"interval_ms":30000.*"retention_ms":604800000`, meanwhile: "table update t --interval 30s"},
	{name: "a rebuild ends", setUp: []string{withTable, "table rebuild t --yes"}, command: "table rebuild t --finish", asks: true, says: "DATA LOSS: the rows are replaced",
		probe: "table describe t", want: "until the rebuild has read the topic", meanwhile: "table rebuild t --yes"},
	{name: "a table resumes", setUp: []string{withTable, "table pause t"}, command: "table resume t", says: "^would resume table t", probe: "table list", want: "running"},
	{name: "a mirror goes", setUp: []string{withMirror}, command: "mirror delete m", asks: true, says: "DATA LOSS: mirror m still copies",
		probe: "mirror list -o json", want: `^\[\]`, meanwhile: "mirror pause m"},
	{name: "a failover", setUp: []string{withMirror}, command: "mirror failover m", asks: true, says: "DATA LOSS: .* known to be missing",
		probe: "mirror list", want: "failed-over", meanwhile: "mirror pause m"},
	{name: "a mirror resumes", setUp: []string{withMirror, "mirror pause m"}, command: "mirror resume m", says: "^would resume mirror m", probe: "mirror list", want: "mirroring"},
	// The commands of these have no plan: see withoutPlan.
	{name: "a topic comes", route: "topics", body: `{"name":"t","partitions":2,"configs":{"retention.ms":"1d"}}`, says: "for 1 day", probe: "topic list", want: "^t +2 "},
	{name: "a record", setUp: []string{withRecords}, route: "topics/t/records", body: `{"key":"it's","value":"$x"}`, says: "of 6 bytes", probe: "consume t -e -o jsonl", want: `"key":"it's","value":"\$x"`},
	{name: "a pause", route: "balance", body: `{"paused":true}`, says: "Pauses", probe: "config get cluster", want: "balance.enable +false"},
}

// A site is a cluster in which one front end makes a change.
type site struct {
	*testing.T
	broker *ottla.Broker
	writer *kgo.Client // of the open transaction
	source string      // the address of a second cluster
}

func newSite(t *testing.T, setUp ...string) *site { return newSiteWith(t, "", setUp...) }

// newSiteWith also sets a property of the broker, unless that is empty.
func newSiteWith(t *testing.T, property string, setUp ...string) *site {
	properties := map[string]string{
		"ottla.console.listener": "127.0.0.1:0", "authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users": "User:ANONYMOUS;User:console;User:root", "group.initial.rebalance.delay.ms": "0", "offsets.topic.num.partitions": "1",
		"transaction.state.log.num.partitions": "1", "share.coordinator.state.topic.num.partitions": "1",
	}
	if key, value, ok := strings.Cut(property, "="); ok {
		properties[key] = value
	}
	s := &site{T: t, broker: startBroker(t, ottla.Config{Properties: properties})}
	if code, said := s.run(strings.NewReader("secret\n"), false, "user", "create", "console", "--password-stdin"); code != 0 {
		t.Fatal(said)
	}
	s.do(setUp...)
	return s
}

func (s *site) run(in io.Reader, terminal bool, args ...string) (code int, said string) {
	var out bytes.Buffer
	code = cli.Run(s.Context(), cli.IO{Args: args, Env: []string{"OTTLA_BOOTSTRAP_SERVER=" + s.broker.Addr(), "PASSWORD=x"}, In: in, Out: &out, Err: &out, Terminal: terminal})
	return code, out.String()
}

// do runs command lines, which && may join, and waits until the broker knows their changes. produce
// writes three records, "produce old" one of the year 2020, and "begin" starts a transaction.
// "hang ID" leaves a hanging one, "register FIELD" adds a version to subject s, and "scram NAME"
// creates a user as Kafka's tools do. A line after "source" runs in the cluster at SOURCE.
func (s *site) do(lines ...string) {
	s.Helper()
	for line := range strings.SplitSeq(strings.Join(lines, " && "), " && ") {
		in, args := "a\nb\nc\n", strings.Fields(strings.ReplaceAll(line, "SOURCE", s.source))
		switch {
		case line == "":
			continue
		case line == "begin":
			s.begin()
			continue
		case line == "produce old":
			in, args = `{"key":"k","value":"v","timestamp":"2020-01-01T00:00:00Z"}`, strings.Fields("produce t -i jsonl")
		case args[0] == "hang":
			producer, _ := strconv.ParseInt(args[1], 10, 64)
			if err := hang(s.broker.Addr(), "t", 0, producer); err != nil {
				s.Fatal(err)
			}
			continue
		case args[0] == "scram":
			s.scram(args[1])
			continue
		case args[0] == "register":
			in = `{"type":"record","name":"R","fields":[{"name":"` + args[1] + `","type":"int","default":0}]}`
			args = strings.Fields("schema register s - --type avro --timeout 1m")
		case args[0] == "source":
			if s.source == "" {
				s.source = startForGroups(s.T)
			}
			args = append(args[1:], "-b", s.source)
		case args[0] == "produce":
			args = append(args, "-k", "k")
		}
		if code, said := s.run(strings.NewReader(in), false, args...); code != 0 {
			s.Fatalf("%s: %s", line, said)
		}
		s.sync()
	}
	s.sync()
}

// sync waits for all changes so far: a broker learns of them in order.
func (s *site) sync() {
	mark := fmt.Sprint(time.Now().UnixNano())
	s.run(nil, false, "config", "set", "client-metrics", "sync", "metrics="+mark)
	s.await("config get client-metrics sync", mark)
}

func (s *site) scram(name string) {
	client, err := kgo.NewClient(kgo.SeedBrokers(s.broker.Addr()))
	if err != nil {
		s.Fatal(err)
	}
	defer client.Close()
	altered, err := kadm.NewClient(client).AlterUserSCRAMs(s.Context(), nil, []kadm.UpsertSCRAM{{User: name, Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "x"}})
	if err != nil || altered.Error() != nil {
		s.Fatal(err, altered.Error())
	}
}

func (s *site) begin() {
	var err error
	if s.writer == nil {
		if s.writer, err = kgo.NewClient(kgo.SeedBrokers(s.broker.Addr()), kgo.TransactionalID("x"), kgo.TransactionTimeout(10*time.Minute)); err == nil {
			s.Cleanup(s.writer.Close)
		}
	} else {
		err = s.writer.EndTransaction(s.Context(), kgo.TryCommit)
	}
	if err == nil {
		err = s.writer.BeginTransaction()
	}
	if err == nil {
		err = s.writer.ProduceSync(s.Context(), &kgo.Record{Topic: "t"}).FirstErr()
	}
	if err != nil {
		s.Fatal(err)
	}
}

func matches(pattern, text string) bool {
	return regexp.MustCompile("(?m)" + pattern).MatchString(text)
}

func (s *site) shows(probe, want string) bool {
	_, said := s.run(nil, false, strings.Fields(probe)...)
	return matches(want, said)
}

func (s *site) await(probe, want string) {
	s.Helper()
	testnode.Await(s.T, probe+": "+want, func() bool { return s.shows(probe, want) })
}

func (s *site) expectUnchanged(k kindOfChange, after string) {
	s.Helper()
	if s.sync(); k.probe != "" && s.shows(k.probe, k.want) {
		s.Fatalf("the change was made after %s", after)
	}
}

// post sends a change as the console's page does.
func (s *site) post(route, body string) (status int, c pages.Change, text string) {
	s.Helper()
	req, err := http.NewRequestWithContext(s.Context(), http.MethodPost, s.broker.ConsoleURL()+"/api/v1/"+route, strings.NewReader(body))
	if err != nil {
		s.Fatal(err)
	}
	req.SetBasicAuth("console", "secret")
	req.Header.Set("Origin", s.broker.ConsoleURL())
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		s.Fatal(err)
	}
	defer resp.Body.Close()
	raw, err := io.ReadAll(resp.Body)
	if err != nil || json.Unmarshal(raw, &c) != nil {
		s.Fatalf("%s: %v: %s", route, err, raw)
	}
	return resp.StatusCode, c, string(raw)
}

func (s *site) preview(k kindOfChange) pages.Change {
	s.Helper()
	status, plan, text := s.post(k.route+"?dry_run", k.body)
	if status != http.StatusOK {
		s.Fatalf("status %d: %s", status, text)
	}
	return plan
}

// answers is the input of a person at a terminal. Each Read is the answer to one question.
type answers []func() string

func (a *answers) Read(p []byte) (int, error) {
	if len(*a) == 0 {
		return 0, io.EOF
	}
	next := (*a)[0]
	*a = (*a)[1:]
	return copy(p, next()), nil
}

// byCommand makes a change by a command line: its dry run, its refusal without a terminal, a
// confirmation that comes too late, and one in time.
func (s *site) byCommand(k kindOfChange, dryRunCode int, args ...string) {
	code, said := s.run(nil, false, append(args, "--dry-run")...)
	if code != dryRunCode || !matches(k.says, said) || dryRunCode == 0 && !matches("^dry run: nothing changed$", said) {
		s.Errorf("the dry run has exit code %d, and should match %q:\n%s", code, k.says, said)
	}
	s.expectUnchanged(k, "the dry run")
	if code, said := s.run(nil, false, args...); code != map[bool]int{true: cli.ExitUsage}[k.asks] {
		s.Fatalf("without a terminal, the exit code is %d:\n%s", code, said)
	}
	if !k.asks {
		return
	}
	s.expectUnchanged(k, "a refusal")
	in := answers{func() string { s.do(k.meanwhile); return "y\n" }}
	if k.meanwhile != "" {
		in = append(in, func() string { s.expectUnchanged(k, "a late confirmation"); return "y\n" })
	}
	if code, said := s.run(&in, true, args...); code != 0 || len(in) > 0 || strings.Contains(said, "out of date") != (k.meanwhile != "") {
		s.Errorf("at a terminal, the exit code is %d:\n%s", code, said)
	}
}

func (s *site) byConsole(k kindOfChange) {
	plan := s.preview(k)
	if said := strings.Join(slices.Concat([]string{plan.Answer.Text}, plan.Losses, plan.Notes), "\n"); !matches(k.says, said) || (plan.Answer.Severity != "") != k.asks {
		s.Errorf("the preview has the severity %q, and should match %q:\n%s", plan.Answer.Severity, k.says, said)
	}
	s.expectUnchanged(k, "the preview")
	if k.meanwhile != "" {
		s.do(k.meanwhile)
		if status, _, text := s.post(k.route+"?plan="+plan.Plan, k.body); status != http.StatusPreconditionFailed {
			s.Errorf("a late confirmation has the status %d: %s", status, text)
		}
		s.expectUnchanged(k, "a late confirmation")
		plan = s.preview(k)
	}
	if status, _, text := s.post(k.route+"?plan="+plan.Plan, k.body); status != http.StatusOK {
		s.Errorf("status %d: %s", status, text)
	}
}

// byPrintedCommand has a shell read the command that the console shows, and runs it.
func (s *site) byPrintedCommand(k kindOfChange) {
	line := s.preview(k).Command
	calls, err := exec.Command("bash", "-c", `ottla() { printf '%s\0' "$@"; cat; printf '\1'; }; `+line).Output()
	if err != nil || len(calls) == 0 {
		s.Fatalf("%q: %v", line, err)
	}
	for call := range strings.SplitSeq(strings.TrimSuffix(string(calls), "\x01"), "\x01") {
		words := strings.Split(call, "\x00")
		args, in := words[:len(words)-1], words[len(words)-1]
		if code, said := s.run(strings.NewReader(in+map[bool]string{true: "y\n"}[k.asks]), k.asks, args...); code != 0 {
			s.Errorf("%s: exit code %d: %s", line, code, said)
		}
	}
}

// TestChangesArePlannedOnce takes each kind of change through the command line, the console, the
// command that the console prints, and apply. All show the same plan, ask in the same cases, refuse
// a plan that is out of date, and have the same effect.
func TestChangesArePlannedOnce(t *testing.T) {
	t.Parallel()
	for _, k := range kindsOfChange {
		ways := map[string]func(*site){}
		if k.route != "" {
			ways["console"], ways["printed"] = func(s *site) { s.byConsole(k) }, func(s *site) { s.byPrintedCommand(k) }
		}
		if k.command != "" {
			ways["command"] = func(s *site) { s.byCommand(k, cli.ExitDone, strings.Fields(k.command)...) }
		}
		if k.file != "" {
			ways["apply"] = func(s *site) {
				file := filepath.Join(s.TempDir(), "cluster.yaml")
				if err := os.WriteFile(file, []byte(k.file+"\nversion: 1\n"), 0o600); err != nil {
					s.Fatal(err)
				}
				args := []string{"apply", "-f", file}
				if strings.HasSuffix(k.name, "goes") {
					args = append(args, "--prune")
				}
				s.byCommand(k, cli.ExitCondition, args...)
			}
		}
		for way, change := range ways {
			t.Run(k.name+"/"+way, func(t *testing.T) {
				t.Parallel()
				s := newSiteWith(t, k.property, k.setUp...)
				if change(s); k.probe != "" {
					s.await(k.probe, k.want)
				}
			})
		}
	}
}

// TestPlansRefuse: a change that cannot work is refused by its plan.
func TestPlansRefuse(t *testing.T) {
	t.Parallel()
	s := newSite(t, "topic create t -p 1", "policy set replicas=3..")
	for line, want := range map[string]string{
		"acl create --allow-principal bob --operation read --topic pay.*":                             "write the name pay. with the pattern type prefixed",
		"acl create --deny-principal bob --operation read --group * --resource-pattern-type prefixed": "write the name \\* with the pattern type literal",
		"quota set --user Group:shop producer_byte_rate=1MB":                                          "groups have none",
		"quota set --user shop producer_byte_rate=10%":                                                "write bytes a second",
		"user create User:bob":      "write bob",
		"user create *":             "stands for all users",
		"partition move t --to 1,1": "name each broker once",
	} {
		if code, said := s.run(nil, false, append(strings.Fields(line), "--dry-run")...); code == 0 || !matches(want, said) {
			t.Errorf("%s: exit code %d: %s", line, code, said)
		}
	}
}

// TestPlansRefuseParts: a dry run fails where the change would, and a question names the refusals.
func TestPlansRefuseParts(t *testing.T) {
	t.Parallel()
	s := newSite(t, compacted, "topic create u -p 1 && produce u")
	s.expect("partition elect u:0,9 --dry-run", cli.ExitNotFound, `^u +0 +not needed\nu +9 +UNKNOWN_TOPIC_OR_PARTITION`)
	s.expect("topic trim t --all --dry-run", cli.ExitFailed, `\Aottla: trim topic t: POLICY_VIOLATION: its cleanup.policy lacks delete`)
	trim := "topic trim --from-file " + tempFile(t, "offsets.json", `{"version":1,"partitions":[{"topic":"t","partition":0,"offset":-1},{"topic":"u","partition":0,"offset":-1}]}`)
	s.expect(trim, cli.ExitDone, `up to 3 records of u\nrefused: trim topic t: .*\ndelete 3 records of u\?`, no)
	s.expect(trim+" --yes", cli.ExitFailed, `RECORDS\nu +0 +0 +3 +3\n`)
}

// TestLossInUndescribedTopic: a user who may alter a topic, but not count its records, is asked.
func TestLossInUndescribedTopic(t *testing.T) {
	t.Parallel()
	n := startSecured(t, "file://"+t.TempDir(), "secret", nil)
	n.expect("", "topic create t -p 1", cli.ExitDone)
	n.expect("a\n", "produce t", cli.ExitDone)
	n.expect("x\n", "user create bob --password-stdin", cli.ExitDone)
	n.expect("", "acl create --allow-principal bob --operation AlterConfigs --topic t", cli.ExitDone)
	bob := n.as("bob", "x")
	testnode.Await(t, "bob's ACL", func() bool {
		code, _ := bob.run("", "config set topic t retention.ms=9d --dry-run")
		return code == cli.ExitDone
	})
	bob.expect("", "config set topic t retention.ms=1m", cli.ExitUsage, "DATA LOSS: .*the number of records is unknown")
}

// TestResetEndsWhereItWasPreviewed: records that come before the confirmation are not skipped.
func TestResetEndsWhereItWasPreviewed(t *testing.T) {
	t.Parallel()
	s := newSite(t, withGroup)
	plan := s.preview(kindOfChange{route: "groups/g/seek", body: `{"to":"latest"}`})
	s.do("produce t")
	offsets, err := json.Marshal(plan.Offsets)
	if status, _, text := s.post("groups/g/seek?plan="+plan.Plan, fmt.Sprintf(`{"to":"latest","offsets":%s}`, offsets)); err != nil || status != http.StatusOK {
		t.Fatalf("status %d, %v: %s", status, err, text)
	}
	s.await("group describe g -o jsonl", `"committed":3`)
}

// TestTrafficVoidsNoPlan: while the question is open, records arrive, also the first of a topic or
// a partition, and a group's first commit creates an internal topic.
func TestTrafficVoidsNoPlan(t *testing.T) {
	t.Parallel()
	for line, want := range map[string]string{
		"config set cluster log.retention.ms=1m": "log.retention.ms",
		"topic trim t --all":                     `RECORDS\nt +0 +0 +3 +3\n\z`, // it ends where it was shown to
	} {
		s := newSite(t, "topic create t u -p 2 && produce t -p 0")
		in := answers{func() string {
			s.do("produce t -p 0 && produce t -p 1 && produce u && consume t -g g -n 1")
			return "y\n"
		}}
		if code, said := s.run(&in, true, strings.Fields(line)...); code != 0 || len(in) > 0 || strings.Contains(said, "out of date") || !matches(want, said) {
			t.Errorf("%s: exit code %d:\n%s", line, code, said)
		}
	}
}

// TestLossByTwoSteps: neither change of the file deletes a record alone.
func TestLossByTwoSteps(t *testing.T) {
	t.Parallel()
	const file = "cluster: {log.retention.ms: 1m}\ntopics: {t: {config: {cleanup.policy: delete}}}\nversion: 1\n"
	if code, said := newSite(t, compacted).run(strings.NewReader(file), false, "apply", "-f", "-"); code != cli.ExitUsage || !matches("DATA LOSS: .*1 minute.*up to 3 records", said) {
		t.Errorf("exit code %d: %s", code, said)
	}
}

func TestReplaysAtOnce(t *testing.T) {
	t.Parallel()
	s := newSite(t, withLetters)
	var replays sync.WaitGroup
	for range 4 {
		replays.Go(func() {
			if code, said := s.run(nil, false, "group", "replay", "w", "--yes"); code != 0 {
				t.Errorf("exit code %d: %s", code, said)
			}
		})
	}
	replays.Wait()
	if _, jobs := s.run(nil, false, "consume", "t", "-e", "-q"); jobs != "a\nb\nc\n" {
		t.Errorf("the jobs are %q", jobs)
	}
}

// withoutPlan has the commands and routes that no row of kindsOfChange has, by their reasons.
var withoutPlan = map[string]string{
	"it changes nothing in a cluster": `acl check, acl list, audit, backup, balance history, balance plan, balance status, bench compare, bench cost, broker describe,
		broker list, broker ready, cluster check, cluster features, cluster health, cluster status, cluster usage, config check, config get, config show,
		debug bundle, events, export, generate alerts, generate dashboards, generate helm, generate systemd, group describe, group list, group passed, log dump, log quarantine list, log verify,
		mirror describe, mirror list, mirror verify, partition list, policy list, profile list, quorum status, quota list, schema check, schema diff, schema get, schema list,
		table describe, table list, tier check, tier list, topic describe, topic list, txn describe, txn list, user list, version, POST /api/v1/topics/{name}/read`,
	"it runs processes, or writes files, on this machine": `beside, cluster start, cluster stop, demo, profile create, profile use, secure init, serve`,
	"it ends only the caller's session":                   `POST signOutPath`,
	"it is an ordinary client":                            `bench consume, bench e2e, bench produce, consume, produce`,
	"it only adds or pauses": `balance pause, mirror create, mirror pause, mirrors/{name}/pause, quorum add, schema import, schema register, schema resume,
		table pause, topic copy, topic create`,
	"it removes only what the topic's settings already let compaction remove":                              `topic compact`,
	"it sets a rule for later changes, and can be undone":                                                  `policy set, policy unset, schema config, schema mode`,
	"a broker validates it; what follows from the source is known only to the mirror":                      `mirror update`,
	"it deletes a file of this machine, which its question names":                                          `profile delete`,
	"it works on a stopped node's files, and holds their lock from the preview on":                         `log forget-store, log free, log reset-start, quorum forget-vote, quorum recover`,
	"it works on a stopped node's files, and changes only those that it has named":                         `log adopt, log restore-meta`,
	"it works on a stopped node's files, and searches them again while it repairs them":                    `log repair`,
	"it works on a node's files, and only on the ranges or files that it has listed":                       `log accept-loss, log discard, log quarantine discard`,
	"it has a plan type of its own in admin/mirrors, and refuses if the source has moved since":            `mirror promote, mirror reverse`,
	"it has a plan type of its own in admin/restore, and deletes only a topic that is still empty":         `restore, tier restore`,
	"it only brings records back, in the partitions that it has counted":                                   `tier undelete`,
	"it keeps all records, and its moves follow the load, so a second plan would differ":                   `balance run`,
	"it raises exactly the levels that it has shown, and the controller validates them":                    `cluster upgrade`,
	"it names the voter by its directory id, so it cannot remove a successor":                              `quorum remove`,
	"its plan needs several nodes: see TestSetReplicationFactor, TestDrainAndRemove, TestRestartIsPlanned": `topic set-replication-factor, broker drain, broker remove, cluster restart`,
}

// TestEveryChangeHasAPlan fails for a new command, or a new route that is no GET, until it has a
// row in kindsOfChange or a reason in withoutPlan.
func TestEveryChangeHasAPlan(t *testing.T) {
	names := cli.Commands()
	files, _ := filepath.Glob("../console/*.go") // the pattern is valid
	for _, file := range slices.DeleteFunc(files, func(f string) bool { return strings.HasSuffix(f, "_test.go") }) {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range regexp.MustCompile(`"([^"]+)": +change\(a,|\("((?:POST|PUT|PATCH|DELETE) [^,]*),`).FindAllStringSubmatch(string(source), -1) {
			names = append(names, m[1]+strings.NewReplacer(`"`, "", "+", "").Replace(m[2]))
		}
	}
	reasons := map[string]bool{"apply": true, "POST /api/v1/path": true} // the second stands for all routes of changes
	for _, list := range withoutPlan {
		for name := range strings.SplitSeq(list, ",") {
			if name = strings.TrimSpace(name); !slices.Contains(names, name) {
				t.Errorf("withoutPlan has %q, which does not exist", name)
			}
			reasons[name] = true
		}
	}
	for _, name := range names {
		route := "^" + strings.ReplaceAll(name, "{name}", "[^/]+") + "$"
		if !reasons[name] && !slices.ContainsFunc(kindsOfChange, func(k kindOfChange) bool { return strings.HasPrefix(k.command, name+" ") || matches(route, k.route) }) {
			t.Errorf("%q has neither a plan in kindsOfChange nor a reason in withoutPlan", name)
		}
	}
}
