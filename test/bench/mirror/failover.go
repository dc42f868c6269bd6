//go:build linux

package main

import (
	"context"
	"fmt"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/test/bench/rig"
)

const partitionsPerTopic = 100

// measureFailover mirrors many partitions with a record each, kills the source, and fails over.
// The source is ottla, which creates them much sooner than Apache Kafka.
func (b *bench) measureFailover(ctx context.Context) error {
	b.stopSource()
	var topics []string
	for i := range b.failedOver / partitionsPerTopic {
		topics = append(topics, fmt.Sprint("topic-", i))
	}
	source, err := rig.StartOttla(ctx, b.ottla, b.dir)
	if err != nil {
		return err
	}
	defer source.Remove()
	if err := source.Create(ctx, partitionsPerTopic, topics...); err != nil {
		return err
	}
	if err := writeToEach(ctx, source, topics, 0); err != nil {
		return err
	}
	c, err := b.startCopier(ctx, ottla, source.Address, "topic-.*")
	if err != nil {
		return err
	}
	defer c.stop()
	err = c.destination.Await(ctx, "copy", func(ctx context.Context) bool { return c.destination.Records(ctx, topics...) == int64(b.failedOver) })
	if err != nil {
		return err
	}
	source.Kill()
	syscall.Sync() // a disaster rarely comes while new partitions are written back

	began := time.Now()
	if err := c.destination.Command(ctx, "mirror", "failover", "bench", "--yes"); err != nil {
		return err
	}
	b.add(fmt.Sprintf("failover of %d partitions, until the command exits, s", b.failedOver), ottla, time.Since(began).Seconds())
	if err := writeToEach(ctx, c.destination, topics, 1); err != nil {
		return err
	}
	b.add("until each has acknowledged a record, s", ottla, time.Since(began).Seconds())
	return nil
}

// writeToEach writes a record to each partition, with acks=all. It must get the given offset.
func writeToEach(ctx context.Context, to *rig.Broker, topics []string, offset int64) error {
	client, err := rig.NewProducer(to, kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(100*time.Millisecond))
	if err != nil {
		return err
	}
	defer client.Close()
	var records []*kgo.Record
	for _, topic := range topics {
		for partition := range int32(partitionsPerTopic) {
			records = append(records, &kgo.Record{Topic: topic, Partition: partition, Value: value})
		}
	}
	ctx, cancel := context.WithTimeout(ctx, rig.Patience)
	defer cancel()
	for _, result := range client.ProduceSync(ctx, records...) {
		switch r := result.Record; {
		case result.Err != nil:
			return fmt.Errorf("write to partition %d of %s: %w", r.Partition, r.Topic, result.Err)
		case r.Offset != offset:
			return fmt.Errorf("a record in partition %d of %s has offset %d, not %d", r.Partition, r.Topic, r.Offset, offset)
		}
	}
	return nil
}
