//go:build chaos

package chaos

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/protocol/records"
	"ottla/internal/tiered/state"
	"ottla/test/testenv"
)

// TestMigrationOfRemoteStorage: two brokers of ottla and one of Apache Kafka share a cluster and
// the store of its old segments. Each replica moves from broker to broker until every one has
// followed and led what others had copied, and copied more.
//
// Then a leader of ottla trims the partitions. Apache Kafka skips its Lead and Move records, both
// as they are written and in the replay after a start, and leads from the new log start offset.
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
	ctx, cancel := context.WithTimeout(t.Context(), 8*patience)
	defer cancel()
	value := func(s string) *string { return &s }
	if r, err := c.admin.CreateTopic(ctx, nodes, 2, map[string]*string{
		"remote.storage.enable": value("true"), "segment.bytes": value("1048576"), "retention.ms": value("-1"), "local.retention.ms": value("1000"), "min.insync.replicas": value("1"),
	}, cold); err != nil {
		t.Fatal(err, r.ErrMessage)
	}
	var start, end int64
	for round := range int32(nodes + 1) {
		c.lead(func(p int32) []int32 {
			first := (p + round) % nodes
			return []int32{first + 1, (first+1)%nodes + 1}
		})
		end = c.extendCold(ctx, start, end)
	}

	apache := c.nodes[1]
	c.lead(func(int32) []int32 { return []int32{1, 2} })
	end = c.extendCold(ctx, start, end) // meanwhile Apache Kafka ends the replay for its new replica
	skipped := apache.skippedUpdates()
	start = 4000
	c.trimCold(start)
	c.awaitMoves(ctx, start)
	c.await("Apache Kafka has consumed the Move records", func(context.Context) error {
		if n := apache.skippedUpdates() - skipped; n < nodes {
			return fmt.Errorf("it has logged %d", n)
		}
		return nil
	})
	c.lead(func(int32) []int32 { return []int32{2, 1} })
	end = c.extendCold(ctx, start, end)

	// In a replay Apache Kafka logs no warning. It copies and reads only after the replay's end.
	c.lead(func(int32) []int32 { return []int32{1, 2} })
	apache.tell(syscall.SIGTERM)
	apache.awaitExit()
	start = 8000
	c.trimCold(start)
	c.awaitMoves(ctx, start)
	apache.start()
	c.lead(func(int32) []int32 { return []int32{2, 1} })
	end = c.extendCold(ctx, start, end)

	c.lead(func(int32) []int32 { return []int32{3, 2} }) // a new replica, which has seen no trim
	c.extendCold(ctx, start, end)
}

const (
	cold      = "cold" // the topic whose old segments are in the store
	coldRound = 3000   // records of 1 kB for each partition in each round
)

// extendCold appends a round of records to partitions that have [start, end), waits until their
// leaders have copied most of them, and reads all. It returns the new end.
func (c *cluster) extendCold(ctx context.Context, start, end int64) int64 {
	c.t.Helper()
	writer := c.newClient(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer writer.Close()
	var batch []*kgo.Record
	for range coldRound {
		for p := range int32(nodes) {
			batch = append(batch, &kgo.Record{Topic: cold, Partition: p, Value: fmt.Appendf(nil, "%01000d", end)})
		}
		end++
	}
	if err := writer.ProduceSync(ctx, batch...).FirstErr(); err != nil {
		c.t.Fatalf("write up to offset %d: %v", end, err)
	}
	c.await("most records are in the store only", func(ctx context.Context) error { return c.checkLocalStarts(ctx, end-coldRound/2) })
	c.readCold(ctx, start, end)
	c.t.Logf("%5.1fs each partition has the records [%d, %d)", c.now().Seconds(), start, end)
	return end
}

// trimCold deletes the records below an offset in each partition of the cold topic.
func (c *cluster) trimCold(start int64) {
	c.t.Helper()
	var offsets kadm.Offsets
	for p := range int32(nodes) {
		offsets.AddOffset(cold, p, start, -1)
	}
	c.await("the partitions are trimmed", func(ctx context.Context) error {
		trimmed, err := c.admin.DeleteRecords(ctx, offsets)
		return errors.Join(err, trimmed.Error())
	})
}

// awaitMoves reads __remote_log_metadata until each partition of the cold topic has a Lead record,
// and after it a Move to a log start offset. See docs/reference/format/object-store.md.
func (c *cluster) awaitMoves(ctx context.Context, start int64) {
	c.t.Helper()
	cl := c.newClient(kgo.ConsumeTopics(records.RemoteTopic), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer cl.Close()
	const startPos = 14 // in the header, after kind, flags, leader epoch and version
	led, moved := make([]bool, nodes), make([]bool, nodes)
	for slices.Contains(moved, false) {
		fetches := cl.PollFetches(ctx)
		if ctx.Err() != nil {
			c.t.Fatalf("partitions with a Lead record: %v, with a Move to offset %d: %v", led, start, moved)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			m, _, err := records.DecodeRemote(r.Value)
			if err != nil {
				c.t.Fatal(err)
			}
			update, ok := m.(*records.RemoteLogSegmentMetadataUpdateRecord)
			if !ok || len(r.Headers) == 0 {
				return
			}
			p, header := update.RemoteLogSegmentID.TopicIDPartition.Partition, r.Headers[0].Value
			switch state.Kind(header[0]) {
			case state.Lead:
				led[p] = true
			case state.Move:
				moved[p] = led[p] && int64(binary.BigEndian.Uint64(header[startPos:])) == start
			}
		})
	}
}

// skippedUpdates returns how many updates of unknown segments a broker of Apache Kafka has logged.
// Source: Kafka's RemotePartitionMetadataStore.
func (n *node) skippedUpdates() int {
	n.t.Helper()
	log, err := os.ReadFile(n.log.Name())
	if err != nil {
		n.t.Fatal(err)
	}
	return strings.Count(string(log), "Error occurred while updating the remote log segment")
}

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
// [start, end), once and in order.
func (c *cluster) readCold(ctx context.Context, start, end int64) {
	c.t.Helper()
	cl := c.newClient(kgo.ConsumeTopics(cold), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	defer cl.Close()
	next := slices.Repeat([]int64{start}, nodes)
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
