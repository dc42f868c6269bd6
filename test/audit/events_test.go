package audit_test

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/audit/timeline"
)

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
