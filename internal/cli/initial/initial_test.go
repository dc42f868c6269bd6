package initial_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/cli"
	"ottla/test/testenv"
	"ottla/test/testnode"
)

// A server is a run of `ottla serve`.
type server struct {
	cli.Greeting
	failure string // what it printed, if it ended without a greeting
	stop    func() (log string)
}

// serve runs `ottla serve` until it greets or ends. By default it is a lone node on free ports.
func serve(t *testing.T, data string, env ...string) *server {
	ctx, interrupt := context.WithCancel(context.Background())
	r, w := io.Pipe()
	var log strings.Builder
	var running sync.WaitGroup
	running.Go(func() {
		cli.Run(ctx, cli.IO{Args: []string{"serve", "-o", "jsonl", "--set", "log.dirs=" + data}, In: strings.NewReader(""), Out: w, Err: &log,
			Env: append([]string{"OTTLA_LISTENERS=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0", "OTTLA_CONSOLE_LISTENER=127.0.0.1:0"}, env...)})
		w.Close()
	})
	s := &server{stop: func() string { interrupt(); running.Wait(); return log.String() }}
	t.Cleanup(func() { s.stop() })
	if err := json.NewDecoder(r).Decode(&s.Greeting); err != nil {
		log := s.stop()
		s.failure = log[strings.LastIndex(log, "ottla: "):]
	}
	return s
}

// run runs a command against a server that has started, and returns its output.
func (s *server) run(t *testing.T, command string) string {
	t.Helper()
	if s.failure != "" {
		t.Fatal(s.failure)
	}
	var out strings.Builder
	_, address, _ := strings.Cut(s.Listeners[0], "://")
	code := cli.Run(t.Context(), cli.IO{Args: append(strings.Fields(command), "-b", address), Env: []string{"PASSWORD=first"}, In: strings.NewReader("record\n"), Out: &out, Err: &out})
	if code != cli.ExitDone {
		t.Fatalf("ottla %s: exit code %d\n%s", command, code, &out)
	}
	return out.String()
}

// readyz returns the response of /readyz, or "" if there is none.
func readyz(console string) string {
	resp, err := http.Get(console + "/readyz")
	if err != nil {
		return ""
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	return string(body)
}

func contains(t *testing.T, text string, wanted ...string) {
	t.Helper()
	for _, want := range wanted {
		if !strings.Contains(text, want) {
			t.Errorf("%q is missing in:\n%s", want, text)
		}
	}
}

func folder(t *testing.T, yaml string) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "shop.yaml"), []byte(yaml+"\nversion: 1\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	return dir
}

// secured are the settings of a node with ACLs and a schema registry.
var secured = []string{"OTTLA_AUTHORIZER_CLASS_NAME=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "OTTLA_SUPER_USERS=User:ANONYMOUS",
	"OTTLA_SCHEMA_REGISTRY_LISTENER=127.0.0.1:0", "PASSWORD=first"}

const shop = `
cluster: {log.cleaner.backoff.ms: 20000}
topics:
  invoices: {partitions: 2, config: {retention.ms: 3d}}
schemas:
  invoices-value:
    compatibility: FULL
    versions: [{type: avro, schema: '"string"'}]
policies:
  inv: {partitions: 1..20}
quotas:
  - {user: billing, producer_byte_rate: 1000}
acls:
  - {principal: billing, operations: [read], resourceType: topic, resource: invoices}
users:
  billing: {password: '${env:PASSWORD}'}`

func TestCreateTopics(t *testing.T) {
	t.Parallel()
	s := serve(t, t.TempDir(), "KAFKA_CREATE_TOPICS=orders:3:1,prices:1:1:compact")
	contains(t, s.run(t, "export topics"), "orders:\n    partitions: 3\n", "prices:\n    partitions: 1\n    config:\n      cleanup.policy: compact\n")
	if got := readyz(s.Console); !strings.HasPrefix(got, "ok\n") || strings.Contains(got, "initial") {
		t.Errorf("/readyz: %s", got)
	}
}

func TestMalformedInputTouchesNothing(t *testing.T) {
	t.Parallel()
	for want, env := range map[string][]string{
		"ottla.initial.dir: stat":         {"OTTLA_INITIAL_DIR=" + filepath.Join(t.TempDir(), "missing")},
		"nothing is declared":             {"OTTLA_INITIAL_DIR=" + t.TempDir()},
		"did you mean partitions?":        {"OTTLA_INITIAL_DIR=" + folder(t, "topics: {a: {partitons: 1}}")},
		"topic a is already declared at ": {"OTTLA_INITIAL_DIR=" + folder(t, "topics: {a: {}}"), "KAFKA_CREATE_TOPICS=a:1:1"},
	} {
		data := filepath.Join(t.TempDir(), "data")
		contains(t, serve(t, data, env...).failure, want)
		if _, err := os.Stat(data); err == nil {
			t.Errorf("%s: the data directory was made", want)
		}
	}
}

// TestRestartOnlyAdds starts a node again with files in which every value differs.
func TestRestartOnlyAdds(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	data, dir := t.TempDir(), folder(t, shop)
	s := serve(t, data, append(secured, "OTTLA_INITIAL_DIR="+dir, "KAFKA_CREATE_TOPICS=orders:3:1,undeclared:1:1")...)
	contains(t, s.run(t, "apply --dry-run -f "+dir), "nothing to change")
	s.run(t, "produce orders")
	before := s.run(t, "export")
	s.stop()

	other := strings.NewReplacer("20000}", "30000, log.retention.ms: 1}", "partitions: 2", "partitions: 4", "3d", "9d, segment.ms: 1d", "FULL", "NONE", "1..20", "1..30", "1000", "2000").Replace(shop)
	s = serve(t, data, append(secured, "PASSWORD=second", "OTTLA_INITIAL_DIR="+folder(t, other), "KAFKA_CREATE_TOPICS=orders:1:3:compact,refunds:1:1")...)
	if got, want := s.run(t, "export"), strings.Replace(before, "  undeclared:", "  refunds:\n    partitions: 1\n  undeclared:", 1); got != want {
		t.Errorf("the cluster has:\n%s\nwant:\n%s", got, want)
	}
	log := s.stop()
	contains(t, log, "topic orders exists, and only ottla apply makes this change: partitions: 3 → 1", "is left to ottla apply, because data may be lost")
	if n := strings.Count(log, "added an initial resource"); n != 1 {
		t.Errorf("%d resources were added, want only the new topic:\n%s", n, log)
	}
}

// member returns the settings of a node of a cluster whose controllers have these ports.
func member(id int, controllers []int) []string {
	var voters []string
	for i, port := range controllers {
		voters = append(voters, fmt.Sprintf("%d@127.0.0.1:%d", i+1, port))
	}
	roles, listeners := "broker", "PLAINTEXT://127.0.0.1:0"
	if id <= len(controllers) {
		roles, listeners = "broker,controller", fmt.Sprint(listeners, ",CONTROLLER://127.0.0.1:", controllers[id-1])
	}
	return []string{fmt.Sprint("OTTLA_NODE_ID=", id), "OTTLA_PROCESS_ROLES=" + roles, "OTTLA_LISTENERS=" + listeners,
		"OTTLA_CONTROLLER_LISTENER_NAMES=CONTROLLER", "OTTLA_CONTROLLER_QUORUM_VOTERS=" + strings.Join(voters, ",")}
}

func freePorts(t *testing.T, n int) []int {
	t.Helper()
	ports, err := testenv.FreePorts(n)
	if err != nil {
		t.Fatal(err)
	}
	return ports
}

func TestThreeNodesAtOnce(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	ports, dir := freePorts(t, 3), folder(t, shop)
	var topics []string
	for i := range 20 {
		topics = append(topics, fmt.Sprintf("t%d:1:3", i))
	}
	var servers [3]*server
	var starting sync.WaitGroup
	for i := range servers {
		starting.Go(func() {
			servers[i] = serve(t, t.TempDir(), slices.Concat(secured, member(i+1, ports), []string{"OTTLA_INITIAL_DIR=" + dir, "KAFKA_CREATE_TOPICS=" + strings.Join(topics, ",")})...)
		})
	}
	starting.Wait()
	for _, s := range servers {
		contains(t, s.run(t, "apply --dry-run -f "+dir), "nothing to change")
		contains(t, s.run(t, "export topics"), "t19:\n    partitions: 1\n    replicationFactor: 3\n")
	}
	testnode.Await(t, "an audit entry that names the broker", func() bool {
		return slices.ContainsFunc(strings.Split(servers[0].run(t, "audit -o jsonl"), "\n"), func(entry string) bool {
			return strings.Contains(entry, `"t19"`) && strings.Contains(entry, "-initial") && strings.Contains(entry, "User:ANONYMOUS")
		})
	})
	if trail := servers[0].run(t, "audit -n 0"); strings.Contains(trail, "[hidden] → [hidden]") {
		t.Errorf("a node has replaced the password that another has set:\n%s", trail)
	}
	var stopping sync.WaitGroup
	for _, s := range servers {
		stopping.Go(func() {
			if log := s.stop(); strings.Contains(log, "initial resources are missing") {
				t.Errorf("node %d was ready too early:\n%s", s.NodeID, log)
			}
		})
	}
	stopping.Wait()
}

// TestOneNodeAfterAnother starts the second broker only once the first is ready, as a StatefulSet
// does by default. Only the first has the topics.
func TestOneNodeAfterAnother(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	ports := freePorts(t, 2)
	console := fmt.Sprint("127.0.0.1:", ports[1])
	started := make(chan *server, 1)
	data := t.TempDir()
	go func() {
		started <- serve(t, data, append(member(1, ports[:1]), "OTTLA_CONSOLE_LISTENER="+console, "KAFKA_CREATE_TOPICS=double:1:2,single:1:1,gone:1:1")...)
	}()
	testnode.Await(t, "/readyz to say that the node is adding", func() bool {
		got := readyz("http://" + console)
		return strings.HasPrefix(got, "not ok") && strings.Contains(got, "has not added its initial resources")
	})
	first := <-started
	if got := readyz(first.Console); !strings.HasPrefix(got, "ok\n") || !strings.Contains(got, "topic double") {
		t.Errorf("/readyz: %s", got)
	}
	first.run(t, "topic delete gone --yes")

	serve(t, t.TempDir(), member(2, ports[:1])...)
	testnode.Await(t, "the missing topic", func() bool { return !strings.Contains(readyz(first.Console), "initial resources") })
	if got := first.run(t, "topic list -o name"); got != "double\nsingle\n" {
		t.Errorf("the topics are:\n%s", got)
	}
}

func TestRefusalEndsOnlyTheStartOfAnUnusedCluster(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	data, bad := t.TempDir(), "KAFKA_CREATE_TOPICS=good:1:1,not/valid:1:1"
	contains(t, serve(t, data, bad).failure, "KAFKA_CREATE_TOPICS", "create topic not/valid", "a topic name has at most 249 letters")

	s := serve(t, data, "KAFKA_CREATE_TOPICS=orders:1:1")
	if got := s.run(t, "topic list -o name"); got != "orders\n" {
		t.Errorf("the topics are:\n%s", got)
	}
	s.stop()
	s = serve(t, data, bad)
	s.run(t, "produce orders")
	contains(t, readyz(s.Console), "cannot add its initial resources", "not/valid")
}

// TestNeedsPermission takes the node's principal out of super.users, and leaves it what brokers
// need among each other.
func TestNeedsPermission(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	data := t.TempDir()
	acls := folder(t, "acls: [{principal: ANONYMOUS, operations: [cluster_action, describe], resourceType: cluster}]")
	s := serve(t, data, secured[0], secured[1], "OTTLA_INITIAL_DIR="+acls)
	s.run(t, "apply --dry-run -f "+acls)
	s.stop()
	contains(t, serve(t, data, secured[0], "OTTLA_SUPER_USERS=User:admin", "KAFKA_CREATE_TOPICS=orders:1:1").failure, "TOPIC_AUTHORIZATION_FAILED", "super.users")
}

// TestSlowerPlanReplacesNoPassword has two plans for one new user, as two brokers may.
func TestSlowerPlanReplacesNoPassword(t *testing.T) {
	t.Parallel()
	_, address, _ := strings.Cut(serve(t, t.TempDir()).Listeners[0], "://")
	client, err := kgo.NewClient(kgo.SeedBrokers(address))
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	planner := admin.New(client, time.Minute).Planner(t.Context())
	faster, err1 := planner.CreateUser("billing", "first")
	slower, err2 := planner.CreateUser("billing", "second")
	if err := errors.Join(err1, err2); err != nil {
		t.Fatal(err)
	}
	if _, err := faster.Apply(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := slower.Apply(t.Context()); !errors.Is(err, kerr.DuplicateResource) {
		t.Errorf("the slower plan: %v", err)
	}
}
