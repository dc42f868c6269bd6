//go:build chaos

package chaos

import (
	"bytes"
	"context"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/test/chaos/history"
	"ottla/test/testenv"
	"ottla/test/verdict/tally"
)

const (
	smallMemory = 512 << 20
	oldReadRate = 15_000_000 // bytes a second
)

// limitMemory gives a node that has not run yet smallMemory, for its process and its page cache.
func (n *node) limitMemory() {
	var err error
	if n.memory, err = testenv.NewMemoryLimit(smallMemory); err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(func() {
		if err := n.memory.Close(); err != nil {
			n.t.Error(err)
		}
	})
}

// An oldReader reads the load's local topic from its beginning, again and again. Those records have
// left the page cache of a small node, and of each node after a power failure.
type oldReader struct {
	*batch
	stop  func()
	count atomic.Int64            // of records
	seen  map[history.Record]bool // valid after stop
}

func (b *batch) startOldReader() *oldReader {
	o := &oldReader{batch: b, seen: map[history.Record]bool{}}
	o.stop = inBackground(func(ctx context.Context) {
		for ctx.Err() == nil && !b.t.Failed() {
			o.readOnce(ctx)
		}
	})
	b.t.Cleanup(o.stop)
	return o
}

// readOnce reads until it has reached the end of a partition.
func (o *oldReader) readOnce(ctx context.Context) {
	cl := o.newClient(kgo.ConsumeTopics(faultTopic), kgo.FetchMaxWait(500*time.Millisecond))
	defer cl.Close()
	var next [partitions]int64
	for atEnd, value := false, bulkValue(); !atEnd && ctx.Err() == nil; {
		fetches := cl.PollFetches(ctx)
		fetches.EachPartition(func(p kgo.FetchTopicPartition) {
			for _, r := range p.Records {
				key, err := strconv.ParseInt(string(r.Key), 10, 64)
				if err != nil || r.Offset != next[r.Partition] || !bytes.Equal(r.Value, value) {
					o.violated("a reader of old records expected offset %d of partition %d, and got another or a changed record at %d", next[r.Partition], r.Partition, r.Offset)
					atEnd = true
					return
				}
				next[r.Partition]++
				o.seen[history.Record{Partition: r.Partition, Offset: r.Offset, Key: key}] = true
				atEnd = atEnd || r.Offset+1 == p.HighWatermark
			}
		})
		o.count.Add(int64(fetches.NumRecords()))
		pause(ctx, time.Duration(fetches.NumRecords())*bulkRecordBytes*time.Second/oldReadRate)
	}
}

// check compares what was read with the final log.
func (o *oldReader) check(log []history.Record) {
	for _, r := range log {
		delete(o.seen, r)
	}
	if len(o.seen) > 0 {
		o.violated("a reader of old records got %d that the log of %s lacks", len(o.seen), faultTopic)
	}
	o.counts[tally.OldRecords] = o.count.Load()
}
