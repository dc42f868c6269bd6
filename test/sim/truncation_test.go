//go:build slow

package sim

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/observe/health"
	"ottla/internal/storage"
)

// TestCommittedRecordsAreQuarantined: after an unclean election the old leader truncates records
// that were acknowledged. It keeps them, and health says so until an administrator discards them.
func TestCommittedRecordsAreQuarantined(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 1, 1, 2)
		topic := w.createReplicated("r", 2, 1)
		w.write("r", topic, "common")
		w.awaitInSync("r", 2)
		first, second := w.leaderAndFollower("r")
		second.stop()
		w.write("r", topic, "acknowledged")
		time.Sleep(time.Minute)
		w.electInPlaceOf(first, second)
		w.write("r", topic, "other")
		w.startAll()
		reported := func() *health.Problem {
			w.awaitInSync("r", 2)
			time.Sleep(time.Minute)
			problems := first.process.Problems()
			if i := slices.IndexFunc(problems, func(p health.Problem) bool { return p.Kind == health.Truncated }); i >= 0 {
				return &problems[i]
			}
			return nil
		}
		for range 2 {
			p := reported()
			if p == nil || p.Severity != health.Critical || !strings.Contains(p.Means, "r-0 (offsets 1 to 1)") || !strings.Contains(p.Means, "log dump --print-data-log /data/r-0/*.quarantine") {
				t.Fatalf("the problem is %+v", p)
			}
			first.kill()
			w.startAll()
		}
		found, err := storage.ListQuarantine(first.fs, "/data/r-0")
		if err != nil || len(found) != 1 || len(found[0].Files) != 1 {
			t.Fatalf("%+v, %v", found, err)
		}
		var kept []byte
		err = storage.DumpSegment(first.fs, found[0].Files[0].Path, func(b storage.DumpedBatch) error {
			kept = append(kept, b.Bytes...)
			return nil
		})
		if err != nil || !bytes.Contains(kept, []byte("acknowledged")) {
			t.Errorf("quarantined is %q, %v", kept, err)
		}
		if err := found[0].Discard(first.fs); err != nil {
			t.Fatal(err)
		}
		if p := reported(); p != nil {
			t.Errorf("after the discard the problem is %+v", p)
		}
	})
}
