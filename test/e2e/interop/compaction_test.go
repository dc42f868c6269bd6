//go:build interop

package interop

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/record"
)

// keepCompacted keeps what TestCompaction wrote and what Apache Kafka left of it, for storage's
// test that goes without Java.
var keepCompacted = flag.Bool("keep-compacted", false, "write ../internal/storage/testdata/compaction anew")

// TestCompaction writes a compacted topic, and has ottla and Apache Kafka compact a copy each. They
// must leave the same batches.
func TestCompaction(t *testing.T) {
	const topic = "compacted"
	settings := func(enabled bool) []string {
		return []string{fmt.Sprint("log.cleaner.enable=", enabled), "log.cleaner.backoff.ms=100", "log.cleaner.min.cleanable.ratio=0.01",
			"offsets.topic.num.partitions=1", "transaction.state.log.num.partitions=1"}
	}
	written := t.TempDir()
	b := startBroker(t, written, settings(false)...)
	b.create(t, topic, 1, "cleanup.policy=compact", "segment.ms=5000", "delete.retention.ms=3600000")
	writeKeyed(t, b, topic)
	// EndTxn responds before the transaction is complete. The next coordinator would send its
	// marker again, which Apache Kafka appends and ottla drops as a duplicate.
	eventually(t, "all transactions are complete", func() bool {
		open, err := b.admin.ListTransactions(t.Context(), nil, []string{"Ongoing", "PrepareCommit", "PrepareAbort"})
		return err == nil && len(open) == 0
	})
	b.stop(t)
	keepSegments(t, filepath.Join(written, topic+"-0"), "written")
	brokers := map[string]func(*testing.T, int, string, ...string) *broker{"ottla": startBrokerAt, "apache": startApacheProcess}
	left := map[string]string{}
	for name, start := range brokers {
		dir := filepath.Join(t.TempDir(), name)
		if err := os.CopyFS(dir, os.DirFS(written)); err != nil {
			t.Fatal(err)
		}
		b := start(t, freePort(t), dir, settings(true)...)
		b.lead(t, topic, 1)
		waitForCompaction(t, dir, topic)
		records := b.read(t, topic)
		b.stop(t)
		left[name] = records + batches(t, filepath.Join(dir, topic+"-0"))
		if name == "apache" {
			keepSegments(t, filepath.Join(dir, topic+"-0"), name)
		}
	}
	if left["ottla"] != left["apache"] {
		t.Errorf("ottla leaves\n%s\n\nand Apache Kafka\n%s", left["ottla"], left["apache"])
	}
	t.Logf("%d lines are left", strings.Count(left["apache"], "\n"))
}

// keepSegments copies the segments of a log to storage's testdata, if asked to.
func keepSegments(t *testing.T, log, name string) {
	t.Helper()
	if !*keepCompacted {
		return
	}
	to := filepath.Join("..", "..", "..", "internal", "storage", "testdata", "compaction", name)
	segments, err := filepath.Glob(filepath.Join(log, "*.log"))
	if err := errors.Join(err, os.RemoveAll(to), os.MkdirAll(to, 0o755)); err != nil {
		t.Fatal(err)
	}
	for _, segment := range segments {
		b, err := os.ReadFile(segment)
		if err == nil {
			err = os.WriteFile(filepath.Join(to, filepath.Base(segment)), b, 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// writeKeyed writes some segments: plain records, with tombstones among them, and transactions that
// are committed or aborted.
func writeKeyed(t *testing.T, b *broker, topic string) {
	t.Helper()
	rng := rand.New(rand.NewPCG(1, 1))
	w := &txnWriter{t: t, topic: topic}
	plain, err := kgo.NewClient(kgo.SeedBrokers(b.address), kgo.DefaultProduceTopic(topic), kgo.ProducerBatchCompression(kgo.Lz4Compression(), kgo.NoCompression()))
	if err != nil {
		t.Fatal(err)
	}
	defer plain.Close()
	at := time.Now()
	records := func(n int) (all []*kgo.Record) {
		at = at.Add(time.Second)
		for range n {
			r := kgo.KeySliceRecord(fmt.Appendf(nil, "key-%d", rng.IntN(100)), nil)
			r.Timestamp = at
			if rng.IntN(5) > 0 {
				r.Value = fmt.Appendf(nil, "%x", rng.Uint64())
			}
			all = append(all, r)
		}
		return all
	}
	for round := range 30 {
		if err := plain.ProduceSync(t.Context(), records(20)...).FirstErr(); err != nil {
			t.Fatal(err)
		}
		if round%3 > 0 {
			continue
		}
		cl := w.begin(b, fmt.Sprint("transaction-", round%4))
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		if err := cl.ProduceSync(ctx, records(10)...).FirstErr(); err != nil {
			t.Fatal(err)
		}
		if err := cl.EndTransaction(ctx, kgo.TransactionEndTry(round%2 == 0)); err != nil {
			t.Fatal(err)
		}
		cancel()
		cl.Close()
	}
}

// waitForCompaction returns once the broker on dir has compacted all but the last segment of a
// topic's only partition.
func waitForCompaction(t *testing.T, dir, topic string) {
	t.Helper()
	eventually(t, topic+" is compacted", func() bool {
		done, err := os.ReadFile(filepath.Join(dir, "cleaner-offset-checkpoint"))
		return err == nil && strings.Contains(string(done), topic+" 0 "+activeBase(t, filepath.Join(dir, topic+"-0"))+"\n")
	})
}

// activeBase returns the base offset of a log's last segment.
func activeBase(t *testing.T, dir string) string {
	t.Helper()
	segments, err := filepath.Glob(filepath.Join(dir, "*.log"))
	if err != nil || len(segments) == 0 {
		t.Fatal(err, segments)
	}
	return strings.TrimLeft(strings.TrimSuffix(filepath.Base(segments[len(segments)-1]), ".log"), "0")
}

// batches describes the batches of a log without what depends on the hour or on a compressor.
func batches(t *testing.T, dir string) string {
	t.Helper()
	segments, err := filepath.Glob(filepath.Join(dir, "*.log"))
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	for _, file := range segments {
		b, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for len(b) > 0 {
			h, err := record.ParseHeader(b)
			if err != nil {
				break // what Apache has preallocated
			}
			if b = b[h.Size():]; h.Count == 0 && !h.Attributes.Control() {
				continue // ottla keeps the headers of a producer's last five batches, Apache Kafka one
			}
			horizon := h.Attributes.DeleteHorizon()
			if horizon {
				h.BaseTimestamp = 0
			}
			fmt.Fprintf(&out, "%d-%d flags %x horizon %v count %d time %d-%d producer %d/%d sequence %d epoch %d\n", h.BaseOffset, h.LastOffset(), h.Attributes, horizon, h.Count,
				h.BaseTimestamp, h.MaxTimestamp, h.ProducerID, h.ProducerEpoch, h.BaseSequence, h.LeaderEpoch)
		}
	}
	return out.String()
}
