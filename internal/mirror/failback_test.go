package mirror_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/admin/mirrors"
	"ottla/internal/observe/health"
	"ottla/internal/protocol"
	"ottla/internal/transport/memnet"
)

// reverseTo has the old source of the mirror m follow the topic orders.
func (c *cluster) reverseTo(old *cluster) mirrors.Reversal {
	c.t.Helper()
	plan, err := c.mirrors.PlanReversal(c.t.Context(), "m", old.mirrors, c.host+":9092", nil)
	must(c.t, err)
	must(c.t, c.mirrors.Reverse(c.t.Context(), plan))
	old.awaitCopy(c, "orders")
	return plan
}

func TestDrillsEndHealthy(t *testing.T) {
	inBubble(t, func(a, b *cluster) {
		t := a.t
		a.createTopic("orders", 1)
		a.write("orders", 0, "a")
		b.mirror(a, "orders")
		b.awaitCopy(a, "orders")
		for drill := range 2 {
			must(t, b.mirrors.Pause(t.Context(), "m"))
			time.Sleep(time.Second)
			a.write("orders", 0, "lost")
			plan, err := b.mirrors.PlanFailover(t.Context(), "m")
			must(t, err)
			_, err = b.mirrors.FailOver(t.Context(), plan, nil)
			must(t, err)
			b.write("orders", 0, "b")
			b.reverseTo(a)
			a.promote()
			a.reverseTo(b)
			time.Sleep(90 * time.Second)
			text := a.expectHealth(health.MirrorReversed)
			if !health.Healthy(a.node.Problems()) || !strings.Contains(text, "mirror m.") || strings.Count(text, "orders-0 (offsets") != drill+1 {
				t.Errorf("after drill %d: %s", drill, text)
			}
			b.expectHealth()
		}
		a.expect("orders", 0, "0:a 1:b 2:b")
	})
}

// TestReversalEmptiesCompactedPartitions: the old source has offsets 0 and 1 in common with the
// copy, and a group at its log end.
func TestReversalEmptiesCompactedPartitions(t *testing.T) {
	for name, c := range map[string]struct {
		policy            string
		loses, keepsOlder bool
		truncated         string // at the old source
	}{
		"compacted":           {"compact", true, false, "offsets 0 to 2"},
		"nothing is lost":     {"compact", false, false, ""},
		"not compacted":       {"delete", true, false, "offsets 2 to 2"},
		"older ones are kept": {"compact,delete", true, true, "offsets 2 to 2"},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(a, b *cluster) {
				t := a.t
				a.createTopic("orders", 1, "cleanup.policy", c.policy)
				a.write("orders", 0, "a")
				a.write("orders", 0, "b")
				must(t, b.mirrors.Create(t.Context(), protocol.MirrorSpec{Name: "m", Source: "a:9092", Topics: "orders", Settings: !c.keepsOlder}, false))
				b.awaitCopy(a, "orders")
				failover, err := b.mirrors.PlanFailover(t.Context(), "m")
				must(t, err)
				_, err = b.mirrors.FailOver(t.Context(), failover, nil)
				must(t, err)
				b.write("orders", 0, "c")
				if c.loses {
					a.write("orders", 0, "lost")
				}
				if c.keepsOlder {
					b.trim("orders", 1)
				}
				a.commit("billing", "orders", 0, 3)
				plan := b.reverseTo(a)
				a.expect("orders", 0, "0:a 1:b 2:c")
				if got := a.committed("billing", "orders", 0); got != 2 {
					t.Errorf("the group at the old source is at %d, want 2", got)
				}
				if emptied := len(plan.Emptied) > 0; emptied != strings.HasPrefix(c.truncated, "offsets 0") || plan.Cuts[0].Offset != 2 {
					t.Errorf("the plan is %+v", plan)
				}
				time.Sleep(90 * time.Second)
				if !c.loses {
					a.expectHealth()
				} else if text := a.expectHealth(health.MirrorReversed); !strings.Contains(text, c.truncated) {
					t.Errorf("health says %s; want %s", text, c.truncated)
				}
			})
		})
	}
}

func TestRevokedACLsStayRevoked(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		network, settings := memnet.New(), map[string]string{"authorizer.class.name": standardAuthorizer, "super.users": "User:ANONYMOUS"}
		a, b := startCluster(t, network, "a", settings), startCluster(t, network, "b", settings)
		const early, late, ofNode = "allow vera read topic literal orders", "allow walt read topic prefixed ord", "allow node read topic literal *"
		const ofBoth = "allow xena read group literal billing"
		kept := []string{"deny eve all topic literal orders", "allow ada write transactionalid literal t"}
		onlyA := []string{"allow vera read topic literal other", "allow vera read topic prefixed oth", "allow node clusteraction cluster literal kafka-cluster"}
		a.createTopic("orders", 1)
		a.createACLs(slices.Concat(kept, onlyA, []string{early, late, ofNode, ofBoth})...)
		b.createACLs(ofBoth)
		must(t, b.mirrors.Create(t.Context(), protocol.MirrorSpec{Name: "m", Source: "a:9092", Topics: "orders", ACLs: true}, false))
		b.awaitCopy(a, "orders")
		b.promote()

		b.deleteACLs(early, ofNode)
		if plan := b.reverseTo(a); fmt.Sprint(plan.DeletedACLs) != "[allow User:vera READ on topic orders]" {
			t.Errorf("the plan is %+v", plan)
		}
		a.expectACLs(kept, onlyA, []string{late, ofNode, ofBoth})
		b.deleteACLs(late)
		a.promote()
		a.reverseTo(b)
		a.deleteACLs(ofBoth)
		awaitSync()
		a.expectACLs(kept, onlyA, []string{ofNode})
		b.expectACLs(kept, []string{ofNode})
	})
}
