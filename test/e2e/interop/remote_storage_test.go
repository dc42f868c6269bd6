//go:build interop

package interop

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/test/testenv"
)

// TestRemoteStorageExchange hands a log directory, and the objects that belong to it, from Apache
// Kafka with Aiven's plugin to ottla, and back. Each reads what the other has copied there, and
// goes on with it. Once, ottla leaves a __remote_log_metadata that begins with a snapshot.
func TestRemoteStorageExchange(t *testing.T) {
	dir, objects := t.TempDir(), t.TempDir()
	settings, err := testenv.RemoteStorage(t.Context(), objects)
	if err != nil {
		t.Fatal(err)
	}
	settings = append(settings,
		"remote.log.storage.system.enable=true", "remote.log.manager.task.interval.ms=500", "log.retention.check.interval.ms=500",
		"rlmm.config.remote.log.metadata.topic.replication.factor=1",
		"rlmm.config.remote.log.metadata.topic.min.isr=1", "rlmm.config.remote.log.metadata.topic.num.partitions=1",
		"ottla.remote.delete.delay.ms=0",
	)
	const records = 3000 // in each round, of 1 kB each
	for round, kind := range []string{"apache", "ottla", "apache", "ottla"} {
		start := startBroker
		if kind == "apache" {
			start = startApache
		}
		b := start(t, dir, settings...)
		if round == 0 {
			b.create(t, "cold", 1, "remote.storage.enable=true", "segment.bytes=1048576", "local.retention.ms=1000")
		}
		for i := range records {
			n := round*records + i
			b.client.Produce(t.Context(), &kgo.Record{Topic: "cold", Value: fmt.Appendf(nil, "%01000d", n)}, func(_ *kgo.Record, err error) {
				if err != nil {
					t.Errorf("%s in round %d: write record %d: %v", kind, round, n, err)
				}
			})
		}
		if err := b.client.Flush(t.Context()); err != nil {
			t.Fatal(err)
		}
		end := int64((round + 1) * records)
		eventually(t, fmt.Sprintf("%s in round %d has copied most records, and given them up", kind, round), func() bool {
			return b.localStart(t, "cold") > end-records/2
		})
		if round == 1 {
			b.causeSnapshot(t)
		}
		b.readNumbered(t, kind, round, end)
		b.stop(t)
	}
}

// causeSnapshot has so many segments of another topic copied and deleted that ottla replaces all
// records of __remote_log_metadata with a snapshot.
func (b *broker) causeSnapshot(t *testing.T) {
	t.Helper()
	const segments, topic, metadataTopic = 80, "expiring", "__remote_log_metadata"
	offset := func(list func(context.Context, ...string) (kadm.ListedOffsets, error)) int64 {
		listed, err := list(t.Context(), metadataTopic)
		if err != nil {
			t.Fatal(err)
		}
		return listed[metadataTopic][0].Offset
	}
	before := offset(b.admin.ListEndOffsets)
	b.create(t, topic, 1, "remote.storage.enable=true", "segment.ms=60000", "local.retention.bytes=1")
	for i := range segments + 1 { // each begins a segment
		r := &kgo.Record{Topic: topic, Timestamp: time.Now().Add(time.Duration(i-segments) * time.Hour)}
		if err := b.client.ProduceSync(t.Context(), r).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	eventually(t, "the segments are copied", func() bool { return b.localStart(t, topic) == segments })
	deleted, err := b.admin.DeleteRecords(t.Context(), kadm.OffsetsList{{Topic: topic, At: segments}}.Offsets())
	if err := errors.Join(err, deleted.Error()); err != nil {
		t.Fatal(err)
	}
	eventually(t, "a snapshot has replaced the records about topic cold", func() bool { return offset(b.admin.ListStartOffsets) >= before })
}

// localStart returns the first offset of partition 0 that is on the broker's disk (KIP-405), or -1
// while the broker can't say.
func (b *broker) localStart(t *testing.T, topic string) int64 {
	t.Helper()
	starts, err := b.admin.ListLocalLogStartOffsets(t.Context(), topic)
	if err != nil {
		t.Fatal(err)
	}
	o, _ := starts.Lookup(topic, 0)
	return o.Offset
}

// readNumbered reads topic cold from its beginning, and checks that it has each record once.
func (b *broker) readNumbered(t *testing.T, kind string, round int, end int64) {
	t.Helper()
	cl, err := kgo.NewClient(kgo.SeedBrokers(b.address), kgo.ConsumeTopics("cold"), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		t.Fatal(err)
	}
	defer cl.Close()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for next := int64(0); next < end; {
		fetches := cl.PollFetches(ctx)
		if ctx.Err() != nil {
			t.Fatalf("%s in round %d: read %d of %d records", kind, round, next, end)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if want := fmt.Sprintf("%01000d", next); string(r.Value) != want || r.Offset != next {
				t.Fatalf("%s in round %d: offset %d has record %.1010s, want %d", kind, round, r.Offset, r.Value, next)
			}
			next++
		})
	}
}
