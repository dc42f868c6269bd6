//go:build chaos

package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/test/chaos/history"
)

const (
	bulkRecordBytes = 20_000
	recordsPerTurn  = 2 * partitions // the load's two topics take turns
	bulkRate        = 6_000_000      // bytes a second
	overloadBytes   = 150_000_000    // offered at once, on top of bulkRate

	// The disks are in memory. Half of the load stays on them, and half moves to the object store.
	batchDiskSize  = "4g"
	lastFaultBytes = 5_000_000_000 // no fault begins after this much load
	maxLoadBytes   = 6_000_000_000 // leaves room for the journal, the cache and the other topics
)

// A bulkLoad supplies the bytes, as Kafka's tools write only short numbers. It is an idempotent
// producer with a fixed schedule, so it catches up after an outage. librdkafka reads its records.
type bulkLoad struct {
	*batch
	producer     *kgo.Client
	stop         func()
	extra        atomic.Int64 // bytes that are due on top of bulkRate
	acknowledged atomic.Int64 // records
}

func (b *batch) startBulkLoad() *bulkLoad {
	l := &bulkLoad{batch: b, producer: b.newClient(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.UnknownTopicRetries(-1),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.ProduceRequestTimeout(10*time.Second), kgo.MaxBufferedBytes(32<<20))}
	l.stop = inBackground(l.produce)
	b.t.Cleanup(func() {
		l.stop()
		l.producer.Close()
	})
	return l
}

// bulkValue returns the value of all records of the load.
func bulkValue() []byte {
	value := make([]byte, bulkRecordBytes)
	_, _ = rand.NewChaCha8([32]byte{}).Read(value) // never fails; zeros would hide a hole in a file
	return value
}

func (l *bulkLoad) produce(ctx context.Context) {
	value, began := bulkValue(), time.Now()
	for key := int64(0); key < maxLoadBytes/bulkRecordBytes && ctx.Err() == nil; key++ {
		for key*bulkRecordBytes > int64(time.Since(began).Seconds()*bulkRate)+l.extra.Load() && ctx.Err() == nil {
			pause(ctx, 40*time.Millisecond)
		}
		topic := [...]string{faultTopic, tieredLoadTopic}[key/recordsPerTurn%2]
		record := &kgo.Record{Topic: topic, Partition: int32(key % partitions), Key: strconv.AppendInt(nil, key, 10), Value: value}
		l.producer.Produce(ctx, record, func(r *kgo.Record, err error) {
			if err == nil {
				l.topics[topic].add(acknowledgements, history.Record{Partition: r.Partition, Offset: r.Offset, Key: key})
				l.acknowledged.Add(1)
			}
		})
	}
}

// bytes returns the size of the acknowledged values.
func (l *bulkLoad) bytes() int64 { return l.acknowledged.Load() * bulkRecordBytes }

// overload has the producer send as fast as the cluster accepts, and returns while that lasts.
func (l *bulkLoad) overload() {
	const lead = overloadBytes / 4
	began, before := time.Now(), l.bytes()
	l.extra.Add(overloadBytes)
	l.expect("the cluster serves under overload", func(context.Context) error {
		if done := l.bytes() - before; done < lead {
			return fmt.Errorf("%d bytes are acknowledged", done)
		}
		return nil
	})
	l.t.Logf("%5.1fs overload at %.0f MB/s", l.now().Seconds(), float64(l.bytes()-before)/1e6/time.Since(began).Seconds())
}

func (l *bulkLoad) finish() {
	l.stop()
	l.expect("the load's last records get a response", l.producer.Flush)
}
