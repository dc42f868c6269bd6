package mirror_test

import (
	"context"
	"fmt"
	"maps"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/admin"
	"ottla/internal/admin/mirrors"
	"ottla/internal/node"
	"ottla/internal/protocol"
	"ottla/internal/transport/memnet"
	"ottla/test/testnode"
)

// A cluster is one node on a network in memory, with a client. Clusters of several nodes, and
// faults, are in the whole-system test.
type cluster struct {
	t       *testing.T
	network *memnet.Network
	host    string
	node    *node.Node
	client  *kgo.Client
	admin   *kadm.Client
	mirrors *mirrors.Client

	metrics, partitionMetrics *prometheus.Registry
}

func startCluster(t *testing.T, network *memnet.Network, host string, settings map[string]string) *cluster {
	return startClusterWith(t, network, host, settings, func(conn net.Conn) net.Conn { return conn })
}

// startClusterWith passes the node's connections to other hosts through wrap.
func startClusterWith(t *testing.T, network *memnet.Network, host string, settings map[string]string, wrap func(net.Conn) net.Conn) *cluster {
	all := map[string]string{
		"listeners": fmt.Sprintf("PLAINTEXT://%s:9092,CONTROLLER://%[1]s:9093", host), "transaction.state.log.num.partitions": "1",
		"share.coordinator.state.topic.num.partitions": "1", "auto.create.topics.enable": "false", "ottla.disk.reserve.bytes": "100000",
	}
	maps.Copy(all, settings)
	o := testnode.Options(t, testnode.NewDisk(t), all)
	o.Listen = func(_ context.Context, _, address string) (net.Listener, error) { return network.Listen(address) }
	o.Dial = func(ctx context.Context, kind, address string) (net.Conn, error) {
		conn, err := network.Dialer(host)(ctx, kind, address)
		if err != nil || strings.HasPrefix(address, host+":") {
			return conn, err
		}
		return wrap(conn), nil
	}
	c := &cluster{t: t, network: network, host: host, metrics: prometheus.NewRegistry(), partitionMetrics: prometheus.NewRegistry()}
	o.Registerer, o.PartitionRegisterer = c.metrics, c.partitionMetrics
	c.node = testnode.StartWith(t, o)
	c.client = c.newClient()
	c.admin, c.mirrors = kadm.NewClient(c.client), mirrors.New(c.client, 10*time.Second)
	return c
}

func (c *cluster) newClient(opts ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(append(admin.ClientOptions("0"), kgo.SeedBrokers(c.host+":9092"), kgo.Dialer(c.network.Dialer("client")),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MetadataMinAge(10*time.Millisecond)), opts...)...)
	must(c.t, err)
	c.t.Cleanup(client.Close)
	return client
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func (c *cluster) createTopic(name string, partitions int32, settings ...string) {
	c.t.Helper()
	configs := map[string]*string{}
	for i := 0; i < len(settings); i += 2 {
		configs[settings[i]] = &settings[i+1]
	}
	_, err := c.admin.CreateTopic(c.t.Context(), partitions, 1, configs, name)
	must(c.t, err)
}

func (c *cluster) setting(topic, key string) string {
	c.t.Helper()
	described, err := c.admin.DescribeTopicConfigs(c.t.Context(), topic)
	must(c.t, err)
	for _, config := range described[0].Configs {
		if config.Key == key {
			return config.MaybeValue()
		}
	}
	return ""
}

// write writes values in one batch, by a new idempotent producer.
func (c *cluster) write(topic string, partition int32, values ...string) {
	c.t.Helper()
	producer := c.newClient()
	defer producer.Close()
	must(c.t, produce(c.t.Context(), producer, topic, partition, values))
}

func produce(ctx context.Context, client *kgo.Client, topic string, partition int32, values []string) error {
	var records []*kgo.Record
	for _, v := range values {
		records = append(records, &kgo.Record{Topic: topic, Partition: partition, Key: []byte(v[:1]), Value: []byte(v)})
	}
	return client.ProduceSync(ctx, records...).FirstErr()
}

// beginTransaction writes values in a transaction, and leaves that open.
func (c *cluster) beginTransaction(topic string, partition int32, values ...string) *kgo.Client {
	c.t.Helper()
	producer := c.newClient(kgo.TransactionalID("t"))
	must(c.t, producer.BeginTransaction())
	must(c.t, produce(c.t.Context(), producer, topic, partition, values))
	return producer
}

func offsetsOf(topic string, partition int32, offset int64) (offsets kadm.Offsets) {
	offsets.AddOffset(topic, partition, offset, -1)
	return offsets
}

func (c *cluster) trim(topic string, before int64) {
	c.t.Helper()
	resp, err := c.admin.DeleteRecords(c.t.Context(), offsetsOf(topic, 0, before))
	must(c.t, err)
	must(c.t, resp.Error())
}

func (c *cluster) commit(group, topic string, partition int32, offset int64) {
	c.t.Helper()
	must(c.t, c.admin.CommitAllOffsets(c.t.Context(), group, offsetsOf(topic, partition, offset)))
}

func (c *cluster) committed(group, topic string, partition int32) int64 {
	c.t.Helper()
	offsets, err := c.admin.FetchOffsets(c.t.Context(), group)
	must(c.t, err)
	o, _ := offsets.Lookup(topic, partition)
	return o.At
}

// expect compares the committed records of a partition, each as offset:value.
func (c *cluster) expect(topic string, partition int32, want string) {
	c.t.Helper()
	consumer := c.newClient(kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {partition: kgo.NewOffset().AtStart()}}))
	defer consumer.Close()
	ctx, cancel := context.WithTimeout(c.t.Context(), time.Second)
	defer cancel()
	var got []string
	for ctx.Err() == nil {
		consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) { got = append(got, fmt.Sprintf("%d:%s", r.Offset, r.Value)) })
	}
	if text := strings.Join(got, " "); text != want {
		c.t.Errorf("%s-%d of cluster %s has %q, want %q", topic, partition, c.host, text, want)
	}
}

// mirror creates the mirror m.
func (c *cluster) mirror(source *cluster, topics string) {
	c.t.Helper()
	must(c.t, c.mirrors.Create(c.t.Context(), protocol.MirrorSpec{Name: "m", Source: source.host + ":9092", Topics: topics, Settings: true, Offsets: true}, false))
}

// await returns the mirror m once it is as wanted.
func (c *cluster) await(what string, wanted func(mirrors.Mirror) bool) mirrors.Mirror {
	c.t.Helper()
	for began := time.Now(); ; time.Sleep(250 * time.Millisecond) {
		m, err := c.mirrors.Describe(c.t.Context(), "m")
		must(c.t, err)
		if wanted(m) {
			return m
		}
		if time.Since(began) > 2*time.Minute {
			c.t.Fatalf("waited in vain for %s: %+v", what, m)
		}
	}
}

// awaitCopy waits until all partitions of a topic end where the source's do.
func (c *cluster) awaitCopy(source *cluster, topic string) {
	c.t.Helper()
	time.Sleep(20 * time.Millisecond) // for the client's metadata to expire
	synctest.Wait()
	ends, err := source.admin.ListEndOffsets(c.t.Context(), topic)
	must(c.t, err)
	c.await("a copy of "+topic, func(m mirrors.Mirror) bool {
		copied := 0
		for _, p := range m.Partitions {
			if end, ok := ends.Lookup(p.Topic, p.Partition); ok && p.End == end.Offset && p.Phase == protocol.PhaseMirroring && p.Problem == "" {
				copied++
			}
		}
		return copied == len(ends[topic])
	})
}

func (c *cluster) awaitProblem(topic string, partition int32, problem protocol.MirrorProblem) mirrors.Mirror {
	c.t.Helper()
	return c.await(string(problem), func(m mirrors.Mirror) bool {
		for _, p := range m.Partitions {
			if p.Topic == topic && p.Partition == partition {
				return p.Problem == problem
			}
		}
		return false
	})
}

// briefly has a promotion watch the source for a second.
var briefly = mirrors.PromoteOptions{Quiet: time.Second}

func (c *cluster) promote() {
	c.t.Helper()
	plan, err := c.mirrors.PlanPromotion(c.t.Context(), "m", briefly)
	must(c.t, err)
	_, err = c.mirrors.Promote(c.t.Context(), plan, nil)
	must(c.t, err)
}
