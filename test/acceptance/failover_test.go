//go:build slow

package acceptance

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/test/testenv"
)

var failovers = flag.Int("failovers", 0, "end nodes of a cluster so often in each way, and print for how long a producer had to wait")

// A mishap is a way to end a node of a cluster, or to have it hang.
type mishap struct {
	name         string
	signal       syscall.Signal
	follower     bool // the node follows the partition that is written to; else it leads it
	byController bool // the node is the active controller; else it is not
	brief        bool // it is also tried without -failovers
}

var mishaps = []mishap{
	{name: "SIGKILL of the leader", signal: syscall.SIGKILL},
	{name: "SIGKILL of a follower", signal: syscall.SIGKILL, follower: true},
	{name: "SIGTERM of the leader", signal: syscall.SIGTERM, brief: true},
	{name: "SIGKILL of leader and controller", signal: syscall.SIGKILL, byController: true, brief: true},
	{name: "SIGSTOP of the leader", signal: syscall.SIGSTOP},
}

// TestFailover ends nodes of a cluster of three processes while a producer writes with acks=all. It
// measures the longest time without an acknowledgement, and how long it takes after a restart until
// all replicas are in sync. By default it only sees that nobody waits for the end of a session. For
// figures run it on an idle machine:
//
//	go test -tags slow ./test/acceptance -run TestFailover -failovers 20 -timeout 1h -v
func TestFailover(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	for _, m := range mishaps {
		if *failovers == 0 && !m.brief {
			continue
		}
		var pauses, recoveries []time.Duration
		for range max(*failovers, 1) {
			pause, recovery := c.suffer(m)
			pauses, recoveries = append(pauses, pause), append(recoveries, recovery)
			if m.signal != syscall.SIGSTOP && pause > 5*time.Second { // of 9 s
				t.Errorf("%s: nothing was acknowledged for %s", m.name, pause)
			}
		}
		t.Logf("%-33s without an acknowledgement: %s · in sync after the restart: %s", m.name, spread(pauses), spread(recoveries))
	}
}

// TestConsumeWaitsForLeader: a consumer that is started while its partition has no leader waits for
// one, and gives up if none comes.
func TestConsumeWaitsForLeader(t *testing.T) {
	t.Parallel()
	c := startCluster(t)
	topic := topicLedBy(0)
	if err := c.client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte("x")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	c.end(0, syscall.SIGKILL)
	c.end(1, syscall.SIGKILL) // the controllers have no majority any more
	var notes logText
	consume := ottlaCommand(t.Context(), t, "consume", topic, "-n", "1", "-b", c.address(2))
	consume.Stderr = &notes
	var out bytes.Buffer
	consume.Stdout = &out
	if err := consume.Start(); err != nil {
		t.Fatal(err)
	}
	// A first attempt lists three kinds of offsets, each for up to --timeout.
	ctx, cancel := context.WithTimeout(t.Context(), 2*answerWithin)
	defer cancel()
	text, err := ottlaCommand(ctx, t, "consume", topic, "-n", "1", "-b", c.address(2), "--timeout", "4s").CombinedOutput()
	if err == nil || ctx.Err() != nil {
		t.Errorf("a consumer with a short timeout ended with %v: %s", err, text)
	}
	notes.awaitFor(t, "retrying for", 2*answerWithin)
	c.start(0)
	c.start(1)
	if err := consume.Wait(); err != nil || out.String() != "x\n" {
		t.Errorf("consume ended with %v and printed %q: %s", err, &out, &notes)
	}
}

// spread returns the middle and the largest of some times.
func spread(d []time.Duration) string {
	slices.Sort(d)
	return fmt.Sprintf("%.2f s, at most %.2f s", d[len(d)/2].Seconds(), d[len(d)-1].Seconds())
}

// A cluster is three nodes in processes of their own, each of them broker and controller. Node i
// has the id i+1, and is the preferred leader of topic i.
type cluster struct {
	t       *testing.T
	members [3]testenv.Member
	nodes   [3]*exec.Cmd
	log     [3]*logText
	client  *kgo.Client
	admin   *kadm.Client
	// settings are those of each node beyond its Member's, as key=value.
	settings [3][]string
}

func startCluster(t *testing.T) *cluster {
	t.Helper()
	return startClusterAt(t, freePorts(t, 3), [3][]string{})
}

// startClusterAt starts a cluster on three of freePorts, with more settings for each node.
func startClusterAt(t *testing.T, ports []int, settings [3][]string) *cluster {
	t.Helper()
	c := &cluster{t: t, settings: settings}
	dir := t.TempDir()
	for i := range c.nodes {
		c.members[i] = testenv.Member{Ports: ports, Index: i, Data: filepath.Join(dir, fmt.Sprint(i+1))}
		c.log[i] = new(logText)
		c.start(i)
	}
	t.Cleanup(func() {
		for i := range c.nodes {
			c.end(i, syscall.SIGKILL)
		}
	})
	c.client = c.dial()
	c.admin = kadm.NewClient(c.client)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
	defer cancel()
	for i := range c.nodes {
		c.createTopic(ctx, i)
	}
	return c
}

func (c *cluster) address(i int) string { return c.members[i].Address() }

// start starts the process of a node, and does not wait for it.
func (c *cluster) start(i int) {
	c.t.Helper()
	args := []string{"serve", "--set", "ottla.console.listener="}
	for _, set := range append(c.members[i].Settings(), c.settings[i]...) {
		args = append(args, "--set", set)
	}
	c.nodes[i] = ottlaCommand(context.Background(), c.t, args...)
	c.nodes[i].Stderr = c.log[i]
	if err := c.nodes[i].Start(); err != nil {
		c.t.Fatal(err)
	}
}

// end sends a signal that ends a node, and waits for that.
func (c *cluster) end(i int, signal syscall.Signal) {
	if c.nodes[i].ProcessState == nil {
		_ = c.nodes[i].Process.Signal(signal) // it may have ended by itself
		_ = c.nodes[i].Wait()                 // says how it ended
	}
}

// dial returns a client that soon learns of new leaders.
func (c *cluster) dial(more ...kgo.Opt) *kgo.Client {
	c.t.Helper()
	client, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(c.address(0), c.address(1), c.address(2)), kgo.MetadataMinAge(50 * time.Millisecond), kgo.MetadataMaxAge(time.Second),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }),
	}, more...)...)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(client.Close)
	return client
}

func topicLedBy(i int) string { return fmt.Sprintf("led-by-%d", i+1) }

// createTopic creates the topic whose preferred leader is node i.
func (c *cluster) createTopic(ctx context.Context, i int) {
	c.t.Helper()
	req := kmsg.NewPtrCreateTopicsRequest()
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic, topic.NumPartitions, topic.ReplicationFactor = topicLedBy(i), -1, -1
	assignment := kmsg.NewCreateTopicsRequestTopicReplicaAssignment()
	for j := range c.nodes {
		assignment.Replicas = append(assignment.Replicas, int32((i+j)%3+1))
	}
	topic.ReplicaAssignment = append(topic.ReplicaAssignment, assignment)
	minISR, value := kmsg.NewCreateTopicsRequestTopicConfig(), "2"
	minISR.Name, minISR.Value = "min.insync.replicas", &value
	topic.Configs = append(topic.Configs, minISR)
	req.Topics = append(req.Topics, topic)
	for {
		resp, err := req.RequestWith(ctx, c.client)
		if err == nil && (resp.Topics[0].ErrorCode == 0 || resp.Topics[0].ErrorCode == 36) { // 36: by an earlier try
			return
		}
		if ctx.Err() != nil {
			c.t.Fatalf("the cluster does not create topics: %v, %+v\n%s", err, resp, c.log[0])
		}
		<-time.After(50 * time.Millisecond)
	}
}

// awaitInSync waits until every partition is in sync on all nodes.
func (c *cluster) awaitInSync() {
	c.t.Helper()
	for began := time.Now(); ; <-time.After(10 * time.Millisecond) {
		topics, err := c.admin.ListTopics(c.t.Context())
		inSync := err == nil && len(topics) == len(c.nodes)
		for _, t := range topics {
			inSync = inSync && len(t.Partitions[0].ISR) == len(c.nodes)
		}
		if inSync {
			return
		}
		if time.Since(began) > time.Minute {
			c.t.Fatalf("not in sync after a minute: %+v, %v", topics, err)
		}
	}
}

// roles has each node lead its topic, and returns the active controller and another node.
func (c *cluster) roles() (active, other int) {
	c.t.Helper()
	if _, err := c.admin.ElectLeaders(c.t.Context(), kadm.ElectPreferredReplica, nil); err != nil {
		c.t.Fatal(err)
	}
	quorum, err := describeQuorum(c.t.Context(), c.client)
	if err != nil {
		c.t.Fatal(err)
	}
	active = int(quorum.LeaderID) - 1
	return active, (active + 1) % len(c.nodes)
}

func describeQuorum(ctx context.Context, client *kgo.Client) (kmsg.DescribeQuorumResponseTopicPartition, error) {
	req := kmsg.NewPtrDescribeQuorumRequest()
	topic := kmsg.NewDescribeQuorumRequestTopic()
	topic.Topic, topic.Partitions = "__cluster_metadata", []kmsg.DescribeQuorumRequestTopicPartition{{}}
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(ctx, client)
	if err == nil && len(resp.Topics) == 0 {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err != nil {
		return kmsg.DescribeQuorumResponseTopicPartition{}, fmt.Errorf("describe the quorum: %w", err)
	}
	return resp.Topics[0].Partitions[0], nil
}

// suffer has a mishap while records are written. It returns the longest time without an
// acknowledgement, and how long it took after the restart until all was in sync.
func (c *cluster) suffer(m mishap) (pause, recovery time.Duration) {
	c.t.Helper()
	c.awaitInSync()
	active, other := c.roles()
	victim := other
	if m.byController {
		victim = active
	}
	topic := topicLedBy(victim)
	if m.follower {
		topic = topicLedBy(active)
	}
	var options []kgo.Opt
	if m.signal == syscall.SIGSTOP {
		// A node that hangs answers nothing. How long clients wait for that is up to them.
		options = append(options, kgo.ProduceRequestTimeout(100*time.Millisecond), kgo.RequestTimeoutOverhead(200*time.Millisecond))
	}
	w := c.write(topic, options...)
	w.await(time.Now().Add(settled))
	if m.signal == syscall.SIGSTOP {
		_ = c.nodes[victim].Process.Signal(m.signal) // if it has ended, that shows
		w.await(time.Now().Add(settled))
		_ = c.nodes[victim].Process.Signal(syscall.SIGCONT)
	} else {
		c.end(victim, m.signal)
		w.await(time.Now().Add(settled))
		c.start(victim)
	}
	pause = w.stop()
	began := time.Now()
	c.awaitInSync()
	return pause, time.Since(began)
}

// settled is for how long records must have been acknowledged before and after a mishap.
const settled = time.Second

// A writer writes a record each 5 ms with acks=all.
type writer struct {
	t       *testing.T
	end     context.CancelFunc
	writing sync.WaitGroup
	client  *kgo.Client
	news    chan struct{} // has a value after an acknowledgement
	mu      sync.Mutex
	last    time.Time     // of the acknowledgements
	longest time.Duration // without one
	newest  time.Time     // when the newest record was written that was acknowledged
}

func (c *cluster) write(topic string, options ...kgo.Opt) *writer {
	w := &writer{t: c.t, client: c.dial(append(options, kgo.DefaultProduceTopic(topic), kgo.ProducerLinger(0))...), news: make(chan struct{}, 1)}
	ctx, stop := context.WithCancel(c.t.Context())
	w.end = stop
	w.writing.Go(func() {
		tick := time.NewTicker(5 * time.Millisecond)
		defer tick.Stop()
		for ctx.Err() == nil {
			w.client.Produce(c.t.Context(), kgo.SliceRecord(make([]byte, 100)), w.acknowledged)
			<-tick.C
		}
	})
	return w
}

func (w *writer) acknowledged(r *kgo.Record, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil {
		w.t.Errorf("a record was given up: %v", err)
		return
	}
	now := time.Now()
	if !w.last.IsZero() {
		w.longest = max(w.longest, now.Sub(w.last))
	}
	w.last = now
	if r.Timestamp.After(w.newest) {
		w.newest = r.Timestamp
	}
	select {
	case w.news <- struct{}{}:
	default:
	}
}

// await waits until a record is acknowledged that was written at the given time or later.
func (w *writer) await(at time.Time) {
	w.t.Helper()
	giveUp := time.After(time.Minute)
	for {
		w.mu.Lock()
		there := !w.newest.Before(at)
		w.mu.Unlock()
		if there {
			return
		}
		select {
		case <-w.news:
		case <-giveUp:
			w.t.Fatal("nothing is acknowledged any more")
		}
	}
}

// stop ends the writer, and returns the longest time without an acknowledgement.
func (w *writer) stop() time.Duration {
	w.end()
	w.writing.Wait()
	if err := w.client.Flush(w.t.Context()); err != nil {
		w.t.Error(err)
	}
	return w.longest
}
