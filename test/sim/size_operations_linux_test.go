//go:build slow

package sim

import (
	"context"
	"encoding/json"
	"errors"
	"math"
	"net/http"
	"net/http/httptest"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/admin"
	"ottla/internal/admin/backup"
	"ottla/internal/admin/declare"
	"ottla/internal/console/pages"
)

// A sizeOperation is something that a cluster does, or that is done to it. It checks its result.
type sizeOperation struct {
	name     string
	run      func(c *sizedCluster)
	collects bool // it allocates too much for the collector to be off
	weighs   bool // the live heap is measured afterwards
}

// sizeOperations run in this order, on one cluster. Those named as commands call what the command
// calls, without its printing.
var sizeOperations = []*sizeOperation{
	{name: "create", run: (*sizedCluster).create, collects: true},
	{name: "10 s idle", run: func(*sizedCluster) { idle(10 * time.Second) }, weighs: true},

	{name: "/metrics", run: (*sizedCluster).checkMetrics},
	{name: "/metrics/partitions", run: func(c *sizedCluster) {
		for _, n := range c.brokers() {
			c.scrape(c.registries[n].partitions)
		}
	}},
	{name: "cluster health", run: func(c *sizedCluster) {
		h, err := c.admin.Health(c.t.Context())
		if c.must(err); !h.Healthy {
			c.t.Error(h.Problems)
		}
	}},
	{name: "broker list", run: func(c *sizedCluster) {
		rows, err := c.admin.Brokers(c.t.Context())
		c.must(err)
		c.expect("brokers", len(rows), c.brokerCount)
	}},
	{name: "topic list", run: func(c *sizedCluster) {
		rows, err := c.admin.Topics(c.t.Context(), c.listTopics())
		c.must(err)
		c.expect("topics", len(rows), c.allTopics())
	}},
	{name: "topic describe", run: func(c *sizedCluster) {
		rows, err := c.admin.DescribeTopics(c.t.Context(), c.listTopics())
		c.must(err)
		c.expect("topics", len(rows), c.allTopics())
	}},
	{name: "group list", run: func(c *sizedCluster) {
		listed, err := admin.Groups(c.t.Context(), c.kadm)
		c.must(err)
		rows, err := c.admin.GroupLags(c.t.Context(), listed.Sorted())
		c.must(err)
		known := 0
		for _, g := range rows {
			if g.Lag == 0 && g.LagSeconds != nil {
				known++
			}
		}
		c.expect("groups with a known lag", known, c.groups+1)
	}},
	{name: "acl list", run: func(c *sizedCluster) {
		rows, err := c.admin.ACLs(c.t.Context(), admin.ACLFilter{})
		c.must(err)
		c.expect("ACLs", len(rows), c.acls)
	}},
	{name: "schema list", run: func(c *sizedCluster) {
		rows, err := c.registry.Subjects(c.t.Context(), false)
		c.must(err)
		c.expect("subjects", len(rows), c.schemas)
	}},
	{name: "export", run: func(c *sizedCluster) {
		text, _, err := declare.Export(c.t.Context(), declare.NewCluster(c.kafka, sizeTimeout), []string{"topics", "acls"})
		c.must(err)
		c.expect("topics", strings.Count(string(text), "topic-"), c.topics)
	}},
	{name: "backup", run: func(c *sizedCluster) {
		b, err := backup.NewReader(c.kafka, sizeTimeout).Take(c.t.Context(), nil)
		c.must(err)
		c.expect("groups", len(b.Groups), c.groups+1)
	}},

	{name: "page overview", run: func(c *sizedCluster) {
		c.expect("brokers", showPage(c, c.console.Overview).Brokers, c.brokerCount)
	}},
	{name: "page topics", run: func(c *sizedCluster) {
		c.expect("topics", len(showPage(c, c.console.Topics).Topics), c.allTopics()+1) // with __consumer_offsets
	}},
	{name: "page of a topic", run: func(c *sizedCluster) {
		page := showPage(c, func(ctx context.Context) (pages.TopicDetail, error) { return c.console.Topic(ctx, wideTopic) })
		c.expect("partitions", len(page.Partitions), c.widePartitions)
	}},
	{name: "page groups", run: func(c *sizedCluster) {
		c.expect("groups", len(showPage(c, c.console.Groups).Groups), c.groups+1)
	}},
	{name: "page of a group", run: func(c *sizedCluster) {
		page := showPage(c, func(ctx context.Context) (pages.GroupDetail, error) { return c.console.Group(ctx, sizedGroup(0)) })
		c.expect("partitions", len(page.Partitions), partitionsOfTopic)
	}},
	{name: "page access", run: func(c *sizedCluster) {
		c.expect("users", len(showPage(c, c.console.Access).Users), 1+c.acls/2)
	}},
	{name: "page schemas", run: func(c *sizedCluster) {
		page := showPage(c, func(ctx context.Context) (pages.Subjects, error) { return c.console.Subjects(ctx, "", 0) })
		c.expect("subjects", page.Total, c.schemas)
	}},

	{name: "refusals", run: (*sizedCluster).exceedLimits},

	{name: "broker failover", run: func(c *sizedCluster) {
		c.last().kill()
		c.awaitServed(2)
	}},
	{name: "degraded partition list", run: func(c *sizedCluster) {
		const ofSchemas = 1
		rows := c.admin.Partitions(c.t.Context(), c.listTopics())
		c.expect("partitions", len(rows), c.topics*partitionsOfTopic+c.widePartitions+ofSchemas)
	}},
	{name: "broker start", run: func(c *sizedCluster) {
		c.startAll()
		c.awaitServed(3)
	}},
	{name: "controller failover", run: func(c *sizedCluster) {
		c.nodes[c.activeController()-1].kill()
		c.createTopic(c.first(), "after")
	}},
	{name: "schema register", run: func(c *sizedCluster) { c.register(c.schemas) }},
	{name: "delete", run: (*sizedCluster).deleteAll, collects: true},
}

// allTopics counts the topics that are not internal: also wideTopic and _schemas.
func (c *sizedCluster) allTopics() int { return c.topics + 2 }

func (c *sizedCluster) listTopics() []kadm.TopicDetail {
	topics, err := c.kadm.ListTopics(c.t.Context())
	c.must(err)
	return topics.Sorted()
}

// checkMetrics scrapes all brokers. No kind of series may exceed its limit.
func (c *sizedCluster) checkMetrics() {
	const (
		ofOthers     = 10 // series of the groups that are reported as one, at most
		ofEachTopic  = 6
		otherMetrics = 3000 // series, at most
	)
	ofAllGroups := 0
	for _, n := range c.brokers() {
		text := c.scrape(c.registries[n].summaries)
		ofGroups, ofTopics := strings.Count(text, "\nottla_group_"), strings.Count(text, "\nottla_topic_")
		others := strings.Count(text, "\nottla_") - ofGroups - ofTopics
		if ofGroups > maxGroupSeries+ofOthers || ofTopics > ofEachTopic*(maxMetricTopics+1) || others > otherMetrics {
			c.t.Errorf("node %d has %d series of groups, %d of topics, and %d others", n.id, ofGroups, ofTopics, others)
		}
		ofAllGroups += ofGroups
	}
	if ofAllGroups == 0 {
		c.t.Error("no broker has series of groups")
	}
}

// exceedLimits checks that requests beyond a limit are refused at once, with the limit.
func (c *sizedCluster) exceedLimits() {
	ctx, began := c.t.Context(), time.Now()
	_, created := c.admin.CreateTopics(ctx, createTopicOf("huge", math.MaxInt32, 3), false)
	added := c.admin.AddPartitions(ctx, admin.PartitionsAdded{Topic: wideTopic, After: c.widePartitions + 10_001})
	for _, err := range []error{created, added} {
		if !errors.Is(err, kerr.PolicyViolation) || !strings.Contains(err.Error(), "at most 10,000 partitions") {
			c.t.Errorf("too many partitions: %v", err)
		}
	}
	if took := time.Since(began); took > time.Second {
		c.t.Errorf("the refusals took %v", took)
	}
}

// scrape returns the text of a node's metrics, and counts it as received.
func (c *sizedCluster) scrape(from prometheus.Gatherer) string {
	resp := httptest.NewRecorder()
	promhttp.HandlerFor(from, promhttp.HandlerOpts{}).ServeHTTP(resp, httptest.NewRequest(http.MethodGet, "/metrics", nil))
	c.expect("the HTTP status", resp.Code, http.StatusOK)
	c.traffic.received.Add(int64(resp.Body.Len()))
	return resp.Body.String()
}

// showPage returns a page of the console, and counts its JSON as received.
func showPage[P any](c *sizedCluster, get func(context.Context) (P, error)) P {
	c.t.Helper()
	page, err := get(c.t.Context())
	c.must(err)
	text, err := json.Marshal(page)
	c.must(err)
	c.traffic.received.Add(int64(len(text)))
	return page
}
