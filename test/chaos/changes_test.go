//go:build chaos

package chaos

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

// TestChanges: one node grows to three while clients use it. Then partitions get more and fewer
// replicas, and a controller a new disk. In the middle of each change a node is killed. Nothing is
// lost, and in the end all three have everything.
func TestChanges(t *testing.T) {
	if againstApache() {
		t.Skip("Apache Kafka does not let a lone node grow like that")
	}
	c := newCluster(t, func(n *node) {
		n.own = []string{
			"process.roles=broker,controller", "controller.listener.names=CONTROLLER", "broker.session.timeout.ms=3000", "broker.heartbeat.interval.ms=500",
			"log.retention.ms=-1", "log.segment.bytes=1048576", "offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3",
			"group.initial.rebalance.delay.ms=0", "group.min.session.timeout.ms=1000",
			"controller.quorum.voters=", "controller.quorum.bootstrap.servers=10.0.0.2:9093,10.0.0.3:9093,10.0.0.4:9093",
		}
	})
	first := c.nodes[0]
	others := first.own
	first.own = append(slices.Clone(others), "controller.quorum.voters=1@"+first.ip()+":9093")
	c.replicas = 1
	first.start()
	c.connect()
	c.awaitBrokers(1)
	w := startProducers(c, "changes")
	w.startConsumers()
	copiers := startCopiers(w)
	began := c.now()
	step := func(what string) {
		t.Helper()
		w.awaitAnswers()
		t.Logf("%5.1fs %s; longest without an answer %.2fs", began.Seconds(), what, w.longestWait().Seconds())
		began = c.now()
	}

	for _, n := range c.nodes[1:] {
		n.start()
		c.during(n, func() { c.ottla("quorum", "add", fmt.Sprint(n.host), "--timeout", "60s") })
	}
	c.awaitBrokers(nodes)
	c.replicas = nodes
	c.awaitReplicas("__consumer_offsets", "__transaction_state")
	first.own = others
	step("one node grew to three")

	topics := []string{w.topic, copiers.topic}
	c.during(c.nodes[1], func() { c.reassign(topics, 1, 2, 3) })
	c.awaitReplicas(topics...)
	step("replication factor 1 became 3")

	c.during(c.nodes[2], func() { c.reassign(topics, 3, 1) })
	step("3 became 2")
	c.during(c.nodes[0], func() { c.reassign(topics, 2, 3, 1) })
	c.awaitReplicas(topics...)
	step("2 became 3")

	lost := c.nodes[0]
	lost.kill()
	if err := os.RemoveAll(lost.data()); err != nil {
		t.Fatal(err)
	}
	lost.fresh = true
	lost.start()
	c.ottla("quorum", "remove", "1", "--yes", "--timeout", "60s")
	c.awaitInSync() // until the node has registered its new disk, each start needs --format-new
	c.during(lost, func() { c.ottla("quorum", "add", "1", "--timeout", "60s") })
	c.awaitInSync()
	step("a controller and broker got a new disk")

	ends := w.finishProducing()
	w.finishConsuming(ends)
	copiers.finish(ends)
	w.check()
	c.compareReplicas(w.topic)
}

// during makes a change, and kills and restarts a node in its middle.
func (c *cluster) during(n *node, change func()) {
	c.t.Helper()
	restarted := make(chan struct{})
	go func() {
		defer close(restarted)
		pause(context.Background(), 200*time.Millisecond)
		n.kill()
		n.start()
	}()
	change()
	<-restarted
}

// ottla runs a command of ottla until it succeeds, and returns its result.
func (c *cluster) ottla(args ...string) (result []byte) {
	self, err := os.Executable()
	if err != nil {
		panic(err) // there is one on Linux
	}
	var servers []string
	for _, n := range c.nodes {
		servers = append(servers, n.ip()+":9092")
	}
	c.await(strings.Join(args, " "), func(ctx context.Context) error {
		cmd := exec.Command(self, append(slices.Clone(args), "-b", strings.Join(servers, ","))...)
		cmd.Env = append(os.Environ(), asOttla+"=1")
		var said bytes.Buffer
		cmd.Stderr = &said
		var err error
		result, err = cmd.Output()
		again := strings.Contains(said.String(), "is already a voter") || strings.Contains(said.String(), "is not a voter") // the try before took effect
		if err != nil && !again {
			return fmt.Errorf("%w: %s", err, said.String())
		}
		return nil
	})
	return result
}

// reassign has brokers keep the replicas of all partitions of some topics, and waits until they do.
func (c *cluster) reassign(topics []string, brokers ...int32) {
	var req kadm.AlterPartitionAssignmentsReq
	set := kadm.TopicsSet{}
	for _, topic := range topics {
		for p := range int32(partitions) {
			req.Assign(topic, p, brokers)
			set.Add(topic, p)
		}
	}
	c.await("partitions begin to move", func(ctx context.Context) error {
		answers, err := c.admin.AlterPartitionAssignments(ctx, req)
		return errors.Join(err, answers.Error())
	})
	c.await("partitions have moved", func(ctx context.Context) error {
		moving, err := c.admin.ListPartitionReassignments(ctx, set)
		if err == nil && len(moving) > 0 {
			err = fmt.Errorf("still moving: %v", moving)
		}
		return err
	})
}

// awaitReplicas waits until all partitions of some topics are in sync on all nodes.
func (c *cluster) awaitReplicas(topics ...string) {
	c.t.Helper()
	c.await(fmt.Sprint(topics, " are on all nodes"), func(ctx context.Context) error {
		details, err := c.admin.ListTopicsWithInternal(ctx, topics...)
		details.EachPartition(func(p kadm.PartitionDetail) {
			if len(p.ISR) < nodes {
				err = fmt.Errorf("%s-%d is in sync on %v", p.Topic, p.Partition, p.ISR)
			}
		})
		return err
	})
}
