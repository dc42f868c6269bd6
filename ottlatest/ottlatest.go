// Package ottlatest starts a real Kafka-compatible cluster for a test, and makes it fail:
//
//	c := ottlatest.New(t, ottlatest.Config{Nodes: 3, Topics: []ottlatest.Topic{{Name: "orders"}}})
//	c.Inject(ottlatest.Fault{API: "Produce", LoseResponse: true})
//	placeOrder(c.Addrs())
//	if got := c.Records("orders"); len(got) != 1 { … }
//
// The nodes run in the test's process, on free loopback ports. Parallel tests may each have a
// cluster. A method that fails, or that has waited for [Config].Timeout, ends the test as t.Fatal
// does. So call it from the test's own goroutine.
//
// The directory examples has whole tests.
package ottlatest

import (
	"bytes"
	"cmp"
	"context"
	"log/slog"
	"sync"
	"testing"
	"time"

	"ottla/internal/tempcluster"
	"ottla/internal/tempcluster/faults"
)

// A Config describes a cluster. The zero value is one node without topics or users.
type Config struct {
	// Nodes have the ids 1, 2, and so on. The first three are also controllers, or the first if
	// there are fewer. The cluster needs a majority of its controllers.
	Nodes  int
	Topics []Topic
	// Users are passwords by name. If there are any, clients must authenticate over SASL_PLAINTEXT,
	// with PLAIN, SCRAM-SHA-256 or SCRAM-SHA-512.
	Users map[string]string
	// Schemas are registered in this order, so their ids count from 1.
	Schemas []Schema
	// Settings are those of server.properties, for every node. The clients' listener is named
	// CLIENT.
	Settings map[string]string
	// Timeout bounds New and each method. 0 means 30 seconds.
	Timeout time.Duration
}

// A Topic exists when New returns.
type Topic struct {
	Name       string
	Partitions int32             // 0 means the cluster's default, which is 1
	Replicas   int16             // 0 means the cluster's default, which is 3 from three nodes on
	Settings   map[string]string // such as cleanup.policy
}

// A Schema is a version of a subject in the schema registry.
type Schema struct {
	Subject string // such as orders-value
	Type    string // AVRO, JSON or PROTOBUF; empty means AVRO
	Text    string
}

// A Cluster runs until its test ends.
type Cluster struct {
	t       testing.TB
	cluster *tempcluster.Cluster
	timeout time.Duration
}

// New starts a cluster, and returns when it serves all that config names. When the test has ended,
// its data is removed. The nodes' log is printed only if the test has failed.
func New(t testing.TB, config Config) *Cluster {
	t.Helper()
	c, log := &Cluster{t: t, timeout: cmp.Or(config.Timeout, 30*time.Second)}, new(logBuffer)
	t.Cleanup(func() {
		if text := log.String(); t.Failed() && text != "" {
			t.Logf("ottlatest: the log of the nodes:\n%s", text)
		}
	})
	c.do(func(ctx context.Context) (err error) {
		c.cluster, err = tempcluster.Start(ctx, tempcluster.Options{
			Nodes: config.Nodes, Users: config.Users, Settings: config.Settings, Logger: slog.New(slog.NewTextHandler(log, nil)),
		})
		return err
	})
	t.Cleanup(func() {
		c.ClearFaults()
		if err := c.cluster.Close(); err != nil {
			t.Errorf("ottlatest: %v", err)
		}
	})
	for _, topic := range config.Topics {
		c.do(func(ctx context.Context) error { return c.cluster.CreateTopic(ctx, tempcluster.Topic(topic)) })
	}
	for _, schema := range config.Schemas {
		c.do(func(ctx context.Context) error { return c.cluster.RegisterSchema(ctx, tempcluster.Schema(schema)) })
	}
	return c
}

// do ends the test if a step fails. The context is not the test's, which ends before its cleanups.
func (c *Cluster) do(step func(context.Context) error) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), c.timeout)
	defer cancel()
	if err := step(ctx); err != nil {
		c.t.Fatalf("ottlatest: %v", err)
	}
}

// Addrs returns the bootstrap servers: the host:port of node 1, node 2, and so on.
func (c *Cluster) Addrs() []string { return c.cluster.Addrs() }

// RegistryURLs returns the URL of the schema registry at node 1, node 2, and so on.
func (c *Cluster) RegistryURLs() []string { return c.cluster.RegistryURLs() }

// A Record is one that [Cluster.Records] has read.
type Record struct {
	Partition  int32
	Offset     int64
	Timestamp  time.Time
	Key, Value []byte
	Headers    []Header
}

// A Header is one of a record.
type Header struct {
	Key   string
	Value []byte
}

// Records returns all records of a topic, by partition and offset. Like a consumer with
// read_committed, it leaves out aborted transactions, and stops at the first open one.
func (c *Cluster) Records(topic string) (records []Record) {
	c.t.Helper()
	c.do(func(ctx context.Context) error {
		read, err := c.cluster.Records(ctx, topic)
		for _, r := range read {
			record := Record{Partition: r.Partition, Offset: r.Offset, Timestamp: r.Timestamp, Key: r.Key, Value: r.Value}
			for _, h := range r.Headers {
				record.Headers = append(record.Headers, Header(h))
			}
			records = append(records, record)
		}
		return err
	})
	return records
}

// AwaitGroup waits until a consumer group has committed the records that a topic has now, or a
// share group has acknowledged them.
func (c *Cluster) AwaitGroup(group, topic string) {
	c.t.Helper()
	c.do(func(ctx context.Context) error { return c.cluster.AwaitGroup(ctx, group, topic) })
}

// Kill ends nodes as a crash would. Their connections break, their ports refuse new ones, and they
// hand nothing over. The others then elect new leaders.
func (c *Cluster) Kill(nodes ...int32) {
	c.t.Helper()
	c.do(func(context.Context) error { return c.cluster.Kill(nodes...) })
}

// Restart starts killed nodes again at their addresses. It returns when they have recovered their
// logs and serve.
func (c *Cluster) Restart(nodes ...int32) {
	c.t.Helper()
	c.do(func(ctx context.Context) error { return c.cluster.Restart(ctx, nodes...) })
}

// Leader returns the node that leads a partition. After a Kill it waits for the election.
func (c *Cluster) Leader(topic string, partition int32) (node int32) {
	c.t.Helper()
	c.do(func(ctx context.Context) (err error) {
		node, err = c.cluster.Leader(ctx, topic, partition)
		return err
	})
	return node
}

// Coordinator returns the node that coordinates a group. After a Kill it waits for the election.
func (c *Cluster) Coordinator(group string) (node int32) {
	c.t.Helper()
	c.do(func(ctx context.Context) (err error) {
		node, err = c.cluster.Coordinator(ctx, group)
		return err
	})
	return node
}

// MoveLeader makes a node the leader of a partition. A node that has no replica gets one.
func (c *Cluster) MoveLeader(topic string, partition, node int32) {
	c.t.Helper()
	c.do(func(ctx context.Context) error { return c.cluster.MoveLeader(ctx, topic, partition, node) })
}

// MoveCoordinator makes a node the coordinator of a group. Other groups may move with it.
func (c *Cluster) MoveCoordinator(group string, node int32) {
	c.t.Helper()
	c.do(func(ctx context.Context) error { return c.cluster.MoveCoordinator(ctx, group, node) })
}

// A Fault hits the next requests that match it, at any node. It hits a request as a whole, even one
// that has other topics too. The methods of [Cluster] are never hit.
type Fault struct {
	API             string // as Kafka's protocol names it, such as Produce, Fetch or OffsetCommit
	Topic, ClientID string // empty for any
	Times           int    // how many requests; 0 means 1, and a negative number all

	// Error is the name of the error code that the client gets, such as NOT_ENOUGH_REPLICAS. The
	// request has no effect.
	Error string
	// Delay holds up the request, and those behind it on its connection, before anything else.
	Delay time.Duration
	// LoseResponse lets the request take effect, and then closes the connection without a response.
	LoseResponse bool
}

// Inject adds a fault. A request is hit only by the oldest fault that matches it.
func (c *Cluster) Inject(f Fault) {
	c.t.Helper()
	c.do(func(context.Context) error { return c.cluster.Faults.Add(faults.Fault(f)) })
}

// ClearFaults removes all faults, as the end of the test does. It marks the test as failed if one
// has not hit its number of requests, since the test then has not tried what it meant to.
func (c *Cluster) ClearFaults() {
	c.t.Helper()
	for _, f := range c.cluster.Faults.Clear() {
		c.t.Errorf("ottlatest: too few requests have matched a fault; left: %+v", f)
	}
}

// A logBuffer is a bytes.Buffer that is safe for concurrent use.
type logBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (b *logBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.Write(p)
}

func (b *logBuffer) String() string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.text.String()
}
