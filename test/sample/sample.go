// Package sample defines a fixed set of records, and writes and reads it with franz-go. Tests use
// it to compare client libraries, and to check the data directories of earlier releases. Those
// directories contain these records, so the records must not change.
package sample

import (
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The size of the sample. Record i goes to partition i mod Partitions.
const (
	Records    = 200
	Partitions = 2
)

// Codecs are the names of Kafka's compression types.
var Codecs = []string{"none", "gzip", "snappy", "lz4", "zstd"}

// Key returns the key of record i, which is also the value of its one header, "h".
func Key(i int) []byte { return fmt.Appendf(nil, "key-%d", i) }

// Value returns the value of record i.
func Value(i int) []byte { return fmt.Appendf(nil, "value-%d", i) }

// Time returns the timestamp of record i.
func Time(i int) time.Time { return time.UnixMilli(1_700_000_000_000 + int64(i)) }

// Line formats a consumed record for [Diff].
func Line(offset int64, at time.Time, key, value []byte, header string, headerValue []byte) string {
	return fmt.Sprintf("%d %d %s %s %s=%s", offset, at.UnixMilli(), key, value, header, headerValue)
}

// Diff compares the lines that were consumed from a partition with the sample. It describes the
// first difference, or returns "" if there is none.
func Diff(partition int32, got []string) string {
	var want []string
	for i := int(partition); i < Records; i += Partitions {
		want = append(want, Line(int64(len(want)), Time(i), Key(i), Value(i), "h", Key(i)))
	}
	for i := range min(len(got), len(want)) {
		if got[i] != want[i] {
			return fmt.Sprintf("got %q, want %q", got[i], want[i])
		}
	}
	if len(got) != len(want) {
		return fmt.Sprintf("got %d records, want %d", len(got), len(want))
	}
	return ""
}

// Produce writes the sample to an existing topic, compressed with one of [Codecs].
func Produce(t *testing.T, addr, topic, codec string) {
	t.Helper()
	codecs := map[string]kgo.CompressionCodec{"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(),
		"snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression()}
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(codecs[codec]))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	var records []*kgo.Record
	for i := range Records {
		records = append(records, &kgo.Record{Topic: topic, Partition: int32(i % Partitions), Timestamp: Time(i),
			Key: Key(i), Value: Value(i), Headers: []kgo.RecordHeader{{Key: "h", Value: Key(i)}}})
	}
	if err := cl.ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatal(err)
	}
}

// Consume reads the sample's records from the start of a partition, and returns a [Line] for each.
func Consume(t *testing.T, addr, topic string, partition int32) []string {
	t.Helper()
	from := map[string]map[int32]kgo.Offset{topic: {partition: kgo.NewOffset().AtStart()}}
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.ConsumePartitions(from))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	var lines []string
	for len(lines) < Records/Partitions {
		fetches := cl.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			t.Fatalf("after %d records: %v", len(lines), err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			lines = append(lines, Line(r.Offset, r.Timestamp, r.Key, r.Value, r.Headers[0].Key, r.Headers[0].Value))
		})
	}
	return lines
}
