//go:build slow

package sim

import (
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"ottla/internal/base/sleep"
	"ottla/internal/objstore"
	"ottla/internal/protocol"
	"ottla/internal/tiered"
)

// undelete takes back all deletions of topic "r" that it can, and returns the log start offset.
func (w *world) undelete() (start int64) {
	w.t.Helper()
	until(w.t, "undelete", func() error {
		resp := mustAsk[*protocol.UndeleteRecordsResponse](w.leaderOf("r"), &protocol.UndeleteRecordsRequest{Topic: "r", Partitions: []int32{0}})
		if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
			return err
		}
		start = resp.Partitions[0].LogStartOffset
		return kerr.ErrorForCode(resp.Partitions[0].ErrorCode)
	})
	return start
}

const graceMinute = "ottla.remote.delete.delay.ms=60000"

// TestUndeletedAtNewReplica: records in the store, and others that were never copied, are trimmed.
// A replica that is made afterwards and restarted hides them, and can bring all of them back. After
// a second trim they stay for the grace time, and no longer.
func TestUndeletedAtNewReplica(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w, leader, _, third := startWithMetadataApart(t, memoryStore(), graceMinute)
		w.writeNumbered(0, 21) // 7 in a segment
		w.change("remote.log.copy.disable=true")
		w.writeNumbered(21, 40)
		w.deleteRecords(leader, "r", 38)
		w.reassign("r", []int32{int32(third.id)})
		w.awaitReassigned("r")
		third.kill()
		w.startAll()
		time.Sleep(5 * time.Second)
		w.readNumbered(38, 40)
		if start := w.undelete(); start != 0 {
			t.Fatalf("the log begins at %d", start)
		}
		w.readNumbered(0, 40)

		w.deleteRecords(third, "r", 38)
		time.Sleep(58 * time.Second)
		if left := segmentsIn(t, w.store); len(left) != 3 {
			t.Fatalf("within the grace time the store has %q", left)
		}
		time.Sleep(5 * time.Second)
		if left, start := segmentsIn(t, w.store), w.undelete(); len(left) > 0 || start != 38 {
			t.Errorf("after the grace time the store has %q, and the log can begin at %d", left, start)
		}
	})
}

// TestRestoredWithinGrace: a topic is deleted by mistake. It is restored whole, without the records
// that were trimmed, and stays when the grace time of its deletion is over.
func TestRestoredWithinGrace(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startRemoteWorld(t, 1, memoryStore(), graceMinute)
		w.createReplicated("r", 1, 1, remoteTopic...)
		w.writeNumbered(0, 28)
		w.deleteRecords(w.leaderOf("r"), "r", 3)
		w.deleteTopic("r")
		time.Sleep(50 * time.Second)
		w.restore("r", 1)
		time.Sleep(30 * time.Second)
		w.readNumbered(3, 28)
	})
}

// TestNoGraceInMixedCluster: Apache Kafka's followers would show condemned records, so a trim
// deletes at once while one of its brokers is registered.
func TestNoGraceInMixedCluster(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startRemoteWorld(t, 1, memoryStore(), graceMinute)
		w.createReplicated("r", 1, 1, remoteTopic...)
		w.registerApacheBroker(99)
		w.writeNumbered(0, 28) // 7 in a segment
		w.deleteRecords(w.leaderOf("r"), "r", 14)
		time.Sleep(3 * time.Second)
		if left := segmentsIn(t, w.store); len(left) != 2 {
			t.Errorf("the store has %q", left)
		}
	})
}

// A slowUploader takes three seconds for the records of each segment.
type slowUploader struct{ objstore.Store }

func (s slowUploader) Put(ctx context.Context, name string, data io.ReaderAt, size int64) error {
	if strings.HasSuffix(name, tiered.LogSuffix) {
		if err := sleep.For(ctx, 3*time.Second); err != nil {
			return err
		}
	}
	return s.Store.Put(ctx, name, data, size)
}

// TestTrimsDoNotStarveDeletion: a client trims during each copy. The floor rises all the same.
func TestTrimsDoNotStarveDeletion(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startRemoteWorld(t, 1, slowUploader{memoryStore()})
		w.createReplicated("r", 1, 1, remoteTopic...)
		for i := range 20 {
			w.writeValues(valuesOf("any", 7))
			w.deleteRecords(w.leaderOf("r"), "r", int64(7*i))
			time.Sleep(2300 * time.Millisecond)
		}
		if start := w.undelete(); start < 50 {
			t.Errorf("the floor is at offset %d of 140", start)
		}
	})
}
