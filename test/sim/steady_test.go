//go:build slow

package sim

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/protocol"
	"ottla/internal/record"
	"ottla/internal/transport"
)

// A steadyWorld has three brokers and a topic whose partitions are all led by the first. It counts
// what replication costs.
type steadyWorld struct {
	*world
	topic      uuid.UUID
	partitions int32
	value      string // of each record
	producer   *transport.Client
	// Of followers: their requests, and the partitions that those name.
	requests, named atomic.Int64
	// Of all brokers: the calls that write to a segment or read from it, and all syncs.
	writes, reads, syncs atomic.Int64
	syncTime             [3]atomic.Int64 // of each broker
}

func startSteadyWorld(t *testing.T, partitions int32) *steadyWorld {
	w := &steadyWorld{world: newWorld(t, 1, 1, 3), partitions: partitions, value: "value"}
	w.dialer = func(host string) transport.DialFunc {
		return func(ctx context.Context, network, address string) (net.Conn, error) {
			conn, err := w.net.Dialer(host)(ctx, network, address)
			if err != nil {
				return nil, err
			}
			return &followerConn{conn, w}, nil
		}
	}
	w.startAll()
	t.Cleanup(w.stopAll)
	create := createTopicOf("a", -1, -1)
	for p := range partitions {
		create.Topics[0].ReplicaAssignment = append(create.Topics[0].ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: p, Replicas: []int32{2, 3, 4}})
	}
	w.topic = mustAsk[*kmsg.CreateTopicsResponse](w.brokers()[0], create).Topics[0].TopicID
	time.Sleep(5 * time.Second)
	var err error
	if w.producer, err = transport.Dial(t.Context(), w.brokers()[0].address(), transport.ClientOptions{Dial: w.net.Dialer("producer")}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { w.producer.Close() })
	for i, n := range w.brokers() {
		n.fs.Inject(func(op vfs.Op) error {
			w.countOperation(op, time.Duration(w.syncTime[i].Load()))
			return nil
		})
	}
	for range 3 { // the first ones take the general path, and create files
		w.produce()
	}
	return w
}

func (w *steadyWorld) countOperation(op vfs.Op, syncTime time.Duration) {
	isSegment := filepath.Ext(op.Path) == ".log"
	switch {
	case op.Kind == vfs.OpSync:
		w.syncs.Add(1)
		time.Sleep(syncTime)
	case op.Kind == vfs.OpWrite && isSegment:
		w.writes.Add(1)
	case isSegment:
		w.reads.Add(1)
	}
}

// A followerConn counts the requests of followers. Each takes one write.
type followerConn struct {
	net.Conn
	w *steadyWorld
}

func (c *followerConn) Write(frame []byte) (int, error) {
	h, body, err := protocol.ParseRequestHeader(frame[4:], nil)
	if err == nil && h.ClientID != nil && strings.Contains(*h.ClientID, "fetcher") {
		c.w.requests.Add(1)
		if req, _ := protocol.Decode(h, body); h.Key == int16(kmsg.Fetch) { // a nil one fails the test
			for _, t := range req.(*kmsg.FetchRequest).Topics {
				c.w.named.Add(int64(len(t.Partitions)))
			}
		}
	}
	return c.Conn.Write(frame)
}

// produce writes a batch to each partition with acks=all, and waits until the cluster is idle.
func (w *steadyWorld) produce() {
	w.t.Helper()
	resp, err := w.producer.Call(w.t.Context(), produceOf(w.topic, w.partitions, w.value, -1))
	if err != nil {
		w.t.Fatal(err)
	}
	for _, p := range resp.(*kmsg.ProduceResponse).Topics[0].Partitions {
		if p.ErrorCode != 0 {
			w.t.Fatalf("partition %d: error code %d", p.Partition, p.ErrorCode)
		}
	}
	synctest.Wait()
}

// wakeUps returns about how often goroutines of the process have become runnable. The runtime
// samples every eighth time.
func wakeUps() (n int64) {
	sample := []metrics.Sample{{Name: "/sched/latencies:seconds"}}
	metrics.Read(sample)
	for _, count := range sample[0].Value.Float64Histogram().Counts {
		n += 8 * int64(count)
	}
	return n
}

// TestCostOfSteadyRound: a batch costs one write on each replica. All else is paid once for a
// Produce request, however many batches it has. The test is not parallel, since it counts the
// wake-ups of the process.
func TestCostOfSteadyRound(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // the collector's goroutines would count too
	runtime.GC()
	for _, partitions := range []int32{1, 40} {
		t.Run(fmt.Sprint(partitions), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := startSteadyWorld(t, partitions)
				for _, count := range []*atomic.Int64{&w.requests, &w.named, &w.writes, &w.reads, &w.syncs} {
					count.Store(0)
				}
				const rounds = 200
				before := wakeUps()
				for range rounds {
					w.produce()
				}
				for _, cost := range []struct {
					what      string
					all       int64
					mostRound float64
				}{
					{"requests of followers", w.requests.Load(), 2},
					{"partitions named in those", w.named.Load(), 0},
					{"writes to segments", w.writes.Load(), 3 * float64(partitions)},
					{"other calls for segments", w.reads.Load(), 0},
					{"syncs", w.syncs.Load(), 3.5},       // some grow the journal
					{"wake-ups", wakeUps() - before, 40}, // with those of the test and its network
				} {
					got := float64(cost.all) / rounds
					if t.Logf("%s: %.2f", cost.what, got); got > cost.mostRound {
						t.Errorf("%.2f %s for a round, want at most %v", got, cost.what, cost.mostRound)
					}
				}
			})
		})
	}
}

// TestConsumerReadsRecentBatchesFromMemory: a consumer that keeps up causes no call for a segment,
// also if it gets several batches at once.
func TestConsumerReadsRecentBatchesFromMemory(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startSteadyWorld(t, 1)
		for offset := int64(3); offset < 300; offset += 3 {
			for range 3 {
				w.produce()
			}
			w.reads.Store(0)
			got := mustAsk[*kmsg.FetchResponse](w.brokers()[0], fetchOf(map[uuid.UUID]int64{w.topic: offset}, -1)).Topics[0].Partitions[0].RecordBatches
			h, err := record.ParseHeader(got)
			if err != nil || h.BaseOffset != offset || len(got) != 3*h.Size() || w.reads.Load() > 0 {
				t.Fatalf("at offset %d: %d bytes from offset %d on, after %d calls: %v", offset, len(got), h.BaseOffset, w.reads.Load(), err)
			}
		}
	})
}

// TestLateSyncIsNotAcknowledged: a follower that fetches on before its disk has responded names its
// partitions, and the producer waits for that disk.
func TestLateSyncIsNotAcknowledged(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startSteadyWorld(t, 3)
		const late = 50 * time.Millisecond
		w.syncTime[2].Store(int64(late))
		// The fetcher itself commits small batches, and leaves full ones to the committer.
		for _, bytes := range []int{10, 13 << 10, 13 << 10, 10} {
			w.value = strings.Repeat("v", bytes)
			began := time.Now()
			w.produce()
			if took := time.Since(began); took < late || took > 3*late {
				t.Errorf("acknowledged after %v, and a follower's sync takes %v", took, late)
			}
		}
		if log := w.log.String(); strings.Contains(log, "acknowledges other partitions") {
			t.Errorf("leader and follower disagree:\n%s", log)
		}
	})
}

// TestFollowersLearnHighWatermark: without further records it comes within the fetch's wait time.
func TestFollowersLearnHighWatermark(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startSteadyWorld(t, 2)
		w.partitions = 1 // the second partition stays quiet beside a busy one
		for range 51 {
			w.produce()
			time.Sleep(10 * time.Millisecond)
		}
		check := func(partition int32, want int64) {
			t.Helper()
			req := fetchOf(map[uuid.UUID]int64{w.topic: 0}, -1)
			req.Topics[0].Partitions[0].Partition = partition
			if got := mustAsk[*kmsg.FetchResponse](w.brokers()[1], req).Topics[0].Partitions[0].HighWatermark; got != want {
				t.Errorf("a follower has the high watermark %d for partition %d, want %d", got, partition, want)
			}
		}
		check(1, 3)
		time.Sleep(500 * time.Millisecond)
		check(0, 54)
	})
}
