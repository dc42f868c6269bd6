//go:build slow

package sim

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"ottla/internal/protocol/records"
)

// TestShareStateOutlivesItsRecords: one share group rests while another changes. The records of
// the first are cut from __share_group_state, and then the power fails at all brokers. Both groups
// still have their start offsets.
func TestShareStateOutlivesItsRecords(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, 1, 3)
		for _, n := range w.brokers() {
			n.settings = map[string]string{"offsets.topic.num.partitions": "2", "share.coordinator.state.topic.num.partitions": "1",
				"share.coordinator.state.topic.prune.interval.ms": "1000"}
			w.net.Delay("client", n.host(), 100*time.Microsecond) // else a client that asks again at once stops the clock
		}
		w.startAll()
		defer w.stopAll()
		w.createReplicated("jobs", 3, 2)
		adm := kadm.NewClient(w.client())
		defer adm.Close()
		want := map[string]int64{}
		for i, group := range []string{"rests", "changes", "changes", "changes"} {
			want[group] = int64(10 + i)
			time.Sleep(2 * time.Second)
			altered, err := adm.AlterShareGroupOffsets(t.Context(), group, kadm.Offsets{"jobs": {0: {Topic: "jobs", At: want[group]}}})
			if err := errors.Join(err, altered.Error()); err != nil {
				t.Fatal(err)
			}
		}
		starts, err := adm.ListStartOffsets(t.Context(), records.ShareTopic)
		if start := starts[records.ShareTopic][0].Offset; err != nil || start < 2 {
			t.Fatalf("the log starts at %d: %v", start, err)
		}
		for _, n := range w.brokers() {
			n.crash()
		}
		w.startAll()
		time.Sleep(time.Minute)
		after := kadm.NewClient(w.client())
		defer after.Close()
		for group, offset := range want {
			described, err := after.DescribeShareGroupOffsets(t.Context(), group)
			if got := described[group].Offsets["jobs"][0]; err != nil || got.StartOffset != offset {
				t.Errorf("group %s: %+v, %v; want start offset %d", group, described, err, offset)
			}
		}
	})
}
