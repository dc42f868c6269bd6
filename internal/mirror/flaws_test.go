package mirror_test

import (
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin/mirrors"
	"ottla/internal/observe/health"
	"ottla/internal/protocol"
	"ottla/internal/transport/memnet"
	"ottla/test/testenv/disguise"
)

// withEachSource runs a test with a source that has compaction marks, and with one that passes for
// Kafka 2.1. Its topic users keeps tombstones for a minute.
func withEachSource(t *testing.T, test func(a, b *cluster)) {
	t.Parallel()
	for name, wrap := range map[string]func(net.Conn) net.Conn{"ottla": func(conn net.Conn) net.Conn { return conn }, "kafka": disguise.Old} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				network := memnet.New()
				a := startCluster(t, network, "a", nil)
				a.createTopic("users", 1, "cleanup.policy", "compact", "segment.ms", "100", "min.cleanable.dirty.ratio", "0", "delete.retention.ms", "60000")
				test(a, startClusterWith(t, network, "b", nil, wrap))
			})
		})
	}
}

// erase deletes a key of users, and has the topic compacted every 20 seconds for a time.
func (c *cluster) erase(key string, d time.Duration) {
	c.t.Helper()
	must(c.t, c.client.ProduceSync(c.t.Context(), &kgo.Record{Topic: "users", Key: []byte(key)}).FirstErr())
	for range d / (20 * time.Second) {
		time.Sleep(time.Second)
		c.write("users", 0, "x")
		time.Sleep(19 * time.Second)
	}
}

func (c *cluster) expectRefusal(o mirrors.PromoteOptions, words string) {
	c.t.Helper()
	_, err := c.mirrors.PlanPromotion(c.t.Context(), "m", o)
	if _, refused := errors.AsType[*mirrors.RefusedError](err); !refused || !strings.Contains(err.Error(), words) {
		c.t.Errorf("the promotion has the error %v, want a refusal with %q", err, words)
	}
}

func (c *cluster) expectFailoverFlaw(words string) {
	c.t.Helper()
	for _, when := range []string{"first", "repeated"} {
		plan, err := c.mirrors.PlanFailover(c.t.Context(), "m")
		must(c.t, err)
		report, err := c.mirrors.FailOver(c.t.Context(), plan, nil)
		must(c.t, err)
		if flaws := fmt.Sprint(report.Flaws()); !strings.Contains(flaws, words) {
			c.t.Errorf("the %s failover reports %s, want %q", when, flaws, words)
		}
	}
}

func TestMissedTombstone(t *testing.T) {
	withEachSource(t, func(a, b *cluster) {
		t := a.t
		miss := func(key string) {
			a.write("users", 0, key)
			b.awaitCopy(a, "users")
			must(t, b.mirrors.Pause(t.Context(), "m"))
			time.Sleep(time.Second)
			a.erase(key, 3*time.Minute)
			must(t, b.mirrors.Resume(t.Context(), "m", nil))
			b.await("the problem, and all records", func(m mirrors.Mirror) bool {
				return m.Partitions[0].Problem == protocol.MissedTombstones && m.Partitions[0].Lag == 0
			})
		}
		b.mirror(a, "users")
		miss("a")
		b.expectHealth(health.MirrorIncomplete)
		b.expectRefusal(briefly, "users-0 may have missed tombstones")
		_, err := b.mirrors.PlanPromotion(t.Context(), "m", mirrors.PromoteOptions{SkipTombstoneCheck: true})
		must(t, err)

		// The remedy is a first copy of a log with gaps, which raises no alarm.
		_, err = b.admin.DeleteTopic(t.Context(), "users")
		must(t, err)
		b.awaitCopy(a, "users")
		b.expectHealth()

		miss("b")
		must(t, a.node.Close())
		b.awaitProblem("users", 0, protocol.MirrorBlocked)
		b.expectFailoverFlaw("users-0 may have missed tombstones")
	})
}

// TestNoTombstoneMissed has gaps in a first copy that takes many responses, and after a short
// pause.
func TestNoTombstoneMissed(t *testing.T) {
	withEachSource(t, func(a, b *cluster) {
		t := a.t
		for _, key := range "abcd" {
			a.write("users", 0, string(key)+strings.Repeat(".", 200_000))
			a.erase("z", time.Minute)
		}
		a.erase("z", 2*time.Minute)
		b.mirror(a, "users")
		b.awaitCopy(a, "users")
		a.erase("a", 3*time.Minute) // the mirror keeps up while this tombstone comes and goes
		must(t, b.mirrors.Pause(t.Context(), "m"))
		a.write("users", 0, "b")
		a.erase("b", 40*time.Second)
		must(t, b.mirrors.Resume(t.Context(), "m", nil))
		b.awaitCopy(a, "users")
		b.expectHealth()
		b.promote()
	})
}

// TestSlowFirstCopy takes longer than delete.retention.ms, but the source's marks show that it has
// removed no tombstone meanwhile.
func TestSlowFirstCopy(t *testing.T) {
	inBubble(t, func(a, b *cluster) {
		a.createTopic("users", 1, "cleanup.policy", "compact", "segment.ms", "100", "min.cleanable.dirty.ratio", "0", "delete.retention.ms", "1000")
		for _, key := range "abcd" {
			a.write("users", 0, string(key)+strings.Repeat(".", 50_000))
			a.erase("z", time.Minute)
		}
		a.erase("z", 2*time.Minute)
		must(a.t, b.mirrors.Create(a.t.Context(), protocol.MirrorSpec{Name: "m", Source: "a:9092", Topics: "users", Rate: 10_000}, false))
		b.awaitCopy(a, "users")
		b.promote()
	})
}

func TestStaleSource(t *testing.T) {
	inBubble(t, func(a, b *cluster) {
		t, c := a.t, startCluster(a.t, a.network, "c", nil)
		a.createTopic("orders", 1)
		a.write("orders", 0, "a")
		b.mirror(a, "orders")
		b.awaitCopy(a, "orders")
		c.mirror(b, "orders")
		c.awaitCopy(a, "orders")
		pause := func() {
			must(t, b.mirrors.Pause(t.Context(), "m"))
			time.Sleep(time.Second)
			a.write("orders", 0, "b")
			time.Sleep(time.Minute)
			if m := c.awaitProblem("orders", 0, protocol.SourceStale); m.LagSeconds < 50 {
				t.Errorf("the lag is %v s", m.LagSeconds)
			}
		}
		pause()
		c.expectHealth(health.MirrorIncomplete)
		c.expectRefusal(briefly, "the source is itself a mirror")

		must(t, b.mirrors.Resume(t.Context(), "m", nil))
		c.awaitCopy(a, "orders")
		c.expectHealth()
		_, err := c.mirrors.PlanPromotion(t.Context(), "m", briefly)
		must(t, err)

		pause()
		must(t, b.node.Close())
		c.awaitProblem("orders", 0, protocol.MirrorBlocked)
		c.expectFailoverFlaw("stale mirror of orders-0")
	})
}
