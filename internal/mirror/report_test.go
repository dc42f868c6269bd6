package mirror_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin/mirrors"
	"ottla/internal/protocol"
)

func (c *cluster) verify() mirrors.VerifiedPartition {
	c.t.Helper()
	v, err := c.mirrors.Verify(c.t.Context(), "m", nil, nil)
	must(c.t, err)
	return v.Partitions[0]
}

// TestVerifyCompacted compares logs that each side has compacted, and then lets the source purge a
// tombstone that is not copied.
func TestVerifyCompacted(t *testing.T) {
	inBubble(t, func(a, b *cluster) {
		t := a.t
		a.createTopic("table", 1, "cleanup.policy", "compact", "segment.ms", "100", "min.cleanable.dirty.ratio", "0", "delete.retention.ms", "0")
		must(t, b.mirrors.Create(t.Context(), protocol.MirrorSpec{
			Name: "m", Source: a.host + ":9092", Topics: "table", TopicConfig: []protocol.Setting{{Key: "min.compaction.lag.ms", Value: "86400000"}},
		}, false))
		compact := func(values ...string) { // each write rolls a segment
			for _, value := range values {
				time.Sleep(20 * time.Second)
				a.write("table", 0, value)
			}
			time.Sleep(20 * time.Second)
		}
		a.write("table", 0, "a1", "b1")
		b.awaitCopy(a, "table")
		compact("a2", "c1")
		a.expect("table", 0, "1:b1 2:a2 3:c1")
		if p := b.verify(); p.Verdict != mirrors.Equal || p.To != 4 || p.Keys != 3 {
			t.Errorf("after compaction: %+v", p)
		}

		must(t, b.mirrors.Pause(t.Context(), "m"))
		synctest.Wait()
		must(t, a.client.ProduceSync(t.Context(), &kgo.Record{Topic: "table", Key: []byte("b")}).FirstErr())
		compact("d1", "e1", "f1")
		a.expect("table", 0, "2:a2 3:c1 5:d1 6:e1 7:f1")
		if p := b.verify(); p.Verdict != mirrors.Inconclusive || p.Offset != 1 {
			t.Errorf("while the tombstone's offset is not copied: %+v", p)
		}
		must(t, b.mirrors.Resume(t.Context(), "m", nil))
		b.await("all records", func(m mirrors.Mirror) bool { return m.Partitions[0].End == 8 })
		if p := b.verify(); p.Verdict != mirrors.Differs || p.Offset != 1 {
			t.Errorf("without the tombstone: %+v", p)
		}
	})
}

// TestTornTransaction commits a transaction when one of its two topics is no longer copied.
func TestTornTransaction(t *testing.T) {
	inBubble(t, func(a, b *cluster) {
		t := a.t
		a.createTopic("debits", 1)
		a.createTopic("credits", 1)
		producer := a.beginTransaction("debits", 0, "5")
		must(t, produce(t.Context(), producer, "credits", 0, []string{"5"}))
		b.mirror(a, "debits|credits")
		b.awaitCopy(a, "credits")
		_, err := a.admin.DeleteTopic(t.Context(), "credits")
		must(t, err)
		must(t, producer.EndTransaction(t.Context(), kgo.TryCommit))
		b.expect("debits", 0, "0:5")

		check := func(when string, f mirrors.Failover) {
			if len(f.Transactions) != 1 || len(f.Problems) > 0 {
				t.Fatalf("%s: %+v", when, f)
			}
			if txn := f.Transactions[0]; fmt.Sprint(txn.Torn, txn.Aborted, txn.Committed) != "yes[credits-0] [debits-0]" {
				t.Errorf("%s: %+v", when, txn)
			}
		}
		for _, when := range []string{"first", "repeated"} {
			plan, err := b.mirrors.PlanFailover(t.Context(), "m")
			must(t, err)
			b.mirrors.FindTorn(t.Context(), &plan, nil)
			check(when+" plan", plan)
			report, err := b.mirrors.FailOver(t.Context(), plan, nil)
			must(t, err)
			check(when+" failover", report)
			b.write("credits", 0, "new")
		}
	})
}
