package txn

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/topicpartition"
	"ottla/internal/capacity"
	"ottla/internal/coordinator/runner"
	"ottla/internal/protocol/records"
)

// loadLimited replays the log on a node that has so many bytes for transactional ids.
func (w *world) loadLimited(limit int64) *capacity.Tracker {
	l := capacity.NewTracker(capacity.Transactions, limit)
	w.machine = New(w.image, w.config, capacity.Trackers{capacity.Transactions: l}.Open())
	for _, r := range w.log {
		w.machine.Replay(r)
	}
	w.machine.Loaded(w.now)
	return l
}

// someProducerID is as large as those of a new cluster, which start at a random number.
const someProducerID = 1 << 48

// initAs returns the error code of a principal's InitProducerId.
func (w *world) initAs(principal, id string) int16 {
	req := &kmsg.InitProducerIDRequest{TransactionalID: &id, TransactionTimeoutMillis: 600_000, ProducerID: -1, ProducerEpoch: -1}
	out := w.machine.Step(w.now, 1, Op{Request: req, Principal: principal, NewProducerID: new(int64(someProducerID))})
	w.log = append(w.log, out.Records...)
	return out.Answers[0].Response.(*kmsg.InitProducerIDResponse).ErrorCode
}

func TestRunawayIsRefusedAlone(t *testing.T) {
	w := newWorld(t, 2)
	l := w.loadLimited(40_000)
	for i := range 2000 {
		w.initAs("User:a", fmt.Sprint("a", i))
	}
	if used := l.Usage().Used; used < 29_000 || used > 30_000 {
		t.Fatalf("one principal holds %d of 40,000 bytes", used)
	}
	for _, limit := range []int64{40_000, 10_000} {
		ids, id := len(durable(w.machine)), fmt.Sprint("new", limit)
		l = w.loadLimited(limit)
		got := [...]int16{w.initAs("User:a", id), w.initAs("User:a", "a0"), w.initAs("User:b", id)}
		if got != [...]int16{kerr.PolicyViolation.Code, 0, 0} || len(durable(w.machine)) != ids+1 {
			t.Errorf("limit %d: a new id, an old one and another principal get %v; %d ids of %d", limit, got, len(durable(w.machine)), ids+1)
		}
	}
	w.machine.Tick(w.now.Add(2 * w.machine.settings.Expiration))
	if held := l.Usage().Held; len(held) > 0 {
		t.Errorf("after all ids have expired: %v", held)
	}
}

// TestWeekOfFlinkFits runs the exactly-once sinks of 100 subtasks with a checkpoint each minute,
// scaled to one of 50 partitions, until ids expire as fast as they come. Brokers of 2 GiB must stay
// below half of their default limit, where health warns.
func TestWeekOfFlinkFits(t *testing.T) {
	const subtasks, partitions, day = 100, 50, 24 * 60
	w := newWorld(t, 2)
	l := w.loadLimited(capacity.Transactions.Share(2<<30) / partitions)
	step := func(req any) runner.Output { return w.machine.Step(w.now, 1, Op{Request: req}) }
	name := func(subtask, checkpoint int) string { return fmt.Sprintf("orders-enriched-%d-%d", subtask, checkpoint) }
	commit := func(id string) runner.Output {
		return step(&kmsg.EndTxnRequest{Version: 5, TransactionalID: id, ProducerID: someProducerID, Commit: true})
	}
	for checkpoint := range 8 * day {
		for subtask := range subtasks / partitions {
			id := name(subtask, checkpoint)
			if code, u := w.initAs("User:flink", id), l.Usage(); code != 0 || u.Used > u.Limit/2 {
				t.Fatalf("day %d: error code %d, with %d of %d bytes used", checkpoint/day+1, code, u.Used, u.Limit)
			}
			step(&AddPartitions{TransactionalID: id, ProducerID: someProducerID, Partitions: []topicpartition.ByName{{Topic: "t"}}})
			step(MarkersWritten{commit(id).Tasks[0].(*WriteMarkers)})
		}
		w.now = w.now.Add(time.Minute)
		w.machine.Tick(w.now)
	}
	// A job that is restored from a savepoint commits that savepoint's transactions again.
	for checkpoint, want := range map[int]int16{0: kerr.InvalidProducerIDMapping.Code, day + 1: 0} {
		if got := commit(name(0, checkpoint)).Answers[0].Response.(*kmsg.EndTxnResponse).ErrorCode; got != want {
			t.Errorf("checkpoint %d: error code %d, want %d", checkpoint, got, want)
		}
	}
}

func TestIDsExpireInBatches(t *testing.T) {
	w := newWorld(t, 2)
	for i := range expiryBatch + 7 {
		w.initAs("User:a", fmt.Sprint(i))
	}
	w.loadLimited(1 << 30)
	now := w.now.Add(w.machine.settings.Expiration)
	for _, want := range []int{expiryBatch, 7, 0} {
		if got := len(w.machine.Tick(now).Records); got != want {
			t.Errorf("%d tombstones, want %d", got, want)
		}
		now = now.Add(expiryPause)
	}
}

func TestFootprint(t *testing.T) {
	const ids = 5000
	live := func() int64 {
		var s runtime.MemStats
		runtime.GC()
		runtime.GC() // the first one only ages the pools
		runtime.ReadMemStats(&s)
		return int64(s.HeapAlloc)
	}
	for _, partitions := range []int32{0, 1, 70} {
		w := newWorld(t, 2)
		l, before := w.loadLimited(1<<30), live()
		for i := range ids {
			add := &AddPartitions{TransactionalID: fmt.Sprintf("application-%012d", i), ProducerID: someProducerID}
			w.initAs("User:a", add.TransactionalID)
			for p := range partitions {
				add.Partitions = append(add.Partitions, topicpartition.ByName{Topic: "t", Partition: p})
			}
			if partitions > 0 {
				w.machine.Step(w.now, 1, Op{Request: add})
			}
		}
		w.log = nil
		heap, charged := (live()-before)/ids, l.Usage().Used/ids
		if t.Logf("%d partitions: %d bytes of heap, %d charged", partitions, heap, charged); charged < heap || charged > 2*heap {
			t.Error("the charge has to be one to two times the heap")
		}
		runtime.KeepAlive(w)
	}
}

func TestUnsortedPartitionsOfApache(t *testing.T) {
	var txn transaction
	txn.set(&records.TransactionLogValue{TransactionPartitions: []records.PartitionsSchema{{Topic: "b", PartitionIDs: []int32{9, 2}}, {Topic: "a", PartitionIDs: []int32{1}}}})
	for tp, want := range map[topicpartition.ByName]bool{{Topic: "a", Partition: 1}: true, {Topic: "b", Partition: 2}: true, {Topic: "b", Partition: 9}: true, {Topic: "a", Partition: 2}: false} {
		if txn.has(tp) != want {
			t.Errorf("has(%v) is %v", tp, !want)
		}
	}
}
