package group

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/coordinator/runner"
)

// TestSweepsAreBounded deletes the offsets of one of fifty partitions of 170,000 idle groups.
func TestSweepsAreBounded(t *testing.T) {
	const groups, partitions = 170_000 / 50, 12
	var ids []string
	for i := range groups {
		ids = append(ids, fmt.Sprintf("probe-%018d", i))
	}
	for _, c := range []struct {
		name             string
		records, answers int
		begin            func(w *limitedWorld) runner.Output
	}{
		{"deleted topic", groups * partitions, 0, func(w *limitedWorld) runner.Output {
			return w.machine.SetImage(w.now, w.image, []runner.DeletedTopic{{ID: w.ofTopic["t"], Name: "t"}})
		}},
		{"expiry", groups * (partitions + 1), 0, func(w *limitedWorld) runner.Output {
			w.now = w.now.Add(8 * 24 * time.Hour)
			out := w.machine.Tick(w.now)
			for out.Rest != nil {
				out = out.Rest()
			}
			out = w.machine.Step(w.now, 0, Op{Request: w.rangesOf(out.Tasks[0].(MeasureLogs))})
			out.Answers = nil
			return out
		}},
		{"deleted groups", groups * (partitions + 1), 1, func(w *limitedWorld) runner.Output {
			return w.machine.Step(w.now, 1, Op{Request: &kmsg.DeleteGroupsRequest{Groups: ids}})
		}},
	} {
		w := newLimitedWorld(t, partitions)
		w.discard = true
		for _, id := range ids {
			w.as("User:a", w.commitOf(id, ""))
		}
		before := heapBytes()
		out := c.begin(w)
		more := heapBytes() - before
		runtime.KeepAlive(out)
		records, answers, largest := len(out.Records), len(out.Answers), len(out.Records)
		for out.Rest != nil {
			out = out.Rest()
			records, answers, largest = records+len(out.Records), answers+len(out.Answers), max(largest, len(out.Records))
		}
		if t.Logf("%s: the first part takes %d bytes of heap, and the largest has %d records", c.name, more, largest); more > 1<<20 || largest > 2000 {
			t.Error("that is too much at once")
		}
		if _, timed := w.machine.Due(); records != c.records || answers != c.answers || len(w.machine.active) > 0 || !timed {
			t.Errorf("%s: %d records, %d answers, %d unpacked groups, next expiry %v", c.name, records, answers, len(w.machine.active), timed)
		}
		checkCharges(t, w.machine)
	}
}
