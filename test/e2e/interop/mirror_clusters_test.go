//go:build interop && pipelines && mirroring

package interop

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/test/testenv"
)

// sourceSettings make Apache Kafka start and compact quickly.
var sourceSettings = []string{
	"offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=2", "group.initial.rebalance.delay.ms=0",
	"log.cleaner.backoff.ms=200", "auto.leader.rebalance.enable=false", "auto.create.topics.enable=false",
	"broker.session.timeout.ms=120000", "replica.lag.time.max.ms=120000",
}

// startKRaftSource starts two brokers of Apache Kafka in the host JVM, and returns the first.
func startKRaftSource(t *testing.T) *broker {
	t.Helper()
	first := startApache(t, t.TempDir(), sourceSettings...)
	second := joinApache(t, first)
	second.await(t)
	first.awaitBrokers(t, 2)
	return first
}

// joinApache starts Apache Kafka as broker 2 of a node's cluster. The caller awaits it.
func joinApache(t *testing.T, node *broker, more ...string) *broker {
	t.Helper()
	m, err := node.admin.BrokerMetadata(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	dir, port := t.TempDir(), freePort(t)
	if err := os.WriteFile(filepath.Join(dir, "meta.properties"), fmt.Appendf(nil, "version=1\nnode.id=2\ncluster.id=%s\n", m.Cluster), 0o644); err != nil {
		t.Fatal(err)
	}
	return beginApache(t, port, dir, slices.Concat(sourceSettings, more, []string{
		"process.roles=broker", "node.id=2", fmt.Sprint("listeners=PLAINTEXT://127.0.0.1:", port), "controller.quorum.bootstrap.servers=" + node.controller,
	})...)
}

// startZooKeeperSource starts ZooKeeper and brokers of an old release, and returns the first.
func startZooKeeperSource(t *testing.T, version string, count int) *broker {
	t.Helper()
	kafka, err := testenv.InstallZooKeeperKafka(t.Context(), version)
	if err != nil {
		t.Fatal(err)
	}
	dir, zooKeeperPort := t.TempDir(), freePort(t)
	cmd, err := kafka.ZooKeeper(context.Background(), zooKeeperPort, filepath.Join(dir, "zookeeper"))
	if err != nil {
		t.Fatal(err)
	}
	zooKeeper := startProcess(t, cmd)
	t.Cleanup(func() {
		if dies(zooKeeper); t.Failed() {
			t.Logf("ZooKeeper's log:\n%s", tail(zooKeeper.errs.String()))
		}
	})
	var brokers []*broker
	for id := 1; id <= count; id++ {
		port := freePort(t)
		cmd, err := kafka.Broker(context.Background(), zooKeeperPort, port, filepath.Join(dir, fmt.Sprint("broker", id)),
			append([]string{fmt.Sprint("broker.id=", id), "controlled.shutdown.enable=false"}, sourceSettings...))
		if err != nil {
			t.Fatal(err)
		}
		brokers = append(brokers, begin(t, cmd, port))
	}
	for _, b := range brokers {
		b.await(t)
	}
	brokers[0].awaitBrokers(t, count)
	return brokers[0]
}

// raiseEpoch has two brokers lead a topic's first partition in turns, until its leader epoch has
// risen by at least so much.
func (b *broker) raiseEpoch(t *testing.T, topic string, by int32) {
	t.Helper()
	target := b.partition(t, topic).LeaderEpoch + by
	eventually(t, fmt.Sprint(topic, " has leader epoch ", target), func() bool {
		p := b.partition(t, topic)
		if p.LeaderEpoch >= target || len(p.ISR) < len(p.Replicas) {
			return p.LeaderEpoch >= target
		}
		var req kadm.AlterPartitionAssignmentsReq
		req.Assign(topic, 0, []int32{3 - p.Leader, p.Leader})
		if _, err := b.admin.AlterPartitionAssignments(t.Context(), req); err != nil {
			t.Fatal(err)
		}
		// The election fails while the other broker has no replica. The next turn repeats it.
		if _, err := b.admin.ElectLeaders(t.Context(), kadm.ElectPreferredReplica, kadm.TopicsSet{topic: {0: {}}}); err != nil {
			t.Fatal(err)
		}
		return false
	})
}

// ends returns a topic's high watermarks by partition, or nil if one is not known.
func (b *broker) ends(t *testing.T, topic string) map[int32]int64 {
	listed, err := b.admin.ListEndOffsets(t.Context(), topic)
	if err != nil || listed.Error() != nil {
		return nil
	}
	ends := map[int32]int64{}
	listed.Each(func(o kadm.ListedOffset) { ends[o.Partition] = o.Offset })
	return ends
}

// awaitCopy waits until a topic has all that its source has now.
func (b *broker) awaitCopy(t *testing.T, source *broker, topic string) {
	t.Helper()
	var want map[int32]int64
	eventually(t, "the source has "+topic, func() bool {
		want = source.ends(t, topic)
		return len(want) > 0
	})
	eventually(t, fmt.Sprint(topic, " is copied up to ", want), func() bool {
		return maps.EqualFunc(b.ends(t, topic), want, func(got, want int64) bool { return got >= want })
	})
}

// tryMirror runs `ottla mirror` on the broker's cluster, and returns both outputs together.
func (b *broker) tryMirror(t *testing.T, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(t.Context()), patience)
	defer cancel()
	out, err := exec.CommandContext(ctx, ottla, slices.Concat([]string{"mirror"}, args, []string{"-b", b.address})...).CombinedOutput()
	return string(out), err
}

// mirror is tryMirror for a command that must succeed.
func (b *broker) mirror(t *testing.T, args ...string) string {
	t.Helper()
	began := time.Now()
	out, err := b.tryMirror(t, args...)
	if err != nil {
		t.Fatalf("ottla mirror %v: %v\n%s", args, err, out)
	}
	t.Logf("ottla mirror %v took %.1f s:\n%s", args, time.Since(began).Seconds(), out)
	return out
}
