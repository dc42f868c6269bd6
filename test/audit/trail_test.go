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
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/audit"
	"ottla/internal/audit/trail"
	"ottla/internal/auth"
	"ottla/internal/base/vfs"
	"ottla/internal/observe/health"
	"ottla/internal/protocol"
)

// expect checks the actions and resources that a user sees, the oldest first.
func (c *cluster) expect(u *user, f audit.Filter, want string) {
	c.t.Helper()
	var got []string
	for _, e := range slices.Backward(c.entries(u, f)) {
		got = append(got, fmt.Sprint(e.Action, " ", e.Type, " ", e.Resource))
	}
	if strings.Join(got, ", ") != want {
		c.t.Errorf("the trail has %q, want %q", got, want)
	}
}

// TestOutlastsNodes loses the files of all nodes that have recorded a change, one after another,
// and then restarts the whole cluster.
func TestOutlastsNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 4, 3, nil)
		c.createTopic("t", []int32{4})
		c.produce("t", 2)
		c.did(c.admin.kadm.DeleteRecords(t.Context(), offset("t", 1)))
		const want = "create topic t, trim topic t"
		c.expect(c.admin, audit.Filter{Topic: "t"}, want)
		for id := 4; id > 0; id-- {
			c.stop(id)
			c.ok(c.disks[id].Remove("/data/" + trail.FileName))
			c.wait(5 * time.Second)
			c.expect(c.admin, audit.Filter{Topic: "t"}, want)
			c.start(id)
		}
		c.stop(4, 3, 2, 1)
		c.start(1, 2, 3, 4)
		c.expect(c.admin, audit.Filter{Topic: "t"}, want)
	})
}

func TestFailureBlocksNoChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 1, nil)
		isReported := func() bool {
			return slices.ContainsFunc(c.nodes[1].Problems(), func(p health.Problem) bool { return p.Kind == health.AuditTrail && !p.Unready })
		}
		resume := make(chan struct{})
		c.disks[1].Inject(func(op vfs.Op) error {
			if !strings.Contains(op.Path, trail.FileName) {
				return nil
			}
			<-resume
			return syscall.EIO
		})
		c.createTopic("hanging", []int32{1})
		c.createTopic("failing", []int32{1})
		close(resume)
		const want = "create topic hanging, create topic failing"
		if c.expect(c.admin, audit.Filter{User: "admin"}, want); !isReported() {
			t.Errorf("the problems are %+v", c.nodes[1].Problems())
		}
		c.disks[1].Inject(nil)
		if c.wait(10 * time.Second); isReported() {
			t.Error("the problem stays")
		}
		c.stop(1)
		c.start(1)
		c.expect(c.admin, audit.Filter{User: "admin"}, want)
	})
}

// TestLostQuorum: a change that the active controller has proposed may be committed after it has
// lost the leadership, and its client is told that it failed.
func TestLostQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 3, nil)
		active := int(c.admin.Controller(t.Context()))
		resume := make(chan struct{})
		for id, disk := range c.disks {
			if id != active {
				disk.Inject(func(vfs.Op) error { <-resume; return nil })
			}
		}
		_, _ = c.admin.client.Broker(active).Request(t.Context(), topicRequest("t", []int32{int32(active)})) // either outcome is possible
		c.wait(10 * time.Second)
		close(resume)
		c.wait(20 * time.Second)
		if entries := c.entries(c.admin, audit.Filter{Topic: "t"}); len(entries) == 0 || entries[0].Principal != "User:admin" || !entries[0].Unconfirmed {
			t.Errorf("the entries are %+v", entries)
		}
	})
}

func TestTeam(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := newCluster(t, 1, 1, nil), t.Context()
		c.did(c.admin.kadm.CreateACLs(ctx, kadm.NewACLs().Topics("shop.").Groups("shop.").ResourcePatternType(kadm.ACLPatternPrefixed).Allow("User:shop").Operations(kadm.OpAll)))
		c.createTopic("search.index", []int32{1})
		c.createTopic("shop.orders", []int32{1})
		c.ok(c.admin.ResetOffsets(ctx, "search.g", false, offset("search.index", 0)))
		posing := audit.ClientIDFor(&auth.Session{Principal: auth.Principal{Type: "User", Name: "admin"}, Host: "10.9.9.9"})
		shop := c.user("shop", kgo.ClientID(posing))
		c.did(shop.kadm.DeleteTopic(ctx, "shop.orders"))
		c.expect(shop, audit.Filter{}, "create topic shop.orders, delete topic shop.orders")
		c.expect(c.admin, audit.Filter{User: "shop"}, "delete topic shop.orders")
		if strings.Contains(c.logged(), "msg=denied") {
			t.Errorf("permitted requests have logged a denial:\n%s", c.logged())
		}

		c.did(shop.kadm.DeleteTopics(ctx, "search.index"))
		c.did(shop.kadm.DeleteGroups(ctx, "shop.none"))
		c.expect(c.admin, audit.Filter{User: "shop"}, "delete topic shop.orders")
		if _, err := c.admin.client.Request(ctx, new(protocol.ReportAuditRequest)); err == nil || kerr.IsRetriable(err) {
			t.Errorf("a client has sent entries to a broker: %v", err)
		}
	})
}
