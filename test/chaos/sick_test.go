//go:build chaos

package chaos

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/test/bench/report"
)

var (
	sickFlag   = flag.String("sick", "", "`name` of the fault that TestSickNode measures, such as follower-frozen")
	trialsFlag = flag.Int("trials", 1, "how often TestSickNode measures the fault in its cluster")
)

const (
	// leadIn is how long the producers write before anything is measured.
	leadIn = 2 * time.Second
	// phase is how long a cluster has to adapt to a slow node, and how long latency is measured
	// after that. The healthy cluster's latency is measured for half as long.
	phase = 10 * time.Second
	// replaceLimit is how long a trial waits for the cluster to replace the node. Apache Kafka's
	// slowest reaction comes after 1.5 times replica.lag.time.max.ms, which is 45 s.
	replaceLimit = 50 * time.Second
	// recoverLimit is how long after the fault a trial waits for the producers.
	recoverLimit = 90 * time.Second
)

// TestSickNode measures how one fault affects two producers, and prints the figures of each trial.
// The set sick of `make bench` runs it, and test/bench/README.md explains the figures.
func TestSickNode(t *testing.T) {
	sickness, f := chosenSickness(t)
	c := startCluster(t, (*node).asDeployed, func(n *node) {
		if f.name == "full metadata disk" {
			n.addMetadataDisk()
		}
	})
	c.createTopic(faultTopic, rotations(), "min.insync.replicas=2")
	c.awaitTopics(faultTopic)
	newLoad(t, 30, c.newClient(kgo.DefaultProduceTopic(faultTopic), kgo.RecordPartitioner(kgo.RoundRobinPartitioner())))
	for attempt, done := 0, 0; done < *trialsFlag; attempt++ {
		if attempt > 0 {
			c.heal()
		}
		tr := c.newTrial(fmt.Sprint("measured-", attempt), sickness)
		switch err := tr.checkRoles(); {
		case err == nil:
			tr.run(f)
			done++
		case done == 0:
			t.Fatalf("the cluster changed before the fault: %v", err)
		default:
			t.Logf("the cluster is still reacting to the last fault: %v", err)
		}
		for _, l := range tr.loads {
			l.stop()
		}
	}
}

// heal starts the nodes that are down, and waits until the cluster is as before a fault.
func (c *cluster) heal() {
	c.t.Helper()
	for _, n := range c.nodes {
		select {
		case <-n.exited:
			n.start()
		default:
		}
	}
	c.awaitBrokers(nodes)
	c.awaitInSync()
	c.balance()
}

// chosenSickness returns the case that -sick names, and its fault.
func chosenSickness(t *testing.T) (report.Sickness, fault) {
	if *sickFlag == "" {
		t.Skip("runs only with -sick")
	}
	var names []string
	for _, s := range report.Sicknesses() {
		if s.Name == *sickFlag {
			return s, faults[slices.IndexFunc(faults, func(f fault) bool { return f.name == s.Fault })]
		}
		names = append(names, s.Name)
	}
	t.Fatalf("-sick %s: choose one of %s", *sickFlag, strings.Join(names, " "))
	return report.Sickness{}, fault{}
}

// asDeployed gives a node the default settings, and a disk whose image is in TMPDIR and not in
// memory. The image is deleted at once, so the disk cannot be mounted again.
func (n *node) asDeployed() {
	n.own = []string{"process.roles=broker,controller", "controller.listener.names=CONTROLLER"}
	f, err := os.CreateTemp("", "ottla-chaos-*.ext4")
	if err != nil {
		n.t.Fatal(err)
	}
	err = errors.Join(f.Close(), run("mke2fs -q -t ext4 %s 8g", f.Name()), run("umount %s", n.dir),
		run("mount -o loop,noinit_itable %s %s", f.Name(), n.dir), os.Remove(f.Name()))
	if err != nil {
		n.t.Fatal(err)
	}
}

// awaitController returns the id of the active controller.
func (c *cluster) awaitController() (id int32) {
	c.t.Helper()
	c.await("a controller is active", func(ctx context.Context) error {
		if id = c.activeController(ctx); id <= 0 {
			return errors.New("none is")
		}
		return nil
	})
	return id
}

// rotations returns the replicas of three partitions. Node i+1 leads partition i.
func rotations() [][]int32 { return [][]int32{{1, 2, 3}, {2, 3, 1}, {3, 1, 2}} }

// cast returns a partition's replicas, and the one that has the role. That is never the last.
func cast(role string, controller int32) (replicas []int32, victim int32) {
	if role == report.Controller {
		return rotations()[controller-1], controller
	}
	replicas = rotations()[controller%nodes]
	if role == report.Leader {
		return replicas, replicas[0]
	}
	return replicas, replicas[1]
}

// shortTimeouts are the options of a producer that retries soon, as in the workload failover.
func shortTimeouts(topic string) []kgo.Opt {
	const timeout = 250 * time.Millisecond
	return []kgo.Opt{
		kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(0),
		kgo.DisableIdempotentWrite(), kgo.MaxProduceRequestsInflightPerBroker(1), kgo.MetadataMaxAge(100 * time.Millisecond),
		kgo.RetryBackoffFn(func(int) time.Duration { return 20 * time.Millisecond }),
		kgo.DialTimeout(timeout), kgo.ProduceRequestTimeout(timeout), kgo.RequestTimeoutOverhead(timeout),
	}
}

// javaDefaults are the options of an idempotent producer with the defaults of Kafka's
// ProducerConfig. franz-go adds the overhead to a request's own timeout, so a Produce request has
// the 30 s of request.timeout.ms. A Metadata request has only the overhead, unlike in Java.
func javaDefaults(topic string) []kgo.Opt {
	return []kgo.Opt{
		kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProducerLinger(5 * time.Millisecond),
		kgo.ProducerBatchMaxBytes(16384), kgo.MetadataMinAge(100 * time.Millisecond), kgo.MetadataMaxAge(5 * time.Minute),
		kgo.RetryBackoffFn(func(tries int) time.Duration { return min(50*time.Millisecond<<min(tries, 5), time.Second) }),
		kgo.DialTimeout(10 * time.Second), kgo.ProduceRequestTimeout(29 * time.Second), kgo.RequestTimeoutOverhead(time.Second),
	}
}

// A trial is one fault of one node, with its figures.
type trial struct {
	*cluster
	sickness   report.Sickness
	topic      string  // has one partition, to which the loads write
	replicas   []int32 // of that partition; the last one stays healthy
	controller int32   // the active one before the fault
	victim     int32
	loads      map[string]*load // by the prefix of their figures
	faultAt    time.Time
	figures    map[string]float64
}

// newTrial creates the topic, and returns when both producers have written to it for a while. The
// caller stops the loads.
func (c *cluster) newTrial(topic string, sickness report.Sickness) *trial {
	tr := &trial{cluster: c, sickness: sickness, topic: topic, controller: c.awaitController(), figures: map[string]float64{}}
	tr.replicas, tr.victim = cast(sickness.Role, tr.controller)
	c.createTopic(topic, [][]int32{tr.replicas}, "min.insync.replicas=2")
	c.awaitTopics(topic)
	tr.loads = map[string]*load{
		"short": newLoad(c.t, 100, c.newClient(shortTimeouts(topic)...)),
		"java":  newLoad(c.t, 100, c.newClient(javaDefaults(topic)...)),
	}
	warm := time.Now().Add(leadIn)
	c.await("both producers get acknowledgements", func(context.Context) error {
		if !tr.reached(warm) {
			return errors.New("one gets none")
		}
		return nil
	})
	if sickness.Gradual {
		tr.takeP99("_healthy_p99_ms") // discards the latencies of leadIn
		pause(c.t.Context(), phase/2)
		tr.takeP99("_healthy_p99_ms")
	}
	return tr
}

// checkRoles returns an error if the nodes no longer have the roles that newTrial found.
func (tr *trial) checkRoles() error {
	var p kmsg.MetadataResponseTopicPartition
	tr.await("a node describes the partition", func(ctx context.Context) (err error) {
		_, p, err = tr.view(ctx)
		return err
	})
	if active := tr.awaitController(); p.Leader != tr.replicas[0] || len(p.ISR) < nodes || active != tr.controller {
		return fmt.Errorf("leader %d, ISR %v, replicas %v; the active controller is %d, and was %d", p.Leader, p.ISR, tr.replicas, active, tr.controller)
	}
	return nil
}

// run has the fault happen to the victim, prints the figures, and ends the fault.
func (tr *trial) run(f fault) {
	n := tr.nodes[tr.victim-1]
	if n.apache && f.fillsDisk() {
		n.told.Store(true)
		defer n.kill() // its shutdown may still be under way
	}
	for _, l := range tr.loads {
		l.gap()
	}
	defer f.begin(tr.cluster, n)()
	tr.faultAt = time.Now()
	tr.t.Logf("%s node %d: %s; replicas %v, active controller %d", tr.faultAt.Format("15:04:05.000"), tr.victim, f.name, tr.replicas, tr.controller)
	if tr.sickness.Gradual {
		tr.measureLatency()
	} else {
		tr.awaitRecovery()
	}
	tr.print()
}

// reached reports whether both producers have caught up with a moment.
func (tr *trial) reached(moment time.Time) bool {
	return tr.loads["short"].reached(moment) && tr.loads["java"].reached(moment)
}

func (tr *trial) takeP99(suffix string) {
	for name, l := range tr.loads {
		tr.figures[name+suffix] = float64(l.p99().Microseconds()) / 1000
	}
}

// view returns the unfenced brokers and the measured partition, as a healthy node knows them.
func (tr *trial) view(ctx context.Context) (brokers []kmsg.MetadataResponseBroker, p kmsg.MetadataResponseTopicPartition, err error) {
	brokers, all, err := tr.viewOf(ctx, tr.replicas[2], tr.topic)
	if err != nil {
		return nil, p, err
	}
	return brokers, all[0], nil
}

// viewOf returns the unfenced brokers and the partitions of a topic, as a node knows them.
func (c *cluster) viewOf(ctx context.Context, id int32, topic string) ([]kmsg.MetadataResponseBroker, []kmsg.MetadataResponseTopicPartition, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: &topic}}
	m, err := req.RequestWith(ctx, c.client.SeedBrokers()[id-1])
	if err != nil {
		return nil, nil, err
	}
	if len(m.Topics) != 1 || len(m.Topics[0].Partitions) == 0 {
		return nil, nil, fmt.Errorf("node %d does not know topic %s", id, topic)
	}
	return m.Brokers, m.Topics[0].Partitions, nil
}

// observe waits a moment, and notes the time of each reaction that it sees for the first time. It
// reports whether the partition now works without the victim.
func (tr *trial) observe() (replaced bool) {
	pause(tr.t.Context(), 20*time.Millisecond)
	brokers, p, err := tr.view(tr.t.Context())
	if err != nil {
		return false
	}
	out, moved := !slices.Contains(p.ISR, tr.victim), p.Leader > 0 && p.Leader != p.Replicas[0]
	fenced := !slices.ContainsFunc(brokers, func(b kmsg.MetadataResponseBroker) bool { return b.NodeID == tr.victim })
	for name, happened := range map[string]bool{"out_of_isr_s": out, "new_leader_s": moved, "fenced_s": fenced} {
		if _, noted := tr.figures[name]; happened && !noted {
			tr.figures[name] = float64(time.Since(tr.faultAt).Milliseconds()) / 1000
		}
	}
	return out && p.Leader > 0
}

// awaitRecovery waits until the victim has been replaced for a while and both producers have caught
// up, or until replaceLimit or recoverLimit has passed.
func (tr *trial) awaitRecovery() {
	const calm = 3 * time.Second // acknowledgements may stop once more
	tr.figures["timed_out"] = 1
	for needed := time.Now(); time.Since(tr.faultAt) < recoverLimit; {
		if !tr.observe() {
			needed = time.Now()
		}
		if _, out := tr.figures["out_of_isr_s"]; !out && time.Since(tr.faultAt) > replaceLimit {
			return
		}
		if tr.reached(needed.Add(calm)) {
			tr.figures["timed_out"] = 0
			return
		}
	}
}

// measureLatency measures latency in the second phase of the fault.
func (tr *trial) measureLatency() {
	for _, end := range []time.Duration{phase, 2 * phase} {
		for time.Since(tr.faultAt) < end {
			tr.observe()
		}
		tr.takeP99("_p99_ms")
	}
}

func (tr *trial) print() {
	for name, l := range tr.loads {
		tr.figures[name+"_gap_s"] = float64(l.gap().Milliseconds()) / 1000
		if err := l.err(); err != nil {
			tr.t.Fatalf("the producer %q gave up a record: %v", name, err)
		}
	}
	line, err := json.Marshal(tr.figures)
	if err != nil {
		tr.t.Fatal(err)
	}
	fmt.Printf("%s%s\n", report.TrialPrefix, line)
}
