//go:build slow

package sim

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/observe/health"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
	"ottla/internal/record"
	"ottla/internal/transport"
)

// TestHealthWithoutQuorum: when two of three controllers are gone, both the one that is left and a
// broker say so. Only the controller is not ready, for the broker still serves; neither wants to be
// restarted. When the quorum is back all is well.
func TestHealthWithoutQuorum(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 3, 1)
		left, broker := w.nodes[0], w.brokers()[0]
		expect := func(when string, of *node, want string, ready bool) {
			t.Helper()
			problems := of.process.Problems()
			if got := kinds(problems); got != want {
				t.Errorf("%s node %d tells of %q, want %q", when, of.id, got, want)
			}
			if err := health.Ready(problems); (err == nil) != ready {
				t.Errorf("%s node %d is ready: %v, want %v", when, of.id, err, ready)
			}
			if err := of.process.Live(); err != nil {
				t.Errorf("%s node %d wants to be restarted: %v", when, of.id, err)
			}
		}
		time.Sleep(10 * time.Second)
		expect("at first", left, "", true)
		expect("at first", broker, "", true)
		w.nodes[1].crash()
		w.nodes[2].crash()
		died := time.Now()
		time.Sleep(10 * time.Second)
		expect("without a quorum", left, "no_controller", false)
		expect("without a quorum", broker, "no_controller", true)
		if since := broker.process.Problems()[0].Since; since.Before(died) {
			t.Errorf("the problem is there since %v, before it began at %v", since, died)
		}
		w.startAll()
		time.Sleep(20 * time.Second)
		expect("with a quorum again", left, "", true)
		expect("with a quorum again", broker, "", true)
	})
}

// TestHealthOfControllers: one of three controllers that is gone is a problem before another one
// stops. The active one tells of it.
func TestHealthOfControllers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 3, 1)
		tell := func() (all string) {
			time.Sleep(10 * time.Second)
			for _, n := range w.nodes {
				if n.process != nil {
					all += kinds(n.process.Problems())
				}
			}
			return all
		}
		if got := tell(); got != "" {
			t.Errorf("at first there is %q", got)
		}
		w.nodes[1].crash()
		if got := tell(); got != "controller_missing" {
			t.Errorf("without a controller there is %q", got)
		}
		w.startAll()
		if got := tell(); got != "" {
			t.Errorf("with all controllers there is %q", got)
		}
	})
}

// TestHealthOfBrokers: a broker that is gone is a problem that the others tell of, with the
// partitions that it led.
func TestHealthOfBrokers(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 1, 2)
		w.createTopic(w.brokers()[0], "a") // a partition on each broker
		w.brokers()[1].crash()
		time.Sleep(20 * time.Second)
		for _, n := range w.nodes[:2] {
			if got := kinds(n.process.Problems()); got != "offline_partitions broker_fenced" {
				t.Errorf("node %d tells of %q", n.id, got)
			}
		}
	})
}

// TestReadyInSync: a broker that was started again is ready once its replicas are in sync, not
// before. So a rolling update never takes away the next one while this one lacks records. Later it
// stays ready, whatever others do.
func TestReadyInSync(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 1, 3)
		topic := w.createReplicated("t", 3, 2)
		w.awaitInSync("t", 3)
		_, follower := w.leaderAndFollower("t")
		follower.crash()
		w.write("t", topic, "x")
		w.awaitInSync("t", 2)
		waited := false
		w.startAll()
		for health.Ready(follower.process.Problems()) != nil {
			waited = waited || follower.process.State() == "running"
			time.Sleep(time.Millisecond)
		}
		if isr := mustAsk[*kmsg.MetadataResponse](follower, metadataOf("t")).Topics[0].Partitions[0].ISR; len(isr) != 3 || !waited {
			t.Errorf("the broker is ready when %v are in sync; it waited for that: %v", isr, waited)
		}
		for _, n := range w.brokers() {
			if n != follower {
				n.crash()
			}
		}
		time.Sleep(20 * time.Second)
		if err := health.Ready(follower.process.Problems()); err != nil {
			t.Errorf("without the others it is not ready: %v", err)
		}
	})
}

// TestLeaderKnowsWithoutQuorum: when the controllers are gone nobody changes the metadata, but a
// leader still tells that a follower fell behind.
func TestLeaderKnowsWithoutQuorum(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 3, 3)
		topic := w.createReplicated("t", 3, 2)
		w.write("t", topic, "x")
		w.awaitInSync("t", 3)
		leader, follower := w.leaderAndFollower("t")
		w.nodes[0].crash()
		w.nodes[1].crash()
		follower.crash()
		_ = w.writeOnce(leader, topic, "y") // nobody can take the follower out of the in-sync set
		time.Sleep(time.Minute)
		if got := kinds(leader.process.Problems()); got != "no_controller work_stalled under_replicated_partitions broker_sick" {
			t.Errorf("the leader tells of %q", got)
		}
		said := mustAsk[*protocol.DescribeReplicasResponse](leader, new(protocol.DescribeReplicasRequest))
		if len(said.Topics) != 1 || said.UnheardMs < 30_000 {
			t.Fatalf("the leader says %+v", said)
		}
		for _, f := range said.Topics[0].Partitions[0].Followers {
			if lost := f.BrokerID == int32(follower.id); f.InSync == lost || f.Lag > 0 != lost {
				t.Errorf("of broker %d the leader says %+v", f.BrokerID, f)
			}
		}
	})
}

// TestHealthAdvisesOnSettings: a cluster of three names the topics that the fault model does not
// cover, and stays healthy.
func TestHealthAdvisesOnSettings(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 1, 3)
		broker := w.brokers()[0].process
		w.createReplicated("covered", 3, 2)
		if problems := broker.Problems(); len(problems) > 0 {
			t.Errorf("problems %+v, want none", problems)
		}
		w.createReplicated("uncovered", 3, 1)
		synctest.Wait()
		problems := broker.Problems()
		if len(problems) != 1 || !health.Healthy(problems) || !strings.Contains(problems[0].Means, "min.insync.replicas=1: uncovered (") {
			t.Errorf("problems %+v, want advice on one topic", problems)
		}
	})
}

// kinds lists the problems, without the advice on settings that most tests have chosen.
func kinds(problems []health.Problem) string {
	var list []string
	for p := range slices.Values(problems) {
		if p.Kind != health.OutsideFaultModel {
			list = append(list, string(p.Kind))
		}
	}
	return strings.Join(list, " ")
}

// TestHealthOfShareGroups: a share group that leaves records waiting is behind, unless they are
// delayed. The group's coordinator leads one of the two partitions.
func TestHealthOfShareGroups(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 1, 2)
		for _, n := range w.brokers() {
			n.settings = map[string]string{"offsets.topic.num.partitions": "1", "offsets.topic.replication.factor": "1",
				"share.coordinator.state.topic.num.partitions": "1", "share.coordinator.state.topic.replication.factor": "1",
				"share.coordinator.state.topic.min.isr": "1"}
		}
		w.startAll()
		defer w.stopAll()
		topic := mustAsk[*kmsg.CreateTopicsResponse](w.brokers()[0], createTopicOf("jobs", 2, 1)).Topics[0].TopicID
		mustAsk[*kmsg.FindCoordinatorResponse](w.brokers()[0], &kmsg.FindCoordinatorRequest{Version: 4, CoordinatorKeys: []string{"g"}})
		time.Sleep(2 * time.Second)
		coordinator, groups := w.leaderOf(records.GroupTopic), []string{"idle", "waits", "empty"}
		for _, g := range groups {
			mustAsk[*kmsg.AlterShareGroupOffsetsResponse](coordinator, &kmsg.AlterShareGroupOffsetsRequest{GroupID: g,
				Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{{Topic: "jobs", Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{}, {Partition: 1}}}}})
		}
		b, produce := record.NewBuilder(nil, record.BatchOptions{}), produceOf(topic, 2, "", 1)
		b.Append(record.Record{Timestamp: time.Now().UnixMilli(),
			Headers: []record.RecordHeader{{Key: []byte(protocol.DeliverAtHeader), Value: []byte("2100-01-01T00:00:00Z")}}})
		batch := b.Bytes()
		produce.Topics[0].Partitions[0].Records, produce.Topics[0].Partitions[1].Records = batch, batch
		for _, n := range w.brokers() {
			mustAsk[*kmsg.ProduceResponse](n, produce)
			member, err := transport.Dial(t.Context(), n.address(), transport.ClientOptions{Dial: w.dialer("client")})
			if err != nil {
				t.Fatal(err)
			}
			defer member.Close()
			go func() { // until the connection is closed
				for epoch, err := int32(0), error(nil); err == nil; epoch++ {
					_, err = member.Call(t.Context(), &kmsg.ShareFetchRequest{Version: 1, GroupID: &groups[1], MemberID: kmsg.StringPtr("m"),
						ShareSessionEpoch: epoch, MaxWaitMillis: 30_000, MinBytes: 1, MaxBytes: 1000, MaxRecords: 10,
						Topics: []kmsg.ShareFetchRequestTopic{{TopicID: topic, Partitions: []kmsg.ShareFetchRequestTopicPartition{{}, {Partition: 1}}}},
					})
				}
			}()
		}
		for range 12 {
			for _, g := range groups[:2] {
				mustAsk[*kmsg.ShareGroupHeartbeatResponse](coordinator,
					&kmsg.ShareGroupHeartbeatRequest{Version: 1, GroupID: g, MemberID: "m", SubscribedTopicNames: []string{"jobs"}})
			}
			time.Sleep(30 * time.Second)
		}
		var got []string
		for _, p := range coordinator.process.Problems() {
			if p.Group != "" {
				got = append(got, p.What)
			}
		}
		if want := []string{"Group idle is behind"}; !slices.Equal(got, want) {
			t.Errorf("problems %q, want %q", got, want)
		}
	})
}
