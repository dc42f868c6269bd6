package ottlatest_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"regexp"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	"go.uber.org/goleak"

	"ottla/internal/base/errno"
	"ottla/ottlatest"
	_ "ottla/test/assertions"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var orders = []ottlatest.Topic{{Name: "orders"}}

func connect(t testing.TB, c *ottlatest.Cluster, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	client, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(c.Addrs()...), kgo.DefaultProduceTopic("orders"), kgo.ProducerLinger(0), kgo.DisableClientMetrics(),
		kgo.MetadataMinAge(10 * time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return 5 * time.Millisecond }),
	}, options...)...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return client
}

func bounded(t testing.TB) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

func produce(t testing.TB, client *kgo.Client, values ...string) {
	t.Helper()
	for _, v := range values {
		if err := client.ProduceSync(bounded(t), kgo.StringRecord(v)).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
}

func wantValues(t *testing.T, c *ottlatest.Cluster, topic string, want ...string) {
	t.Helper()
	var got []string
	for _, r := range c.Records(topic) {
		got = append(got, string(r.Value))
	}
	if !slices.Equal(got, want) {
		t.Errorf("%s has %q, want %q", topic, got, want)
	}
}

// A spy is a test whose failures and log are kept instead of reported.
type spy struct {
	testing.TB
	errors, log string
	cleanups    []func()
}

func (s *spy) Cleanup(f func())                { s.cleanups = append(s.cleanups, f) }
func (s *spy) Failed() bool                    { return s.errors != "" }
func (s *spy) Logf(text string, args ...any)   { s.log += fmt.Sprintf(text, args...) }
func (s *spy) Errorf(text string, args ...any) { s.errors += fmt.Sprintf(text, args...) }
func (s *spy) Fatalf(text string, args ...any) { s.Errorf(text, args...); runtime.Goexit() }

// spyOn runs a test to its end, cleanups included.
func spyOn(t *testing.T, test func(testing.TB)) *spy {
	s, done := &spy{TB: t}, make(chan struct{})
	go func() {
		defer close(done)
		test(s)
	}()
	<-done
	for _, f := range slices.Backward(s.cleanups) {
		f()
	}
	return s
}

func TestLogIsPrintedOnlyAfterAFailure(t *testing.T) {
	t.Parallel()
	if s := spyOn(t, func(t testing.TB) { ottlatest.New(t, ottlatest.Config{}) }); s.log+s.errors != "" {
		t.Errorf("a test that passes prints %q, %q", s.log, s.errors)
	}
	s := spyOn(t, func(t testing.TB) { ottlatest.New(t, ottlatest.Config{}); t.Errorf("wrong") })
	if !strings.Contains(s.log, "msg=ready node=1") || strings.Contains(s.log, "the node was killed") {
		t.Errorf("a test that fails prints:\n%s", s.log)
	}
}

func TestBadConfigs(t *testing.T) {
	t.Parallel()
	for want, config := range map[string]ottlatest.Config{
		"1 to 32 nodes, not -1":         {Nodes: -1},
		"did you mean num.partitions":   {Settings: map[string]string{"num.partition": "3"}},
		"chooses log.dirs itself":       {Settings: map[string]string{"log.dirs": "/data"}},
		`create topic "a b"`:            {Topics: []ottlatest.Topic{{Name: "a b"}}},
		"INVALID_REPLICATION_FACTOR":    {Topics: []ottlatest.Topic{{Name: "a", Replicas: 3}}},
		`a schema of subject "a-value"`: {Schemas: []ottlatest.Schema{{Subject: "a-value", Text: "{"}}},
	} {
		if s := spyOn(t, func(t testing.TB) { ottlatest.New(t, config) }); !strings.Contains(s.errors, want) {
			t.Errorf("got %q, want %q", s.errors, want)
		}
	}
}

func TestMisuse(t *testing.T) {
	t.Parallel()
	inject := func(f ottlatest.Fault) func(*ottlatest.Cluster) { return func(c *ottlatest.Cluster) { c.Inject(f) } }
	for want, misuse := range map[string]func(*ottlatest.Cluster){
		"there is no node 2":            func(c *ottlatest.Cluster) { c.Kill(2) },
		"node 1 is running":             func(c *ottlatest.Cluster) { c.Restart(1) },
		"all nodes were killed":         func(c *ottlatest.Cluster) { c.Kill(1); c.Records("orders") },
		`there is no topic "order"`:     func(c *ottlatest.Cluster) { c.Records("order") },
		"partitions 0 to 0, not 1":      func(c *ottlatest.Cluster) { c.MoveLeader("orders", 1, 1) },
		"did you mean Produce?":         inject(ottlatest.Fault{API: "Prodcue", LoseResponse: true}),
		"did you mean NOT_COORDINATOR?": inject(ottlatest.Fault{API: "Produce", Error: "NOT_CORDINATOR"}),
		"the fault has no effect":       inject(ottlatest.Fault{API: "Produce"}),
		"Heartbeat names no topic":      inject(ottlatest.Fault{API: "Heartbeat", Topic: "orders", LoseResponse: true}),
		"too few requests have matched": inject(ottlatest.Fault{API: "Produce", LoseResponse: true}),
	} {
		s := spyOn(t, func(t testing.TB) { misuse(ottlatest.New(t, ottlatest.Config{Topics: orders})) })
		if !strings.Contains(s.errors, want) {
			t.Errorf("got %q, want %q", s.errors, want)
		}
	}
}

func TestUsersSchemasAndSettings(t *testing.T) {
	t.Parallel()
	const name, password = "ada@example.org", `a "long", odd\ one];`
	c := ottlatest.New(t, ottlatest.Config{
		Nodes: 2, Users: map[string]string{name: password, "eve": "x"},
		Topics:   []ottlatest.Topic{{Name: "orders", Settings: map[string]string{"max.message.bytes": "200"}}},
		Schemas:  []ottlatest.Schema{{Subject: "a", Text: `"string"`}, {Subject: "b", Type: "JSON", Text: `{"type":"number"}`}},
		Settings: map[string]string{"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:" + name},
	})
	for _, as := range []sasl.Mechanism{
		plain.Auth{User: name, Pass: password}.AsMechanism(),
		scram.Auth{User: name, Pass: password}.AsSha256Mechanism(), scram.Auth{User: name, Pass: password}.AsSha512Mechanism(),
	} {
		client := connect(t, c, kgo.SASL(as), kgo.ProducerBatchCompression(kgo.NoCompression()))
		produce(t, client, as.Name())
		if err := client.ProduceSync(bounded(t), kgo.SliceRecord(make([]byte, 300))).FirstErr(); !errors.Is(err, kerr.MessageTooLarge) {
			t.Errorf("the topic's setting does not apply: %v", err)
		}
	}
	wantValues(t, c, "orders", "PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512")
	eve := connect(t, c, kgo.SASL(plain.Auth{User: "eve", Pass: "x"}.AsMechanism()))
	if err := eve.ProduceSync(bounded(t), kgo.StringRecord("x")).FirstErr(); !errors.Is(err, kerr.TopicAuthorizationFailed) {
		t.Errorf("a user without ACLs gets %v", err)
	}

	req, _ := http.NewRequestWithContext(bounded(t), http.MethodGet, c.RegistryURLs()[1]+"/schemas/ids/2", nil)
	req.SetBasicAuth(name, password)
	req.Close = true
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if body, _ := io.ReadAll(resp.Body); !strings.Contains(string(body), `"schemaType":"JSON"`) {
		t.Errorf("schema 2: %s %s", resp.Status, body)
	}
}

func TestKillAndRestart(t *testing.T) {
	t.Parallel()
	for _, nodes := range [][]int32{{1}, {1, 2, 3}} {
		s := spyOn(t, func(tb testing.TB) {
			c := ottlatest.New(tb, ottlatest.Config{Nodes: len(nodes), Topics: orders})
			client := connect(tb, c)
			produce(tb, client, "before")
			c.Kill(nodes...)
			if _, err := net.Dial("tcp", c.Addrs()[0]); !errno.Is(err, syscall.ECONNREFUSED) {
				t.Errorf("a connection to a killed node: %v", err)
			}
			c.Restart(nodes...)
			produce(tb, client, "after")
			wantValues(t, c, "orders", "before", "after")
			tb.Errorf("show the log")
		})
		if s.errors != "show the log" || strings.Count(s.log, "starts after a crash") != len(nodes) {
			t.Errorf("%d nodes: %s; want each to recover from a crash:\n%s", len(nodes), s.errors, s.log)
		}
	}
}

func TestFailoverOfEachNode(t *testing.T) {
	t.Parallel()
	c := ottlatest.New(t, ottlatest.Config{Nodes: 3, Topics: orders})
	client := connect(t, c)
	for node := int32(1); node <= 3; node++ {
		c.MoveLeader("orders", 0, node)
		c.Kill(node)
		if leader := c.Leader("orders", 0); leader == node {
			t.Errorf("the killed node %d leads", node)
		}
		produce(t, client, fmt.Sprint(node))
		c.Restart(node)
	}
	wantValues(t, c, "orders", "1", "2", "3")
}

func TestMoves(t *testing.T) {
	t.Parallel()
	c := ottlatest.New(t, ottlatest.Config{Nodes: 4, Topics: []ottlatest.Topic{{Name: "orders", Replicas: 1}}})
	client := connect(t, c)
	produce(t, client, "one")
	for node := int32(1); node <= 4; node++ {
		c.MoveLeader("orders", 0, node)
		c.MoveCoordinator("billing", node)
		described, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("orders")}}}).RequestWith(bounded(t), client)
		if err != nil {
			t.Fatal(err)
		}
		found, err := (&kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{"billing"}}).RequestWith(bounded(t), client)
		if err != nil {
			t.Fatal(err)
		}
		if leader, coordinator := described.Topics[0].Partitions[0].Leader, found.Coordinators[0].NodeID; leader != node || coordinator != node || c.Coordinator("billing") != node {
			t.Errorf("a client sees the leader %d and the coordinator %d, want %d", leader, coordinator, node)
		}
	}
	wantValues(t, c, "orders", "one")
}

func TestErrorsHitOnlyTheirRequests(t *testing.T) {
	t.Parallel()
	c := ottlatest.New(t, ottlatest.Config{Topics: []ottlatest.Topic{{Name: "orders"}, {Name: "other"}}})
	c.Inject(ottlatest.Fault{API: "Produce", Topic: "orders", ClientID: "shop", Times: 2, Error: "INVALID_RECORD"})
	shop := connect(t, c, kgo.ClientID("shop"), kgo.DisableIdempotentWrite())
	produce(t, connect(t, c), "another client")
	if err := shop.ProduceSync(bounded(t), &kgo.Record{Topic: "other"}).FirstErr(); err != nil {
		t.Errorf("another topic: %v", err)
	}
	for range 2 {
		if err := shop.ProduceSync(bounded(t), kgo.StringRecord("hit")).FirstErr(); !errors.Is(err, kerr.InvalidRecord) {
			t.Errorf("got %v, want the fault's error", err)
		}
	}
	produce(t, shop, "third")
	wantValues(t, c, "orders", "another client", "third")
}

// A consumer that has settled in a fetch session names no topic in its requests.
func TestFetchFaultFindsItsTopicInASession(t *testing.T) {
	t.Parallel()
	c := ottlatest.New(t, ottlatest.Config{Topics: orders})
	client := connect(t, c)
	fetch := func(req *kmsg.FetchRequest) *kmsg.FetchResponse {
		resp, err := req.RequestWith(bounded(t), client.Broker(1))
		if err != nil {
			t.Fatal(err)
		}
		return resp
	}
	described, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("orders")}}}).RequestWith(bounded(t), client)
	if err != nil {
		t.Fatal(err)
	}
	full, within := kmsg.NewPtrFetchRequest(), kmsg.NewPtrFetchRequest()
	full.SessionEpoch, full.Topics = 0, []kmsg.FetchRequestTopic{{
		TopicID: described.Topics[0].TopicID, Partitions: []kmsg.FetchRequestTopicPartition{kmsg.NewFetchRequestTopicPartition()},
	}}
	within.SessionID, within.SessionEpoch = fetch(full).SessionID, 1

	c.Inject(ottlatest.Fault{API: "Fetch", Topic: "orders", Error: "NOT_LEADER_OR_FOLLOWER"})
	if code := fetch(within).ErrorCode; code != kerr.FetchSessionIDNotFound.Code {
		t.Errorf("in the session: %v", kerr.ErrorForCode(code))
	}
	resp := fetch(full)
	if resp.ErrorCode != 0 || len(resp.Topics) != 1 || resp.Topics[0].Partitions[0].ErrorCode != kerr.NotLeaderForPartition.Code {
		t.Errorf("the full fetch: %+v", resp)
	}
}

func TestLostResponses(t *testing.T) {
	t.Parallel()
	c := ottlatest.New(t, ottlatest.Config{Nodes: 3, Topics: orders}) // so that the response has to wait
	c.Inject(ottlatest.Fault{API: "Produce", LoseResponse: true})
	produce(t, connect(t, c, kgo.DisableIdempotentWrite()), "twice")
	c.Inject(ottlatest.Fault{API: "Produce", LoseResponse: true})
	produce(t, connect(t, c), "once")
	wantValues(t, c, "orders", "twice", "twice", "once")

	c.Inject(ottlatest.Fault{API: "Fetch", LoseResponse: true})
	if records := connect(t, c, kgo.ConsumeTopics("orders")).PollFetches(bounded(t)).Records(); len(records) != 3 {
		t.Errorf("a consumer gets %d records after a lost fetch", len(records))
	}
}

func TestDelay(t *testing.T) {
	t.Parallel()
	const delay = 100 * time.Millisecond
	c := ottlatest.New(t, ottlatest.Config{Topics: orders})
	c.Inject(ottlatest.Fault{API: "Produce", Delay: delay})
	began := time.Now()
	produce(t, connect(t, c), "late")
	if took := time.Since(began); took < delay {
		t.Errorf("it took only %v", took)
	}
	c.Inject(ottlatest.Fault{API: "ListGroups", Delay: time.Hour, Times: -1}) // must not hold up the cleanup
	ctx, cancel := context.WithTimeout(t.Context(), delay)
	defer cancel()
	if _, err := kmsg.NewPtrListGroupsRequest().RequestWith(ctx, connect(t, c).Broker(1)); err == nil {
		t.Error("a delayed request is answered")
	}
}

func TestRecordsAndGroupsIgnoreAbortedTransactions(t *testing.T) {
	t.Parallel()
	c := ottlatest.New(t, ottlatest.Config{Topics: orders})
	producer := connect(t, c, kgo.TransactionalID("shop"))
	for _, end := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort} {
		if err := producer.BeginTransaction(); err != nil {
			t.Fatal(err)
		}
		produce(t, producer, fmt.Sprint(end))
		if err := producer.EndTransaction(bounded(t), end); err != nil {
			t.Fatal(err)
		}
	}
	consumer := connect(t, c, kgo.ConsumerGroup("billing"), kgo.ConsumeTopics("orders"), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.DisableAutoCommit())
	if err := consumer.CommitRecords(bounded(t), consumer.PollFetches(bounded(t)).Records()...); err != nil {
		t.Fatal(err)
	}
	wantValues(t, c, "orders", "true")
	c.AwaitGroup("billing", "orders")
}

func TestAwaitShareGroup(t *testing.T) {
	t.Parallel()
	c := ottlatest.New(t, ottlatest.Config{Topics: orders})
	earliest := &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
		ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "workers",
		Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "share.auto.offset.reset", Value: new("earliest")}},
	}}}
	producer := connect(t, c)
	if _, err := earliest.RequestWith(bounded(t), producer); err != nil {
		t.Fatal(err)
	}
	produce(t, producer, "job")
	worker := connect(t, c, kgo.ShareGroup("workers"), kgo.ConsumeTopics("orders"), kgo.FetchMaxWait(10*time.Millisecond))
	for _, r := range worker.PollFetches(bounded(t)).Records() {
		r.Ack(kgo.AckAccept)
	}
	c.AwaitGroup("workers", "orders")
}

// Each module is one more that a user's test downloads, compiles and links.
func TestFewModules(t *testing.T) {
	t.Parallel()
	out, err := exec.CommandContext(t.Context(), "go", "list", "-deps", "-f", "{{with .Module}}{{.Path}}{{end}}", ".").Output()
	if err != nil {
		t.Fatal(err)
	}
	modules := slices.Compact(slices.Sorted(strings.FieldsSeq(string(out))))
	if len(modules) > 35 || regexp.MustCompile(`aws|minio|Azure|oidc|oauth2|jose`).Match(out) {
		t.Errorf("ottlatest has %d modules, want at most 35, and none for a cloud or for OIDC: %v", len(modules), modules)
	}
}
