//go:build slow

package acceptance

import (
	"context"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"ottla/internal/base/sleep"
)

// TestLogsSurviveKill kills the broker with SIGKILL while it compacts logs, moves them between its
// two directories, and makes and deletes topics. An idempotent producer writes all the time, and
// goes on after each kill. In the end every record is there once, in order; where there is
// compaction, the last one of each key.
func TestLogsSurviveKill(t *testing.T) {
	t.Parallel()
	k := &killing{t: t, dir: t.TempDir()}
	dirs := []string{filepath.Join(k.dir, "a"), filepath.Join(k.dir, "b")}
	k.settings = []string{"log.dirs=" + dirs[0] + "," + dirs[1], "log.cleaner.backoff.ms=50", "log.retention.check.interval.ms=100", "log.segment.delete.delay.ms=100"}
	k.start()
	client := k.client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0), kgo.UnknownTopicRetries(-1), kgo.StopProducerOnDataLossDetected())
	defer client.Close()
	k.admin = kadm.NewClient(client)
	small := kadm.StringPtr("20000")
	for topic, settings := range map[string]map[string]*string{
		"kept":   {"internal.segment.bytes": small, "retention.ms": kadm.StringPtr("-1")},
		"latest": {"internal.segment.bytes": small, "cleanup.policy": kadm.StringPtr("compact"), "min.cleanable.dirty.ratio": kadm.StringPtr("0.01")},
	} {
		if r, err := k.admin.CreateTopic(t.Context(), 1, 1, settings, topic); err != nil || r.Err != nil {
			t.Fatal(err, r.Err)
		}
	}
	const keys = 50
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	written := 0
	running.Go(func() {
		// One batch at a time: compaction leaves the header of a producer's last batch only. So one
		// with more on the way may find, after a kill, that the broker does not know them again.
		for ; ctx.Err() == nil; written++ {
			key, value := fmt.Append(nil, written%keys), []byte(strconv.Itoa(written))
			for _, r := range client.ProduceSync(t.Context(), &kgo.Record{Topic: "kept", Key: key, Value: value}, &kgo.Record{Topic: "latest", Key: key, Value: value}) {
				if r.Err != nil {
					t.Errorf("record %d of %s was given up: %v", written, r.Record.Topic, r.Err)
				}
			}
		}
	})
	running.Go(func() { k.moveToAndFro(ctx, dirs, "kept", "latest") })
	running.Go(func() { k.makeAndDelete(ctx) })
	rng := rand.New(rand.NewPCG(*seedFlag, 1))
	for range *killsFlag {
		sleep.For(ctx, 100*time.Millisecond+time.Duration(rng.IntN(900))*time.Millisecond)
		k.broker.kill()
		k.start()
	}
	ended := func() (moves, compactions int) {
		log := k.log.String()
		return strings.Count(log, "moved a replica"), strings.Count(log, `"compacted"`)
	}
	for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); { // a slow machine writes little in a second
		sleep.For(ctx, time.Second)
		if moves, compactions := ended(); moves > 0 && compactions > 0 {
			break
		}
	}
	stop()
	running.Wait()
	if err := client.Flush(t.Context()); err != nil {
		t.Fatal(err)
	}
	next := 0
	k.readAll("kept", func(r *kgo.Record) {
		if string(r.Value) != strconv.Itoa(next) {
			t.Fatalf("record %s stands at offset %d, where %d was to follow", r.Value, r.Offset, next)
		}
		next++
	})
	if next != written {
		t.Errorf("%d of %d records are there", next, written)
	}
	last := map[string]string{}
	read := 0
	k.readAll("latest", func(r *kgo.Record) { last[string(r.Key)] = string(r.Value); read++ })
	for n := max(0, written-keys); n < written; n++ {
		if key := strconv.Itoa(n % keys); last[key] != strconv.Itoa(n) {
			t.Errorf("the last record of key %s is %s, was %d", key, last[key], n)
		}
	}
	moves, rounds := ended()
	if moves == 0 || rounds == 0 {
		t.Errorf("%d moves and %d compactions came to their end", moves, rounds)
	}
	t.Logf("%d kills; %d moves, %d compactions; %d records written to each topic, of which compaction left %d", *killsFlag, moves, rounds, written, read)
	if t.Failed() {
		t.Logf("the broker said\n%.20000s", k.log.String())
	}
}

// moveToAndFro has the partitions of some topics move between two log directories until ctx ends.
func (k *killing) moveToAndFro(ctx context.Context, dirs []string, topics ...string) {
	for i := 0; ctx.Err() == nil; i++ {
		var req kadm.AlterReplicaLogDirsReq
		for _, topic := range topics {
			set := kadm.TopicsSet{}
			set.Add(topic, 0)
			req.Add(dirs[i%2], set)
		}
		_, _ = k.admin.AlterAllReplicaLogDirs(ctx, req) // the broker may just be gone
		sleep.For(ctx, 70*time.Millisecond<<(i%6))      // the next request takes back what has not ended by then
	}
}

// makeAndDelete makes topics and deletes them until ctx ends.
func (k *killing) makeAndDelete(ctx context.Context) {
	for i := 0; ctx.Err() == nil; i++ {
		topic := fmt.Sprintf("passing-%d", i)
		_, _ = k.admin.CreateTopic(ctx, 3, 1, nil, topic) // the broker may just be gone
		sleep.For(ctx, 30*time.Millisecond)
		_, _ = k.admin.DeleteTopic(ctx, topic)
	}
}

// readAll calls f with each record of partition 0 of a topic, up to its end as of now.
func (k *killing) readAll(topic string, f func(*kgo.Record)) {
	k.t.Helper()
	ctx, cancel := context.WithTimeout(k.t.Context(), killPatience)
	defer cancel()
	ends, err := k.admin.ListEndOffsets(ctx, topic)
	end, ok := ends.Lookup(topic, 0)
	if err != nil || !ok || end.Err != nil {
		k.t.Fatal(err, end.Err)
	}
	reader := k.client(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}}))
	defer reader.Close()
	for next := int64(0); next < end.Offset; {
		fetches := reader.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			k.t.Fatalf("%s ends at offset %d, and %d is not to be read: %v", topic, end.Offset, next, err)
		}
		fetches.EachRecord(func(r *kgo.Record) { next = r.Offset + 1; f(r) })
	}
}
