//go:build slow

package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/protocol"
	"ottla/test/testenv"
)

// TestDeadBrokerIsReplaced: a broker stays away, and half an hour later others have its replicas,
// with all records. When it is back, it has none.
func TestDeadBrokerIsReplaced(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 1, 4)
		for _, n := range w.nodes {
			n.settings = map[string]string{"metadata.max.idle.interval.ms": "60000"}
		}
		w.startAll()
		defer w.stopAll()
		topic := w.createReplicated("t", 2, 1, "retention.ms=-1")
		for i := range 20 {
			w.write("t", topic, fmt.Sprint(i))
		}
		time.Sleep(time.Minute)
		dead := w.leaderOf("t")
		dead.kill()
		time.Sleep(25 * time.Minute)
		if p := w.partitionOf("t"); !slices.Contains(p.Replicas, int32(dead.id)) || len(p.Replicas) != 2 {
			t.Errorf("after 25 minutes the replicas are on %v", p.Replicas)
		}
		time.Sleep(10 * time.Minute)
		p := w.partitionOf("t")
		if slices.Contains(p.Replicas, int32(dead.id)) || len(p.Replicas) != 2 || len(p.ISR) != 2 {
			t.Fatalf("after 35 minutes the replicas are on %v, of which %v are in sync; %d is away", p.Replicas, p.ISR, dead.id)
		}
		if err := dead.start(t.Context()); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		for _, id := range p.Replicas {
			if got := len(w.nodes[id-1].readFrom(topic, 0)); got != 20 {
				t.Errorf("broker %d has %d of 20 records", id, got)
			}
		}
	})
}

// TestCopyIsThrottled: the leader has no CPU time to spare, so the replica of a dead broker is made
// anew at a megabyte a second, from its first byte on.
func TestCopyIsThrottled(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 1, 3)
		for _, n := range w.nodes {
			n.settings = map[string]string{"ottla.balance.dead.after.ms": "60000"}
		}
		w.startAll()
		defer w.stopAll()
		for _, n := range w.brokers() {
			n.kill()
		}
		time.Sleep(25 * time.Second) // so the brokers report between the balancer's looks
		w.startAll()
		topic := w.createReplicated("t", 2, 1)
		for range 6 {
			w.write("t", topic, strings.Repeat("x", 1e6))
		}
		p := w.partitionOf("t")
		dead := p.Replicas[1]
		w.nodes[dead-1].kill()
		// The brokers measure the CPU time of this process, so the test reports for the leader.
		busy := &protocol.ReportLoadRequest{BrokerID: p.Leader, CPU: 100, Cores: 1, DiskSize: 1 << 40, Topics: []protocol.ReportLoadRequestTopic{
			{TopicID: topic, Partitions: []protocol.ReportLoadRequestPartition{{In: 1000, Size: 6e6}}},
		}}
		for mustAsk[*protocol.ReportLoadResponse](w.nodes[0], busy).ErrorCode == kerr.StaleBrokerEpoch.Code {
			busy.BrokerEpoch++
		}
		var took time.Duration
		for deadline := time.Now().Add(3 * time.Minute); len(p.Replicas) > 2 || slices.Contains(p.Replicas, dead); time.Sleep(time.Second) {
			if time.Now().After(deadline) {
				t.Fatalf("the replicas are on %v", p.Replicas)
			}
			mustAsk[*protocol.ReportLoadResponse](w.nodes[0], busy)
			if p = w.partitionOf("t"); len(p.Replicas) > 2 {
				took += time.Second
			}
		}
		if took < 3*time.Second || took > 8*time.Second {
			t.Errorf("6 MB were copied in %v", took)
		}
	})
}

// TestIdleBrokerIsEmptied: four brokers have next to nothing to do, and three may be left. The last
// one is emptied before the cluster asks for one less, and is forgotten once it has stopped.
func TestIdleBrokerIsEmptied(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 1, 4)
		for _, n := range w.nodes {
			n.settings = map[string]string{"metadata.max.idle.interval.ms": "60000", "ottla.autoscale.min.brokers": "3"}
		}
		w.startAll()
		defer w.stopAll()
		var topics []uuid.UUID
		for i := range 6 {
			topics = append(topics, w.createReplicated(fmt.Sprint("t", i), 3, 2, "retention.ms=-1"))
			w.write(fmt.Sprint("t", i), topics[i], "a record")
		}
		last := w.nodes[4]
		wanted := func() int32 {
			return mustAsk[*protocol.DescribeBalanceResponse](w.brokers()[0], new(protocol.DescribeBalanceRequest)).Wanted
		}
		time.Sleep(25 * time.Minute)
		if n := wanted(); n != 4 {
			t.Errorf("after 25 minutes %d brokers are wanted", n)
		}
		for deadline := time.Now().Add(20 * time.Minute); wanted() != 3; time.Sleep(10 * time.Second) {
			if time.Now().After(deadline) {
				t.Fatalf("%d brokers are wanted", wanted())
			}
		}
		for i := range topics {
			if p := w.partitionOf(fmt.Sprint("t", i)); slices.Contains(p.Replicas, int32(last.id)) || len(p.ISR) != 3 {
				t.Errorf("topic %d is on %v, in sync %v, while one broker less is wanted", i, p.Replicas, p.ISR)
			}
		}
		last.stop()
		time.Sleep(time.Minute)
		req := kmsg.NewPtrDescribeClusterRequest()
		req.SetVersion(req.MaxVersion())
		req.IncludeFencedBrokers = true
		if left := len(mustAsk[*kmsg.DescribeClusterResponse](w.brokers()[0], req).Brokers); left != 3 {
			t.Errorf("%d brokers are registered", left)
		}
		if n := wanted(); n != 3 {
			t.Errorf("then %d brokers are wanted", n)
		}
	})
}

// TestIdleBrokerGetsItsShare: a fourth broker joins three that have next to nothing to do. Two
// minutes later it has a quarter of the replicas and of the leaderships, with their records.
func TestIdleBrokerGetsItsShare(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 1, 4)
		last := w.nodes[4]
		w.nodes = w.nodes[:4]
		w.startAll()
		defer w.stopAll()
		var topics []uuid.UUID
		for i := range 4 {
			topics = append(topics, w.createReplicated(fmt.Sprint("t", i), 3, 2))
			w.write(fmt.Sprint("t", i), topics[i], "a record")
		}
		time.Sleep(time.Minute)
		w.nodes = append(w.nodes, last)
		w.startAll()
		time.Sleep(2 * time.Minute)
		leaders, replicas := 0, 0
		for i, topic := range topics {
			p := w.partitionOf(fmt.Sprint("t", i))
			if p.Leader == int32(last.id) {
				leaders++
			}
			if slices.Contains(p.ISR, int32(last.id)) && len(last.readFrom(topic, 0)) == 1 {
				replicas++
			}
		}
		if leaders != 1 || replicas != 3 {
			t.Errorf("it leads %d of 4 partitions, and has %d of 12 replicas", leaders, replicas)
		}
	})
}
