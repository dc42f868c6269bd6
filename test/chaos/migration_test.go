//go:build chaos

package chaos

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/test/authority"
	"ottla/test/chaos/history"
)

// TestMigration replaces the three brokers of an Apache Kafka cluster with ottla's, one by one, and
// then the controllers, all on their own directories. Then it goes all the way back. Clients go on
// all the time, and nothing is lost.
func TestMigration(t *testing.T) {
	controllers := startControllers(t)
	m := startMigration(startCluster(t, func(n *node) { n.apache, n.roles = true, "broker" }))
	const quick = 10 * time.Second // an idle machine has a tenth of that
	for _, n := range m.nodes {
		m.step(fmt.Sprintf("broker %d becomes ottla", n.host), quick, func() { replace(n) })
	}
	m.step("the controllers become ottla", quick, func() { replace(controllers...) })
	m.step("the controllers become Apache Kafka", quick, func() { replace(controllers...) })
	for _, n := range m.nodes {
		m.step(fmt.Sprintf("broker %d becomes Apache Kafka", n.host), quick, func() { replace(n) })
	}
	m.finish()
}

// startControllers starts three controllers of Apache Kafka. change may change each before.
func startControllers(t *testing.T, change ...func(*node)) (controllers []*node) {
	t.Helper()
	for id := range nodes {
		n := &node{host: host(id + 1), t: t, apache: true, roles: "controller", dir: filepath.Join(labDir, t.Name(), fmt.Sprintf("controller%d", id+1)), log: logFile(t, fmt.Sprintf("controller%d", id+1))}
		for _, f := range change {
			f(n)
		}
		n.start()
		t.Cleanup(n.kill)
		controllers = append(controllers, n)
	}
	return controllers
}

// TestMigrationOfCombinedNodes replaces three nodes of Apache Kafka that are broker and controller,
// as docs/howto/migrate.md says. One broker is left while no controller is there.
func TestMigrationOfCombinedNodes(t *testing.T) {
	m := startMigration(startCluster(t, func(n *node) { n.apache = true }))
	one, two, three := m.nodes[0], m.nodes[1], m.nodes[2]
	m.step("node 3 becomes a broker of ottla", 10*time.Second, func() {
		address := fmt.Sprintf("PLAINTEXT://%s:9092", three.ip())
		three.own = append(slices.Clone(settings), "process.roles=broker", "listeners="+address, "advertised.listeners="+address,
			fmt.Sprintf("controller.quorum.voters=1@%s:9093,2@%s:9093", one.ip(), two.ip()))
		replace(three)
	})
	m.step("the others become ottla, and node 3 a controller", 30*time.Second, func() {
		replace(one, two)
		three.own = nil
		three.tell(syscall.SIGTERM)
		three.awaitExit()
		three.start()
	})
	m.finish()
}

// TestMigrationOfSecuredCluster replaces a closed cluster of Apache Kafka by ottla: each broker,
// and then the controllers. Logins, certificates and ACLs stay as they are.
func TestMigrationOfSecuredCluster(t *testing.T) {
	a := authority.New(t)
	secure := func(n *node) {
		n.own = slices.Concat(settings, logins, authorized, n.certificate(a), []string{
			"process.roles=" + n.roles, "listener.security.protocol.map=CLIENTS:SASL_SSL,CONTROLLER:SSL", "listener.name.controller.ssl.client.auth=required",
		})
		if n.roles == "broker" {
			n.own = append(append(n.own, n.listeners("CLIENTS:9094")...), "inter.broker.listener.name=CLIENTS")
		}
	}
	controllers := startControllers(t, secure)
	c := newCluster(t, func(n *node) { n.apache, n.roles = true, "broker" }, secure)
	c.door.Store(closedDoor(a))
	c.start()
	c.addUsers(c.door.Load())
	c.allowAlice()
	m := startMigration(c)
	for _, n := range m.nodes {
		m.step(fmt.Sprintf("broker %d becomes ottla", n.host), 10*time.Second, func() { replace(n) })
	}
	m.step("the controllers become ottla", 10*time.Second, func() { replace(controllers...) })
	c.keepOut(a)
	m.finish()
}

// A migration is a cluster whose nodes are replaced while clients go on.
type migration struct {
	*cluster
	clients, plain *clients
	copiers        *copiers
	kept           *kept
	steps          int
}

func startMigration(c *cluster) *migration {
	c.t.Helper()
	m := &migration{cluster: c, kept: keep(c), clients: startProducers(c, "migration")}
	m.plain = startProducers(c, "migration-plain", kgo.DisableIdempotentWrite(), kgo.MaxProduceRequestsInflightPerBroker(1))
	m.clients.startConsumers()
	m.copiers = startCopiers(m.clients)
	return m
}

// replace stops nodes together, and then starts the other program in their place.
func replace(nodes ...*node) {
	for _, n := range nodes {
		n.tell(syscall.SIGTERM)
	}
	for _, n := range nodes {
		n.awaitExit()
		n.apache = !n.apache
		n.start()
	}
}

// step changes the cluster and waits until it is whole. Meanwhile each partition takes records
// again within the limit.
func (m *migration) step(what string, limit time.Duration, change func()) {
	m.t.Helper()
	m.awaitProducerIDs()
	m.clients.awaitAnswers()
	m.clients.longestWait()
	from := m.now()
	change()
	// The cluster must have its controllers again before anything else can be said of it.
	m.steps++
	m.await("a topic can be made", func(ctx context.Context) error {
		_, err := m.admin.CreateTopic(ctx, 1, nodes, nil, fmt.Sprintf("after-step-%d", m.steps))
		if errors.Is(err, kerr.TopicAlreadyExists) {
			return nil
		}
		return err
	})
	m.awaitInSync()
	m.clients.awaitAnswers()
	longest := m.clients.longestWait()
	m.t.Logf("%5.1fs %s; longest without an answer %.2fs, done after %.1fs", from.Seconds(), what, longest.Seconds(), (m.now() - from).Seconds())
	if longest > limit {
		m.t.Errorf("%s: a partition acknowledged nothing for %v", what, longest)
	}
	m.kept.check()
}

// awaitProducerIDs has each broker hand out a producer id. A broker asks the controllers for a
// block of ids only when it first needs one. Without a block, a new client would wait for as long
// as the controllers take to start.
func (m *migration) awaitProducerIDs() {
	m.t.Helper()
	for _, n := range m.nodes {
		m.await("each broker has producer ids", func(ctx context.Context) error {
			resp, err := kmsg.NewPtrInitProducerIDRequest().RequestWith(ctx, m.client.Broker(int(n.host)))
			if err != nil {
				return err
			}
			return kerr.ErrorForCode(resp.ErrorCode)
		})
	}
}

// finish stops the clients and checks what they saw.
func (m *migration) finish() {
	m.t.Helper()
	m.plain.finishProducing()
	m.plain.check(history.Doubled, history.Reordered, history.Moved) // a client without idempotence sends again what it has no answer to
	ends := m.clients.finishProducing()
	m.clients.finishConsuming(ends)
	m.copiers.finish(ends)
	m.clients.check()
	m.compareReplicas(m.clients.topic)
}

// kept are records that no client touches while others come and go: of a compacted topic, and of
// one whose first half was deleted.
type kept struct {
	c *cluster
}

const (
	compacted = "compacted"
	trimmed   = "trimmed"
	keptCount = 1000
)

func keep(c *cluster) *kept {
	c.t.Helper()
	policy := "compact"
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	_, err1 := c.admin.CreateTopic(ctx, 1, nodes, map[string]*string{"cleanup.policy": &policy}, compacted)
	_, err2 := c.admin.CreateTopic(ctx, 1, nodes, nil, trimmed)
	if err := errors.Join(err1, err2); err != nil {
		c.t.Fatal(err)
	}
	c.awaitTopics(compacted, trimmed)
	var records []*kgo.Record
	for i := range keptCount {
		for _, topic := range []string{compacted, trimmed} {
			records = append(records, &kgo.Record{Topic: topic, Key: fmt.Append(nil, i%10), Value: fmt.Append(nil, i)})
		}
	}
	trim := kadm.Offsets{}
	trim.AddOffset(trimmed, 0, keptCount/2, -1)
	err := c.client.ProduceSync(ctx, records...).FirstErr()
	if err == nil {
		_, err = c.admin.DeleteRecords(ctx, trim)
	}
	if err != nil {
		c.t.Fatal(err)
	}
	return &kept{c: c}
}

// check reads both topics.
func (k *kept) check() {
	k.c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	cl := k.c.newClient(kgo.ConsumeTopics(compacted, trimmed))
	defer cl.Close()
	last := map[string]string{} // value by key
	var values []string         // of the trimmed topic
	for len(values) < keptCount/2 || len(last) < 10 || last["9"] != fmt.Sprint(keptCount-1) {
		fetches := cl.PollFetches(ctx)
		if ctx.Err() != nil {
			k.c.t.Fatalf("%d records of %s are there, and the last ones of %s are %v", len(values), trimmed, compacted, last)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if r.Topic == compacted {
				last[string(r.Key)] = string(r.Value)
			} else {
				values = append(values, string(r.Value))
			}
		})
	}
	var want []string
	for i := keptCount / 2; i < keptCount; i++ {
		want = append(want, fmt.Sprint(i))
	}
	if !slices.Equal(values, want) {
		k.c.t.Errorf("%s has %d records from %s on, want %d from %s on", trimmed, len(values), values[0], len(want), want[0])
	}
}
