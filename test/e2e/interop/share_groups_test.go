//go:build interop

package interop

import (
	"context"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// shareState are the settings of __share_group_state. Snapshots and updates both occur.
var shareState = []string{
	"share.coordinator.state.topic.num.partitions=7", "share.coordinator.state.topic.replication.factor=1",
	"share.coordinator.state.topic.min.isr=1", "share.coordinator.snapshot.update.records.per.snapshot=2",
}

// TestExchangeShareGroups hands a directory to Apache and back. At each broker a Java share
// consumer accepts, releases and rejects a record. The next gets the released ones again, with
// their delivery counts, and no other. A member of another group stays through it all, and a
// deleted group stays deleted. Apache's tool sets and shows the offsets.
func TestExchangeShareGroups(t *testing.T) {
	dir, port := t.TempDir(), freePort(t)
	released := map[int]int{} // delivery counts by offset
	stayer := &kmsg.ShareGroupHeartbeatRequest{GroupID: "stays", MemberID: "m", SubscribedTopicNames: []string{"jobs"}}
	for round, start := range []func(*testing.T, int, string, ...string) *broker{startBrokerAt, startApacheProcess, startBrokerAt} {
		b := start(t, port, dir, append([]string{"group.share.delivery.count.limit=10",
			"group.share.session.timeout.ms=600000", "group.share.max.session.timeout.ms=600000"}, shareState...)...)
		if round == 0 {
			b.create(t, "jobs", 1)
			b.shareGroups(t, "--reset-offsets --group workers --topic jobs --to-earliest --execute", `workers +jobs +0 +0`)
		}
		b.lead(t, "jobs", 1)
		cl := b.jobsClient(t)
		if err := cl.ProduceSync(t.Context(), kgo.StringRecord("accept"), kgo.StringRecord("release"), kgo.StringRecord("reject")).FirstErr(); err != nil {
			t.Fatal(err)
		}
		b.takeJobs(t, 3*round, released)
		eventually(t, "the lag is that of the released records", func() bool { return b.lagging(t, "workers", int64(len(released))) == 1 })
		b.shareGroups(t, "--describe --group workers", fmt.Sprintf(`workers +jobs +0 +1 +%d`, len(released)))
		eventually(t, "the member that stays has its partition", func() bool {
			resp, err := stayer.RequestWith(t.Context(), cl)
			if err != nil || resp.ErrorCode != 0 {
				return false
			}
			stayer.MemberEpoch = resp.MemberEpoch
			return len(resp.Assignment.TopicPartitions) == 1
		})
		b.shareGroups(t, "--list", `^(stays\nworkers|workers\nstays)\n$`)
		b.shareGroups(t, "--reset-offsets --group gone --topic jobs --to-earliest --execute", `gone +jobs +0 +0`)
		b.shareGroups(t, "--delete-offsets --group gone --topic jobs", `jobs +Successful`)
		b.shareGroups(t, "--delete --group gone", `was successful`)
		b.stop(t)
	}
}

// takeJobs has a Java consumer take the three records from an offset on, and those that were
// released before.
func (b *broker) takeJobs(t *testing.T, first int, released map[int]int) {
	t.Helper()
	out, status := finish(t, startHosted(t, fmt.Sprintf("Jobs %s workers jobs %d", b.address, first+2)))
	got := map[int]int{}
	for line := range strings.Lines(out) {
		var offset, count int
		if _, err := fmt.Sscanf(line, "%d:%d", &offset, &count); err != nil {
			t.Fatalf("%q: %v", line, err)
		}
		got[offset] = count
	}
	want := append(slices.Sorted(maps.Keys(released)), first, first+1, first+2)
	if status != 0 || !slices.Equal(slices.Sorted(maps.Keys(got)), want) {
		t.Fatalf("exit status %d, delivery counts by offset %v; want the offsets %v", status, got, want)
	}
	t.Log("delivery counts by offset:", got)
	released[first+1] = 0
	for offset, before := range released {
		if released[offset] = got[offset]; got[offset] <= before {
			t.Errorf("offset %d has delivery count %d, and had %d", offset, got[offset], before)
		}
	}
}

// shareGroups runs Apache's kafka-share-groups, whose output must match want.
func (b *broker) shareGroups(t *testing.T, args, want string) {
	t.Helper()
	out, status := runHosted(t, toolPackage+"consumer.group.ShareGroupCommand --bootstrap-server "+b.address+" "+args)
	if status != 0 || !regexp.MustCompile(want).MatchString(out) {
		t.Fatalf("kafka-share-groups %s: exit status %d, and no %s in:\n%s", args, status, want, tail(out))
	}
}

// TestShareGroupsInMixedCluster: a broker of ottla and one of Apache each coordinate a group, lead
// half of the partitions, and keep half of the state. So each asks the other with all five APIs.
func TestShareGroupsInMixedCluster(t *testing.T) {
	const partitions = 16
	both := append([]string{"offsets.topic.num.partitions=2", "group.share.min.heartbeat.interval.ms=200", "group.share.heartbeat.interval.ms=200"}, shareState...)
	b := startBroker(t, t.TempDir(), both...)
	b.joinApache(t, both)
	b.create(t, "jobs", partitions)
	b.lead(t, "jobs", partitions)
	producer := b.jobsClient(t, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	second := kadm.Offsets{}
	for p := range int32(partitions) {
		second.AddOffset("jobs", p, 1, -1)
		if err := producer.ProduceSync(t.Context(), &kgo.Record{Partition: p}, &kgo.Record{Partition: p}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	for _, group := range []string{"a", "b"} { // one in each partition of __consumer_offsets
		eventually(t, group+" has its offsets", func() bool {
			altered, err := b.admin.AlterShareGroupOffsets(t.Context(), group, second)
			return err == nil && altered.Ok() && b.lagging(t, group, 1) == partitions
		})
		member := b.jobsClient(t, kgo.ShareGroup(group), kgo.ConsumeTopics("jobs"), kgo.FetchMaxWait(100*time.Millisecond))
		eventually(t, group+" has finished all", func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
			defer cancel()
			for _, r := range member.PollFetches(ctx).Records() {
				if r.Ack(kgo.AckAccept); r.Offset != 1 {
					t.Errorf("%s got offset %d of partition %d", group, r.Offset, r.Partition)
				}
			}
			return b.lagging(t, group, 0) == partitions
		})
		member.Close()
		if r, err := b.admin.DeleteGroup(t.Context(), group); err != nil || r.Err != nil {
			t.Errorf("delete %s: %v, %v", group, err, r.Err)
		}
	}
}

// joinApache starts an Apache broker as node 2 of b's cluster.
func (b *broker) joinApache(t *testing.T, more []string) {
	t.Helper()
	cluster, err := b.admin.BrokerMetadata(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	dir, port := t.TempDir(), freePort(t)
	if err := os.WriteFile(filepath.Join(dir, "meta.properties"), []byte("version=1\nnode.id=2\ncluster.id="+cluster.Cluster+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	startApacheProcess(t, port, dir, append([]string{"process.roles=broker", "node.id=2", "controller.quorum.bootstrap.servers=" + b.controller,
		fmt.Sprint("listeners=PLAINTEXT://127.0.0.1:", port)}, more...)...)
	eventually(t, "there are two brokers", func() bool {
		brokers, _ := b.admin.ListBrokers(t.Context())
		return len(brokers) == 2
	})
}

func (b *broker) jobsClient(t *testing.T, options ...kgo.Opt) *kgo.Client {
	t.Helper()
	cl, err := kgo.NewClient(append(options, kgo.SeedBrokers(b.address), kgo.DefaultProduceTopic("jobs"))...)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cl.Close)
	return cl
}

// lagging counts the partitions in which a share group has a certain lag.
func (b *broker) lagging(t *testing.T, group string, lag int64) (n int) {
	described, _ := b.admin.DescribeShareGroupOffsets(t.Context(), group) // the caller asks again
	for _, o := range described[group].Offsets.Sorted() {
		if o.Lag == lag {
			n++
		}
	}
	return n
}
