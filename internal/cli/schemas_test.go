package cli_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"
	"unicode/utf16"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla"
	"ottla/internal/admin"
	"ottla/internal/admin/backup"
	"ottla/internal/admin/restore"
	"ottla/internal/admin/schemas"
	"ottla/internal/cli"
	"ottla/internal/schema"
	"ottla/test/testenv"
)

const (
	orderV1      = `{"type":"record","name":"Order","fields":[{"name":"id","type":"long"}]}`
	orderV2      = `{"type":"record","name":"Order","fields":[{"name":"id","type":"long"},{"name":"note","type":"string","default":""}]}`
	orderBroken  = `{"type":"record","name":"Order","fields":[{"name":"id","type":"long"},{"name":"city","type":"string"}]}`
	moneyProto   = "syntax = \"proto3\";\npackage shop;\nmessage Money { int64 cents = 1; }\n"
	paymentProto = "syntax = \"proto3\";\npackage shop;\nimport \"money.proto\";\nmessage Payment { Money sum = 1; }\nmessage Refund { Money sum = 1; string why = 2; }\n"
)

// A registryNode is a single node that runs the schema registry.
type registryNode struct {
	t      *testing.T
	broker *ottla.Broker
}

func startRegistry(t *testing.T) registryNode {
	return registryNode{t, startBroker(t, ottla.Config{Properties: map[string]string{"ottla.schema.registry.listener": "127.0.0.1:0"}})}
}

// expect checks the exit code of a command line, and that its output matches all patterns. It
// returns stdout.
func (n registryNode) expect(stdin, line string, wantCode int, patterns ...string) string {
	n.t.Helper()
	code, stdout, stderr := tryCommand(n.t, stdin, append(strings.Fields(line), "-b", n.broker.Addr(), "--timeout", "1m")...)
	checkCommand(n.t, line, code, stdout+stderr, wantCode, patterns)
	return stdout
}

// call sends a request of the REST API that must succeed.
func (n registryNode) call(method, path, body string) string {
	n.t.Helper()
	req, err := http.NewRequestWithContext(n.t.Context(), method, n.broker.SchemaRegistryURL()+path, strings.NewReader(body))
	if err != nil {
		n.t.Fatal(err)
	}
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		n.t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		n.t.Fatalf("%s %s: %s, %v", method, path, text, err)
	}
	return string(text)
}

func (n registryNode) produce(records ...*kgo.Record) {
	n.t.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(n.broker.Addr()))
	if err != nil {
		n.t.Fatal(err)
	}
	defer client.Close()
	if err := client.ProduceSync(n.t.Context(), records...).FirstErr(); err != nil {
		n.t.Fatal(err)
	}
}

// everything returns all versions with their ids and GUIDs, without their times.
func (n registryNode) everything() string {
	n.t.Helper()
	return regexp.MustCompile(`"ts":\d+,`).ReplaceAllString(n.call("GET", "/schemas?deleted=true&subjectPrefix=:*:", ""), "")
}

// fill registers what is hard to copy: a gap in a subject, a reference to a later subject, a
// context, metadata, rules, levels, and a history that today's level refuses.
func (n registryNode) fill() {
	n.t.Helper()
	n.expect(strings.ReplaceAll(moneyProto, "int64", "int32"), "schema register z-money - --type protobuf", cli.ExitDone)
	n.expect(moneyProto, "schema register z-money - --type protobuf", cli.ExitDone)
	n.expect(paymentProto, "schema register payments-value - --type protobuf --reference money.proto=z-money", cli.ExitDone)
	n.expect("", "schema delete z-money --version 1", cli.ExitDone)
	n.expect("", "schema config orders-value --compatibility none", cli.ExitDone)
	n.expect(orderV1, "schema register orders-value - --type avro", cli.ExitDone)
	n.expect(orderBroken, "schema register orders-value - --type avro", cli.ExitDone)
	n.expect("", "schema config orders-value --compatibility FULL", cli.ExitDone)
	n.expect("", "schema config --compatibility FORWARD", cli.ExitDone)
	n.call("POST", "/subjects/:.eu:a%2Fb/versions", `{"schemaType":"JSON","schema":"{\"type\":\"object\"}","version":1,"metadata":{"properties":{"owner":"7"}},`+
		`"ruleSet":{"encodingRules":[{"name":"hide","kind":"TRANSFORM","mode":"WRITEREAD","type":"ENCRYPT_PAYLOAD"}]}}`)
}

func writeFiles(t *testing.T, files map[string]string) (dir string) {
	dir = t.TempDir()
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir + string(filepath.Separator)
}

func TestSchemaCommands(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	wide := []byte{0xff, 0xfe}
	for _, unit := range utf16.Encode([]rune(orderV1 + "\r\n")) {
		wide = append(wide, byte(unit), byte(unit>>8))
	}
	dir := writeFiles(t, map[string]string{"v1.AVSC": string(wide), "v2.json": "\ufeff" + orderV2, "latin.avsc": "{\n\"doc\":\"\xfc\"}", "v1.txt": orderV1,
		"body.json": `{"schema":"{}"}`})
	n := startRegistry(t)
	n.expect("", "schema register orders-value "+dir+"v1.AVSC", cli.ExitDone, "^orders-value version 1 has the id 1$")
	n.expect("", "schema register orders-value "+dir+"latin.avsc", cli.ExitFailed, "line 2: the text is not valid UTF-8")
	n.expect("", "schema register orders-value "+dir+"v1.txt", cli.ExitFailed, "type of .* is unknown")
	n.expect("", "schema register orders-value "+dir+"body.json", cli.ExitFailed, "body of the registry's API")
	n.expect(orderBroken, "schema check orders-value - --type avro", cli.ExitCondition, "city")
	n.expect(orderBroken, "schema register orders-value - --type avro", cli.ExitFailed, "incompatible")
	n.expect(orderBroken, "schema check order-value - --type avro", cli.ExitDone, "order-value has no versions")
	n.expect("", "schema check orders-value "+dir+"v2.json", cli.ExitDone, "^compatible$")
	n.expect("", "schema register orders-value "+dir+"v2.json -o json", cli.ExitDone, `"version": 2`, `"AVRO"`)
	n.expect("", "schema diff orders-value", cli.ExitDone, "^--- orders-value version 1$", `^\+ +"name": "note",$`)
	n.expect(n.expect("", "schema get --id 1", cli.ExitDone), "schema register orders-value - --type avro", cli.ExitDone, "version 1 has the id 1")
	n.expect("", "schema get missing", cli.ExitNotFound)
	n.expect("", "schema get .. --version 1", cli.ExitNotFound, `Subject '\.\.' not found`)
	n.expect("", "schema list", cli.ExitDone, "^orders-value +2 +2 +AVRO$")

	n.expect("", "schema config orders-value", cli.ExitDone, `^compatibilityLevel=BACKWARD \(inherited\)$`)
	n.expect("", "schema config orders-value --compatibility full-transitive --set normalize=true", cli.ExitDone, "=FULL_TRANSITIVE$", "^normalize=true$")
	n.expect("", "schema config orders-value --set normalise=true", cli.ExitUsage, "unknown field")
	n.expect("", "schema config orders-value --reset", cli.ExitDone, "=BACKWARD ")
	n.expect("", "schema mode --set readonly", cli.ExitDone, "^READONLY$")
	n.expect("", "schema delete orders-value", cli.ExitFailed, "read-only")
	n.expect("", "schema mode --reset", cli.ExitDone, "^READWRITE$")

	n.expect("", "schema delete orders-value --version latest --dry-run", cli.ExitDone, "nothing changed")
	n.expect("", "schema delete orders-value --version latest", cli.ExitDone, "^deleted version 2 of orders-value softly$")
	n.expect("", "schema delete orders-value --permanent", cli.ExitUsage, "needs --yes")
	n.expect("", "schema list orders-value --deleted", cli.ExitDone, "^orders-value +1 +1 +AVRO$", `^orders-value +2 +2 +AVRO \(deleted\)$`)
	n.expect("", "schema delete orders-value --permanent --yes", cli.ExitDone, "^deleted 2 versions of orders-value permanently$")
	n.expect("", "schema list --deleted", cli.ExitDone, "^no subjects")

	n.expect("{}\n", `produce _schemas -k {"keytype":"NOOP","magic":0}`, cli.ExitDone)
	n.expect(orderV1, "schema register orders-value - --type avro", cli.ExitFailed, "another registry has written")
	n.expect("", "schema resume", cli.ExitDone)
	n.expect(orderV1, "schema register orders-value - --type avro", cli.ExitDone, "has the id 3$")
}

func TestProduceAndConsumeBySchemas(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	n := startRegistry(t)
	n.expect("", "topic create orders copy edited counts payments", cli.ExitDone)
	n.expect(orderV1, "schema register orders-value - --type avro", cli.ExitDone)
	n.expect(orderV2, "schema register orders-value - --type avro", cli.ExitDone)
	n.expect(`"string"`, "schema register orders-key - --type avro", cli.ExitDone)
	n.expect(`{"id":1}`, "produce orders --value-schema 1 --key-schema topic -k a", cli.ExitDone)
	n.expect("{\"id\":2}\n\n{\"id\":\"x\"}\n", "produce orders --value-schema orders-value", cli.ExitFailed, "line 3: the value does not fit schema 2: field id", "^1 record")
	n.expect(`{"key":"b","value":null}`, "produce orders -i jsonl --value-schema topic@1", cli.ExitDone)
	n.expect("", "produce orders --value-schema missing", cli.ExitNotFound)
	n.expect("", `consume orders -e -f %k=%v\n`, cli.ExitDone, `^a=\{"id":1\}$`, `^=\{"id":2,"note":""\}$`, "^b=$")

	const asHex = ` -e -f %k{hex}=%v{hex}\n`
	written := n.expect("", "consume orders"+asHex, cli.ExitDone, "^00000000030261=000000000102$")
	n.expect("", "consume orders -n 1 --decode never", cli.ExitDone, `^\x00{4}\x01\x02$`)
	records := n.expect("", "consume orders -e -o jsonl", cli.ExitDone, `"value":"\{\\"id\\":1\}"`)
	n.expect(records, "produce copy -i jsonl", cli.ExitDone, "original bytes are written")
	if copied := n.expect("", "consume copy"+asHex, cli.ExitDone); copied != written {
		t.Errorf("the pipe has changed\n%s\ninto\n%s", written, copied)
	}
	n.expect(strings.Replace(records, `id\":1`, `id\":7`, 1), "produce edited -i jsonl --value-schema orders-value", cli.ExitDone)
	n.expect("", "consume edited -n 1 --decode always", cli.ExitDone, `^\{"id":7,"note":""\}$`)

	// Numbers that start like an id: one of another topic's schema, and one of none.
	n.expect("000000000102\n000000006500\n", `produce counts -f %v{hex}\n`, cli.ExitDone)
	if code, out, notes := tryCommand(t, "", "consume", "counts", "-e", "-b", n.broker.Addr()); code != 0 || out != "\x00\x00\x00\x00\x01\x02\n\x00\x00\x00\x00e\x00\n" || notes != "" {
		t.Errorf("numbers are printed as %q, with %q", out, notes)
	}

	n.expect(moneyProto, "schema register money - --type protobuf", cli.ExitDone)
	n.expect(paymentProto, "schema register payments-value - --type protobuf --reference money.proto=money@1", cli.ExitDone)
	n.expect("", "produce payments --value-schema topic --value-message Gift", cli.ExitFailed, "no message Gift")
	n.expect(`{"sum":{"cents":5},"why":"late"}`, "produce payments --value-schema topic --value-message Refund", cli.ExitDone)
	n.expect("", "consume payments -e -o jsonl", cli.ExitDone, `cents\\":5.*late`, `"name":"shop.Refund"`)
}

// TestWithoutRegistry: a cluster without one behaves as it did before there was one.
func TestWithoutRegistry(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	n := registryNode{t, startBroker(t, ottla.Config{})}
	n.expect("000000000102\n", `produce orders --create -f %v{hex}\n`, cli.ExitDone)
	if code, out, notes := tryCommand(t, "", "consume", "orders", "-e", "-o", "jsonl", "-b", n.broker.Addr()); code != 0 || strings.Contains(out, "schema") || notes != "" {
		t.Errorf("consume prints %q, and %q", out, notes)
	}
	n.expect("", "schema list", cli.ExitFailed, "runs no schema registry .set ottla.schema.registry.listener")
	if out := n.expect("", "export", cli.ExitDone) + n.expect("", "backup -", cli.ExitDone, `"version": 2,`); strings.Contains(out, "schema") {
		t.Errorf("export or backup names schemas:\n%s", out)
	}
}

func TestSchemaImport(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	from, to := startRegistry(t), startRegistry(t)
	from.fill()
	// The source has a password, and pages of two items.
	proxy := func(n registryNode, intercept func(http.ResponseWriter, *http.Request) bool) string {
		target, err := url.Parse(n.broker.SchemaRegistryURL())
		if err != nil {
			t.Fatal(err)
		}
		next := httputil.NewSingleHostReverseProxy(target)
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if !intercept(w, r) {
				next.ServeHTTP(w, r)
			}
		}))
		t.Cleanup(server.Close)
		return server.URL
	}
	source := strings.Replace(proxy(from, func(w http.ResponseWriter, r *http.Request) bool {
		if _, password, _ := r.BasicAuth(); password != "secret" {
			http.Error(w, "<html>", http.StatusUnauthorized)
			return true
		}
		r.URL.RawQuery = regexp.MustCompile(`limit=\d+`).ReplaceAllString(r.URL.RawQuery, "limit=2")
		return false
	}), "://", "://ada:secret@", 1)
	for _, bad := range []string{strings.Replace(source, "secret", "secret2", 1), "http://ada:secret@registry:port"} {
		if code, out, notes := tryCommand(t, "", "schema", "import", bad, "-b", to.broker.Addr()); code == 0 || strings.Contains(out+notes, "secret") {
			t.Errorf("a wrong address gives the exit code %d, and %q", code, out+notes)
		}
	}

	// The destination has a softly deleted version, which the import must not remove.
	to.expect(`"int"`, "schema register own - --type avro", cli.ExitDone)
	to.expect("", "schema delete own", cli.ExitDone)
	before := to.everything()
	to.expect("", "schema import "+source, cli.ExitFailed, "^.*z-money version 1, id 1: .*another schema", "nothing is imported")
	to.expect("", "schema import "+source+" --exclude z-* --exclude payments-value --dry-run", cli.ExitDone, "^would import 3 versions")
	if after := to.everything(); after != before {
		t.Errorf("a refused import and a dry run have changed %s into %s", before, after)
	}
	to.expect("", "schema import "+source+" --exclude z-* --exclude payments-value", cli.ExitDone, "^imported 3 versions", "from BACKWARD to FORWARD")
	to.expect("", "schema list --deleted", cli.ExitDone, `^own .*\(deleted\)$`)
	to.expect("", "schema delete own --permanent --yes", cli.ExitDone)

	// The import fails after its first version.
	var writes atomic.Int32
	failing := proxy(to, func(w http.ResponseWriter, r *http.Request) bool {
		fails := r.Method == http.MethodPost && writes.Add(1) == 2
		if fails {
			w.WriteHeader(http.StatusForbidden)
		}
		return fails
	})
	if err := importInto(t, source, failing); err == nil || !strings.Contains(err.Error(), "run it again") {
		t.Errorf("the import has not failed: %v", err)
	}
	to.expect("", "schema mode", cli.ExitDone, "^READWRITE$")
	to.expect("", "schema import "+source, cli.ExitDone, `^imported 2 versions \(1 softly deleted\) and 0 configs from 4 subjects; 4 versions were there`)
	if diff := cmp.Diff(from.everything(), to.everything()); diff != "" {
		t.Error(diff)
	}
	to.expect("", "schema config orders-value", cli.ExitDone, "=FULL$")
	to.expect("", "schema mode :.eu:", cli.ExitDone, `^READWRITE \(inherited\)$`)
	ends := to.expect("", "consume _schemas -e -o name", cli.ExitDone)
	to.expect("", "schema import "+source, cli.ExitDone, "^nothing to import")
	if to.expect("", "consume _schemas -e -o name", cli.ExitDone) != ends {
		t.Error("a second import has written")
	}

	// A later deletion in the source is copied only after an import that was killed.
	from.expect("", "schema delete payments-value", cli.ExitDone)
	to.expect("", "schema import "+source, cli.ExitDone, "deleted only in the source", "^nothing to import")
	to.expect("", "schema mode --set IMPORT", cli.ExitDone)
	to.expect("", "schema import "+source, cli.ExitDone, `\(1 softly deleted\)`, "ottla schema mode --set READWRITE")
}

func importInto(t *testing.T, source, destination string) error {
	from, errFrom := schemas.Open(source, time.Minute)
	to, errTo := schemas.Open(destination, time.Minute)
	if err := errors.Join(errFrom, errTo); err != nil {
		t.Fatal(err)
	}
	plan, err := schemas.PlanImport(t.Context(), from, to, schemas.ImportOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return plan.Apply(t.Context(), func(int) {})
}

func TestDeclaredSchemas(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	from, to := startRegistry(t), startRegistry(t)
	from.fill()
	file := from.expect("", "export", cli.ExitDone, "^schemas:$", `schema: \|$`)
	if strings.Contains(file, "_schemas") {
		t.Errorf("the registry's topic is exported:\n%s", file)
	}
	from.expect(file, "apply -f - --prune --dry-run", cli.ExitDone, "nothing to change")
	file = from.expect("", "export schemas", cli.ExitDone)
	to.expect(file, "apply -f - --yes", cli.ExitDone, `^\+ create subject z-money$`, "version 2 is not FULL compatible")
	to.expect(file, "apply -f - --dry-run", cli.ExitDone, "nothing to change")
	to.expect("", "schema get payments-value -o jsonl", cli.ExitDone, `"subject":"z-money","version":1`)
	to.expect("", "schema get :.eu:a/b -o jsonl", cli.ExitDone, `"owner":"7"`, "ENCRYPT_PAYLOAD")
	to.expect("", "schema config orders-value", cli.ExitDone, "=FULL$")
	to.expect("", "schema config", cli.ExitDone, "=FORWARD$")

	const head = "version: 1\ntopics: {people: {}}\nschemas:\n  people-value:\n    versions:\n"
	dir := writeFiles(t, map[string]string{"all.yaml": head + "      - file: person.json\n", "person.json": `{"type":"object","version":3}`})
	to.expect("", "apply --yes -f "+dir, cli.ExitDone, "version 1: JSON")
	to.expect(head+`      - {type: json, schema: '{"type":"string"}'}`, "apply --yes -f -", cli.ExitFailed, "line 6: people-value: .*incompatible")
	to.expect(head+`      - {type: json, schema: '{"type":"object","title":"P"}'}`+"\n      - file: "+dir+"person.json", "apply --yes -f -", cli.ExitFailed, "add new versions at the end")
	to.expect("", "apply --yes --prune -f "+dir, cli.ExitFailed, "4 of 5 subjects")
	to.expect("", "apply --yes --prune --max-deletions 9 -f "+dir, cli.ExitDone, "^- delete subject z-money$")
	to.expect("", "apply --prune --dry-run -f "+dir, cli.ExitDone, "nothing to change")
	to.expect("", "schema list --deleted", cli.ExitDone, `^z-money .*\(deleted\)$`, "^people-value .*JSON$")

	stray := writeFiles(t, map[string]string{"all.yaml": "version: 1\ntopics: {people: {}}", "person.json": `{"type":"object"}`})
	to.expect("", "apply --yes -f "+stray, cli.ExitFailed, "person.json")
}

// A client registers between the plan of a restore and its lock. The restore stops, and its remedy
// works.
func TestRegistrationBeforeRestoreLocks(t *testing.T) {
	t.Parallel()
	old, n := startRegistry(t), startRegistry(t)
	old.expect(`"int"`, "schema register saved - --type avro", cli.ExitDone)
	file := old.expect("", "backup -", cli.ExitDone)
	b, err := backup.Decode("backup", []byte(file))
	if err != nil {
		t.Fatal(err)
	}
	client, err := kgo.NewClient(append(admin.ClientOptions("test"), kgo.SeedBrokers(n.broker.Addr()))...)
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	plan, err := (&restore.Restorer{Client: client, Timeout: time.Minute}).PlanCluster(t.Context(), b, nil, func(string) {})
	if err != nil {
		t.Fatal(err)
	}
	n.expect(`"long"`, "schema register early - --type avro", cli.ExitDone)
	if err := plan.Apply(t.Context()); err == nil || !strings.Contains(err.Error(), "has schemas already") {
		t.Fatalf("the restore: %v", err)
	}
	n.expect("", "schema delete early --permanent --yes", cli.ExitDone)
	n.expect(file, "restore - --yes", cli.ExitDone)
	n.expect("", "schema get saved", cli.ExitDone, "int")
}

func TestRestoreSchemas(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	old, n := startRegistry(t), startRegistry(t)
	old.fill()
	old.expect("", "schema delete orders-value --version 2 --permanent --yes", cli.ExitDone) // the highest id
	old.expect("", "schema delete payments-value", cli.ExitDone)
	file, want := old.expect("", "backup -", cli.ExitDone, `"version": 2,`), old.everything()
	old.expect(file, "restore - --yes", cli.ExitDone, "the cluster has all that is in the backup")
	old.expect(`"int"`, "schema register later - --type avro", cli.ExitDone, "has the id 6$")

	registryNode{t, startBroker(t, ottla.Config{})}.expect(file, "restore - --yes", cli.ExitFailed, "runs no schema registry", "--skip schemas")
	n.expect(`"long"`, "schema register orders-value - --type avro", cli.ExitDone)
	n.expect(file, "restore - --yes", cli.ExitFailed, "has schemas already")
	n.expect("", "schema delete orders-value --permanent --yes", cli.ExitDone)

	// An interrupted restore has left its reservations, mode and marker, and the first saved
	// record.
	b, err := backup.Decode("backup", []byte(file))
	if err != nil {
		t.Fatal(err)
	}
	marker := fmt.Sprintf(`{"clusterId":%q,"time":%q,"done":false}`, b.ClusterID, b.Time.Format(time.RFC3339Nano))
	for _, r := range [][2]string{
		{`{"keytype":"NOOP","subject":":.:","magic":0}`, `{"highestId":100005}`}, {`{"keytype":"NOOP","subject":":.eu:","magic":0}`, `{"highestId":100001}`},
		{`{"keytype":"NOOP","subject":":.__GLOBAL:","magic":0}`, `{"highestId":100000}`},
		{`{"keytype":"MODE","subject":":.__GLOBAL:","magic":0}`, `{"subject":":.__GLOBAL:","mode":"READONLY_OVERRIDE"}`},
		{`{"keytype":"NOOP","subject":"ottla-restore","magic":0}`, marker}, {string(b.Registry.Records[0].Key), string(b.Registry.Records[0].Value)},
	} {
		line, err := json.Marshal(map[string]string{"key": r[0], "value": r[1]})
		if err != nil {
			t.Fatal(err)
		}
		n.expect(string(line), "produce _schemas -i jsonl -H ottla=", cli.ExitDone)
	}
	n.expect(`"long"`, "schema register meanwhile - --type avro", cli.ExitFailed, "read-only")
	n.expect(file, "restore - --yes", cli.ExitDone, "^schemas +4 +1$")

	fresh := startRegistry(t)
	fresh.expect(file, "restore - --dry-run", cli.ExitDone, "^schemas +5 +0$")
	fresh.expect(file, "restore - --yes", cli.ExitDone, "^schemas +5 +0$")
	for _, restored := range []registryNode{n, fresh} {
		restored.expect("", "schema get --id 6", cli.ExitNotFound) // which also replays to the end
		if diff := cmp.Diff(want, restored.everything()); diff != "" {
			t.Error(diff)
		}
		restored.expect("", "schema config orders-value", cli.ExitDone, "=FULL$")
		for subject, least := range map[string]int{"new": 100_006, ":.eu:new": 100_002, ":.later:new": 100_001} {
			out := restored.expect(`"double"`, "schema register "+subject+" - --type avro", cli.ExitDone)
			_, text, _ := strings.Cut(strings.TrimSpace(out), "has the id ")
			most := least + int(time.Since(b.Time).Seconds())
			if id, err := strconv.Atoi(text); err != nil || id < least || id > most {
				t.Errorf("want an id from %d to %d: %s", least, most, out)
			}
		}
		restored.expect(file, "restore - --yes", cli.ExitDone, "the cluster has all that is in the backup")
		restored.expect("", "consume _schemas -e --search READONLY_OVERRIDE", cli.ExitDone, "__GLOBAL")
		// Compaction would keep only the last reservation.
		if reservations := restored.expect("", "consume _schemas -e --search highestId", cli.ExitDone); !regexp.MustCompile(`:1\d{5}}\n$`).MatchString(reservations) {
			t.Errorf("a saved reservation follows those of the restore:\n%s", reservations)
		}
	}
}

// A registry creates _schemas itself, at a moment of its own, so neither a backup of its cluster
// nor a restore into it treats that as a topic.
func TestRestoreWithoutSchemas(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	on, off, n := startRegistry(t), registryNode{t, startBroker(t, ottla.Config{})}, startRegistry(t)
	on.expect(orderV1, "schema register orders-value - --type avro", cli.ExitDone)
	on.expect("", "topic create orders", cli.ExitDone)
	file := on.expect("", "backup - --skip schemas", cli.ExitDone)
	if strings.Contains(file, "_schemas") {
		t.Errorf("the registry's topic is saved:\n%s", file)
	}
	n.expect(file, "restore - --yes", cli.ExitDone, "^topics +1 +0$")

	off.expect("", "topic create _schemas --partitions 3", cli.ExitDone)
	file = off.expect("", "backup - --skip schemas", cli.ExitDone, "_schemas")
	n.expect(file, "restore - --yes", cli.ExitDone, "topic _schemas is skipped")
	off.expect("", "topic delete _schemas --force --yes", cli.ExitDone)
	off.expect(file, "restore - --yes", cli.ExitDone, "^topics +1 +0$")
}

// An alias hides the versions of its own subject from most requests. Records still have their ids.
func TestSubjectsBehindAliases(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	from, to := startRegistry(t), startRegistry(t)
	for _, line := range [][2]string{{`"int"`, "new"}, {`"long"`, "old"}, {`"double"`, "old"}, {`"string"`, "older"}} {
		from.expect(line[0], "schema register "+line[1]+" - --type avro", cli.ExitDone)
	}
	from.expect("", "schema delete old --version 1", cli.ExitDone)
	from.expect("", "schema config old --set alias=new", cli.ExitDone)
	from.expect("", "schema delete old --permanent --yes", cli.ExitFailed, "old is an alias of new")
	from.expect("", "schema get new", cli.ExitDone, "int")

	source := from.broker.SchemaRegistryURL()
	to.expect("", "schema config older --set alias=new", cli.ExitDone)
	to.expect("", "schema import "+source, cli.ExitFailed, "nothing is imported: subject older is an alias of new")
	to.expect("", "schema config older --reset", cli.ExitDone)
	from.expect("", "schema config older --set alias=missing", cli.ExitDone)
	to.expect("", "schema import "+source, cli.ExitDone, `^imported 4 versions \(1 softly deleted\)`)
	if diff := cmp.Diff(from.everything(), to.everything()); diff != "" {
		t.Error(diff)
	}
	to.expect("", "schema import "+source, cli.ExitDone, "^nothing to import")
	to.expect(to.expect("", "export schemas", cli.ExitDone), "apply -f - --prune --dry-run", cli.ExitDone, "nothing to change")
}

// A reference names a version of its own subject, also after that has become an alias.
func TestReferenceBehindAlias(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	n, other := startRegistry(t), startRegistry(t)
	n.expect(`{"type":"enum","name":"Side","symbols":["BUY","SELL"]}`, "schema register old - --type avro", cli.ExitDone)
	n.expect(`{"type":"enum","name":"Side","symbols":["SELL","BUY"]}`, "schema register new - --type avro", cli.ExitDone)
	n.expect(`["null","Side"]`, "schema register trades-value - --type avro --reference Side=old", cli.ExitDone)
	n.expect("", "topic create trades", cli.ExitDone)
	n.expect(`"BUY"`, "produce trades --value-schema topic", cli.ExitDone)
	for _, target := range []string{"new", "missing"} {
		n.expect("", "schema config old --set alias="+target, cli.ExitDone)
		n.expect("", "consume trades -e", cli.ExitDone, `"BUY"`)
	}
	other.expect(n.expect("", "export schemas", cli.ExitDone), "apply -f - --yes", cli.ExitDone)
	other.expect("", "schema get old", cli.ExitDone, `"BUY",\s*"SELL"`)
}

// A registration under an alias would go to a subject that the files do not name there.
func TestApplyWithAliases(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	n := startRegistry(t)
	n.expect(`"int"`, "schema register new - --type avro", cli.ExitDone)
	n.expect(orderV1, "schema register old - --type avro", cli.ExitDone)
	n.expect(`["null","Order"]`, "schema register referrer - --type avro --reference Order=old", cli.ExitDone)
	exported := n.expect("", "export schemas", cli.ExitDone)
	before := n.everything()
	for _, alias := range []string{"old", "empty"} {
		n.expect("", "schema config "+alias+" --set alias=new", cli.ExitDone)
		n.expect(`{version: 1, schemas: {`+alias+`: {versions: [{type: avro, schema: '"long"'}]}}}`, "apply -f - --yes", cli.ExitFailed, alias+" is an alias of new")
	}
	for _, file := range []string{exported, n.expect("", "export schemas", cli.ExitDone)} {
		n.expect(file, "apply -f - --prune --yes", cli.ExitDone, "nothing to change")
	}
	if diff := cmp.Diff(before, n.everything()); diff != "" {
		t.Error(diff)
	}

	// The registry lists neither such a subject nor such a context.
	const levels = `{version: 1, schemas: {planned: {compatibility: FULL}, ':.planned:': {compatibility: NONE}}}`
	n.expect(levels, "apply -f - --yes", cli.ExitDone)
	n.expect(levels, "apply -f - --yes", cli.ExitDone, "nothing to change")
}

// A GUID does not say in which context its references are, nor a number in which it is itself.
func TestConsumeInContext(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	n := startRegistry(t)
	n.expect(orderV1, "schema register order - --type avro", cli.ExitDone)
	n.expect(strings.Replace(orderV1, `"id"`, `"cents"`, 1), "schema register :.eu:order - --type avro", cli.ExitDone)
	var v schemas.Version
	registered := n.expect(`{"type":"array","items":"Order"}`, "schema register :.eu:orders-value - --type avro --reference Order=order@1 -o json", cli.ExitDone)
	if err := json.Unmarshal([]byte(registered), &v); err != nil {
		t.Fatal(err)
	}
	guid, err := schema.ParseGUID(v.GUID)
	if err != nil {
		t.Fatal(err)
	}
	n.expect("", "topic create orders", cli.ExitDone)
	n.produce(&kgo.Record{Topic: "orders", Value: []byte{2, 14, 0}, Headers: []kgo.RecordHeader{{Key: schema.ValueHeader, Value: append([]byte{1}, guid[:]...)}}})
	n.expect("", "consume orders -n 1", cli.ExitDone, `^\[\{"cents":7\}\]$`)

	n.expect(strings.Replace(orderV1, `"id"`, `"refund"`, 1), "schema register :.us:refunds-value - --type avro", cli.ExitDone, "has the id 1$")
	n.expect("", "topic create refunds", cli.ExitDone)
	n.produce(&kgo.Record{Topic: "refunds", Value: []byte{14}, Headers: []kgo.RecordHeader{{Key: schema.ValueHeader, Value: schema.AppendNumber(nil, 1)}}})
	n.expect("", "consume refunds -n 1", cli.ExitDone, `^\{"refund":7\}$`)
}

// TestRegistryOnOneBroker: while the registry is being switched on, a client finds the broker that
// has it.
func TestRegistryOnOneBroker(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	free, err := testenv.FreePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	controller := fmt.Sprint("127.0.0.1:", free[0])
	on := registryNode{t, startBroker(t, ottla.Config{Properties: map[string]string{
		"node.id": "1", "listeners": "PLAINTEXT://127.0.0.1:0,CONTROLLER://" + controller, "controller.quorum.voters": "1@" + controller,
		"ottla.schema.registry.listener": "127.0.0.1:0", "transaction.state.log.replication.factor": "1", "transaction.state.log.min.isr": "1",
	}})}
	on.expect(orderV1, "schema register orders-value - --type avro", cli.ExitDone)
	off := registryNode{t, startBroker(t, ottla.Config{Properties: map[string]string{
		"node.id": "2", "process.roles": "broker", "listeners": "PLAINTEXT://127.0.0.1:0", "controller.listener.names": "CONTROLLER", "controller.quorum.voters": "1@" + controller,
	}})}
	off.expect(orderV2, "schema register orders-value - --type avro", cli.ExitDone, "version 2 has the id 2")
}
