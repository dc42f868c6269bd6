//go:build linux

package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	partitions      = 6
	recordsEachZone = 12_000
)

// A trial has a producer in each zone, and a consumer in each zone that reads all records.
type trial struct {
	name                          string
	localReads, localWrites, zstd bool
}

// A result has the bytes that crossed zones for each byte of uncompressed values.
type result struct{ producers, replication, consumers float64 }

func (t trial) measure(ctx context.Context, c cluster, topic string) (result, error) {
	if err := createTopic(ctx, c[0], topic); err != nil {
		return result{}, err
	}
	before, err := c.replicated(ctx)
	if err != nil {
		return result{}, err
	}
	var produced, consumed atomic.Int64
	var values float64
	random := rand.New(rand.NewPCG(1, 1))
	for _, n := range c {
		records := make([]*kgo.Record, recordsEachZone)
		for i := range records {
			records[i] = &kgo.Record{Topic: topic, Value: logLine(random, i)}
			values += float64(len(records[i].Value))
		}
		if err := t.produce(ctx, n, records, &produced); err != nil {
			return result{}, err
		}
	}
	for _, n := range c {
		if err := t.consume(ctx, n, topic, &consumed); err != nil {
			return result{}, err
		}
	}
	after, err := c.replicated(ctx)
	return result{float64(produced.Load()) / values, (after - before) / values, float64(consumed.Load()) / values}, err
}

// createTopic returns once all leaders respond, so that no batch is sent twice.
func createTopic(ctx context.Context, n node, topic string) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(n.address), kgo.MetadataMinAge(10*time.Millisecond))
	if err != nil {
		return err
	}
	defer client.Close()
	admin := kadm.NewClient(client)
	if _, err := admin.CreateTopic(ctx, partitions, zones, nil, topic); err != nil {
		return err
	}
	return n.Await(ctx, "serve "+topic, func(ctx context.Context) bool {
		ends, err := admin.ListEndOffsets(ctx, topic)
		return err == nil && ends.Error() == nil && len(ends[topic]) == partitions
	})
}

func (t trial) produce(ctx context.Context, local node, records []*kgo.Record, crossed *atomic.Int64) error {
	codec := kgo.NoCompression()
	if t.zstd {
		codec = kgo.ZstdCompression()
	}
	options := []kgo.Opt{
		kgo.SeedBrokers(local.address), kgo.WithHooks(meter{local.address, crossed}),
		kgo.ProducerBatchMaxBytes(16 << 10), kgo.ProducerBatchCompression(codec),
		// A sticky partitioner would need far more data to spread it evenly.
		kgo.RecordPartitioner(kgo.RoundRobinPartitioner()),
	}
	if t.localWrites {
		options = append(options, kgo.Rack(local.zone), kgo.RackAwarePartitioning())
	}
	client, err := kgo.NewClient(options...)
	if err != nil {
		return err
	}
	defer client.Close()
	return client.ProduceSync(ctx, records...).FirstErr()
}

func (t trial) consume(ctx context.Context, local node, topic string, crossed *atomic.Int64) error {
	options := []kgo.Opt{
		kgo.SeedBrokers(local.address), kgo.WithHooks(meter{local.address, crossed}),
		kgo.ConsumeTopics(topic), kgo.FetchMaxWait(500 * time.Millisecond),
	}
	if t.localReads {
		options = append(options, kgo.Rack(local.zone))
	}
	client, err := kgo.NewClient(options...)
	if err != nil {
		return err
	}
	defer client.Close()
	for left := zones * recordsEachZone; left > 0; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		left -= fetches.NumRecords()
	}
	return nil
}

// A meter counts the bytes that a client exchanges with the brokers of other zones.
type meter struct {
	local   string // the address of the broker in the client's zone
	crossed *atomic.Int64
}

// OnBrokerE2E implements [kgo.HookBrokerE2E].
func (m meter) OnBrokerE2E(broker kgo.BrokerMetadata, _ int16, request kgo.BrokerE2E) {
	if fmt.Sprint(broker.Host, ":", broker.Port) != m.local {
		m.crossed.Add(int64(request.BytesWritten + request.BytesRead))
	}
}

// logLine returns line i of a made-up access log, as JSON of about 200 bytes.
func logLine(random *rand.Rand, i int) []byte {
	return fmt.Appendf(nil, `{"time":%d,"trace":"%016x","client":"192.0.2.%d","method":"GET","path":"/products/%d",`+
		`"status":200,"bytes":%d,"duration_ms":%d,"agent":"Mozilla/5.0 (X11; Linux x86_64)"}`,
		1_700_000_000_000+7*int64(i), random.Uint64(), random.IntN(255), random.IntN(100_000), random.IntN(20_000), random.IntN(500))
}
