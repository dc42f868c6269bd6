package group

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/record"
)

// A txnWorld is a world in which offsets are committed in transactions.
type txnWorld struct {
	*world
	tasks       []JoinTxn
	lostMarkers int // that were reported
}

// step performs an operation and returns what it is answered with, if it is.
func (w *txnWorld) step(request any) (answers []any) {
	w.tickets++
	out := w.machine.Step(w.now, w.tickets, Op{Request: request})
	for _, t := range out.Tasks {
		if _, ok := t.(ReportLostMarker); ok {
			w.lostMarkers++
		} else {
			w.tasks = append(w.tasks, t.(JoinTxn))
		}
	}
	for _, a := range out.Answers {
		if a.Response != nil {
			answers = append(answers, a.Response)
		}
	}
	out.Answers = nil
	w.take(out)
	w.checkReplay()
	return answers
}

// commit commits offset at of t-0 for group g, and returns the code; "waits" if the coordinator of
// the transaction is asked first.
func (w *txnWorld) commit(producer int64, epoch int16, at int64) string {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Version, req.Group, req.Generation = 9, "g", -1
	req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: at}}}}
	return committed(w.step(&TxnOffsetCommit{OffsetCommitRequest: req, TransactionalID: "x", ProducerID: producer, ProducerEpoch: epoch}))
}

// joined gives the answer of the coordinator to the oldest commit that waits for it.
func (w *txnWorld) joined(answer int16) string {
	task := w.tasks[0]
	w.tasks = w.tasks[1:]
	return committed(w.step(Joined{task, answer}))
}

func committed(answers []any) string {
	if len(answers) == 0 {
		return "waits"
	}
	return code(answers[0].(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)
}

// end writes a marker, and returns the code and how many records that made.
func (w *txnWorld) end(producer int64, epoch int16, coordinator int32, commit bool, version int8) string {
	before := len(w.log)
	answer := w.step(EndTxn{producer, epoch, record.EndTxnMarker{Commit: commit, CoordinatorEpoch: coordinator}, version})
	return fmt.Sprint(code(answer[0].(int16)), " ", len(w.log)-before)
}

func newTxnWorld(t *testing.T) (*txnWorld, func(what string, got, want any)) {
	w := &txnWorld{world: newWorld(t)}
	w.topic("t", 1)
	return w, func(what string, got, want any) {
		t.Helper()
		if got != want {
			t.Errorf("%s: got %v, want %v", what, got, want)
		}
	}
}

// TestTxnOffsetCommit: offsets of a transaction count when it is committed. Its coordinator is
// asked before the first, and not again.
func TestTxnOffsetCommit(t *testing.T) {
	w, want := newTxnWorld(t)
	want("first commit", w.commit(7, 0, 5), "waits")
	want("its coordinator agrees", w.joined(0), "ok")
	want("second commit", w.commit(7, 0, 6), "ok")
	want("offset while the transaction is open", fetched(w.world, uuid.Zero), int64(-1))
	want("commit of a fenced producer", w.commit(7, -1, 9), "INVALID_PRODUCER_EPOCH")
	w.restart()
	want("commit after the coordinator moved", w.commit(7, 0, 7), "ok")
	want("marker", w.end(7, 1, 3, true, 2), "ok 1")
	want("offset after the marker", fetched(w.world, uuid.Zero), int64(7))

	want("next transaction", w.commit(7, 1, 8), "waits")
	want("its coordinator refuses", w.joined(kerr.InvalidTxnState.Code), "INVALID_TXN_STATE")
	want("once more", w.commit(7, 1, 8), "waits")
	want("its coordinator agrees", w.joined(0), "ok")
	want("abort", w.end(7, 2, 3, false, 2), "ok 1")
	want("offset after the abort", fetched(w.world, uuid.Zero), int64(7))
}

// TestTransactionEndsMeanwhile: the marker comes between the answer of the coordinator and the
// commit that it is about. Nobody would end a transaction that this commit opened.
func TestTransactionEndsMeanwhile(t *testing.T) {
	w, want := newTxnWorld(t)
	want("commit", w.commit(7, 0, 5), "waits")
	want("marker", w.end(7, 0, 3, false, 0), "ok 1")
	want("answer of the coordinator, from before", w.joined(0), "INVALID_TXN_STATE")
	if f := w.machine.offsets.fences[7]; f.Open {
		t.Error("a transaction is open")
	}

	want("commit", w.commit(7, 0, 5), "waits")
	want("answer", w.joined(0), "ok")
	want("commit in the next transaction", w.commit(7, 1, 6), "waits")
	want("marker of the one before", w.end(7, 1, 3, true, 2), "ok 1")
	want("answer", w.joined(0), "ok")
}

// A client recovers from being fenced, but INVALID_TXN_STATE is fatal to it.
func TestTransactionTimesOutMeanwhile(t *testing.T) {
	w, want := newTxnWorld(t)
	want("commit", w.commit(7, 0, 5), "waits")
	want("marker of the timeout", w.end(7, 1, 3, false, 2), "ok 1")
	want("response of the coordinator, from before", w.joined(0), "INVALID_PRODUCER_EPOCH")
}

// TestAnswerToAnEarlierMachine: the partition is loaded again while the coordinator of a
// transaction is asked. Its answer is not taken for that about a commit that came since.
func TestAnswerToAnEarlierMachine(t *testing.T) {
	w, want := newTxnWorld(t)
	want("commit", w.commit(7, 0, 5), "waits")
	w.restart()
	want("commit of another producer", w.commit(8, 0, 6), "waits")
	want("the first coordinator agrees", w.joined(0), "waits")
	want("the second refuses", w.joined(kerr.ProducerFenced.Code), "PRODUCER_FENCED")
}

// TestLateMarkers: a marker that comes late or twice does not end the next transaction.
func TestLateMarkers(t *testing.T) {
	w, want := newTxnWorld(t)
	begin := func(epoch int16) {
		t.Helper()
		want("commit", w.commit(7, epoch, 5), "waits")
		want("answer", w.joined(0), "ok")
	}
	begin(0)
	want("marker", w.end(7, 1, 3, true, 2), "ok 1")
	want("the same again", w.end(7, 1, 3, true, 2), "ok 0")
	begin(1)
	want("the same, when the next transaction is open", w.end(7, 1, 3, true, 2), "INVALID_PRODUCER_EPOCH 0")
	want("that of an old coordinator", w.end(7, 2, 2, true, 2), "TRANSACTION_COORDINATOR_FENCED 0")
	want("that of an old producer", w.end(7, 0, 3, true, 2), "INVALID_PRODUCER_EPOCH 0")
	want("the right one", w.end(7, 2, 4, true, 2), "ok 1")

	// Markers of the old protocol have the epoch of their records, so only the coordinator's tells.
	begin(2)
	want("that of an old coordinator", w.end(7, 2, 3, true, 0), "TRANSACTION_COORDINATOR_FENCED 0")
	want("the right one", w.end(7, 2, 4, true, 0), "ok 1")
	want("an equal one, which may be of the next transaction", w.end(7, 2, 4, true, 0), "ok 1")

	w.advance(2 * fenceMemory)
	if n := len(w.machine.offsets.fences); n != 0 {
		t.Errorf("%d producers are remembered for ever", n)
	}
}

// TestPlainCommitAfterTxn: see KAFKA-19862.
func TestPlainCommitAfterTxn(t *testing.T) {
	w, want := newTxnWorld(t)
	want("commit", w.commit(7, 0, 5), "waits")
	want("answer", w.joined(0), "ok")
	want("plain commit", commitByID(w.world, w.ofTopic["t"], 9), "ok")
	want("marker", w.end(7, 1, 3, true, 2), "ok 1")
	want("offset", fetched(w.world, uuid.Zero), int64(9))
}

// TestTxnOffsetCommitOutsideOfGroup: a consumer with a group.instance.id assigns its partitions
// itself. It names the instance, but no generation, and its first commit makes the group.
func TestTxnOffsetCommitOutsideOfGroup(t *testing.T) {
	w, want := newTxnWorld(t)
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Version, req.Group, req.Generation, req.InstanceID = 9, "g", -1, kmsg.StringPtr("i")
	req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 5}}}}
	w.step(&TxnOffsetCommit{OffsetCommitRequest: req, TransactionalID: "x", ProducerID: 7})
	want("commit", w.joined(0), "ok")
}

// TestTxnOffsetCommitBecomesUnwritable: too few replicas are in sync when the coordinator of the
// transaction answers. The client has to send the commit again, and nothing is written.
func TestTxnOffsetCommitBecomesUnwritable(t *testing.T) {
	w, want := newTxnWorld(t)
	want("commit", w.commit(7, 0, 5), "waits")
	w.machine.SetWritable(false)
	want("answer", w.joined(0), "COORDINATOR_NOT_AVAILABLE")
	w.machine.SetWritable(true)
	want("commit", w.commit(7, 0, 5), "waits")
	want("answer", w.joined(0), "ok")
}

// TestLostMarker: the offsets of a transaction whose marker the log has lost are not committed with
// a later transaction, whether that has offsets in the partition or only its marker.
func TestLostMarker(t *testing.T) {
	w, want := newTxnWorld(t)
	want("commit", w.commit(7, 0, 5), "waits")
	want("its coordinator agrees", w.joined(0), "ok")
	want("marker of the next transaction", w.end(7, 2, 3, true, 2), "ok 2")
	want("offset", fetched(w.world, uuid.Zero), int64(-1))
	want("reports", w.lostMarkers, 1)

	want("commit", w.commit(7, 2, 6), "waits")
	want("its coordinator agrees", w.joined(0), "ok")
	other := kmsg.NewPtrOffsetCommitRequest()
	other.Version, other.Group, other.Generation = 9, "other", -1
	other.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: 1}}}}
	w.step(&TxnOffsetCommit{OffsetCommitRequest: other, TransactionalID: "x", ProducerID: 7, ProducerEpoch: 3})
	want("commit of the next transaction, for another group", w.joined(0), "ok")
	want("its marker", w.end(7, 4, 3, true, 2), "ok 1")
	want("offset", fetched(w.world, uuid.Zero), int64(-1))
	want("reports", w.lostMarkers, 2)
}
