//go:build slow

package acceptance

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla"
)

// TestCommittedOffsetsAreCompacted: the log of a group that commits all the time stays small, and
// the next start finds its last offsets.
func TestCommittedOffsetsAreCompacted(t *testing.T) {
	t.Parallel()
	c := ottla.Config{Dir: t.TempDir(), Properties: map[string]string{
		"offsets.topic.num.partitions": "1", "log.cleaner.backoff.ms": "50"}}
	const commits, partitions = 1500, 4
	b, err := ottla.Start(t.Context(), c)
	if err != nil {
		t.Fatal(err)
	}
	createTopic(t, b, "t", partitions)
	a := adminOf(t, b)
	settings := map[string]*string{"cleanup.policy": new("compact"), "internal.segment.bytes": new("20000")} // which only tests may have so small
	if r, err := a.CreateTopic(t.Context(), 1, 1, settings, "__consumer_offsets"); err != nil || r.Err != nil {
		t.Fatal(err, r.Err)
	}
	for i := range int64(commits) {
		offsets := kadm.Offsets{}
		for p := range int32(partitions) {
			offsets.AddOffset("t", p, i, -1)
		}
		if err := a.CommitAllOffsets(t.Context(), "g", offsets); err != nil {
			t.Fatal(err)
		}
	}
	size := func() int64 {
		dirs, err := a.DescribeAllLogDirs(t.Context(), nil)
		if err != nil {
			t.Fatal(err)
		}
		var n int64
		dirs.Each(func(d kadm.DescribedLogDir) {
			if p, ok := d.Topics.Lookup("__consumer_offsets", 0); ok {
				n = p.Size
			}
		})
		return n
	}
	for deadline := time.Now().Add(answerWithin); size() > 50_000; {
		if time.Now().After(deadline) {
			t.Fatalf("%d commits still take %d bytes", commits, size())
		}
	}
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	committed, err := adminOf(t, start(t, c)).FetchOffsets(t.Context(), "g")
	if err != nil {
		t.Fatal(err)
	}
	for p := range int32(partitions) {
		if o, _ := committed.Lookup("t", p); o.At != commits-1 {
			t.Errorf("partition %d: offset %d is committed, want %d", p, o.At, commits-1)
		}
	}
}
