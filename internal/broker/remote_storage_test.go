package broker_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/auth"
	"ottla/internal/base/vfs"
	"ottla/internal/config"
	"ottla/internal/node"
	"ottla/internal/objstore"
	"ottla/internal/observe/health"
	"ottla/internal/protocol/records"
	"ottla/internal/transport/memnet"
	"ottla/test/testenv"
	"ottla/test/testnode"
)

// A remoteNode keeps old segments of its topics in a store in memory, and looks after them each
// second.
type remoteNode struct {
	*node.Node
	t       *testing.T
	disk    vfs.FS
	store   objstore.Store
	client  []kgo.Opt
	cl      *kgo.Client
	dial    func() *testnode.Client
	metrics prometheus.Gatherer
	log     nodeLog
}

// start starts the node, and a client of it.
func (n *remoteNode) start(settings map[string]string) {
	n.t.Helper()
	all := map[string]string{
		"listeners": "PLAINTEXT://node:9092,CONTROLLER://node:9093", "remote.log.storage.system.enable": "true", "remote.log.manager.task.interval.ms": "1000",
		"log.retention.check.interval.ms": "1000", "rlmm.config.remote.log.metadata.topic.num.partitions": "3", "ottla.remote.delete.delay.ms": "2000",
	}
	maps.Copy(all, settings)
	network := memnet.New()
	o := testnode.Options(n.t, n.disk, all)
	o.Store, o.Logger = n.store, slog.New(slog.NewTextHandler(&n.log, nil))
	b, dial, err := testnode.StartIn(n.t, network, o)
	if err != nil {
		n.t.Fatal(err)
	}
	n.Node, n.dial, n.metrics = b, dial, o.Registerer.(prometheus.Gatherer)
	n.client = []kgo.Opt{kgo.SeedBrokers("node:9092"), kgo.Dialer(network.Dialer("client")), kgo.ProducerLinger(0), kgo.ProducerBatchCompression(kgo.NoCompression())}
	if n.cl, err = kgo.NewClient(n.client...); err != nil {
		n.t.Fatal(err)
	}
}

func (n *remoteNode) stop() {
	n.t.Helper()
	n.cl.Close()
	testnode.MustClose(n.t, n.Node)
}

// startRemote starts a node with a topic t, whose segments are a few kB, and stay here for a
// second.
func startRemote(t *testing.T) *remoteNode {
	t.Helper()
	return startRemoteIn(t, objstore.NewDirectory(vfs.NewMem(), "/cold"))
}

// startRemoteIn is startRemote with another store.
func startRemoteIn(t *testing.T, store objstore.Store) *remoteNode {
	t.Helper()
	n := &remoteNode{t: t, disk: testnode.NewDisk(t), store: store}
	n.start(nil)
	value := func(s string) *string { return &s }
	r, err := kadm.NewClient(n.cl).CreateTopic(t.Context(), 1, 1, map[string]*string{
		"remote.storage.enable": value("true"), "internal.segment.bytes": value("5000"), "retention.ms": value("-1"), "local.retention.ms": value("1000"),
	}, "t")
	if err != nil {
		t.Fatalf("%v, %v", err, r.ErrMessage)
	}
	return n
}

// append appends records with the numbers [from, to), one each millisecond.
func (n *remoteNode) append(from, to int) {
	n.t.Helper()
	for i := from; i < to; i++ {
		r := &kgo.Record{Topic: "t", Value: fmt.Appendf(nil, "%0500d", i)}
		if err := n.cl.ProduceSync(n.t.Context(), r).FirstErr(); err != nil {
			n.t.Fatal(err)
		}
		time.Sleep(time.Millisecond)
	}
}

// produce is append, and waits until most of the records are in remote storage only.
func (n *remoteNode) produce(from, to int) {
	n.t.Helper()
	n.append(from, to)
	time.Sleep(10 * time.Second)
	if start, here := n.bounds(); start != 0 || here < int64(to-10) {
		n.t.Fatalf("the log begins at %d, and here at %d of %d", start, here, to)
	}
}

// bounds returns the log start offset, and the first offset that is on the disk.
func (n *remoteNode) bounds() (start, here int64) {
	n.t.Helper()
	p, err := n.Broker().Replicas.GetByName("t", 0)
	if err != nil {
		n.t.Fatal(err)
	}
	log, _, _ := p.Leadership()
	return log.ReadableStart(), log.LocalStart()
}

// consume reads the topic from its beginning, and checks that it has the records [from, to), once
// and in order.
func (n *remoteNode) consume(from, to int) {
	n.t.Helper()
	cl, err := kgo.NewClient(append(n.client, kgo.ConsumeTopics("t"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))...)
	if err != nil {
		n.t.Fatal(err)
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(n.t.Context(), time.Minute)
	defer cancel()
	for next := from; next < to; {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			n.t.Fatalf("reading record %d: %v", next, err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if want := fmt.Sprintf("%0500d", next); string(r.Value) != want || r.Offset != int64(next) {
				n.t.Fatalf("offset %d has record %.510s, want %d", r.Offset, r.Value, next)
			}
			next++
		})
	}
}

// stored returns the names of the objects of topics.
func (n *remoteNode) stored() (names []string) {
	n.t.Helper()
	for o, err := range n.store.List(n.t.Context(), "") {
		if err != nil {
			n.t.Fatal(err)
		}
		if !strings.HasPrefix(o.Name, "ottla-clusters/") {
			names = append(names, o.Name)
		}
	}
	return names
}

// alter sets settings of the topic, each as key=value.
func (n *remoteNode) alter(settings ...string) error {
	n.t.Helper()
	var changes []kadm.AlterConfig
	for _, s := range settings {
		key, value, _ := strings.Cut(s, "=")
		changes = append(changes, kadm.AlterConfig{Op: kadm.SetConfig, Name: key, Value: &value})
	}
	r, err := kadm.NewClient(n.cl).AlterTopicConfigs(n.t.Context(), changes, "t")
	if err != nil {
		n.t.Fatal(err)
	}
	return r[0].Err
}

// Old segments go to the object store and from the disk. Consumers read on as if nothing had
// happened, also after a restart.
func TestRemoteStorage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startRemote(t)
		n.produce(0, 100)
		n.consume(0, 100)
		n.stop()
		n.start(nil)
		n.produce(100, 200)
		n.consume(0, 200)
		n.stop()
	})
}

// Metrics tell what a topic has where, and what waits to be copied.
func TestRemoteMetrics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startRemote(t)
		defer n.stop()
		n.produce(0, 100)
		n.consume(0, 100)
		families, err := n.metrics.Gather()
		if err != nil {
			t.Fatal(err)
		}
		got := map[string]int{}
		for _, family := range families {
			for _, m := range family.Metric {
				if strings.HasPrefix(family.GetName(), "ottla_tier_") {
					got[family.GetName()] = int(m.GetGauge().GetValue() + m.GetCounter().GetValue() + float64(m.GetHistogram().GetSampleCount()))
				} else if len(m.Label) == 2 && m.Label[0].GetValue() == "remote" && m.Label[1].GetValue() == "t" {
					got["remote"] = int(m.GetGauge().GetValue())
				}
			}
		}
		copied, stored := got["ottla_tier_copied_bytes_total"], got["remote"]
		if copied < 50_000 || stored != copied || got["ottla_tier_pending_bytes"] != 0 || got["ottla_tier_fetch_duration_seconds"] < 10 {
			t.Errorf("metrics are %v", got)
		}
	})
}

// An awayStore answers nothing while it is away.
type awayStore struct {
	objstore.Store
	away atomic.Bool
}

func (s *awayStore) Put(ctx context.Context, name string, data io.ReaderAt, size int64) error {
	if s.away.Load() {
		return errors.New("the bucket is away")
	}
	return s.Store.Put(ctx, name, data, size)
}

// A store that is away for hours holds up nobody who writes. The node says since when, and what
// waits, and makes up for it afterwards.
func TestRemoteStorageIsAway(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := &awayStore{Store: objstore.NewDirectory(vfs.NewMem(), "/cold")}
		n := startRemoteIn(t, store)
		defer n.stop()
		trouble := func() (found []health.Problem) {
			return slices.DeleteFunc(n.Problems(), func(p health.Problem) bool { return p.Kind != health.RemoteStorage })
		}
		store.away.Store(true)
		left := time.Now()
		n.append(0, 100)
		if took := time.Since(left); took > time.Second {
			t.Errorf("writing took %v", took)
		}
		if p := trouble(); len(p) > 0 {
			t.Errorf("after %v it says: %v", time.Since(left), p)
		}
		away := 3 * time.Hour
		if testenv.Sampled() {
			away = 20 * time.Minute
		}
		time.Sleep(away)
		if p := trouble(); len(p) != 1 || p[0].Since.Sub(left) > 5*time.Minute || !strings.Contains(p[0].Means, "the bucket is away") {
			t.Errorf("after %v it says: %v", away, p)
		}
		if pending := n.Broker().Remote.Tier.Pending(); pending < 50_000 {
			t.Errorf("%d bytes wait", pending)
		}
		store.away.Store(false)
		n.produce(100, 200)
		n.consume(0, 200)
		if p := trouble(); len(p) > 0 {
			t.Errorf("afterwards it says: %v", p)
		}
	})
}

// A timestamp is looked for first in what only remote storage has.
func TestRemoteStorageByTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startRemote(t)
		defer n.stop()
		began := time.Now().UnixMilli()
		n.produce(0, 100)
		n.cl.ProduceSync(t.Context(), &kgo.Record{Topic: "t"})
		for _, after := range []int64{-5, 0, 1, 17, 50, 99, 100, 1000} {
			want := max(0, min(after, 100))
			found, err := kadm.NewClient(n.cl).ListOffsetsAfterMilli(t.Context(), began+after, "t")
			if o, _ := found.Lookup("t", 0); err != nil || o.Offset != want {
				t.Errorf("%d ms after the first record: offset %d, want %d, %v", after, o.Offset, want, err)
			}
		}
	})
}

// Retention reaches what is in remote storage, and deletes it there.
func TestRemoteRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startRemote(t)
		defer n.stop()
		n.produce(0, 100)
		before := len(n.stored())
		if err := n.alter("retention.bytes=20000"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		start, here := n.bounds()
		if start < 50 || start > 65 || here < 90 {
			t.Errorf("the log begins at %d, and here at %d", start, here)
		}
		if left := len(n.stored()); left >= before/2 {
			t.Errorf("%d of %d objects are left", left, before)
		}
		n.consume(int(start), 100)
	})
}

// A full segment may be kept back, so that it is not paid for twice while it is here anyway.
func TestRemoteCopyLag(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startRemote(t)
		defer n.stop()
		if err := n.alter("local.retention.ms=60000", "remote.copy.lag.ms=90000", "remote.copy.lag.bytes=-1"); err != kerr.InvalidConfig {
			t.Errorf("a lag beyond the local retention: %v", err)
		}
		if err := n.alter("local.retention.ms=60000", "remote.copy.lag.ms=30000", "remote.copy.lag.bytes=20000"); err != nil {
			t.Fatal(err)
		}
		for i := range 100 {
			if err := n.cl.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Value: fmt.Appendf(nil, "%0500d", i)}).FirstErr(); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(10 * time.Second)
		early := len(n.stored()) / 3
		disk := n.disk.(*vfs.Mem)
		disk.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpRead && strings.Contains(op.Path, "/t-0/") {
				t.Errorf("%s is read before its copy is due", op.Path)
			}
			return nil
		})
		time.Sleep(5 * time.Second)
		disk.Inject(nil)
		time.Sleep(25 * time.Second)
		if late := len(n.stored()) / 3; early < 6 || early > 9 || late < 12 {
			t.Errorf("copied were %d segments, and half a minute later %d", early, late)
		}
	})
}

// A deleted topic leaves nothing, also if the node stops before it has come to that.
func TestRemoteTopicIsDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startRemote(t)
		n.produce(0, 100)
		if _, err := kadm.NewClient(n.cl).DeleteTopic(t.Context(), "t"); err != nil {
			t.Fatal(err)
		}
		n.stop()
		if len(n.stored()) == 0 {
			t.Error("nothing was left for the next start")
		}
		time.Sleep(2 * time.Hour) // more than the clocks of brokers may differ
		n.start(nil)
		time.Sleep(5 * time.Second)
		if left := n.stored(); len(left) > 0 {
			t.Errorf("left are %q", left)
		}
		n.stop()
	})
}

// Remote storage is switched off for a topic that lives: it needs a word about what is there, and
// then the topic has only what the disk has.
func TestRemoteStorageIsSwitchedOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startRemote(t)
		defer n.stop()
		n.produce(0, 100)
		if err := n.alter("remote.storage.enable=false"); err != kerr.InvalidConfig {
			t.Errorf("without a word about what is there: %v", err)
		}
		if err := n.alter("remote.storage.enable=false", "remote.log.delete.on.disable=true"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(5 * time.Second)
		start, here := n.bounds()
		if left := n.stored(); start != here || len(left) > 0 {
			t.Errorf("the log begins at %d, and here at %d; left are %q", start, here, left)
		}
		n.consume(int(start), 100)
	})
}

// Two clusters do not share a place: neither knows which of the other's objects are needed.
func TestRemotePlaceOfAnotherCluster(t *testing.T) {
	testenv.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		n := startRemote(t)
		n.produce(0, 100)
		n.stop()
		before := n.stored()
		other := &remoteNode{t: t, disk: testnode.NewDisk(t), store: n.store}
		other.start(nil)
		time.Sleep(2 * time.Hour) // more than the clocks of brokers may differ
		other.stop()
		if after := n.stored(); !slices.Equal(before, after) {
			t.Errorf("another cluster has changed %d objects to %d", len(before), len(after))
		}
	})
}

// What is written to __remote_log_metadata decides which segments of any topic are read and
// deleted. A right to write to all topics is not enough for that.
func TestWhoWritesRemoteMetadata(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &remoteNode{t: t, disk: testnode.NewDisk(t), store: objstore.NewDirectory(vfs.NewMem(), "/cold")}
		n.start(map[string]string{"authorizer.class.name": config.StandardAuthorizer, "super.users": "User:admin"})
		defer n.stop()
		if _, err := n.Broker().Topics.InternalTopic(t.Context(), records.RemoteTopic); err != nil {
			t.Fatal(err)
		}
		grant := &kmsg.CreateACLsRequest{Version: 3}
		allow := func(user string, op kmsg.ACLOperation, kind kmsg.ACLResourceType, name string) {
			grant.Creations = append(grant.Creations, kmsg.CreateACLsRequestCreation{
				ResourceType: kind, ResourceName: name, ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
				Principal: "User:" + user, Host: "*", Operation: op, PermissionType: kmsg.ACLPermissionTypeAllow,
			})
		}
		allow("*", kmsg.ACLOperationWrite, kmsg.ACLResourceTypeTopic, "*")
		allow("broker", kmsg.ACLOperationClusterAction, kmsg.ACLResourceTypeCluster, auth.ClusterName)
		allow("plugin", kmsg.ACLOperationWrite, kmsg.ACLResourceTypeTopic, records.RemoteTopic)
		n.Broker().Forwarder().Forward(testnode.As(t, "admin"), grant)
		time.Sleep(time.Second)
		for user, want := range map[string]error{"eve": kerr.TopicAuthorizationFailed, "admin": nil, "broker": nil, "plugin": nil} {
			if err := n.Broker().CheckProduce(testnode.As(t, user), records.RemoteTopic); !errors.Is(err, want) {
				t.Errorf("%s: %v, want %v", user, err, want)
			}
		}
	})
}
