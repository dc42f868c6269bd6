//go:build slow

package sim

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/objstore"
)

// A backlog is topic "r", which is larger than the memory of its leader. Each batch is one record.
type backlog struct {
	partitions, batches int // in each partition
	batchBytes          int
	memory              int           // of each node, in bytes
	pause               time.Duration // of a reader after each poll
}

func (b backlog) bytes() int64 { return int64(b.partitions * b.batches * b.batchBytes) }

// create creates the topic on some brokers, of which the first leads all partitions.
func (b backlog) create(w *world, on []*node, settings ...string) uuid.UUID {
	req := createTopicOf("r", -1, -1)
	for i := range b.partitions {
		a := kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(i)}
		for _, n := range on {
			a.Replicas = append(a.Replicas, int32(n.id))
		}
		req.Topics[0].ReplicaAssignment = append(req.Topics[0].ReplicaAssignment, a)
	}
	for _, s := range append(settings, "max.message.bytes=20000000") {
		key, value, _ := strings.Cut(s, "=")
		req.Topics[0].Configs = append(req.Topics[0].Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	resp := mustAsk[*kmsg.CreateTopicsResponse](on[0], req).Topics[0]
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		w.t.Fatal(err)
	}
	time.Sleep(time.Second)
	return resp.TopicID
}

func (b backlog) write(leader *node, topic uuid.UUID) {
	all := produceOf(topic, int32(b.partitions), strings.Repeat("v", b.batchBytes), 1)
	partitions, each := all.Topics[0].Partitions, max(1, min(b.partitions, 16<<20/b.batchBytes))
	for range b.batches {
		for i := 0; i < b.partitions; i += each {
			all.Topics[0].Partitions = partitions[i:min(i+each, b.partitions)]
			for _, p := range mustAsk[*kmsg.ProduceResponse](leader, all).Topics[0].Partitions {
				if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
					leader.w.t.Fatal(err)
				}
			}
		}
	}
	time.Sleep(5 * time.Second)
}

// read polls until the client has got each record of its partitions, and closes it.
func (b backlog) read(t *testing.T, cl *kgo.Client, partitions int) {
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	for left := partitions * b.batches; left > 0; {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Errorf("with %d records left: %v", left, err)
			return
		}
		left -= fetches.NumRecords()
		time.Sleep(b.pause)
	}
}

// countLoads evicts the node's files, and counts the bytes of topic "r" that it then loads. The
// disk takes a millisecond for each request.
func (n *node) countLoads() *atomic.Int64 {
	loaded := new(atomic.Int64)
	n.fs.DropCaches()
	n.fs.Inject(func(op vfs.Op) error {
		if op.Kind == vfs.OpPrefetch && strings.Contains(op.Path, "/r-") {
			loaded.Add(int64(op.Bytes))
			time.Sleep(time.Millisecond)
		}
		return nil
	})
	return loaded
}

func (b backlog) expectReadOnce(t *testing.T, by string, bytes int64) {
	t.Helper()
	if ratio := float64(bytes) / float64(b.bytes()); ratio < 1 || ratio > 1.15 {
		t.Errorf("%s: %.2f times the backlog was read, want 1 to 1.15", by, ratio)
	}
}

// TestBacklogIsReadOnce counts the bytes that a leader loads for each kind of reader. Its page
// cache cannot hold a round of fetches, so the previous batch of a partition is always gone.
func TestBacklogIsReadOnce(t *testing.T) {
	for _, b := range []backlog{
		{partitions: 24, batches: 1500, batchBytes: 1 << 10, memory: 32 << 20},
		{partitions: 24, batches: 130, batchBytes: 16 << 10, memory: 32 << 20},
		{partitions: 24, batches: 3, batchBytes: 900 << 10, memory: 32 << 20},
		{partitions: 3, batches: 2, batchBytes: 15 << 20, memory: 64 << 20},
	} {
		t.Run(fmt.Sprint("batch=", b.batchBytes), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t, 1, 1, 2)
				for _, n := range w.brokers() {
					n.settings = map[string]string{"ottla.memory.limit": fmt.Sprint(b.memory), "share.coordinator.state.topic.num.partitions": "1"}
				}
				w.startAll()
				defer w.stopAll()
				leader, follower := w.brokers()[0], w.brokers()[1]
				topic := b.create(w, w.brokers())
				follower.stop()
				b.write(leader, topic)

				loaded := leader.countLoads()
				w.startAll()
				time.Sleep(20 * time.Second)
				b.expectReadOnce(t, "a returning follower", loaded.Load())

				for _, consumers := range []int{1, 10} {
					loaded = leader.countLoads()
					var reading sync.WaitGroup
					for member := range min(consumers, b.partitions) {
						own := map[int32]kgo.Offset{}
						for p := member; p < b.partitions; p += consumers {
							own[int32(p)] = kgo.NewOffset().AtStart()
						}
						reading.Go(func() {
							b.read(t, w.client(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{"r": own})), len(own))
						})
					}
					reading.Wait()
					b.expectReadOnce(t, fmt.Sprint(consumers, " consumers"), loaded.Load())
				}

				loaded = leader.countLoads()
				b.read(t, w.queueReader(t), b.partitions)
				b.expectReadOnce(t, "a share group", loaded.Load())
			})
		})
	}
}

// A countingStore counts the bytes of records that are asked of an object store.
type countingStore struct {
	objstore.Store
	bytes atomic.Int64
}

func (s *countingStore) Get(ctx context.Context, name string, off, n int64) (io.ReadCloser, error) {
	if strings.HasSuffix(name, ".log") {
		s.bytes.Add(n)
	}
	return s.Store.Get(ctx, name, off, n)
}

// TestRemoteBacklogIsReadOnce: the cache of remote reads has space for a third of the partitions,
// and the consumer takes 10 s for an extent.
func TestRemoteBacklogIsReadOnce(t *testing.T) {
	b := backlog{partitions: 12, batches: 12, batchBytes: 900 << 10, memory: 256 << 20, pause: time.Second}
	synctest.Test(t, func(t *testing.T) {
		store := &countingStore{Store: memoryStore()}
		w := startRemoteWorld(t, 1, store, fmt.Sprint("ottla.memory.limit=", b.memory), fmt.Sprint("remote.log.index.file.cache.total.size.bytes=", 36<<20))
		topic := b.create(w, w.brokers(), "remote.storage.enable=true", "local.retention.ms=1000", "segment.ms=10000", "retention.ms=-1")
		b.write(w.brokers()[0], topic)
		time.Sleep(time.Minute)
		store.bytes.Store(0)
		b.read(t, w.client(kgo.ConsumeTopics("r")), b.partitions)
		b.expectReadOnce(t, "a consumer", store.bytes.Load())
	})
}
