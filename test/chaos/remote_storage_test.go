//go:build chaos

package chaos

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/test/testenv"
)

// TestMigrationOfRemoteStorage: two brokers of ottla and one of Apache Kafka share a cluster and
// the store of its old segments. Each replica moves from broker to broker until every one has
// followed and led what others had copied, and copied more.
func TestMigrationOfRemoteStorage(t *testing.T) {
	objects := filepath.Join(labDir, t.Name(), "objects")
	plugin, err := testenv.RemoteStorage(t.Context(), objects)
	if err != nil {
		t.Fatal(err)
	}
	all := append(slices.Clone(settings), "remote.log.storage.system.enable=true", "ottla.cluster.id=AAAAAAAAAAAAAAAAAAAAAQ") // as testenv.KafkaNode formats
	remote := slices.Concat(all, plugin, []string{
		"process.roles=broker",
		"remote.log.manager.task.interval.ms=500", "log.retention.check.interval.ms=500",
		"rlmm.config.remote.log.metadata.topic.min.isr=2", "rlmm.config.remote.log.metadata.topic.num.partitions=3",
	})
	for id := range nodes {
		n := &node{host: host(id + 1), t: t, roles: "controller", own: append(slices.Clone(all), "process.roles=controller"),
			dir: filepath.Join(labDir, t.Name(), fmt.Sprintf("controller%d", id+1)), log: logFile(t, fmt.Sprintf("controller%d", id+1))}
		n.start()
		t.Cleanup(n.kill)
	}
	c := startCluster(t, func(n *node) { n.apache, n.roles, n.own = n.host == 2, "broker", remote })
	ctx, cancel := context.WithTimeout(t.Context(), 4*patience)
	defer cancel()
	value := func(s string) *string { return &s }
	if r, err := c.admin.CreateTopic(ctx, nodes, 2, map[string]*string{
		"remote.storage.enable": value("true"), "segment.bytes": value("1048576"), "retention.ms": value("-1"), "local.retention.ms": value("1000"), "min.insync.replicas": value("1"),
	}, cold); err != nil {
		t.Fatal(err, r.ErrMessage)
	}
	writer := c.newClient(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer writer.Close()
	const each = 3000 // records of 1 kB for each partition in each round
	for round := range int64(nodes + 1) {
		c.lead(func(p int32) []int32 {
			first := (int64(p) + round) % nodes
			return []int32{int32(first) + 1, int32((first+1)%nodes) + 1}
		})
		for i := range int64(each) {
			for p := range int32(nodes) {
				r := &kgo.Record{Topic: cold, Partition: p, Value: fmt.Appendf(nil, "%01000d", round*each+i)}
				writer.Produce(ctx, r, func(_ *kgo.Record, err error) {
					if err != nil {
						t.Errorf("round %d: write to partition %d: %v", round, p, err)
					}
				})
			}
		}
		if err := writer.Flush(ctx); err != nil {
			t.Fatal(err)
		}
		end := (round + 1) * each
		c.await("most records are in the store only", func(ctx context.Context) error { return c.checkLocalStarts(ctx, end-each/2) })
		c.readCold(ctx, end)
		t.Logf("%5.1fs round %d: each partition has %d records", c.now().Seconds(), round, end)
	}
}

const cold = "cold" // the topic whose old segments are in the store

// lead has brokers keep the replicas of the cold topic, the first of them as leader, and waits
// until they do.
func (c *cluster) lead(brokers func(partition int32) []int32) {
	c.t.Helper()
	var req kadm.AlterPartitionAssignmentsReq
	for p := range int32(nodes) {
		req.Assign(cold, p, brokers(p))
	}
	c.await("the partitions begin to move", func(ctx context.Context) error {
		answers, err := c.admin.AlterPartitionAssignments(ctx, req)
		return errors.Join(err, answers.Error())
	})
	c.await("the new replicas are in sync, and the first ones lead", func(ctx context.Context) error {
		m, err := c.admin.Metadata(ctx, cold)
		if err != nil {
			return err
		}
		var moved kadm.TopicsSet
		m.Topics.EachPartition(func(p kadm.PartitionDetail) {
			want := brokers(p.Partition)
			if !slices.Equal(p.Replicas, want) || len(p.ISR) < len(want) {
				err = errors.Join(err, fmt.Errorf("partition %d has replicas %v and ISR %v", p.Partition, p.Replicas, p.ISR))
			} else if p.Leader != want[0] {
				moved.Add(p.Topic, p.Partition)
			}
		})
		if err != nil || len(moved) == 0 {
			return err
		}
		_, err = c.admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, moved)
		return errors.Join(err, fmt.Errorf("other replicas lead %v", moved))
	})
}

// checkLocalStarts reports an error unless each partition of the cold topic begins on its leader's
// disk at an offset or behind it.
func (c *cluster) checkLocalStarts(ctx context.Context, least int64) error {
	starts, err := c.admin.ListLocalLogStartOffsets(ctx, cold)
	starts.Each(func(o kadm.ListedOffset) {
		if o.Err != nil || o.Offset < least {
			err = errors.Join(err, fmt.Errorf("partition %d begins on the disk at %d, %v", o.Partition, o.Offset, o.Err))
		}
	})
	return err
}

// readCold reads the cold topic from its beginning, and checks that each partition has the records
// [0, end), once and in order.
func (c *cluster) readCold(ctx context.Context, end int64) {
	c.t.Helper()
	cl := c.newClient(kgo.ConsumeTopics(cold), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer cl.Close()
	next := make([]int64, nodes)
	for slices.Min(next) < end {
		fetches := cl.PollFetches(ctx)
		if ctx.Err() != nil {
			c.t.Fatalf("read up to %v of %d", next, end)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if got := strings.TrimLeft(string(r.Value[:len(r.Value)-1]), "0") + string(r.Value[len(r.Value)-1:]); r.Offset != next[r.Partition] || got != fmt.Sprint(r.Offset) {
				c.t.Fatalf("partition %d: offset %d has record %s, want %d", r.Partition, r.Offset, got, next[r.Partition])
			}
			next[r.Partition]++
		})
	}
}
