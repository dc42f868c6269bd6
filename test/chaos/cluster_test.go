//go:build chaos

package chaos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/test/testenv"
)

const (
	nodes      = 3
	partitions = 6

	// patience is how long the cluster may take for what it should do in seconds. Machines are
	// busy.
	patience = 90 * time.Second
)

// settings are those of all nodes, of ottla's and of Apache's.
var settings = slices.Concat(faultSettings, []string{
	"default.replication.factor=3", "min.insync.replicas=2", "offsets.topic.replication.factor=3", "transaction.state.log.replication.factor=3",
})

// faultSettings keep everything that was written. Their short sessions leave time for more faults.
var faultSettings = []string{
	"process.roles=broker,controller", "controller.listener.names=CONTROLLER",
	"broker.session.timeout.ms=3000", "broker.heartbeat.interval.ms=500", "replica.lag.time.max.ms=5000", "initial.broker.registration.timeout.ms=600000",
	"offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3",
	"log.retention.ms=-1", "log.retention.check.interval.ms=5000", "log.segment.bytes=1048576",
	"group.initial.rebalance.delay.ms=0", "group.min.session.timeout.ms=1000",
	"group.consumer.min.session.timeout.ms=3000", "group.consumer.session.timeout.ms=3000",
	"group.consumer.min.heartbeat.interval.ms=500", "group.consumer.heartbeat.interval.ms=500",
}

// againstApache reports whether the nodes are Apache Kafka's. The same faults then show what Kafka
// itself does.
func againstApache() bool { return os.Getenv("AGAINST") == "apache" }

// A cluster is three nodes, each of them broker and controller.
type cluster struct {
	t         *testing.T
	began     time.Time
	nodes     []*node
	replicas  int16                // of the topics that are made
	pace      time.Duration        // from one record of a producer to the next
	endsPace  time.Duration        // from one request for the ends of the partitions to the next
	copyLimit int                  // the most records in a transaction of a copier
	options   []kgo.Opt            // of all clients, except for those of the test itself
	door      atomic.Pointer[door] // that clients use now
	client    *kgo.Client
	admin     *kadm.Client
}

// A node is a host with a disk, and its process while that runs.
type node struct {
	host
	t         *testing.T
	apache    bool                 // it runs Apache Kafka
	wasApache bool                 // it has run Apache Kafka, now or earlier
	roles     string               // process.roles; empty: it is broker and controller
	own       []string             // settings instead of those of all nodes
	fresh     bool                 // its disk is new; until it is started
	dir       string               // where its disk is mounted
	second    string               // likewise another one; empty: it has none
	metadata  string               // likewise one for metadata.log.dir; empty: the metadata is in dir
	limit     *testenv.WriteLimit  // of the speed of the disk at dir; nil: none
	memory    *testenv.MemoryLimit // of ottla; nil: none
	log       *os.File
	process   *os.Process
	exited    chan struct{} // closed after the process has ended
	told      atomic.Bool   // it was told to end
}

// startCluster starts a cluster. change may change each node before it is started.
func startCluster(t *testing.T, change ...func(*node)) *cluster {
	t.Helper()
	c := newCluster(t, change...)
	c.start()
	return c
}

// start starts all nodes, and waits for them.
func (c *cluster) start() {
	c.t.Helper()
	for _, n := range c.nodes {
		n.start()
	}
	c.connect()
	c.awaitBrokers(nodes) // those of now lead what is created
}

// newCluster makes the nodes of a cluster, which do not run yet.
func newCluster(t *testing.T, change ...func(*node)) *cluster {
	t.Helper()
	c := &cluster{t: t, began: time.Now(), replicas: nodes, pace: 4 * time.Millisecond, endsPace: 50 * time.Millisecond, copyLimit: 200}
	c.door.Store(newDoor(9092, nil, nil))
	for id := range nodes {
		c.addNode(host(id+1), change...)
	}
	return c
}

// addNode makes a node of the cluster, which does not run yet.
func (c *cluster) addNode(h host, change ...func(*node)) *node {
	c.t.Helper()
	n := &node{host: h, t: c.t, apache: againstApache(), dir: filepath.Join(labDir, c.t.Name(), fmt.Sprintf("disk%d", h)), log: logFile(c.t, fmt.Sprintf("node%d", h))}
	if err := errors.Join(makeDisk(n.dir, "2g"), mount(n.dir)); err != nil {
		c.t.Fatal(err)
	}
	for _, f := range change {
		f(n)
	}
	c.nodes = append(c.nodes, n)
	c.t.Cleanup(func() {
		if n.process != nil {
			n.kill()
		}
	})
	return n
}

// connect makes the clients of the test itself.
func (c *cluster) connect() {
	c.t.Helper()
	d := c.door.Load()
	client, err := kgo.NewClient(append(c.optionsAt(d.port), d.admin...)...)
	if err != nil {
		c.t.Fatal(err)
	}
	c.t.Cleanup(client.Close)
	c.client = client
	c.admin = kadm.NewClient(c.client)
}

func (c *cluster) awaitBrokers(count int) {
	c.t.Helper()
	c.await("all nodes are in service", func(ctx context.Context) error {
		m, err := c.admin.Metadata(ctx)
		if err == nil && len(m.Brokers) < count {
			err = fmt.Errorf("only %v are", m.Brokers.NodeIDs())
		}
		return err
	})
}

// logFile returns the file for the log of a process.
func logFile(t *testing.T, name string) *os.File {
	t.Helper()
	path := filepath.Join(os.TempDir(), "ottla-chaos", t.Name(), name+".log")
	err := os.MkdirAll(filepath.Dir(path), 0o755)
	if err != nil {
		t.Fatal(err)
	}
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_TRUNC|os.O_APPEND, 0o644) // see rotateLog
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%s logs to %s", name, path)
	return file
}

// now returns the time since the beginning.
func (c *cluster) now() time.Duration { return time.Since(c.began) }

// newClient returns a client that soon finds a new leader, and soon gives up on a host that does
// not answer.
func (c *cluster) newClient(options ...kgo.Opt) *kgo.Client {
	c.t.Helper()
	cl, err := kgo.NewClient(append(c.clientOptions(), options...)...)
	if err != nil {
		c.t.Fatal(err)
	}
	return cl
}

func (c *cluster) clientOptions() []kgo.Opt {
	d := c.door.Load()
	return slices.Concat(c.optionsAt(d.port), d.login, c.options)
}

// optionsAt are those of clients that use a port of the nodes.
func (c *cluster) optionsAt(port int) []kgo.Opt {
	var addresses []string
	for _, n := range c.nodes {
		addresses = append(addresses, fmt.Sprintf("%s:%d", n.ip(), port))
	}
	return []kgo.Opt{
		kgo.SeedBrokers(addresses...), kgo.MetadataMinAge(50 * time.Millisecond), kgo.DialTimeout(time.Second), kgo.AlwaysRetryEOF(),
		kgo.RequestTimeoutOverhead(2 * time.Second), kgo.ProduceRequestTimeout(2 * time.Second),
		kgo.RetryBackoffFn(func(tries int) time.Duration {
			return min(time.Duration(tries)*20*time.Millisecond, 200*time.Millisecond)
		}),
	}
}

// makeDisk makes a file system, to be mounted at dir, whose power can be cut.
func makeDisk(dir, size string) error {
	return errors.Join(os.MkdirAll(dir, 0o755), run("mke2fs -q -t ext4 %s %s", image(dir), size))
}

// replaceDisk gives a node that has not run yet another disk, with xfs or with ext4 and its
// journal.
func (n *node) replaceDisk(fileSystem, size string) {
	mkfs, ok := map[string]string{"ext4": "mke2fs -q -t ext4 -j %s %s", "xfs": "mkfs.xfs -q -d file,name=%s,size=%s"}[fileSystem]
	if !ok {
		n.t.Fatalf("the file system is %q, want xfs or ext4", fileSystem)
	}
	if err := errors.Join(run("umount %s", n.dir), os.Remove(image(n.dir)), run(mkfs, image(n.dir), size), mount(n.dir)); err != nil {
		n.t.Fatal(err)
	}
}

func image(dir string) string { return dir + ".img" }

func mount(dir string) error { return run("mount -o loop %s %s", image(dir), dir) }

// cutPower ends the process and loses what it wrote without an fsync.
func (n *node) cutPower() error {
	n.told.Store(true) // Apache Kafka ends at once when its disk fails
	err := testenv.CutPower(n.dir)
	if n.metadata != "" {
		err = errors.Join(err, testenv.CutPower(n.metadata))
	}
	n.kill()
	if n.metadata != "" {
		err = errors.Join(err, run("umount %s", n.metadata))
	}
	return errors.Join(err, run("umount %s", n.dir))
}

func (n *node) restorePower() {
	n.t.Helper()
	err := mount(n.dir)
	if n.metadata != "" {
		err = errors.Join(err, mount(n.metadata))
	}
	if err != nil {
		n.t.Fatal(err)
	}
	n.start()
}

// data is the node's log directory.
func (n *node) data() string { return filepath.Join(n.dir, "data") }

// start starts the node's process and does not wait for it to be ready.
func (n *node) start() {
	n.t.Helper()
	cmd, err := n.command()
	if err == nil {
		cmd, err = n.in(cmd)
	}
	if err == nil {
		cmd.Stdout, cmd.Stderr = n.log, n.log
		err = cmd.Start()
	}
	if err != nil {
		n.t.Fatalf("start node %d: %v", n.host, err)
	}
	exited := make(chan struct{})
	n.process, n.exited = cmd.Process, exited
	n.told.Store(false)
	go func() {
		err := cmd.Wait()
		if !n.told.Load() {
			n.t.Errorf("node %d ended by itself: %v", n.host, err)
		}
		close(exited)
	}()
	if err := n.limitDisk(); err != nil {
		n.t.Fatalf("limit the disk of node %d: %v", n.host, err)
	}
}

func (n *node) command() (*exec.Cmd, error) {
	all := append(slices.Clone(settings), n.identity()...)
	if n.own != nil {
		all = append(n.identity(), n.own...)
	}
	if n.apache {
		n.wasApache = true
		return testenv.KafkaNode(context.Background(), 9092, n.data(), all)
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	cmd := exec.Command(cmp.Or(*ottlaFlag, self), "serve", "--set", "ottla.console.listener=")
	for _, s := range all {
		cmd.Args = append(cmd.Args, "--set", s)
	}
	if n.fresh {
		cmd.Args, n.fresh = append(cmd.Args, "--format-new", n.data()), false
	}
	if n.memory != nil {
		cmd = n.memory.Command(cmd.Args...)
	}
	cmd.Env = append(os.Environ(), asOttla+"=1")
	return cmd, nil
}

// controllersFrom is added to the node id of a controller whose host has a broker as well.
const controllersFrom = 100

// identity returns the settings that each node has of its own.
func (n *node) identity() []string {
	id, first := int(n.host), 0
	listeners := fmt.Sprintf("PLAINTEXT://%s:9092,CONTROLLER://%[1]s:9093", n.ip())
	if n.roles != "" {
		first = controllersFrom
	}
	switch n.roles {
	case "broker":
		listeners = fmt.Sprintf("PLAINTEXT://%s:9092", n.ip())
	case "controller":
		id, listeners = id+first, fmt.Sprintf("CONTROLLER://%s:9093", n.ip())
	}
	var voters []string
	for i := range nodes {
		voters = append(voters, fmt.Sprintf("%d@%s:9093", first+i+1, host(i+1).ip()))
	}
	dirs := "log.dirs=" + n.data()
	if n.second != "" {
		dirs += "," + filepath.Join(n.second, "data")
	}
	own := []string{fmt.Sprintf("node.id=%d", id), "controller.quorum.voters=" + strings.Join(voters, ","), "listeners=" + listeners, "advertised.listeners=" + listeners, dirs}
	if n.metadata != "" {
		own = append(own, "metadata.log.dir="+n.metadataDir())
	}
	switch {
	case n.roles != "":
		own = append(own, "process.roles="+n.roles, "controller.quorum.bootstrap.servers=")
	case int(n.host) > nodes: // it joined later, and is no controller
		listeners = fmt.Sprintf("PLAINTEXT://%s:9092", n.ip())
		own = append(own, "process.roles=broker", "listeners="+listeners, "advertised.listeners="+listeners)
	}
	return own
}

// tell sends a signal that ends the process.
func (n *node) tell(signal syscall.Signal) {
	n.told.Store(true)
	_ = n.process.Signal(signal) // fails if the process has ended
}

// awaitExit returns when the process has ended.
func (n *node) awaitExit() {
	select {
	case <-n.exited:
	case <-time.After(patience):
		n.t.Errorf("node %d does not end within %v", n.host, patience)
		_ = n.process.Kill()
		<-n.exited
	}
}

// kill ends the process at once.
func (n *node) kill() {
	n.tell(syscall.SIGKILL)
	n.awaitExit()
}

// await calls check until it returns no error.
func (c *cluster) await(what string, check func(context.Context) error) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	var cause error
	for {
		each, over := context.WithTimeout(ctx, 5*time.Second)
		err := check(each)
		over()
		if err == nil {
			return
		}
		if cause == nil || ctx.Err() == nil { // an attempt that the deadline has cut short says nothing
			cause = err
		}
		if pause(ctx, 50*time.Millisecond); ctx.Err() != nil {
			c.t.Fatalf("%s: not within %v: %v", what, patience, cause)
		}
	}
}

// pause waits for d or until ctx ends.
func pause(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// awaitInSync waits until every node that runs says that every partition has a leader, and all
// replicas in its ISR. A single node may not know yet what happened while it was cut off.
func (c *cluster) awaitInSync() {
	c.t.Helper()
	c.await("all replicas are in sync", func(ctx context.Context) error {
		for _, n := range c.nodes {
			if n.process == nil {
				continue
			}
			m, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, c.client.Broker(int(n.host)))
			if err != nil {
				return fmt.Errorf("node %d: %w", n.host, err)
			}
			for _, t := range m.Topics {
				for _, p := range t.Partitions {
					if p.Leader < 0 || len(p.ISR) < int(c.replicas) {
						return fmt.Errorf("node %d: %s-%d has leader %d and ISR %v", n.host, *t.Topic, p.Partition, p.Leader, p.ISR)
					}
				}
			}
		}
		return nil
	})
}

// awaitTopics waits until every node knows the topics, and all replicas are in sync. A client that
// is told by one node that there is no such topic soon gives up.
func (c *cluster) awaitTopics(topics ...string) {
	c.t.Helper()
	c.await("every node knows the new topics", func(ctx context.Context) error {
		for _, n := range c.nodes {
			m, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, c.client.Broker(int(n.host)))
			if err != nil {
				return fmt.Errorf("node %d: %w", n.host, err)
			}
			for _, topic := range topics {
				if !slices.ContainsFunc(m.Topics, func(t kmsg.MetadataResponseTopic) bool { return t.Topic != nil && *t.Topic == topic }) {
					return fmt.Errorf("node %d does not know %s", n.host, topic)
				}
			}
		}
		return nil
	})
	c.awaitInSync()
}

// balance has the preferred replica of each partition lead it, so that each node leads some.
func (c *cluster) balance() {
	c.t.Helper()
	c.await("the preferred replicas lead", func(ctx context.Context) error {
		m, err := c.admin.Metadata(ctx)
		if err != nil {
			return err
		}
		var moved kadm.TopicsSet
		m.Topics.EachPartition(func(p kadm.PartitionDetail) {
			if p.Leader != p.Replicas[0] {
				moved.Add(p.Topic, p.Partition)
			}
		})
		if len(moved) == 0 {
			return nil
		}
		_, err = c.admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, moved)
		return errors.Join(err, fmt.Errorf("other replicas lead %v", moved))
	})
}

// roles says what nodes do at the moment: how many partitions they lead, and whether one is the
// active controller.
func (c *cluster) roles(nodes []*node) string {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	m, err := c.admin.Metadata(ctx)
	if err != nil {
		return err.Error()
	}
	led, active := 0, c.activeController(ctx)
	roles := ""
	for _, n := range nodes {
		m.Topics.EachPartition(func(p kadm.PartitionDetail) {
			if p.Leader == int32(n.host) {
				led++
			}
		})
		if active == int32(n.host) {
			roles = ", active controller"
		}
	}
	return fmt.Sprintf("leads %d%s", led, roles)
}

// activeController returns the id of the active controller, or -1. Metadata names any broker.
func (c *cluster) activeController(ctx context.Context) int32 {
	req := kmsg.NewPtrDescribeQuorumRequest()
	t, p := kmsg.NewDescribeQuorumRequestTopic(), kmsg.NewDescribeQuorumRequestTopicPartition()
	t.Topic, t.Partitions = "__cluster_metadata", append(t.Partitions, p)
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(ctx, c.client)
	if err != nil || len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return -1
	}
	return resp.Topics[0].Partitions[0].LeaderID
}

// compareReplicas ends the nodes and checks that all have the same records of a topic, byte for
// byte. They may have cut their segments at other places.
func (c *cluster) compareReplicas(topic string) {
	c.t.Helper()
	c.compareReplicasOf(topic, partitions)
}

func (c *cluster) compareReplicasOf(topic string, partitions int) {
	c.t.Helper()
	c.awaitInSync() // a follower may have left the ISR just after the last fault
	for _, n := range c.nodes {
		n.kill()
	}
	for p := range partitions {
		var first []byte
		for _, n := range c.nodes {
			segments, err := filepath.Glob(filepath.Join(n.data(), fmt.Sprintf("%s-%d", topic, p), "*.log"))
			if err != nil {
				c.t.Fatal(err)
			}
			var all []byte
			for _, path := range segments { // Glob sorts them, and so the offsets
				segment, err := os.ReadFile(path)
				if err != nil {
					c.t.Fatal(err)
				}
				all = append(all, segment...)
			}
			switch {
			case len(all) == 0:
				c.t.Errorf("node %d has nothing of partition %d", n.host, p)
			case first == nil:
				first = all
			case !slices.Equal(all, first):
				c.t.Errorf("partition %d: nodes 1 and %d differ, of %d and %d bytes", p, n.host, len(first), len(all))
			}
		}
	}
}
