package cli_test

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla"
	"ottla/internal/cli"
)

// A tieredCluster has tiered storage in a directory. Its first broker is also the controller.
type tieredCluster struct {
	t          *testing.T
	brokers    []*ottla.Broker
	controller string // address
	admin      *kadm.Client
}

func startTiered(t *testing.T, dir string, brokers int) *tieredCluster {
	t.Helper()
	free := listen(t)
	c := &tieredCluster{t: t, controller: free.Addr().String()}
	if err := free.Close(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.stop)
	for i := range brokers {
		settings := map[string]string{
			"node.id": strconv.Itoa(i + 1), "process.roles": "broker", "listeners": "PLAINTEXT://127.0.0.1:0",
			"controller.listener.names": "CONTROLLER", "controller.quorum.voters": "1@" + c.controller,
			"default.replication.factor": "1", "min.insync.replicas": "1",
			"offsets.topic.replication.factor": strconv.Itoa(brokers), // tests stop brokers
			"remote.log.storage.system.enable": "true", "ottla.remote.url": "file://" + dir,
			"remote.log.manager.task.interval.ms": "100", "log.retention.check.interval.ms": "100",
			"rlmm.config.remote.log.metadata.topic.replication.factor": "1",
			"rlmm.config.remote.log.metadata.topic.min.isr":            "1",
			"rlmm.config.remote.log.metadata.topic.num.partitions":     "1",
		}
		if i == 0 {
			settings["process.roles"] += ",controller"
			settings["listeners"] += ",CONTROLLER://" + c.controller
		}
		b, err := ottla.Start(t.Context(), ottla.Config{Properties: settings})
		if err != nil {
			t.Fatal(err)
		}
		c.brokers = append(c.brokers, b)
	}
	client, err := kgo.NewClient(kgo.SeedBrokers(c.brokers[0].Addr()), kgo.MetadataMinAge(50*time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	c.admin = kadm.NewClient(client)
	return c
}

func (c *tieredCluster) stop() {
	for _, b := range slices.Backward(c.brokers) {
		if err := b.Close(); err != nil {
			c.t.Error(err)
		}
	}
	c.brokers = nil
}

func (c *tieredCluster) id() string {
	c.t.Helper()
	m, err := c.admin.BrokerMetadata(c.t.Context())
	if err != nil {
		c.t.Fatal(err)
	}
	return m.Cluster
}

// run returns the exit code of a command line, and its stdout followed by its stderr.
func (c *tieredCluster) run(line string) (code int, output string) {
	c.t.Helper()
	code, stdout, stderr := tryCommand(c.t, "", append(strings.Fields(line), "-b", c.brokers[0].Addr())...)
	return code, stdout + stderr
}

// expect checks the exit code of a command line, and that its output matches all patterns.
func (c *tieredCluster) expect(line string, wantCode int, patterns ...string) string {
	c.t.Helper()
	code, output := c.run(line)
	c.t.Logf("$ ottla %s\n%s", line, output)
	checkCommand(c.t, line, code, output, wantCode, patterns)
	return output
}

func (c *tieredCluster) until(what string, holds func() bool) {
	c.t.Helper()
	for began := time.Now(); !holds(); <-time.After(50 * time.Millisecond) {
		if time.Since(began) > 30*time.Second {
			c.t.Fatalf("timed out waiting until %s", what)
		}
	}
}

// awaitOutput repeats a command line until its output contains a text.
func (c *tieredCluster) awaitOutput(line, text string) {
	c.t.Helper()
	c.until(line+" prints "+text, func() bool {
		_, output := c.run(line)
		return strings.Contains(output, text)
	})
}

// filledRecords is how many records fill writes.
const filledRecords = 100

// recordsFrom returns the values that fill writes from an offset on, one a line.
func recordsFrom(start int) string {
	var lines strings.Builder
	for i := start; i < filledRecords; i++ {
		fmt.Fprintf(&lines, "record %d\n", i)
	}
	return lines.String()
}

// fill creates a topic with tiered storage and further flags, and writes records to partition 0.
func (c *tieredCluster) fill(topic, flags string) {
	c.t.Helper()
	c.expect("topic create "+topic+" -c remote.storage.enable=true -c retention.ms=-1 "+flags, cli.ExitDone)
	c.produce(topic, 0)
}

func (c *tieredCluster) produce(topic string, partition int) {
	c.t.Helper()
	command(c.t, c.brokers[0].Addr(), recordsFrom(0), "produce", topic, "--partition", strconv.Itoa(partition))
}

// awaitUploaded waits until the records that fill has written are no longer on the leader's disk.
func (c *tieredCluster) awaitUploaded(topic string) {
	c.t.Helper()
	c.until("the records are in the store only", func() bool {
		starts, err := c.admin.ListLocalLogStartOffsets(c.t.Context(), topic)
		return err == nil && starts[topic][0].Offset == filledRecords
	})
}

// expectRecords checks that a consumer of partition 0 gets the records from an offset on.
func (c *tieredCluster) expectRecords(topic string, start int) {
	c.t.Helper()
	if got := command(c.t, c.brokers[0].Addr(), "", "consume", topic, "--partition", "0", "-e"); got != recordsFrom(start) {
		c.t.Fatalf("want the records of %s from offset %d, got:\n%s", topic, start, got)
	}
}
