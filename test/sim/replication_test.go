//go:build slow

package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/record"
)

// TestNewPartitionIsFollowedAtOnce: a follower whose fetch waits for records of quiet partitions
// does not keep the first write to a new one waiting.
func TestNewPartitionIsFollowedAtOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 1, 3)
		quiet := w.createReplicated("quiet", 3, 2)
		w.write("quiet", quiet, "x")
		for i := range 10 {
			time.Sleep(5100 * time.Millisecond)
			name := fmt.Sprintf("new-%d", i)
			topic := w.createReplicated(name, 3, 2)
			synctest.Wait()
			began := time.Now()
			w.write(name, topic, "x")
			if took := time.Since(began); took > 100*time.Millisecond {
				t.Errorf("the first record of %s took %v", name, took)
			}
		}
	})
}

// TestInSyncSoonAfterRestart: the replicas of a broker that comes back join the in-sync sets at
// once, those of quiet partitions too.
func TestInSyncSoonAfterRestart(t *testing.T) {
	t.Parallel()
	seeds(t, func(t *testing.T, seed uint64) {
		w := startWorld(t, seed, 1, 3)
		const topics = 10
		var ids [topics]uuid.UUID
		for i := range topics {
			ids[i] = w.createReplicated(fmt.Sprint(i), 3, 2)
			w.write(fmt.Sprint(i), ids[i], "x")
		}
		w.brokers()[w.rng.IntN(3)].crash()
		for i := range topics / 2 {
			w.write(fmt.Sprint(i), ids[i], "y")
		}
		w.startAll()
		began := time.Now()
		for i := range topics {
			w.awaitInSync(fmt.Sprint(i), 3)
		}
		if took := time.Since(began); took > 3*time.Second {
			t.Errorf("seed %d: all were in sync %v after the start", seed, took)
		}
	})
}

// checkReplicas checks that the replicas of a partition, which are on these nodes, have the same
// records, and all that were acknowledged to each writer.
func (w *world) checkReplicas(nodes []*node, topic uuid.UUID, acknowledged [][]string) {
	w.t.Helper()
	time.Sleep(2 * time.Second) // until the followers know the high watermark
	synctest.Wait()
	var first []string
	for _, n := range nodes {
		values := n.readReplica(topic)
		if first == nil {
			first = values
		}
		if !slices.Equal(values, first) {
			w.t.Errorf("seed %d: node %d has other records than node %d: %d and %d", w.seed, n.id, nodes[0].id, len(values), len(first))
		}
	}
	for _, values := range acknowledged {
		at := 0
		for _, value := range values {
			i := slices.Index(first[at:], value)
			if i < 0 {
				w.t.Fatalf("seed %d: record %s was acknowledged and is not there, or out of order", w.seed, value)
			}
			at += i
		}
	}
}

// createReplicated creates a topic of one partition, with further settings, each as key=value.
func (w *world) createReplicated(name string, replicas int16, minISR int, settings ...string) uuid.UUID {
	w.t.Helper()
	req := createTopicOf(name, 1, replicas)
	for _, s := range append(settings, fmt.Sprint("min.insync.replicas=", minISR)) {
		key, value, _ := strings.Cut(s, "=")
		c := kmsg.NewCreateTopicsRequestTopicConfig()
		c.Name, c.Value = key, &value
		req.Topics[0].Configs = append(req.Topics[0].Configs, c)
	}
	resp := mustAsk[*kmsg.CreateTopicsResponse](w.brokers()[0], req).Topics[0]
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		w.t.Fatalf("seed %d: create topic %s: %v", w.seed, name, err)
	}
	return resp.TopicID
}

// partition returns what the first broker that answers says of partition 0 of a topic.
func (w *world) partition(topic string) (p kmsg.MetadataResponseTopicPartition, err error) {
	for _, n := range w.brokers() {
		var resp kmsg.Response
		if resp, err = w.askFor(2*time.Second, n, metadataOf(topic)); err != nil {
			continue
		}
		topics := resp.(*kmsg.MetadataResponse).Topics
		if len(topics) > 0 && len(topics[0].Partitions) > 0 {
			return topics[0].Partitions[0], nil
		}
		err = errors.New("the topic is not known")
	}
	return p, err
}

// partitionOf does what partition does, and fails the test if no broker answers.
func (w *world) partitionOf(topic string) kmsg.MetadataResponseTopicPartition {
	w.t.Helper()
	p, err := w.partition(topic)
	if err != nil {
		w.t.Fatalf("seed %d: partition 0 of %s: %v", w.seed, topic, err)
	}
	return p
}

// write writes a record with acks=all until that is acknowledged.
func (w *world) write(name string, topic uuid.UUID, value string) {
	w.t.Helper()
	var last error
	for deadline := time.Now().Add(2 * time.Minute); time.Now().Before(deadline); time.Sleep(50 * time.Millisecond) {
		p, err := w.partition(name)
		if err == nil && p.Leader < 0 {
			err = kerr.LeaderNotAvailable
		}
		if err == nil {
			err = w.writeOnce(w.nodes[p.Leader-1], topic, value)
		}
		if err == nil {
			return
		}
		last = err
	}
	w.t.Fatalf("seed %d: record %s was not acknowledged within two minutes: %v", w.seed, value, last)
}

// keepWriting starts writers, each of which writes one record after the other, with a pause. stop
// ends them, and returns what was acknowledged to each.
func (w *world) keepWriting(name string, topic uuid.UUID, writers int, pause time.Duration) (stop func() [][]string) {
	acknowledged := make([][]string, writers)
	ctx, cancel := context.WithCancel(context.Background())
	var writing sync.WaitGroup
	for i := range writers {
		writing.Go(func() {
			for n := 0; ctx.Err() == nil; n++ {
				value := fmt.Sprintf("%d-%d", i, n)
				w.write(name, topic, value)
				acknowledged[i] = append(acknowledged[i], value)
				time.Sleep(pause)
			}
		})
	}
	return func() [][]string {
		cancel()
		writing.Wait()
		return acknowledged
	}
}

func (w *world) writeOnce(leader *node, topic uuid.UUID, value string) error {
	return w.writeWithAcks(leader, topic, value, -1)
}

func (w *world) writeWithAcks(leader *node, topic uuid.UUID, value string, acks int16) error {
	resp, err := w.askFor(10*time.Second, leader, produceOf(topic, 1, value, acks))
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode)
}

// awaitInSync waits until all replicas of a topic are in sync.
func (w *world) awaitInSync(topic string, replicas int) {
	w.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(100 * time.Millisecond) {
		p, err := w.partition(topic)
		if err == nil && len(p.ISR) == replicas {
			return
		}
		if time.Now().After(deadline) {
			w.t.Fatalf("seed %d: in sync are %v of %v (%v)", w.seed, p.ISR, p.Replicas, err)
		}
	}
}

// readReplica returns the values of all committed records of partition 0 that the node's replica
// has.
func (n *node) readReplica(topic uuid.UUID) (values []string) { return n.readFrom(topic, 0) }

// readFrom is readReplica for the records from an offset on.
func (n *node) readFrom(topic uuid.UUID, offset int64) (values []string) {
	n.w.t.Helper()
	got := mustAsk[*kmsg.FetchResponse](n, fetchOf(map[uuid.UUID]int64{topic: offset}, -1)).Topics[0].Partitions[0]
	if err := kerr.ErrorForCode(got.ErrorCode); err != nil {
		n.w.t.Fatalf("seed %d: fetch from node %d: %v", n.w.seed, n.id, err)
	}
	for b := got.RecordBatches; len(b) > 0; {
		h, err := record.ParseHeader(b)
		if err != nil {
			n.w.t.Fatal(err)
		}
		err = record.Iterate(b[:h.Size()], func(r record.Record) error {
			values = append(values, string(r.Value))
			return nil
		})
		if err != nil {
			n.w.t.Fatal(err)
		}
		b = b[h.Size():]
	}
	return values
}
