package audit_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/observe/health"
	"ottla/internal/protocol"
)

// ofShop returns the ACLs that allow the user shop everything with the topics and groups of a
// prefix.
func ofShop(prefix string) *kadm.ACLBuilder {
	return kadm.NewACLs().Topics(prefix).Groups(prefix).ResourcePatternType(kadm.ACLPatternPrefixed).Allow("User:shop").AllowHosts("*").Operations(kadm.OpAll)
}

// expectUnpermitted checks whether health names a setting beyond its owner's permissions.
func (c *cluster) expectUnpermitted(text string, want bool) {
	c.t.Helper()
	c.wait(time.Minute)
	h, err := c.admin.Health(c.t.Context())
	c.ok(err)
	if slices.ContainsFunc(h.Problems, func(p health.Problem) bool {
		return strings.Contains(p.Means, text)
	}) != want {
		c.t.Errorf("a warning with %q is wanted: %t; the problems are %+v", text, want, h.Problems)
	}
}

// TestUnpermittedDeadLetters: a revocation leaves a stored setting whose owner may not write its
// topic.
func TestUnpermittedDeadLetters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, ctx := newCluster(t, 1, 1, nil), t.Context()
		c.did(c.admin.kadm.CreateACLs(ctx, ofShop("shop.")))
		c.did(c.admin.kadm.CreateACLs(ctx, ofShop("dlq.")))
		c.createTopic("dlq.search", []int32{1}, "errors.deadletterqueue.group.enable=true")
		c.did(c.user("shop").client.Request(ctx, &kmsg.IncrementalAlterConfigsRequest{Resources: []kmsg.IncrementalAlterConfigsRequestResource{{
			ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: "shop.q",
			Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{{Name: "errors.deadletterqueue.topic.name", Value: new("dlq.search")}}}}}))
		const warning = "shop.q of User:shop writes to dlq.search"
		c.expectUnpermitted(warning, false)
		c.did(c.admin.kadm.DeleteACLs(ctx, ofShop("dlq.")))
		c.expectUnpermitted(warning, true)
	})
}

// TestTableNamedLikeLaterTopic: health names the table, and the topic's owner gets a remedy that
// works.
func TestTableNamedLikeLaterTopic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 1, 1, map[string]string{"ottla.table.store.url": storeURL})
		c.did(c.admin.kadm.CreateACLs(t.Context(), ofShop("shop.")))
		create := func(u *user, topic, name string, want int16) string {
			t.Helper()
			c.wait(time.Second)
			answer, err := u.client.Broker(1).Request(t.Context(),
				&protocol.AlterTableRequest{Op: protocol.CreateTable, Spec: protocol.TableSpec{Name: name, Topic: topic, Mode: protocol.TableAppend}})
			c.ok(err)
			resp := answer.(*protocol.AlterTableResponse)
			if resp.ErrorCode != want {
				t.Fatalf("table %s of %s: %+v", name, topic, resp)
			}
			return resp.ErrorMessage
		}
		c.createTopic("shop.eu", []int32{1})
		create(c.user("shop"), "shop.eu", "shop_eu_orders", 0)
		c.createTopic("shop-eu.orders", []int32{1})
		c.expectUnpermitted("shop_eu_orders of User:shop is named like topic shop-eu.orders", true)
		if message := create(c.admin, "shop-eu.orders", "shop_eu_orders", kerr.DuplicateResource.Code); !strings.Contains(message, "--name shop_eu_orders_2") {
			t.Errorf("the refusal is %q", message)
		}
		create(c.admin, "shop-eu.orders", "shop_eu_orders_2", 0)
	})
}
