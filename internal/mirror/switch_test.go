package mirror_test

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin/mirrors"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
	"ottla/internal/transport/memnet"
	"ottla/test/testenv"
	"ottla/test/testenv/disguise"
)

// expectObstacle fails the test unless a switch was refused with these words.
func expectObstacle(t *testing.T, err error, words string) {
	t.Helper()
	if !errors.As(err, new(*mirrors.RefusedError)) || !strings.Contains(err.Error(), words) {
		t.Errorf("got %v, want a refusal with %q", err, words)
	}
}

// TestPromoteWithHiddenTopic: a source leaves a topic out of its metadata if the user has no right
// to it. That does not show that nothing is left to copy.
func TestPromoteWithHiddenTopic(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New()
		a, b := startSecuredSource(t, network, nil), startCluster(t, network, "b", nil)
		a.createACLs(mirrorRights[0], mirrorRights[1], describeOffsets)
		must(t, b.mirrors.Create(t.Context(), a.byPassword("PLAIN", sourcePassword), false))
		b.awaitCopy(a.cluster, "orders")
		plan, err := b.mirrors.PlanPromotion(t.Context(), "m", briefly)
		must(t, err)

		a.deleteACLs(mirrorRights[:2]...)
		time.Sleep(time.Second)
		a.write("orders", 0, "c")
		_, err = b.mirrors.PlanPromotion(t.Context(), "m", briefly)
		expectObstacle(t, err, "the source does not list orders-0")
		_, err = b.mirrors.Promote(t.Context(), plan, nil)
		expectObstacle(t, err, "the source does not list orders-0")

		a.createACLs(mirrorRights[:2]...)
		b.promote()
		b.expect("orders", 0, "0:a 1:b 2:c")
	})
}

// TestPromoteWithHiddenCoordinators: without Describe on __consumer_offsets, nothing shows that the
// brokers have listed all groups.
func TestPromoteWithHiddenCoordinators(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New()
		a, b := startSecuredSource(t, network, nil), startCluster(t, network, "b", nil)
		a.createACLs(mirrorRights...)
		spec := a.byPassword("PLAIN", sourcePassword)
		must(t, b.mirrors.Create(t.Context(), spec, false))
		b.awaitCopy(a.cluster, "orders")
		_, err := b.mirrors.PlanPromotion(t.Context(), "m", briefly)
		expectObstacle(t, err, "Describe on the topic __consumer_offsets")
		_, err = b.mirrors.PlanPromotion(t.Context(), "m", mirrors.PromoteOptions{SkipGroupCheck: true})
		must(t, err)

		spec.Offsets = false
		must(t, b.mirrors.Update(t.Context(), spec, false))
		b.promote()
	})
}

// TestPromoteWithPendingOffsets: a transaction has no record in a mirrored partition, or has its
// markers there already, while its offsets still await theirs.
func TestPromoteWithPendingOffsets(t *testing.T) {
	const open = "transactions are open at the source in the offsets of group g"
	t.Run("the group's first", func(t *testing.T) { testPendingOffsets(t, true, 1, open) })
	t.Run("later ones", func(t *testing.T) { testPendingOffsets(t, false, 1, open) })
	t.Run("too many to name", func(t *testing.T) { testPendingOffsets(t, true, 320, "too many groups and partitions to tell whose") })
}

// testPendingOffsets has n partitions, and n other groups.
func testPendingOffsets(t *testing.T, first bool, n int32, obstacle string) {
	inBubble(t, func(a, b *cluster) {
		t := a.t
		a.createTopic("t", n)
		a.write("t", 0, "a", "b")
		for i := range n {
			a.commit(fmt.Sprint("other-", i), "t", 0, 1)
		}
		if !first {
			a.commit("g", "t", 0, 1)
		}
		b.mirror(a, "t")
		b.awaitCopy(a, "t")
		producer := a.newClient(kgo.TransactionalID("txn"))
		id, epoch, err := producer.ProducerID(t.Context())
		must(t, err)
		added, err := (&kmsg.AddOffsetsToTxnRequest{TransactionalID: "txn", ProducerID: id, ProducerEpoch: epoch, Group: "g"}).RequestWith(t.Context(), producer)
		must(t, err)
		must(t, kerr.ErrorForCode(added.ErrorCode))
		topics, err := a.admin.ListTopics(t.Context(), "t")
		must(t, err)
		commit := &kmsg.TxnOffsetCommitRequest{TransactionalID: "txn", ProducerID: id, ProducerEpoch: epoch, Group: "g", Generation: -1,
			Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", TopicID: topics["t"].ID, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 2, LeaderEpoch: -1}}}}}
		pending, err := commit.RequestWith(t.Context(), producer)
		must(t, err)
		must(t, kerr.ErrorForCode(pending.Topics[0].Partitions[0].ErrorCode))

		_, err = b.mirrors.PlanPromotion(t.Context(), "m", briefly)
		expectObstacle(t, err, obstacle)

		ended, err := (&kmsg.EndTxnRequest{TransactionalID: "txn", ProducerID: id, ProducerEpoch: epoch, Commit: true}).RequestWith(t.Context(), producer)
		must(t, err)
		must(t, kerr.ErrorForCode(ended.ErrorCode))
		time.Sleep(time.Second) // for the marker
		b.promote()
		if got := b.committed("g", "t", 0); got != 2 {
			t.Errorf("the group continues at %d, want 2", got)
		}
	})
}

// TestPromoteWithoutCoordinator: no broker lists a group whose coordinator is offline, and none
// reports an error.
func TestPromoteWithoutCoordinator(t *testing.T) {
	var offline atomic.Bool
	withEditedSource(t, func() edit {
		return func(_ kmsg.Request, resp kmsg.Response) {
			if !offline.Load() {
				return
			}
			switch resp := resp.(type) {
			case *kmsg.ListGroupsResponse:
				resp.Groups = nil
			case *kmsg.MetadataResponse:
				for _, topic := range resp.Topics {
					if *topic.Topic == records.GroupTopic {
						topic.Partitions[0].Leader = -1
					}
				}
			}
		}
	}, func(a, b *cluster) {
		t := a.t
		a.createTopic("t", 1)
		a.write("t", 0, "a", "b")
		a.commit("g", "t", 0, 1)
		b.mirror(a, "t")
		awaitSync()
		a.commit("g", "t", 0, 2)
		offline.Store(true)
		if _, err := b.mirrors.PlanPromotion(t.Context(), "m", briefly); err == nil || !strings.Contains(err.Error(), records.GroupTopic+"-0") {
			t.Errorf("promote without a coordinator: %v", err)
		}
		offline.Store(false)
		b.promote()
		if got := b.committed("g", "t", 0); got != 2 {
			t.Errorf("the group continues at %d, want 2", got)
		}
	})
}

// TestReverseAgain: the old source has lost mirrored records, so it is cut before the mirrored end.
// A group beyond that cut still has a member when the command first runs.
func TestReverseAgain(t *testing.T) {
	inBubble(t, func(a, b *cluster) {
		t := a.t
		a.createTopic("t", 1)
		a.write("t", 0, "a")
		a.write("t", 0, "b", "c")
		b.mirror(a, "t")
		b.awaitCopy(a, "t")
		failover, err := b.mirrors.PlanFailover(t.Context(), "m")
		must(t, err)
		_, err = b.mirrors.FailOver(t.Context(), failover, nil)
		must(t, err)
		a.elect(b, "t", 1)
		a.write("t", 0, "x", "y")
		a.commit("g", "t", 0, 3)
		reverse := func() error {
			plan, err := b.mirrors.PlanReversal(t.Context(), "m", a.mirrors, "b:9092", nil)
			must(t, err)
			return b.mirrors.Reverse(t.Context(), plan)
		}

		member := a.newClient(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit())
		time.Sleep(5 * time.Second)
		if reverse() == nil {
			t.Error("a group with a member was rewound")
		}
		member.Close()
		must(t, reverse())
		a.awaitCopy(b, "t")
		a.expect("t", 0, "0:a 1:b 2:c")
		if got := a.committed("g", "t", 0); got != 1 {
			t.Errorf("the group is at %d, want 1", got)
		}
	})
}

// TestReverseKeepsRetention: the old source does not inherit the shorter retention of its copy.
func TestReverseKeepsRetention(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New()
		a, b := startCluster(t, network, "a", nil), startCluster(t, network, "b", map[string]string{"log.retention.check.interval.ms": "5000"})
		a.createTopic("t", 1)
		a.write("t", 0, "old")
		must(t, b.mirrors.Create(t.Context(), protocol.MirrorSpec{
			Name: "m", Source: "a:9092", Topics: "t", Settings: true, TopicConfig: []protocol.Setting{{Key: "retention.ms", Value: "30000"}},
		}, false))
		b.await("retention", func(m mirrors.Mirror) bool { return len(m.Partitions) == 1 && m.Partitions[0].Start == 1 })
		b.promote()
		b.write("t", 0, "new")

		reversal, err := b.mirrors.PlanReversal(t.Context(), "m", a.mirrors, "b:9092", nil)
		must(t, err)
		must(t, b.mirrors.Reverse(t.Context(), reversal))
		a.awaitCopy(b, "t")
		awaitSync()
		a.expect("t", 0, "0:old 1:new")
		if got := a.setting("t", "retention.ms"); got == "30000" {
			t.Errorf("the old source has retention.ms=%s", got)
		}
	})
}

// TestSwitchNamesOlderRecords: the copy has deleted a record by a retention that the mirror no
// longer has. The source deletes it too after a reversal, unless settings stop following.
func TestSwitchNamesOlderRecords(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New()
		a, b := startCluster(t, network, "a", nil), startCluster(t, network, "b", map[string]string{"log.retention.check.interval.ms": "5000"})
		a.createTopic("t", 1)
		a.write("t", 0, "old")
		spec := protocol.MirrorSpec{Name: "m", Source: "a:9092", Topics: "t", Settings: true, TopicConfig: []protocol.Setting{{Key: "retention.ms", Value: "5000"}}}
		must(t, b.mirrors.Create(t.Context(), spec, false))
		b.await("retention", func(m mirrors.Mirror) bool { return len(m.Partitions) == 1 && m.Partitions[0].Start == 1 })
		spec.TopicConfig = nil
		must(t, b.mirrors.Update(t.Context(), spec, false))
		awaitSync()

		want := []mirrors.Range{{Topic: "t", From: 0, To: 1}}
		plan, err := b.mirrors.PlanPromotion(t.Context(), "m", briefly)
		if err == nil { // the leader may not have asked the source since the retention changed
			_, err = b.mirrors.Promote(t.Context(), plan, nil)
		}
		if !errors.As(err, new(*mirrors.RefusedError)) || !strings.Contains(err.Error(), "older records of t-0") {
			t.Fatalf("got %v, want a refusal that names the partition", err)
		}
		plan, err = b.mirrors.PlanPromotion(t.Context(), "m", mirrors.PromoteOptions{Quiet: time.Second, SkipOlder: true})
		if err != nil || !slices.Equal(plan.Older, want) {
			t.Fatalf("the promotion names %v, with the error %v; want %v", plan.Older, err, want)
		}
		_, err = b.mirrors.Promote(t.Context(), plan, nil)
		must(t, err)
		reversal, err := b.mirrors.PlanReversal(t.Context(), "m", a.mirrors, "b:9092", nil)
		if err != nil || !slices.Equal(reversal.Older, want) {
			t.Errorf("the reversal names %v, with the error %v; want %v", reversal.Older, err, want)
		}

		spec.Settings = false
		must(t, b.mirrors.Update(t.Context(), spec, false))
		awaitSync()
		if reversal, err = b.mirrors.PlanReversal(t.Context(), "m", a.mirrors, "b:9092", nil); err != nil || len(reversal.Older) > 0 {
			t.Fatalf("without settings the reversal names %v, with the error %v", reversal.Older, err)
		}
		must(t, b.mirrors.Reverse(t.Context(), reversal))
		awaitSync()
		a.expect("t", 0, "0:old")
	})
}

// TestSourceEndsInGap: compaction has removed the source's last records. ottla keeps the header of
// their batch. Kafka before 4.0 does not, so no fetch reaches its end.
func TestSourceEndsInGap(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	t.Run("header", func(t *testing.T) { testSourceEndsInGap(t, 2) })
	t.Run("no header", func(t *testing.T) { testSourceEndsInGap(t, 1) })
}

// testSourceEndsInGap has a source that ends at offset 2, and whose batches end at batchesEnd.
func testSourceEndsInGap(t *testing.T, batchesEnd int64) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		t.Cleanup(func() { time.Sleep(time.Minute) }) // for an edit that still delays a response
		network, cut := memnet.New(), editFetches(func(f fetched) { f.endAt(batchesEnd) })()
		a := startCluster(t, network, "a", map[string]string{"log.dirs": "/d1,/d2", "log.cleaner.backoff.ms": "1000"})
		b := startClusterWith(t, network, "b", nil, func(conn net.Conn) net.Conn { return disguise.Edited(conn, cut) })
		a.createTopic("t", 1, "max.message.bytes", "20000000")
		a.write("t", 0, "a")
		// Compaction removes a record without a key and a producer. A move to another directory
		// seals a segment of this size.
		producer := a.newClient(kgo.DisableIdempotentWrite(), kgo.ProducerBatchMaxBytes(20_000_000))
		must(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: make([]byte, 17<<20)}).FirstErr())
		for _, dir := range []string{"/d1", "/d2"} {
			_, err := a.admin.AlterAllReplicaLogDirs(t.Context(), kadm.AlterReplicaLogDirsReq{dir: {"t": {0: {}}}})
			must(t, err)
			time.Sleep(time.Second)
		}
		_, err := a.admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{{Name: "cleanup.policy", Value: new("compact")}}, "t")
		must(t, err)
		time.Sleep(10 * time.Second)
		a.commit("g", "t", 0, 2)

		b.mirror(a, "t")
		b.await("the gap", func(m mirrors.Mirror) bool {
			return len(m.Partitions) == 1 && m.Partitions[0].End == batchesEnd && m.Lag == 2-batchesEnd
		})
		b.awaitCopy(a, "t")
		if v, err := b.mirrors.Verify(t.Context(), "m", nil, nil); err != nil || v.Verdict != mirrors.Equal {
			t.Errorf("verify: %+v, %v", v, err)
		}
		// The next copier compares the last batch, which the source does not have.
		must(t, b.mirrors.Pause(t.Context(), "m"))
		must(t, b.mirrors.Resume(t.Context(), "m", nil))
		time.Sleep(time.Minute)
		b.awaitNoProblem()
		b.promote()
		b.write("t", 0, "b")
		b.expect("t", 0, "0:a 2:b")
		if got := b.committed("g", "t", 0); got != 2 {
			t.Errorf("the group continues at %d, want 2", got)
		}

		reversal, err := b.mirrors.PlanReversal(t.Context(), "m", a.mirrors, "b:9092", nil)
		must(t, err)
		must(t, b.mirrors.Reverse(t.Context(), reversal))
		a.awaitCopy(b, "t")
		a.expect("t", 0, "0:a 2:b")
	})
}
