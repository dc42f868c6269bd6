//go:build slow

package acceptance

import (
	"context"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
)

var (
	scalePartitions = flag.Int("partitions", 400, "how many partitions TestManyPartitions makes")
	scaleFiles      = flag.Int("files", 300, "how many files its broker may have open")
)

// TestManyPartitions: a node makes more partitions than it can keep open, takes records for each,
// deletes what is past retention, restarts, and gives back what is left. `make scale` does it with
// 20,000.
func TestManyPartitions(t *testing.T) {
	t.Parallel()
	var log logText
	dir, settings := t.TempDir(), []string{"log.retention.check.interval.ms=1000", "ottla.retention.from.arrival=false"}
	start := func() *process {
		p := launch(t, func(ctx context.Context, t *testing.T, args ...string) *exec.Cmd {
			cmd := ottlaCommand(ctx, t, args...)
			cmd.Env = append(cmd.Env, maxDescriptors+"="+strconv.Itoa(*scaleFiles))
			return cmd
		}, &log, dir, settings...)
		p.awaitReady(t)
		return p
	}
	b := start()
	begun := time.Now()
	step := func(name string) {
		t.Logf("%-10s %8s; %s", name, time.Since(begun).Round(time.Millisecond), b.resources(t))
		begun = time.Now()
	}
	adm := kadm.NewClient(clientOf(t, b.address))
	var topics []string
	for left := *scalePartitions; left > 0; left -= perTopic { // a request may make 10,000 at most
		topics = append(topics, fmt.Sprint("t", len(topics)))
		if r, err := adm.CreateTopic(t.Context(), int32(min(left, perTopic)), 1, nil, topics[len(topics)-1]); err != nil || r.Err != nil {
			t.Fatal(err, r.Err)
		}
	}
	// begin returns when all partitions answer, and begin at the given offset.
	begin := func(offset int64) {
		t.Helper()
		for deadline := time.Now().Add(scaleTime); ; {
			n := 0
			offsets, err := adm.ListStartOffsets(t.Context(), topics...)
			offsets.Each(func(o kadm.ListedOffset) {
				if o.Err == nil && o.Offset == offset {
					n++
				}
			})
			if n == *scalePartitions {
				return
			}
			if time.Now().After(deadline) {
				t.Fatalf("%d of %d partitions begin at offset %d (%v)", n, *scalePartitions, offset, err)
			}
		}
	}
	begin(0)
	step("create")
	produce := func(at time.Time) {
		var records []*kgo.Record
		for i := range *scalePartitions {
			records = append(records, &kgo.Record{Topic: topics[i/perTopic], Partition: int32(i % perTopic), Timestamp: at, Value: make([]byte, 1000)})
		}
		if err := clientOf(t, b.address, kgo.RecordPartitioner(kgo.ManualPartitioner())).ProduceSync(t.Context(), records...).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	produce(time.Now().AddDate(0, 0, -8))
	step("produce")
	produce(time.Now()) // into a segment of its own, as the first is a week older
	step("roll")
	begin(1)
	step("retention")
	b.stop(t)
	t.Logf("%-10s %8s", "stop", time.Since(begun).Round(time.Millisecond))
	begun = time.Now()
	b = start()
	step("start")
	consumer := clientOf(t, b.address, kgo.ConsumeTopics(topics...), kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	seen := map[string]bool{}
	for len(seen) < *scalePartitions {
		fetches := consumer.PollFetches(t.Context())
		if err := fetches.Err(); err != nil {
			t.Fatal(err)
		}
		fetches.EachRecord(func(r *kgo.Record) {
			if partition := fmt.Sprint(r.Topic, "-", r.Partition); r.Offset != 1 || seen[partition] {
				t.Errorf("%s has a record at offset %d", partition, r.Offset)
			} else {
				seen[partition] = true
			}
		})
	}
	step("fetch")
}

const (
	perTopic  = 5000
	scaleTime = 10 * time.Minute // for a step
)

// resources says what the broker's process takes of the system.
func (p *process) resources(t *testing.T) string {
	t.Helper()
	proc := fmt.Sprintf("/proc/%d/", p.cmd.Process.Pid)
	files, err := os.ReadDir(proc + "fd")
	if err != nil {
		t.Fatal(err)
	}
	maps, err := os.ReadFile(proc + "maps")
	if err != nil {
		t.Fatal(err)
	}
	status, err := os.ReadFile(proc + "status")
	if err != nil {
		t.Fatal(err)
	}
	_, memory, _ := strings.Cut(string(status), "VmRSS:")
	memory, _, _ = strings.Cut(memory, "\n")
	return fmt.Sprintf("%d files open, %d memory maps, %s resident", len(files), strings.Count(string(maps), "\n"), strings.TrimSpace(memory))
}
