//go:build slow && upgrade

package acceptance

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/sleep"
	"ottla/internal/observe/health"
	"ottla/internal/protocol"
	"ottla/test/testenv"
)

// upgradeFromLevel is the highest level of ottla.version of lastRelease, which may be today's too.
const upgradeFromLevel protocol.OttlaVersion = 4

// TestRollingUpgrade follows docs/howto/upgrade.md with a cluster of three under load: to today's
// code, back to the release, to today's code again, and `ottla cluster upgrade`. It builds the
// release from the history of git.
func TestRollingUpgrade(t *testing.T) {
	_, released := buildCommit(t, readRelease(t, lastRelease).Commit)
	c := startRollingCluster(t, released)
	load := startUpgradeLoad(t, c)
	replace := func(i int, build program, end func(*process)) {
		end(c.nodes[i])
		load.awaitProgress(t)
		c.launch(t, i, build)
		c.nodes[i].awaitReady(t)
		c.awaitInSync(t)
		load.awaitProgress(t)
		c.checkDeletion(t)
	}
	stop := func(p *process) { p.stop(t) }

	t.Log("to today's code")
	replace(0, ottlaCommand, stop)
	var raised any
	_ = askJSON(t, c.bootstrap, &raised, "cluster", "upgrade", "--yes") // it may refuse, or find nothing to raise
	equal(t, "ottla.version after an upgrade that came too early", finalizedLevel(t, c.nodes[0].address), words(upgradeFromLevel))
	replace(1, ottlaCommand, stop)
	replace(2, ottlaCommand, stop)

	t.Log("back to the release")
	replace(0, released, stop)
	replace(1, released, (*process).kill)
	replace(2, released, stop)

	t.Log("to today's code again")
	replace(2, ottlaCommand, (*process).kill)
	replace(1, ottlaCommand, stop)
	replace(0, ottlaCommand, stop)

	t.Log("cluster upgrade")
	equal(t, "ottla.version before the upgrade", finalizedLevel(t, c.nodes[0].address), words(upgradeFromLevel))
	const raises = protocol.OttlaVersionLatest > upgradeFromLevel
	await(t, "false", func() string { return words(c.protectionsOff(t)) })
	runHere(t, "cluster", "upgrade", "--yes", "-b", c.bootstrap)
	for i := range c.nodes {
		await(t, words(protocol.OttlaVersionLatest), func() string { return finalizedLevel(t, c.nodes[i].address) })
	}
	await(t, "false", func() string { return words(c.protectionsOff(t)) })

	if raises {
		t.Log("the release no longer starts")
		c.nodes[0].stop(t)
		c.launch(t, 0, released)
		c.logs[0].await(t, "the cluster uses features that this release does not have")
	} else {
		t.Log("no level was raised, so the release still starts")
		replace(0, released, stop)
	}
	replace(0, ottlaCommand, (*process).kill)

	load.finish(t)
	await(t, "[]", func() string { return words(problems(t, c.bootstrap, health.Critical)) })
	c.checkReplicas(t)
}

// A rollingCluster has three nodes in processes of their own, each broker and controller.
type rollingCluster struct {
	members   []testenv.Member
	nodes     []*process
	logs      []*logText
	bootstrap string
	admin     *kadm.Client
	deletions int // calls of checkDeletion so far
}

func startRollingCluster(t *testing.T, build program) *rollingCluster {
	c, ports := &rollingCluster{nodes: make([]*process, 3)}, freePorts(t, 3)
	var addresses []string
	for i := range ports {
		c.members, c.logs = append(c.members, testenv.Member{Ports: ports, Index: i, Data: t.TempDir()}), append(c.logs, new(logText))
		addresses = append(addresses, c.members[i].Address())
	}
	t.Cleanup(func() {
		for i, log := range c.logs {
			if t.Failed() {
				t.Logf("the log of node %d:\n%s", i+1, log)
			}
		}
	})
	for i := range ports {
		c.launch(t, i, build)
	}
	for _, n := range c.nodes {
		n.awaitReady(t)
	}
	c.bootstrap = strings.Join(addresses, ",")
	c.admin = kadm.NewClient(c.client(t))
	return c
}

func (c *rollingCluster) launch(t *testing.T, i int, build program) {
	c.nodes[i] = launch(t, build, c.logs[i], c.members[i].Data, append(c.members[i].Settings(),
		"min.insync.replicas=2", "offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3",
		"group.initial.rebalance.delay.ms=0", "log.retention.check.interval.ms=200", "log.initial.task.delay.ms=0")...)
}

// client returns a client that outlasts restarts. A node may stop before its first response on a
// connection, which franz-go by default takes for missing authentication and does not retry.
func (c *rollingCluster) client(t *testing.T, options ...kgo.Opt) *kgo.Client {
	return clientOf(t, "", append(options, kgo.SeedBrokers(strings.Split(c.bootstrap, ",")...), kgo.MetadataMinAge(50*time.Millisecond), kgo.WithContext(t.Context()),
		kgo.RetryBackoffFn(func(int) time.Duration { return 100 * time.Millisecond }), kgo.RequestRetries(300), kgo.UnknownTopicRetries(-1),
		kgo.Dialer(dialRetriably), kgo.AlwaysRetryEOF())...)
}

// dialRetriably reports a refused connection as a timeout. franz-go retries every request after
// that, but may return a refusal by a stopped node to the application.
func dialRetriably(ctx context.Context, network, address string) (net.Conn, error) {
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if errors.Is(err, syscall.ECONNREFUSED) {
		return nil, &net.OpError{Op: "dial", Net: network, Err: os.ErrDeadlineExceeded}
	}
	return conn, err
}

func (c *rollingCluster) create(t *testing.T, topic string, partitions int32, configs map[string]*string) {
	t.Helper()
	_, err := c.admin.CreateTopic(t.Context(), partitions, 3, configs, topic)
	must(t, err)
}

// awaitInSync waits until every node knows that all replicas are in sync.
func (c *rollingCluster) awaitInSync(t *testing.T) {
	t.Helper()
	for _, n := range c.nodes {
		w := dial(t, n.address)
		await(t, "[]", func() string {
			var behind []string
			for _, topic := range call[*kmsg.MetadataResponse](w, &kmsg.MetadataRequest{Version: 12}).Topics {
				for _, p := range topic.Partitions {
					if len(p.ISR) < 3 {
						behind = append(behind, fmt.Sprint(*topic.Topic, "-", p.Partition, p.ISR))
					}
				}
			}
			return words(behind)
		})
	}
}

// checkDeletion checks that retention and DeleteRecords work in the cluster as it is now, whichever
// node leads. Both involve other nodes, which may be of the other build.
func (c *rollingCluster) checkDeletion(t *testing.T) {
	t.Helper()
	c.deletions++
	topic := fmt.Sprint("expiring-", c.deletions)
	c.create(t, topic, 3, map[string]*string{"segment.ms": new("60000"), "retention.ms": new("-1"), "retention.bytes": new("1")})
	cl := c.client(t, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer cl.Close()
	var all kadm.Offsets
	for p := range int32(3) {
		for i := range 2 { // each begins a segment
			must(t, cl.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Partition: p, Timestamp: time.UnixMilli(hour(i))}).FirstErr())
		}
		all.AddOffset(topic, p, 2, -1)
	}
	starts := func() string {
		listed, err := c.admin.ListStartOffsets(t.Context(), topic)
		return words(listed[topic][0].Offset, listed[topic][1].Offset, listed[topic][2].Offset, err)
	}
	await(t, "1 1 1 <nil>", starts)
	await(t, "<nil> <nil>", func() string { // a leader may change meanwhile
		deleted, err := c.admin.DeleteRecords(t.Context(), all)
		return words(err, deleted.Error())
	})
	await(t, "2 2 2 <nil>", starts)
}

// protectionsOff reports whether `ottla cluster health` says that protections are not on.
func (c *rollingCluster) protectionsOff(t *testing.T) bool {
	t.Helper()
	var report struct{ Problems []health.Problem }
	must(t, askJSON(t, c.bootstrap, &report, "cluster", "health"))
	return slices.ContainsFunc(report.Problems, func(p health.Problem) bool { return strings.Contains(p.What, "protections") })
}

// checkReplicas checks that all nodes have the same bytes of the load's records. It then stops the
// nodes, and verifies their directories.
func (c *rollingCluster) checkReplicas(t *testing.T) {
	for p := range upgradePartitions {
		await(t, "1 version", func() string {
			versions := map[string]bool{}
			for _, m := range c.members {
				segment, err := os.ReadFile(filepath.Join(m.Data, fmt.Sprint("plain-", p), "00000000000000000000.log"))
				must(t, err)
				versions[string(segment)] = true
			}
			return words(len(versions), "version")
		})
	}
	for _, n := range c.nodes {
		n.kill() // the last two could not hand their partitions over
	}
	for _, m := range c.members {
		runHere(t, "log", "verify", m.Data)
	}
}

const upgradePartitions = 6

// An upgradeLoad writes with acks=all and reads, all the time. No client may get an error.
//
// Partition p of topic "plain" gets the values 0, 1, 2, …, so each value equals its offset. Topic
// "txn" gets the same in a transaction each, of which the odd ones are aborted. One transaction in
// topic "open" lasts from the first restart to the last.
type upgradeLoad struct {
	cluster      *rollingCluster
	acknowledged [upgradePartitions]atomic.Int64
	consumed     [upgradePartitions]atomic.Int64 // the next offset that the group's member expects
	transactions atomic.Int64                    // that have ended
	open         *kgo.Client
	stop         func() // ends the writers after their current record, and waits for them
}

func startUpgradeLoad(t *testing.T, c *rollingCluster) *upgradeLoad {
	c.create(t, "plain", upgradePartitions, nil)
	c.create(t, "txn", 1, nil)
	c.create(t, "open", 1, nil)
	l := &upgradeLoad{cluster: c, open: c.client(t, kgo.TransactionalID("open"), kgo.TransactionTimeout(15*time.Minute))}
	must(t, l.open.BeginTransaction())
	must(t, l.open.ProduceSync(t.Context(), &kgo.Record{Topic: "open", Value: []byte("0")}).FirstErr())

	producer, transactor := c.client(t, kgo.RecordPartitioner(kgo.ManualPartitioner())), c.client(t, kgo.TransactionalID("txn"))
	member := c.client(t, kgo.ConsumerGroup("readers"), kgo.ConsumeTopics("plain"), kgo.AutoCommitInterval(200*time.Millisecond), kgo.FetchMaxWait(200*time.Millisecond))
	writing, cancel := context.WithCancel(t.Context())
	var writers, reader sync.WaitGroup
	l.stop = func() { cancel(); writers.Wait() }
	t.Cleanup(func() {
		producer.Close() // after a failure, this ends the writes that still wait
		transactor.Close()
		l.stop()
		reader.Wait()
	})
	repeat := func(step func() error) {
		for sleep.For(writing, 10*time.Millisecond) == nil {
			if err := step(); err != nil && t.Context().Err() == nil {
				t.Error(err)
				return
			}
		}
	}
	for p := range int32(upgradePartitions) {
		writers.Go(func() { repeat(func() error { return l.produce(t.Context(), producer, p) }) })
	}
	writers.Go(func() { repeat(func() error { return l.transact(t.Context(), transactor) }) })
	reader.Go(func() { l.consume(t, member) })
	l.awaitProgress(t)
	return l
}

func (l *upgradeLoad) produce(ctx context.Context, cl *kgo.Client, p int32) error {
	n := l.acknowledged[p].Load()
	if err := cl.ProduceSync(ctx, &kgo.Record{Topic: "plain", Partition: p, Value: fmt.Append(nil, n)}).FirstErr(); err != nil {
		return fmt.Errorf("produce record %d of partition %d: %w", n, p, err)
	}
	l.acknowledged[p].Add(1)
	return nil
}

func (l *upgradeLoad) transact(ctx context.Context, cl *kgo.Client) error {
	n := l.transactions.Load()
	err := cl.BeginTransaction()
	if err == nil {
		err = cl.ProduceSync(ctx, &kgo.Record{Topic: "txn", Value: fmt.Append(nil, n)}).FirstErr()
	}
	if err == nil {
		err = cl.EndTransaction(ctx, n%2 == 0)
	}
	if err != nil {
		return fmt.Errorf("transaction %d: %w", n, err)
	}
	l.transactions.Add(1)
	return nil
}

// consume reads until the test ends. After a rebalance it may read records again, but never skips
// any.
func (l *upgradeLoad) consume(t *testing.T, member *kgo.Client) {
	for t.Context().Err() == nil {
		fetches := member.PollFetches(t.Context())
		if err := fetches.Err(); errors.As(err, new(*kgo.ErrDataLoss)) {
			t.Error(err)
		}
		for _, r := range fetches.Records() {
			if next := &l.consumed[r.Partition]; r.Offset > next.Load() || string(r.Value) != fmt.Sprint(r.Offset) {
				t.Errorf("partition %d: value %s at offset %d, where offset %d was due", r.Partition, r.Value, r.Offset, next.Load())
				return
			} else if r.Offset == next.Load() {
				next.Add(1)
			}
		}
	}
}

// awaitProgress waits until new records have been written to every partition and read from it, and
// transactions have ended.
func (l *upgradeLoad) awaitProgress(t *testing.T) {
	t.Helper()
	const more = 3
	for p := range l.acknowledged {
		awaitCount(t, fmt.Sprint("records read of partition ", p), &l.consumed[p], l.acknowledged[p].Load()+more)
	}
	awaitCount(t, "transactions", &l.transactions, l.transactions.Load()+more)
}

func awaitCount(t *testing.T, what string, count *atomic.Int64, want int64) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 2*answerWithin)
	defer cancel()
	for count.Load() < want {
		if t.Failed() || sleep.For(ctx, 5*time.Millisecond) != nil {
			t.Fatalf("%s: %d, want %d", what, count.Load(), want)
		}
	}
}

// finish ends the load, and reads from the start that all of it is there, once and in order.
func (l *upgradeLoad) finish(t *testing.T) {
	l.stop()
	must(t, l.open.EndTransaction(t.Context(), kgo.TryCommit))
	l.checkValues(t, "open", 0, 1, 1)
	l.checkValues(t, "txn", 0, l.transactions.Load(), 2)
	var records int64
	for p := range int32(upgradePartitions) {
		l.checkValues(t, "plain", p, l.acknowledged[p].Load(), 1)
		records += l.acknowledged[p].Load()
	}
	t.Logf("%d records and %d transactions were acknowledged", records, l.transactions.Load())
}

// checkValues checks that a partition has the committed values 0, step, 2*step, … below end.
func (l *upgradeLoad) checkValues(t *testing.T, topic string, p int32, end, step int64) {
	t.Helper()
	cl := l.cluster.client(t, kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {p: kgo.NewOffset().AtStart()}}))
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), answerWithin)
	defer cancel()
	for next := int64(0); next < end; {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("%s-%d lacks the values from %d to %d: %v", topic, p, next, end, err)
		}
		for _, r := range fetches.Records() {
			if string(r.Value) != fmt.Sprint(next) {
				t.Fatalf("%s-%d has value %s at offset %d, want %d", topic, p, r.Value, r.Offset, next)
			}
			next += step
		}
	}
}
