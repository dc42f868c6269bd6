//go:build slow

package acceptance

import (
	"flag"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/base/topicpartition"
	"ottla/internal/protocol/records"
	"ottla/internal/record"
	"ottla/internal/storage"
)

var commitsFlag = flag.Int("commits", 50_000, "how many commits TestOffsetsLoad has in the log")

// TestOffsetsLoad: the offsets of 1,000 groups, after many commits of each, are soon there after a
// start, since the log is compacted. `make scale` does it with 10 million.
func TestOffsetsLoad(t *testing.T) {
	const groups = 1000
	var log logText
	dir := t.TempDir()
	segment := min(100<<20, max(1<<20, *commitsFlag*10)) // 100 MiB, the default, for 10 million
	settings := []string{"offsets.topic.num.partitions=1", "log.cleaner.backoff.ms=100", fmt.Sprint("offsets.topic.segment.bytes=", segment)}
	b := serve(t, &log, dir, settings...)
	adm := kadm.NewClient(clientOf(t, b.address))
	if r, err := adm.CreateTopic(t.Context(), 1, 1, nil, "t"); err != nil || r.Err != nil {
		t.Fatal(err, r.Err)
	}
	var offsets kadm.Offsets
	offsets.AddOffset("t", 0, 1, -1)
	if err := adm.CommitAllOffsets(t.Context(), "group-0", offsets); err != nil { // makes the topic
		t.Fatal(err)
	}
	b.stop(t)

	begun := time.Now()
	writeCommits(t, dir, groups, *commitsFlag, int64(segment))
	t.Logf("wrote %d commits in %v", *commitsFlag, time.Since(begun).Round(time.Millisecond))
	b = serve(t, &log, dir, settings...)
	begun = time.Now()
	log.awaitFor(t, `"compacted"`, scaleTime)
	t.Logf("compacted after %v", time.Since(begun).Round(time.Millisecond))
	b.stop(t)

	b = serve(t, &log, dir, settings...)
	adm = kadm.NewClient(clientOf(t, b.address))
	begun = time.Now()
	last, err := adm.FetchOffsets(t.Context(), fmt.Sprintf("group-%d", groups-1))
	took := time.Since(begun)
	if o, ok := last.Lookup("t", 0); err != nil || !ok || o.At != int64(*commitsFlag-1) {
		t.Errorf("the offset is %d, want %d: %v", o.At, *commitsFlag-1, err)
	}
	t.Logf("loaded within %v", took.Round(time.Millisecond))
	if took > 5*time.Second { // a second on a machine that has nothing else to do
		t.Errorf("the offsets were loaded after %v", took)
	}
}

// writeCommits appends commits of the groups in turn to the offsets topic in a log directory that
// no broker uses. Each is a batch of its own, as a broker writes them at a moderate load.
func writeCommits(t *testing.T, path string, groups, commits int, segment int64) {
	t.Helper()
	d, err := storage.OpenDir(t.Context(), storage.DirOptions{Path: path, NodeID: 1, LogConfig: func(string) storage.LogConfig {
		c := storage.DefaultLogConfig()
		c.SegmentBytes, c.CleanupCompact, c.CleanupDelete, c.Retention = segment, true, false, -1
		return c
	}})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := d.Load(t.Context()); err != nil {
		t.Fatal(err)
	}
	log := d.Log(topicpartition.ByName{Topic: "__consumer_offsets", Partition: 0})
	if log == nil {
		t.Fatal("there is no offsets topic in " + filepath.Base(path))
	}
	now := time.Now().UnixMilli()
	value := records.NewOffsetCommitValue()
	value.CommitTimestamp = now
	var batch []byte
	for i := range commits {
		key := &records.OffsetCommitKey{Group: fmt.Sprintf("group-%d", i%groups), Topic: "t"}
		value.Offset = int64(i)
		b := record.NewBuilder(batch[:0], record.BatchOptions{})
		b.Append(record.Record{Timestamp: now, Key: records.AppendKey(nil, key), Value: records.AppendValue(nil, value, 3)})
		batch = b.Bytes()
		h, err := record.ParseHeader(batch)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := log.AppendAsLeader(batch, h, storage.LeaderAppend{LeaderEpoch: log.Epochs().Latest(), Coordinator: true, Now: now}); err != nil {
			t.Fatal(err)
		}
	}
	if err := d.Close(t.Context(), d.CleanShutdownEpoch(), true); err != nil {
		t.Fatal(err)
	}
}
