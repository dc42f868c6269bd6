package group

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/coordinator/runner"
	"ottla/internal/metadata"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
	"ottla/internal/record"
)

// commitByID commits t-0 for group g, with a topic id, and returns the code.
func commitByID(w *world, id uuid.UUID, at int64) string {
	r := kmsg.NewPtrOffsetCommitRequest()
	r.Version, r.Group, r.Generation = 10, "g", -1
	r.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "t", TopicID: id, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: at}}}}
	_, answers := w.do(r, "c")
	return code(answers[0].Response.(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode)
}

// fetched returns the offset of t-0 for a client that names the topic by an id, or by its name if
// the id is zero.
func fetched(w *world, id uuid.UUID) int64 {
	r := kmsg.NewPtrOffsetFetchRequest()
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group, g.Topics = "g", []kmsg.OffsetFetchRequestGroupTopic{{Topic: "t", TopicID: id, Partitions: []int32{0}}}
	r.Version, r.Groups = 10, append(r.Groups, g)
	_, answers := w.do(r, "c")
	return answers[0].Response.(*kmsg.OffsetFetchResponse).Groups[0].Topics[0].Partitions[0].Offset
}

// TestOffsetsOfATopicCreatedAgain: a new topic does not get the offsets of an earlier one with its
// name, even if the coordinator hears late that the earlier one was deleted, or never.
func TestOffsetsOfATopicCreatedAgain(t *testing.T) {
	w := newWorld(t)
	w.topic("t", 1)
	first, second := w.ofTopic["t"], uuid.UUID{0: 't', 15: 77}
	want := func(what string, got, want any) {
		t.Helper()
		if got != want {
			t.Errorf("%s: got %v, want %v", what, got, want)
		}
	}
	want("commit", commitByID(w, first, 5), "ok")
	want("commit for a topic that is not known here yet", commitByID(w, second, 6), "UNKNOWN_TOPIC_ID")

	d := metadata.NewDelta(w.image)
	for _, m := range []records.Message{
		&records.RemoveTopicRecord{TopicID: first}, &records.TopicRecord{Name: "t", TopicID: second},
		&records.PartitionRecord{TopicID: second, Replicas: []int32{1}, ISR: []int32{1}, Directories: []uuid.UUID{{15: 200}}, Leader: 1},
	} {
		if err := d.Replay(m); err != nil {
			t.Fatal(err)
		}
	}
	w.image = d.Apply(w.image.Offset+1, 1)
	w.take(w.machine.SetImage(w.now, w.image, nil))
	want("fetch by the new id", fetched(w, second), int64(-1))
	want("fetch by the old id", fetched(w, first), int64(5))
	want("fetch by name", fetched(w, uuid.Zero), int64(-1)) // Apache returns 5: it does not look up the id
	want("commit for a topic that is gone", commitByID(w, first, 6), "UNKNOWN_TOPIC_ID")

	want("commit", commitByID(w, second, 7), "ok")
	w.take(w.machine.SetImage(w.now, w.image, []runner.DeletedTopic{{ID: first, Name: "t"}}))
	want("fetch after the news of the first", fetched(w, second), int64(7))
	w.take(w.machine.SetImage(w.now, w.image, []runner.DeletedTopic{{ID: second, Name: "t"}}))
	want("fetch after that of the second", fetched(w, second), int64(-1))
	w.checkReplay()
}

// TestCommitForOldMonitors: a commit has version 3 once all coordinators read the topic id from its
// header.
func TestCommitForOldMonitors(t *testing.T) {
	for level, want := range map[protocol.OttlaVersion]int16{protocol.OttlaVersion3: 4, protocol.OttlaVersion4: 3} {
		w := newWorld(t)
		w.topic("t", 1)
		d := metadata.NewDelta(w.image)
		if err := d.Replay(metadata.OttlaVersionRecord(level)); err != nil {
			t.Fatal(err)
		}
		w.image = d.Apply(w.image.Offset+1, 1)
		w.take(w.machine.SetImage(w.now, w.image, nil))
		commitByID(w, w.ofTopic["t"], 5)
		if got := w.log[len(w.log)-1].Version; got != want {
			t.Errorf("at level %d a commit has version %d, want %d", level, got, want)
		}
		w.restart()
		if own, other := fetched(w, w.ofTopic["t"]), fetched(w, uuid.UUID{1}); own != 5 || other != -1 {
			t.Errorf("at level %d the topic has the offset %d, and another of its name %d", level, own, other)
		}
	}
}

// TestDeletedTopicInATransaction: the offsets of a deleted topic also go from open transactions.
// Then they do not keep the group.
func TestDeletedTopicInATransaction(t *testing.T) {
	w := newWorld(t)
	w.topic("t", 1)
	v := records.NewOffsetCommitValue()
	v.Offset, v.TopicID = 5, w.ofTopic["t"]
	w.machine.Replay(runner.Record{Key: &records.OffsetCommitKey{Group: "g", Topic: "t"}, Value: v, Txn: &runner.Txn{ProducerID: 9}})
	if !w.machine.offsets.isPending(offsetKey{"g", "t", 0}) {
		t.Fatal("nothing is pending")
	}
	out := w.machine.SetImage(w.now, w.image, []runner.DeletedTopic{{ID: uuid.UUID{1}, Name: "t"}})
	if len(out.Records) != 0 {
		t.Errorf("the end of another t made records: %+v", out.Records)
	}
	w.topic("t", 0)
	if w.machine.offsets.isPending(offsetKey{"g", "t", 0}) || len(w.machine.offsets.open) != 0 {
		t.Errorf("the transaction still has offsets: %+v", w.machine.offsets.open)
	}
	w.machine.Replay(runner.Record{Txn: &runner.Txn{ProducerID: 9, End: &record.EndTxnMarker{Commit: true}}})
	if got := fetched(w, uuid.Zero); got != -1 {
		t.Errorf("committed offset %d of a topic that is gone", got)
	}
}

// TestStableOffsetsBesideManyTransactions: ten thousand producers are about to commit an offset
// each, and a client wants all of them. Other groups of the partition wait for its answer.
func TestStableOffsetsBesideManyTransactions(t *testing.T) {
	const many = 10_000
	w := newWorld(t)
	w.topic("t", many)
	g := kmsg.OffsetFetchRequestGroup{Group: "g", MemberEpoch: -1, Topics: []kmsg.OffsetFetchRequestGroupTopic{{Topic: "t"}}}
	for p := range int32(many) {
		w.machine.Replay(runner.Record{Key: &records.OffsetCommitKey{Group: "g", Topic: "t", Partition: p}, Value: records.NewOffsetCommitValue(), Txn: &runner.Txn{ProducerID: int64(p)}})
		g.Topics[0].Partitions = append(g.Topics[0].Partitions, p)
	}
	began := time.Now()
	resp := w.machine.offsetFetch(&kmsg.OffsetFetchRequest{Version: 8, RequireStable: true, Groups: []kmsg.OffsetFetchRequestGroup{g}})
	if took := time.Since(began); took > 10*time.Second {
		t.Errorf("it took %v", took)
	}
	for _, p := range resp.Groups[0].Topics[0].Partitions {
		if p.ErrorCode != kerr.UnstableOffsetCommit.Code {
			t.Fatalf("partition %d is answered with %v", p.Partition, kerr.ErrorForCode(p.ErrorCode))
		}
	}
}
