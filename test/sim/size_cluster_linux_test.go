//go:build slow

package sim

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/admin"
	"ottla/internal/admin/schemas"
	"ottla/internal/base/vfs"
	"ottla/internal/config"
	"ottla/internal/console/pages"
	ottlanode "ottla/internal/node"
	"ottla/internal/protocol/records"
	"ottla/internal/transport"
)

// A dimension is a way in which a cluster can be large.
type dimension struct {
	name        string
	small, full int
	fixed       bool // -size does not scale it
	grow        func(c *contents, n int)
}

var dimensions = []dimension{
	{name: "brokers", small: 3, full: 9, fixed: true, grow: func(c *contents, n int) { c.brokerCount = n }},
	{name: "partitions", small: 5000, full: 50_000, grow: func(c *contents, n int) {
		c.brokerCount, c.widePartitions, c.topics = 9, n/5, n*4/5/partitionsOfTopic
		c.groups = c.topics
	}},
	{name: "groups", small: 10_000, full: 100_000, grow: func(c *contents, n int) { c.groups = n }},
	{name: "acls", small: 1000, full: 10_000, grow: func(c *contents, n int) { c.acls = n }},
	{name: "schemas", small: 10_000, full: 100_000, grow: func(c *contents, n int) { c.schemas = n }},
}

// sizes returns the two sizes to compare, for a part of the full ones.
func (d dimension) sizes(part float64) (small, large int) {
	if d.fixed {
		part = 1
	}
	return int(float64(d.small) * part), int(float64(d.full) * part)
}

// at returns the contents of a cluster that has size n in this dimension, and little else.
func (d dimension) at(n int) contents {
	c := contents{brokerCount: 3, topics: 3, widePartitions: 3, groups: 3, acls: 3, schemas: 3}
	d.grow(&c, n)
	return c
}

// contents say what a cluster has. Beside those counted here, it has the topic wideTopic, and the
// group readsAll.
type contents struct {
	brokerCount    int
	topics         int // of partitionsOfTopic partitions, with three replicas
	widePartitions int
	groups         int // each has an offset in one partition of a topic, and no members
	acls           int // half are of one user, and the others of a user each
	schemas        int // each has a subject of its own
}

const (
	partitionsOfTopic = 10
	wideTopic         = "wide"
	readsAll          = "reads-all" // has an offset in each topic, as a copy of the cluster would
	// maxGroupSeries is ottla.metrics.max.series. It is so low that the tiny cluster reaches it.
	maxGroupSeries = 100
	// maxMetricTopics is ottla.metrics.max.topics, likewise.
	maxMetricTopics = 3
	// sizeTimeout is how long clients wait, in virtual time.
	sizeTimeout = time.Minute
)

func sizedTopic(i int) string   { return fmt.Sprint("topic-", i) }
func sizedGroup(i int) string   { return fmt.Sprint("group-", i) }
func sizedSubject(i int) string { return fmt.Sprint("subject-", i) }

func sizedSchema(i int) string {
	return fmt.Sprintf(`{"type":"record","name":"R%d","fields":[{"name":"n","type":"int"}]}`, i)
}

func sizedACL(i int) admin.ACL {
	return admin.ACL{Permission: "ALLOW", Principal: fmt.Sprint("User:", i%2*i), Operation: "READ", Type: "TOPIC",
		Resource: fmt.Sprint("other-", i), Pattern: []string{"LITERAL", "LITERAL", "PREFIXED"}[i%3], Host: "*"}
}

// numbered returns n items.
func numbered[T any](n int, item func(i int) T) []T {
	items := make([]T, n)
	for i := range items {
		items[i] = item(i)
	}
	return items
}

// A sizedCluster is a world with three controllers, whose brokers have the given contents.
type sizedCluster struct {
	*world
	contents
	registries map[*node]metricRegistries
	traffic    clientTraffic

	// Each operation has new clients, as each command does.
	kafka    *kgo.Client
	kadm     *kadm.Client
	admin    *admin.Cluster
	registry *schemas.Registry
	console  *pages.Pages
}

// metricRegistries are what a node serves at /metrics and /metrics/partitions.
type metricRegistries struct{ summaries, partitions *prometheus.Registry }

// roomyDisk reports its free space without adding up all files, as vfs.Mem would.
type roomyDisk struct{ vfs.FS }

func (roomyDisk) Space(string) (total, free uint64, err error) { return 1 << 40, 1 << 39, nil }

// startSized starts a cluster for the contents, without creating them. It stops when the test ends.
func startSized(t *testing.T, of contents) *sizedCluster {
	c := &sizedCluster{contents: of, registries: map[*node]metricRegistries{}}
	c.world = newWorld(t, 1, 3, c.brokerCount)
	c.dialer = func(host string) transport.DialFunc {
		if host == "client" {
			return c.traffic.dialer(c.net.Dialer(host))
		}
		return c.net.Dialer(host)
	}
	var mu sync.Mutex // nodes start at the same time
	for _, n := range c.nodes {
		n.settings = map[string]string{
			"default.replication.factor": "3", "offsets.topic.num.partitions": "6", "ottla.metrics.max.series": fmt.Sprint(maxGroupSeries),
			"ottla.metrics.max.topics": fmt.Sprint(maxMetricTopics),
			// The largest sizes need more than the shares of a node with 1 GiB.
			"ottla.memory.topics.bytes": "1GiB", "ottla.memory.partitions.bytes": "1GiB", "ottla.memory.acls.bytes": "1GiB",
			"ottla.memory.groups.bytes": "1GiB", "ottla.memory.schemas.bytes": "1GiB",
			// Brokers have no super users, so that they check each request against the ACLs.
			"authorizer.class.name": config.StandardAuthorizer, "allow.everyone.if.no.acl.found": "true",
		}
		if n.controller {
			n.settings["super.users"] = "User:ANONYMOUS" // for the quorum to form
		} else {
			n.settings["ottla.schema.registry.listener"] = n.host() + ":8081"
		}
		n.adjust = func(o *ottlanode.Options) {
			r := metricRegistries{prometheus.NewRegistry(), prometheus.NewRegistry()}
			o.FS, o.Registerer, o.PartitionRegisterer = roomyDisk{o.FS}, r.summaries, r.partitions
			mu.Lock()
			defer mu.Unlock()
			c.registries[n] = r
		}
	}
	c.startAll()
	t.Cleanup(c.stopAll)
	return c
}

// diskMB returns the size of all files. They are on the heap, which those of real nodes are not.
func (c *sizedCluster) diskMB() (sum float64) {
	for _, n := range c.nodes {
		total, free, err := n.fs.Space("/")
		c.must(err)
		sum += float64(total-free) / 1e6
	}
	return sum
}

// first and last return brokers. The operations kill the last one.
func (c *sizedCluster) first() *node { return c.brokers()[0] }
func (c *sizedCluster) last() *node  { return c.nodes[len(c.nodes)-1] }

func (c *sizedCluster) connect() {
	c.kafka = c.client(admin.ClientOptions("test")...)
	c.kadm, c.admin, c.registry = kadm.NewClient(c.kafka), admin.New(c.kafka, sizeTimeout), schemas.BuiltIn(c.kafka, sizeTimeout)
	source, err := pages.Open(c.first().address, c.dialer("client"), nil, "", pages.Served{Version: "test"})
	c.must(err)
	c.console = source.For(pages.Unrestricted)
}

func (c *sizedCluster) disconnect() {
	c.kafka.Close()
	c.console.Close()
}

func (c *sizedCluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatalf("%.2000v\nthe nodes logged:\n%.4000s", err, &c.log)
	}
}

// mustAll is must for the results of a deletion.
func (c *sizedCluster) mustAll(failures map[string]error, err error) {
	c.t.Helper()
	c.must(errors.Join(append(slices.Collect(maps.Values(failures)), err)...))
}

// expect fails the test unless a number in a result is as it should be.
func (c *sizedCluster) expect(what string, got, want int) {
	c.t.Helper()
	if got != want {
		c.t.Errorf("%s: %d, want %d", what, got, want)
	}
}

// create creates the contents.
func (c *sizedCluster) create() {
	c.createTopics([]string{wideTopic}, c.widePartitions)
	for names := range slices.Chunk(numbered(c.topics, sizedTopic), 1000) {
		c.createTopics(names, partitionsOfTopic)
	}
	c.createGroups()
	_, err := c.admin.CreateACLs(c.t.Context(), numbered(c.acls, sizedACL))
	c.must(err)
	c.createSchemas()
	c.awaitServed(3)
}

// createGroups commits with many clients, so that the coordinators batch their writes.
func (c *sizedCluster) createGroups() {
	ctx := c.t.Context()
	var ofAll kadm.Offsets
	for i := range c.topics {
		ofAll.AddOffset(sizedTopic(i), 0, 0, -1)
	}
	until(c.t, "the first commit", func() error { return c.kadm.CommitAllOffsets(ctx, readsAll, ofAll) })
	errs := make([]error, min(1+c.groups/50, 256))
	var clients sync.WaitGroup
	for first := range errs {
		clients.Go(func() {
			client := kadm.NewClient(c.client())
			defer client.Close()
			for i := first; i < c.groups && errs[first] == nil; i += len(errs) {
				var offsets kadm.Offsets
				offsets.AddOffset(sizedTopic(i%c.topics), 0, 0, -1)
				errs[first] = client.CommitAllOffsets(ctx, sizedGroup(i), offsets)
			}
		})
	}
	clients.Wait()
	c.must(errors.Join(errs...))
}

// createSchemas registers the first schema, which creates the topic. It writes the others as
// another registry would have, because each registration waits for a commit of its own.
func (c *sizedCluster) createSchemas() {
	c.register(0)
	var others []*kgo.Record
	for i := 1; i < c.schemas; i++ {
		others = append(others, &kgo.Record{
			Topic: records.SchemasTopic,
			Key:   fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":%q,"version":1,"magic":1}`, sizedSubject(i)),
			Value: fmt.Appendf(nil, `{"subject":%q,"version":1,"id":%d,"schema":%q,"deleted":false}`, sizedSubject(i), i+1, sizedSchema(i)),
		})
	}
	c.must(c.kafka.ProduceSync(c.t.Context(), others...).FirstErr())
	c.must(c.registry.Resume(c.t.Context()))
}

// register registers schema i, which must be the next one.
func (c *sizedCluster) register(i int) {
	var v schemas.Version
	until(c.t, "register a schema", func() (err error) { // its topic may be changing leaders
		v, err = c.registry.Register(c.t.Context(), sizedSubject(i), schemas.Content{Text: sizedSchema(i)}, false)
		return err
	})
	c.expect("the id", int(v.ID), i+1)
}

func (c *sizedCluster) createTopics(names []string, partitions int) {
	req := kmsg.NewPtrCreateTopicsRequest()
	for _, name := range names {
		req.Topics = append(req.Topics, createTopicOf(name, int32(partitions), 3).Topics...)
	}
	_, err := c.admin.CreateTopics(c.t.Context(), req, false)
	c.must(err)
}

// awaitServed waits until each partition has a running leader and inSync replicas in sync, as every
// running broker sees it, and all groups are loaded.
func (c *sizedCluster) awaitServed(inSync int) {
	c.t.Helper()
	until(c.t, "wait for leaders and coordinators", func() error {
		for _, n := range c.brokers() {
			if err := c.checkPartitions(n, inSync); err != nil {
				return err
			}
		}
		listed, err := admin.Groups(c.t.Context(), c.kadm)
		if err == nil && len(listed) != c.groups+1 {
			err = fmt.Errorf("%d groups are listed", len(listed))
		}
		return err
	})
}

func (c *sizedCluster) checkPartitions(seenBy *node, inSync int) error {
	if seenBy.process == nil {
		return nil
	}
	for topic := range seenBy.process.View().Image().Topics() {
		for id, p := range topic.Partitions() {
			if p.Leader < 0 || c.nodes[p.Leader-1].process == nil || len(p.ISR) < inSync {
				return fmt.Errorf("node %d has leader %d and ISR %v for %s-%d", seenBy.id, p.Leader, p.ISR, topic.Name, id)
			}
		}
	}
	return nil
}

// deleteAll deletes the contents but for the schemas, which have no deletion in bulk.
func (c *sizedCluster) deleteAll() {
	ctx := c.t.Context()
	c.must(c.admin.DeleteACLs(ctx, numbered(c.acls, sizedACL)))
	c.mustAll(c.admin.DeleteTopics(ctx, append(numbered(c.topics, sizedTopic), wideTopic)...))
	c.mustAll(c.admin.DeleteGroups(ctx, append(numbered(c.groups, sizedGroup), readsAll)...))
	idle(time.Second) // for the brokers to act on it
	c.expect("remaining ACLs", c.first().process.View().Image().ACLCount(), 0)
}
