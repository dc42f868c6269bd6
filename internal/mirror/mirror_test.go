package mirror_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/admin/mirrors"
	"ottla/internal/protocol"
	"ottla/internal/transport/memnet"
)

// inBubble runs a test with the clusters a and b, in virtual time.
func inBubble(t *testing.T, test func(a, b *cluster)) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network := memnet.New()
		test(startCluster(t, network, "a", nil), startCluster(t, network, "b", nil))
	})
}

func TestPromote(t *testing.T) {
	inBubble(t, func(a, b *cluster) {
		t := a.t
		a.createTopic("orders", 2, "retention.ms", "86400000")
		a.write("orders", 0, "a", "b", "c")
		a.write("orders", 1, "d")
		a.commit("billing", "orders", 0, 2)
		b.mirror(a, "orders")
		b.awaitCopy(a, "orders")
		if got := b.setting("orders", "retention.ms"); got != "86400000" {
			t.Errorf("retention.ms is %s", got)
		}
		err := b.client.ProduceSync(t.Context(), &kgo.Record{Topic: "orders"}).FirstErr()
		if !errors.Is(err, kerr.PolicyViolation) {
			t.Errorf("a write to the mirrored topic: %v", err)
		}

		open := a.beginTransaction("orders", 0, "e")
		_, err = b.mirrors.PlanPromotion(t.Context(), "m", briefly)
		if refused := new(mirrors.RefusedError); !errors.As(err, &refused) || !strings.Contains(err.Error(), "transactions are open at the source in orders-0") {
			t.Errorf("promote with an open transaction: %v", err)
		}
		must(t, open.EndTransaction(t.Context(), kgo.TryCommit))
		a.commit("billing", "orders", 0, 5)
		time.Sleep(100 * time.Millisecond) // for the marker
		b.promote()
		if got := b.committed("billing", "orders", 0); got != 5 {
			t.Errorf("the group continues at %d, want 5", got)
		}

		// This producer has the id of the source's first, and begins with the same sequence.
		b.write("orders", 0, "f", "g", "h")
		b.expect("orders", 0, "0:a 1:b 2:c 3:e 5:f 6:g 7:h")

		a.write("orders", 1, "late")
		b.awaitProblem("orders", 1, protocol.LateWrites)
	})
}

func TestFailOverAndReverse(t *testing.T) {
	inBubble(t, func(a, b *cluster) {
		t := a.t
		a.createTopic("orders", 1)
		a.write("orders", 0, "a")
		open := a.beginTransaction("orders", 0, "torn")
		b.mirror(a, "orders")
		b.awaitCopy(a, "orders")
		must(t, b.mirrors.Pause(t.Context(), "m"))
		time.Sleep(time.Second)
		must(t, open.EndTransaction(t.Context(), kgo.TryCommit))
		a.write("orders", 0, "lost")
		a.commit("billing", "orders", 0, 4)
		old := admin.New(a.client, 10*time.Second)
		must(t, old.CommitOffsets(t.Context(), "queue", true, offsetsOf("orders", 0, 4)))
		b.await("the lag", func(m mirrors.Mirror) bool { return m.Lag == 2 })

		a.network.Cut(a.host, b.host)
		plan, err := b.mirrors.PlanFailover(t.Context(), "m")
		must(t, err)
		report, err := b.mirrors.FailOver(t.Context(), plan, nil)
		must(t, err)
		if p := report.Partitions[0]; report.Missing != 2 || p.End != 2 || p.Aborted != 1 {
			t.Errorf("the report is %+v", report)
		}
		b.write("orders", 0, "b", "c")
		b.expect("orders", 0, "0:a 3:b 4:c")

		a.network.Heal(a.host, b.host)
		reversal, err := b.mirrors.PlanReversal(t.Context(), "m", a.mirrors, b.host+":9092", nil)
		must(t, err)
		if want := []mirrors.Cut{{Topic: "orders", Offset: 2, End: 4}}; !slices.Equal(reversal.Cuts, want) {
			t.Errorf("the cuts are %+v, want %+v", reversal.Cuts, want)
		}
		must(t, b.mirrors.Reverse(t.Context(), reversal))
		a.awaitCopy(b, "orders")
		if got := a.committed("billing", "orders", 0); got != 2 {
			t.Errorf("the group at the old source is at %d, want 2", got)
		}
		if offsets, err := old.FetchOffsets(t.Context(), "queue", true); err != nil || offsets["orders"][0].At != 2 {
			t.Errorf("the share group at the old source is at %v, %v; want 2", offsets, err)
		}
		a.promote()
		a.write("orders", 0, "d")
		a.expect("orders", 0, "0:a 3:b 4:c 5:d")
	})
}

func TestTopicsFollow(t *testing.T) {
	inBubble(t, func(a, b *cluster) {
		t := a.t
		for _, topic := range []string{"app.taken", "app.empty", "other"} {
			a.createTopic(topic, 1)
			a.write(topic, 0, "source")
		}
		b.createTopic("app.empty", 1, "min.insync.replicas", "1")
		b.createTopic("app.taken", 1)
		b.write("app.taken", 0, "own")
		b.mirror(a, `app\..*`)
		b.awaitCopy(a, "app.empty")

		a.createTopic("app.new", 1, "cleanup.policy", "compact")
		b.awaitCopy(a, "app.new")
		_, err := a.admin.CreatePartitions(t.Context(), 2, "app.new")
		must(t, err)
		_, err = a.admin.AlterTopicConfigs(t.Context(), []kadm.AlterConfig{
			{Op: kadm.DeleteConfig, Name: "cleanup.policy"}, {Name: "retention.bytes", Value: new("1000000")}}, "app.new")
		must(t, err)
		a.write("app.new", 2, "x")
		b.await("the new partitions", func(m mirrors.Mirror) bool {
			if slices.ContainsFunc(m.Partitions, func(p mirrors.Partition) bool { return p.Problem != "" }) {
				t.Fatalf("a false alarm: %+v", m.Partitions)
			}
			return m.PartitionCount == 4 && m.Partitions[3].End == 1
		})
		b.awaitCopy(a, "app.new")
		if policy, bytes := b.setting("app.new", "cleanup.policy"), b.setting("app.new", "retention.bytes"); policy != "delete" || bytes != "1000000" {
			t.Errorf("cleanup.policy=%s, retention.bytes=%s", policy, bytes)
		}
		if resp, err := b.admin.CreatePartitions(t.Context(), 1, "app.new"); err != nil || !errors.Is(resp.Error(), kerr.PolicyViolation) {
			t.Errorf("add a partition to the mirrored topic: %v, %v", err, resp.Error())
		}

		m := b.await("the conflict", func(m mirrors.Mirror) bool { return len(m.Problems) > 0 })
		if m.TopicCount != 2 || !strings.Contains(m.Problems[0], "topic app.taken: it exists here") {
			t.Errorf("%d topics, problems %q", m.TopicCount, m.Problems)
		}
		b.expect("app.taken", 0, "0:own")
	})
}

func TestSourceDeletesRecords(t *testing.T) {
	inBubble(t, func(a, b *cluster) {
		t := a.t
		a.createTopic("t", 1)
		a.write("t", 0, "a", "b", "c")
		a.trim("t", 1) // within a batch
		b.mirror(a, "t")
		b.await("the log start", func(m mirrors.Mirror) bool { return len(m.Partitions) == 1 && m.Partitions[0].Start == 1 })
		b.expect("t", 0, "1:b 2:c")

		must(t, b.mirrors.Pause(t.Context(), "m"))
		time.Sleep(time.Second)
		a.write("t", 0, "d")
		a.write("t", 0, "e")
		a.trim("t", 4)
		must(t, b.mirrors.Resume(t.Context(), "m", nil))
		m := b.awaitProblem("t", 0, protocol.SourceDeleted)
		time.Sleep(time.Minute)
		b.expect("t", 0, "1:b 2:c")

		must(t, b.mirrors.Resume(t.Context(), "m", m.Skippable()))
		b.awaitCopy(a, "t")
		b.expect("t", 0, "4:e")
	})
}

// A copy with a retention of its own does not follow its source's log start.
func TestOwnRetentionKeepsDeletedRecords(t *testing.T) {
	inBubble(t, func(a, b *cluster) {
		t := a.t
		a.createTopic("t", 1)
		a.write("t", 0, "a", "b", "c")
		must(t, b.mirrors.Create(t.Context(), protocol.MirrorSpec{
			Name: "m", Source: "a:9092", Topics: "t", Settings: true, TopicConfig: []protocol.Setting{{Key: "retention.ms", Value: "-1"}},
		}, false))
		b.awaitCopy(a, "t")
		a.trim("t", 2)
		awaitSync()
		b.expect("t", 0, "0:a 1:b 2:c")
	})
}

func TestSourceRecreatesTopic(t *testing.T) {
	inBubble(t, func(a, b *cluster) {
		t := a.t
		a.createTopic("t", 1)
		a.write("t", 0, "old")
		b.mirror(a, "t")
		b.awaitCopy(a, "t")
		_, err := a.admin.DeleteTopic(t.Context(), "t")
		must(t, err)
		b.awaitProblem("t", 0, protocol.SourceDeleted)
		a.createTopic("t", 1)
		a.write("t", 0, "new", "newer")
		a.commit("g", "t", 0, 1)
		b.awaitProblem("t", 0, protocol.SourceRecreated)
		awaitSync()
		if offsets, _ := b.admin.FetchOffsets(t.Context(), "g"); len(offsets) > 0 {
			t.Errorf("the offsets of the new topic were given to the old one: %v", offsets)
		}
		b.expect("t", 0, "0:old")
		if _, err := b.mirrors.PlanPromotion(t.Context(), "m", briefly); !errors.As(err, new(*mirrors.RefusedError)) {
			t.Errorf("promote: %v", err)
		}

		_, err = b.admin.DeleteTopic(t.Context(), "t")
		must(t, err)
		b.awaitCopy(a, "t")
		b.expect("t", 0, "0:new 1:newer")
	})
}

func TestThrottleAndLagWarning(t *testing.T) {
	inBubble(t, func(a, b *cluster) {
		t := a.t
		a.createTopic("t", 1, "cleanup.policy", "compact", "delete.retention.ms", "60000")
		for i := range 50 {
			a.write("t", 0, fmt.Sprint(i, strings.Repeat("x", 10_000)))
		}
		began := time.Now()
		must(t, b.mirrors.Create(t.Context(), protocol.MirrorSpec{Name: "m", Source: "a:9092", Topics: "t", Rate: 10_000}, false))
		m := b.awaitProblem("t", 0, protocol.LagNearsLimit)
		if p := m.Partitions[0]; p.LagSeconds < 30 || p.LagSeconds > 35 || p.LimitSeconds != 60 || p.Lag == 0 {
			t.Errorf("warned at %+v", p)
		}
		b.awaitCopy(a, "t")
		if took := time.Since(began); took < 45*time.Second {
			t.Errorf("500 kB at 10 kB/s took %s", took)
		}
		b.await("no lag", func(m mirrors.Mirror) bool { return m.LagSeconds == 0 && m.ProblemCount == 0 })
	})
}
