package audit_test

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/audit/timeline"
	"ottla/internal/audit/trail"
	"ottla/internal/base/vfs"
	"ottla/test/testenv"
)

// noRegistry keeps its topic out of the events.
var noRegistry = map[string]string{"ottla.schema.registry.listener": ""}

// events returns the events of some kinds that a user gets, the oldest first.
func (c *cluster) events(u *user, f timeline.Filter, kinds ...timeline.Kind) []timeline.Event {
	c.t.Helper()
	f.Kinds = kinds
	page, err := u.Events(c.t.Context(), f, 0)
	c.ok(err)
	slices.Reverse(page.Events)
	return page.Events
}

func lines(events []timeline.Event) string {
	var text strings.Builder
	for _, e := range events {
		text.WriteString(strings.TrimSuffix(e.Summary+": "+e.Facts(), ": ") + "\n")
	}
	return text.String()
}

func TestEventsOutlastANodeAndTheQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4, 3, nil)
		_, err := c.admin.kadm.CreateACLs(t.Context(), kadm.NewACLs().Allow("User:shop").Topics("shop.").ResourcePatternType(kadm.ACLPatternPrefixed).Operations(kadm.OpDescribe))
		c.ok(err)
		c.nodes[4].Events().Record(timeline.Event{Kind: timeline.MoveEnded, Summary: "Moved", Topics: []timeline.Topic{{Name: "shop.orders", Partitions: 1}, {Name: "pay", Partitions: 2}}})
		c.wait(5 * time.Second)
		c.stop(4)
		shop := c.user("shop")
		check := func(when string) {
			t.Helper()
			for u, want := range map[*user]string{c.admin: "Moved: 3 partitions of pay, shop.orders\n", shop: "Moved: 1 partition of shop.orders\n"} {
				if got := lines(c.events(u, timeline.Filter{}, timeline.MoveEnded)); got != want {
					t.Errorf("%s: got %q, want %q", when, got, want)
				}
			}
			if got := c.events(shop, timeline.Filter{Topic: "pay"}); len(got) > 0 {
				t.Errorf("%s: the filter reveals another team's topic: %s", when, lines(got))
			}
		}
		check("without its node")
		c.stop(1, 2, 3)
		c.start(1, 2, 3)
		check("after a restart")
		c.stop(2, 3)
		c.wait(10 * time.Second)
		check("without a quorum")
		if page, err := c.admin.Events(t.Context(), timeline.Filter{}, 1); err != nil || !page.Partial || !page.More {
			t.Errorf("without a quorum: %+v, %v", page, err)
		}
	})
}

// expectOnce fails unless exactly one of the events has a text, and returns it.
func (c *cluster) expectOnce(events []timeline.Event, text string) timeline.Event {
	c.t.Helper()
	found := slices.DeleteFunc(slices.Clone(events), func(e timeline.Event) bool { return !strings.HasPrefix(lines([]timeline.Event{e}), text) })
	if len(found) != 1 {
		c.t.Fatalf("%d events begin with %q:\n%s", len(found), text, lines(events))
	}
	return found[0]
}

func (c *cluster) activeController() int {
	for id, n := range c.nodes {
		if n.Controller() != nil {
			if _, active := n.Controller().Controller().Active(); active {
				return id
			}
		}
	}
	c.t.Fatal("no controller is active")
	return 0
}

// TestOneEventForAProblem: a broker is away while the controller changes, and all others restart.
func TestOneEventForAProblem(t *testing.T) {
	testenv.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4, 3, noRegistry)
		c.createTopic("orders", []int32{4, 1, 2})
		c.wait(time.Minute)
		if all := c.events(c.admin, timeline.Filter{}); slices.ContainsFunc(all, func(e timeline.Event) bool { return e.Severity != timeline.Info }) {
			t.Fatalf("a start has an event of a failure:\n%s", lines(all))
		}
		stopped := time.Now()
		c.stop(4)
		c.wait(time.Minute)
		active := c.activeController()
		c.stop(active)
		c.start(active)
		c.wait(time.Minute)
		c.stop(1, 2, 3)
		c.start(1, 2, 3)
		c.wait(time.Minute)
		started := time.Now()
		c.start(4)
		c.wait(time.Minute)

		all := c.events(c.admin, timeline.Filter{Node: new(int32(4)), Since: stopped})
		for text, at := range map[string]time.Time{
			"Node 4 stops on request": stopped, "Broker 4 is fenced: broker 4 shuts down": stopped, "Broker 4 is out of service": stopped,
			"Partitions have new leaders: broker 4 shuts down: 1 partition of orders": stopped, "Broker 4 has left ISRs: broker 4 shuts down": stopped,
			"Node 4 starts after a clean stop": started, "Broker 4 is in service": started, "Ended: Broker 4 is out of service": started,
			"Broker 4 has joined ISRs": started,
		} {
			if e := c.expectOnce(all, text); e.Time.Sub(at).Abs() > 3*time.Second {
				t.Errorf("%q is off by %v", text, e.Time.Sub(at))
			}
		}
		changes := c.events(c.admin, timeline.Filter{Since: stopped}, timeline.ControllerChanged)
		if !strings.HasSuffix(changes[0].Summary, fmt.Sprint("in place of node ", active)) {
			t.Errorf("after the stop of node %d:\n%s", active, lines(changes))
		}
		if got := strings.Count(c.logged(), `summary="Broker 4 is out of service`); got != 1 {
			t.Errorf("the problem has %d log lines", got)
		}
	})
}

func TestEventsOfMovesAndUpgrades(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := newCluster(t, 3, 1, noRegistry), t.Context()
		c.createTopic("orders", []int32{1})
		move := func(replicas ...int32) {
			c.did(c.admin.kadm.AlterPartitionAssignments(ctx, kadm.AlterPartitionAssignmentsReq{"orders": {0: replicas}}))
			c.wait(10 * time.Second)
		}
		move(2)
		c.stop(3)
		move(3)
		move()
		for _, u := range []kadm.FeatureUpdate{{Feature: "share.version", UpgradeType: 2}, {Feature: "share.version", MaxVersionLevel: 1, UpgradeType: 1}} {
			c.did(c.admin.kadm.UpdateFeatures(ctx, false, u))
			c.wait(10 * time.Second) // no change waits for its event
		}
		const want = "Replicas have moved: 1 partition of orders\nA move of replicas was cancelled: 1 partition of orders\n" +
			"The cluster is upgraded: share.version from 0 to 1\n"
		if got := lines(c.events(c.admin, timeline.Filter{}, timeline.MoveEnded, timeline.UpgradeEnded, timeline.ISRShrank, timeline.ISRGrew, timeline.LeadersChanged)); got != want {
			t.Errorf("the events are\n%s", got)
		}
	})
}

func TestFailureToSaveEventsIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 1, nil)
		c.disks[1].Inject(func(op vfs.Op) error {
			if strings.Contains(op.Path, trail.EventsFileName) {
				return syscall.ENOSPC
			}
			return nil
		})
		c.nodes[1].Events().Record(timeline.Event{Kind: timeline.Rebalance, Group: "g"})
		c.createTopic("orders", []int32{1})
		c.wait(time.Minute)
		c.expectOnce(c.events(c.admin, timeline.Filter{}), "Node 1 cannot save its events")
		c.disks[1].Inject(nil)
		c.wait(time.Minute)
		c.expectOnce(c.events(c.admin, timeline.Filter{}), "Ended: Node 1 cannot save its events")
	})
}
