//go:build chaos

package chaos

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	// cores is how much of the processors each broker of TestBrokerJoins has.
	cores = 0.3
	// window is over how long its producers' p99 is taken at least.
	window = 30 * time.Second
)

// TestBrokerJoins: each broker has 0.3 of a core, and three of them have 70 % of that to do. A
// fourth one joins, and has its share within two minutes. Then it is drained, and goes. Producers
// hardly notice, and nothing is lost. It takes some eight minutes on a quiet machine; `make
// balance` runs it.
func TestBrokerJoins(t *testing.T) {
	c := newCluster(t)
	for _, n := range c.nodes {
		n.startWithin(cores)
	}
	c.connect()
	c.awaitBrokers(nodes)
	c.pace = 50 * time.Millisecond // most of the work is that of startLoad
	w := startProducers(c, "checked")
	load := startLoad(c)
	for {
		pause(context.Background(), 15*time.Second)
		busy := 0.0
		for _, b := range c.load() {
			busy += b.CPU / cores / nodes
		}
		if busy == 0 {
			continue // they have not reported yet
		}
		t.Logf("%5.0fs %5d records a second: the brokers are busy to %.0f %%", c.now().Seconds(), load.rate.Load(), 100*busy)
		if busy > 0.65 && busy < 0.75 {
			break
		}
		load.rate.Store(int64(float64(load.rate.Load()) * max(0.5, min(1.5, 0.7/busy))))
	}
	load.p99()
	pause(context.Background(), window)
	before := load.p99()

	added := c.addNode(nodes + 1)
	added.startWithin(cores)
	c.awaitBrokers(nodes + 1)
	began := c.now()
	for off := math.Inf(1); off > 0.1; {
		pause(context.Background(), time.Second)
		if c.now()-began > 2*time.Minute {
			t.Fatalf("after two minutes a broker is still %.0f %% off its share: %+v", 100*off, c.load())
		}
		off = 0
		for _, b := range c.load() {
			off = max(off, math.Abs(b.CPUShare-1))
		}
	}
	took, during := c.now()-began, load.p99()
	t.Logf("the new broker has its share after %.0fs; p99 was %v before, and %v meanwhile", took.Seconds(), before, during)
	if during > 2*before {
		t.Errorf("the p99 of producers was %v, and %v while the load was evened out", before, during)
	}

	c.ottla("broker", "drain", fmt.Sprint(added.host), "--yes", "--timeout", "60s")
	added.kill()
	c.nodes = c.nodes[:nodes]
	c.await("the broker is forgotten", func(ctx context.Context) error {
		c.ottla("broker", "remove", fmt.Sprint(added.host), "--yes")
		return nil
	})
	gone := c.now() - began - took
	pause(context.Background(), window-gone)
	leaving := load.p99()
	t.Logf("it was drained and removed after %.1fs; p99 was %v in the %s from then on", gone.Seconds(), leaving, window)
	if leaving > 2*before {
		t.Errorf("the p99 of producers was %v, and %v while a broker was drained", before, leaving)
	}
	load.stop()
	w.finishProducing()
	w.check()
	c.compareReplicas(w.topic)
}

// startWithin starts a node that has so much of the processors.
func (n *node) startWithin(cores float64) {
	n.t.Helper()
	group, err := os.MkdirTemp("/sys/fs/cgroup/cpu", "ottla-chaos-")
	if err != nil {
		n.t.Skipf("this machine lets nobody share out its processors: %v", err)
	}
	write := func(file, value string) {
		if err := os.WriteFile(filepath.Join(group, file), []byte(value), 0o644); err != nil {
			n.t.Fatal(err)
		}
	}
	n.t.Cleanup(func() {
		n.kill()
		_ = os.Remove(group) // as empty as the next start of the machine leaves it
	})
	write("cpu.cfs_period_us", "100000")
	write("cpu.cfs_quota_us", fmt.Sprint(int(cores*100_000)))
	n.start()
	write("cgroup.procs", fmt.Sprint(n.process.Pid))
}

// A brokerLoad is what `ottla balance status -o json` says of a broker.
type brokerLoad struct {
	ID       int32   `json:"id"`
	CPUShare float64 `json:"cpu_share"`
	CPU      float64 `json:"cpu"`
	Cores    float64 `json:"cores"`
}

func (c *cluster) load() []brokerLoad {
	c.t.Helper()
	var status struct {
		Brokers []brokerLoad `json:"brokers"`
	}
	if err := json.Unmarshal(c.ottla("balance", "status", "-o", "json"), &status); err != nil {
		c.t.Fatal(err)
	}
	return status.Brokers
}

// startLoad starts a load on 24 partitions, whose records are soon deleted.
func startLoad(c *cluster) *load {
	c.t.Helper()
	c.ottla("topic", "create", "load", "-p", "24", "--replication-factor", "3", "-c", "retention.bytes=10000000", "-c", "segment.bytes=5000000", "--if-not-exists")
	return newLoad(c.t, 500, c.newClient(kgo.DefaultProduceTopic("load"), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ProducerLinger(5*time.Millisecond), kgo.UnknownTopicRetries(-1)))
}
