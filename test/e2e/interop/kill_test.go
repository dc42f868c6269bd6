//go:build interop

package interop

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// TestKill kills the broker with SIGKILL while a producer writes, and starts the next one on the
// same directory. These are ottla and Apache Kafka in turn. Every acknowledged record must be there
// once, at its offset.
func TestKill(t *testing.T) {
	const topic, perRound = "killed", 3000
	dir := t.TempDir()
	acked := map[string]string{} // by "partition offset": the record
	for round, kind := range []string{"ottla", "ottla", "apache", "ottla", "apache", "ottla", "ottla"} {
		var b *broker
		if kind == "apache" {
			before := ownFiles(t, dir, topic)
			b = startApacheProcess(t, freePort(t), dir)
			b.lead(t, topic, partitions)
			if after := ownFiles(t, dir, topic); len(before) < partitions || len(after) > 0 {
				t.Errorf("of the files %v, Apache Kafka has left %v", before, after)
			}
		} else {
			b = startBroker(t, dir)
		}
		if round == 0 {
			b.create(t, topic, partitions, "segment.ms=50")
		} else {
			b.lead(t, topic, partitions)
			checkAcked(t, b.read(t, topic), acked, fmt.Sprintf("%s in round %d", kind, round))
		}
		b.killUnderLoad(t, topic, fmt.Sprintf("round-%d", round), perRound, acked)
	}
	b := startBroker(t, dir)
	b.lead(t, topic, partitions)
	checkAcked(t, b.read(t, topic), acked, "at the end")
}

// TestJournalAfterApache kills ottla while its journal has records, and lets Apache Kafka use the
// directory. The journal may be wrong for the segments then, so ottla must not replay it.
func TestJournalAfterApache(t *testing.T) {
	const topic = "journaled"
	dir, acked := t.TempDir(), map[string]string{}
	b := startBroker(t, dir)
	b.create(t, topic, partitions)
	b.killUnderLoad(t, topic, "ottla", 100, acked)
	b = startApacheProcess(t, freePort(t), dir)
	b.lead(t, topic, partitions)
	b.killUnderLoad(t, topic, "apache", 100, acked)
	b = startBroker(t, dir)
	b.lead(t, topic, partitions)
	checkAcked(t, b.read(t, topic), acked, "at the end")
	if kept, _ := filepath.Glob(filepath.Join(dir, "ottla-journal.*")); len(kept) != 1 {
		t.Errorf("quarantined journals: %v, want one", kept)
	}
}

// ownFiles returns a topic's journal bindings and segment lists. They would be wrong once another
// broker has changed the segments, so ottla relies on Apache Kafka to remove them.
func ownFiles(t *testing.T, dir, topic string) []string {
	t.Helper()
	files, err := filepath.Glob(filepath.Join(dir, topic+"-*", "ottla-*.deleted"))
	if err != nil {
		t.Fatal(err)
	}
	return files
}

// lead waits until every partition of topic has a leader.
func (b *broker) lead(t *testing.T, topic string, partitions int) {
	t.Helper()
	eventually(t, topic+" is led", func() bool {
		ends, err := b.admin.ListEndOffsets(t.Context(), topic)
		return err == nil && ends.Error() == nil && len(ends[topic]) == partitions
	})
}

// killUnderLoad produces until count records are acknowledged, and kills the broker during that. It
// adds the acknowledged records to acked.
func (b *broker) killUnderLoad(t *testing.T, topic, prefix string, count int, acked map[string]string) {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(b.address), kgo.ProducerBatchMaxBytes(4096), kgo.ProducerLinger(time.Millisecond),
		kgo.RecordPartitioner(kgo.RoundRobinPartitioner()), kgo.ProducerBatchCompression(kgo.SnappyCompression(), kgo.NoCompression()))
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	var mu sync.Mutex
	enough, left := make(chan struct{}), count
	var producing, promised sync.WaitGroup
	producing.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			promised.Add(1)
			cl.Produce(ctx, &kgo.Record{Topic: topic, Value: fmt.Appendf(nil, "%s-%d", prefix, i)}, func(r *kgo.Record, err error) {
				defer promised.Done()
				if err != nil {
					return
				}
				mu.Lock()
				defer mu.Unlock()
				acked[fmt.Sprint(r.Partition, r.Offset)] = string(r.Value)
				if left--; left == 0 {
					close(enough)
				}
			})
		}
	})
	select {
	case <-enough:
	case <-ctx.Done():
		t.Error("not enough records acknowledged")
	}
	b.kill(t)
	cancel()
	cl.Close()
	producing.Wait()
	promised.Wait()
}

// checkAcked checks that every acknowledged record was read. Others may be there too.
func checkAcked(t *testing.T, lines string, acked map[string]string, when string) {
	t.Helper()
	read, offsets := map[string]string{}, map[string]string{}
	for l := range strings.Lines(lines) {
		f := strings.Fields(l) // partition, offset, timestamp, value: there is no key
		at, value := f[0]+" "+f[1], f[3]
		if other, twice := offsets[value]; twice {
			t.Errorf("%s: %s is at %s and at %s", when, value, other, at)
		}
		read[at], offsets[value] = value, at
	}
	missing := 0
	for at, value := range acked {
		if read[at] != value {
			if missing++; missing < 5 {
				t.Errorf("%s: acknowledged %s at %s, there is %q", when, value, at, read[at])
			}
		}
	}
	if t.Failed() {
		t.Fatalf("%s: %d of %d acknowledged records are missing", when, missing, len(acked))
	}
	t.Logf("%s: %d acknowledged, %d read", when, len(acked), len(read))
}
