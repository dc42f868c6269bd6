// Package audit_test tests the audit trail on clusters in a bubble.
package audit_test

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"

	"ottla/internal/admin"
	"ottla/internal/audit"
	"ottla/internal/base/sleep"
	"ottla/internal/base/vfs"
	"ottla/internal/node"
	"ottla/internal/objstore"
	"ottla/internal/protocol/handshake"
	"ottla/internal/transport/memnet"
	"ottla/test/testnode"
)

const (
	// secret is every password and key of the tests. Neither a log nor the trail may have it.
	secret        = "s3cr3t-of-the-test"
	clientAddress = "10.0.0.7"
)

// A cluster is secured. Its nodes are n1, n2 and so on, of which the first are controllers too.
type cluster struct {
	t           *testing.T
	network     *memnet.Network
	controllers int
	settings    map[string]string
	store       objstore.Store
	disks       map[int]*vfs.Mem
	nodes       map[int]*node.Node
	admin       *user

	mu  sync.Mutex
	log bytes.Buffer // of all nodes
}

func newCluster(t *testing.T, brokers, controllers int, settings map[string]string) *cluster {
	c := &cluster{t: t, network: memnet.New(), controllers: controllers, settings: settings,
		store: objstore.NewDirectory(vfs.NewMem(), "/store"), disks: map[int]*vfs.Mem{}, nodes: map[int]*node.Node{}}
	t.Cleanup(func() {
		for id := brokers; id > 0; id-- {
			c.stop(id)
		}
		if strings.Contains(c.logged(), secret) {
			t.Error("the log has a secret")
		}
	})
	var ids []int
	for id := range brokers {
		ids = append(ids, id+1)
	}
	c.start(ids...)
	c.admin = c.user("admin")
	return c
}

func (c *cluster) Write(line []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.log.Write(line)
}

func (c *cluster) logged() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.log.String()
}

func (c *cluster) options(id int) node.Options {
	host := fmt.Sprint("n", id)
	var voters []string
	for i := 1; i <= c.controllers; i++ {
		voters = append(voters, fmt.Sprintf("%d@n%[1]d:9093", i))
	}
	settings := map[string]string{
		"node.id": fmt.Sprint(id), "process.roles": "broker", "listeners": "CLIENTS://" + host + ":9092", "log.dirs": "/data,/more",
		"controller.quorum.voters": strings.Join(voters, ","), "controller.listener.names": "CONTROLLER", "inter.broker.listener.name": "CLIENTS",
		"listener.security.protocol.map": "CLIENTS:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT", "sasl.enabled.mechanisms": "PLAIN", "sasl.mechanism.inter.broker.protocol": "PLAIN",
		"listener.name.clients.plain.sasl.jaas.config": fmt.Sprintf(
			`org.apache.kafka.common.security.plain.PlainLoginModule required username="node" password=%q user_node=%[1]q user_admin=%[1]q user_shop=%[1]q;`, secret),
		"authorizer.class.name": "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users": "User:admin;User:node;User:ANONYMOUS",
		"transaction.state.log.num.partitions": "1", "share.coordinator.state.topic.num.partitions": "1", "ottla.balance.enable": "false",
		"ottla.schema.registry.listener": host + ":8081",
	}
	if id <= c.controllers {
		settings["process.roles"] = "broker,controller"
		settings["listeners"] += ",CONTROLLER://" + host + ":9093"
	}
	maps.Copy(settings, c.settings)
	if c.disks[id] == nil {
		c.disks[id] = testnode.NewDisk(c.t)
	}
	o := testnode.Options(c.t, c.disks[id], settings)
	o.Logger, o.Tables, o.Store, o.Dial = slog.New(slog.NewTextHandler(c, nil)), new(testnode.TableEngine).New, c.store, c.network.Dialer(host)
	o.Listen = func(_ context.Context, _, address string) (net.Listener, error) { return c.network.Listen(address) }
	return o
}

// start starts nodes together, since each waits for a quorum.
func (c *cluster) start(ids ...int) {
	c.t.Helper()
	started, errs := make([]*node.Node, len(ids)), make([]error, len(ids))
	var starting sync.WaitGroup
	for i, id := range ids {
		o := c.options(id)
		starting.Go(func() { started[i], errs[i] = node.Start(c.t.Context(), o) })
	}
	starting.Wait()
	for i, id := range ids {
		c.nodes[id] = started[i]
	}
	c.ok(cmp.Or(errs...))
	c.wait(3 * time.Second)
}

func (c *cluster) stop(ids ...int) {
	for _, id := range ids {
		if n := c.nodes[id]; n != nil {
			testnode.MustClose(c.t, n)
			delete(c.nodes, id)
		}
	}
}

func (c *cluster) wait(d time.Duration) { c.ok(sleep.For(c.t.Context(), d)) }

func (c *cluster) ok(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// A user is a client of the cluster.
type user struct {
	*admin.Cluster
	client *kgo.Client
	kadm   *kadm.Client
	sent   sync.Map // has the keys of its requests
}

func (u *user) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	u.sent.Store(key, true)
}

func (c *cluster) user(name string, options ...kgo.Opt) *user {
	u := new(user)
	var err error
	u.client, err = kgo.NewClient(append(append(admin.ClientOptions("test"), kgo.SeedBrokers([]string{"n1:9092", "n2:9092"}[:min(2, len(c.disks))]...), kgo.ClientID("test"), kgo.WithHooks(u),
		handshake.Dialer(c.network.Dialer(clientAddress)), kgo.SASL(plain.Auth{User: name, Pass: secret}.AsMechanism()),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(10*time.Millisecond)), options...)...)
	c.ok(err)
	c.t.Cleanup(u.client.Close)
	u.Cluster, u.kadm = admin.New(u.client, 10*time.Second), kadm.NewClient(u.client)
	return u
}

// send sends a request as the user admin, at a broker or with -1 where it belongs.
func (c *cluster) send(broker int, req kmsg.Request) kmsg.Response {
	c.t.Helper()
	var to kmsg.Requestor = c.admin.client
	if broker >= 0 {
		to = c.admin.client.Broker(broker)
	}
	resp, err := to.Request(c.t.Context(), req)
	c.ok(err)
	return resp
}

// topicRequest creates a topic of one partition on these replicas. Settings are key=value.
func topicRequest(name string, replicas []int32, settings ...string) *kmsg.CreateTopicsRequest {
	topic := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1, ReplicationFactor: -1,
		ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: replicas}}}
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		topic.Configs = append(topic.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	return &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{topic}, TimeoutMillis: 5000}
}

func (c *cluster) createTopic(name string, replicas []int32, settings ...string) {
	c.t.Helper()
	if r := c.send(-1, topicRequest(name, replicas, settings...)).(*kmsg.CreateTopicsResponse).Topics[0]; r.ErrorCode != 0 {
		c.t.Fatalf("create %s: %d %s", name, r.ErrorCode, *cmp.Or(r.ErrorMessage, new("")))
	}
}

func (c *cluster) produce(topic string, records int) {
	for range records {
		c.ok(c.admin.client.ProduceSync(c.t.Context(), &kgo.Record{Topic: topic, Value: []byte("x")}).FirstErr())
	}
}

// entries returns what a user sees, the newest first.
func (c *cluster) entries(u *user, f audit.Filter) []audit.Entry {
	c.t.Helper()
	c.wait(time.Second)
	page, err := u.Audit(c.t.Context(), f, 0)
	c.ok(err)
	return page.Entries
}

// text returns an entry as "delete topic t: key old>new", without its actor.
func text(e audit.Entry) string {
	s := fmt.Sprintf("%s %s %s:", e.Action, e.Type, e.Resource)
	for _, c := range e.Changes {
		s += fmt.Sprintf(" %s %s>%s", c.Name, *cmp.Or(c.Old, new("")), *cmp.Or(c.New, new("")))
	}
	if e.Unconfirmed {
		s += " unconfirmed"
	}
	return s
}
