package replica

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
	"ottla/internal/storage"
)

// followAgain starts broker 1 on a disk, as a follower of a scripted leader. It is outside the ISR
// unless edit changes that.
func followAgain(t *testing.T, disk vfs.FS, edit func(*records.PartitionChangeRecord)) (*fixture, *scriptedLeader) {
	l := &scriptedLeader{asked: make(chan kmsg.Request), answers: make(chan kmsg.Response)}
	f := newDurableFixture(t, disk, func(o *Options) { o.Fetch.Call = l.call })
	f.apply(topic(topicA, "a"), partition(topicA, 2, 2, []int32{1, 2}, []int32{2}), change(topicA, edit))
	return f, l
}

func asOutsider(*records.PartitionChangeRecord)       {}
func inTheISR(r *records.PartitionChangeRecord)       { r.ISR = []int32{1, 2} }
func inTheELR(r *records.PartitionChangeRecord)       { r.EligibleLeaderReplicas = []int32{1} }
func inLastKnownELR(r *records.PartitionChangeRecord) { r.LastKnownELR = []int32{1} }

// startsAt is the response to a fetch from offset 0, of a leader with that log start offset.
func startsAt(start int64) func(*kmsg.FetchResponseTopicPartition) uuid.UUID {
	return func(p *kmsg.FetchResponseTopicPartition) uuid.UUID {
		if p.LogStartOffset = start; start != 0 {
			p.ErrorCode = kerr.OffsetOutOfRange.Code
		}
		return topicA
	}
}

// Without durable acks a power failure can keep a trim, and take the records and the leader epoch.
// Such a log starts no later than its leader's, unless the partition may depend on its end.
func TestEmptyLogWithoutEpoch(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		f := newFixture(t, disk, nil, "/d")
		p := f.lead([]int32{1}, []int32{1})
		f.append(p, "x", "y")
		_, _, err := p.DeleteRecords(t.Context(), 2)
		f.ok(errors.Join(err, p.SaveLogStart()))
		disk = disk.Crash(0, nil)
		f.close(false)

		for _, member := range []func(*records.PartitionChangeRecord){inTheISR, inTheELR, inLastKnownELR} {
			f, l := followAgain(t, disk.Crash(0, nil), member)
			l.expect(t, "epoch 0: a@2/-1")
			f.close(false)
		}
		for leaderStart, want := range map[int64]int64{0: 0, 1: 1, 2: 2, -1: 1} {
			f, l := followAgain(t, disk.Crash(0, nil), asOutsider)
			l.expect(t, "epoch 0: a@0/-1")
			if l.answer(5, startsAt(leaderStart)); leaderStart < 0 { // as Apache Kafka responds
				l.expect(t, "list -2")
				l.answerOffset(want)
			}
			synctest.Wait()
			if at, _ := f.ready(topicA).follower.position(2, false); at.Offset != want || at.LogStart != want {
				t.Errorf("after a response with the log start %d the follower is at %+v, want %d", leaderStart, at, want)
			}
			f.close(false)
		}
	})
}

// expectSynced fails the test unless the next fetch reports the log as durable up to an offset.
func (l *scriptedLeader) expectSynced(t *testing.T, want int64) {
	t.Helper()
	req := (<-l.asked).(*kmsg.FetchRequest)
	if got := protocol.Synced(req).At(0, req.Topics[0].Partitions[0].FetchOffset); got != want {
		t.Fatalf("the follower reports its log as durable up to %d, want %d", got, want)
	}
}

// A leader recovery leaves a doubted batch out, so the doubt ends before the batch is committed.
func TestDoubtedBatchIsNotReportedAsDurable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		f := newFixture(t, disk, nil, "/d")
		f.append(f.lead([]int32{1}, []int32{1}), "x")
		f.apply(change(topicA, func(r *records.PartitionChangeRecord) { r.Leader = 1 }))
		f.append(f.ready(topicA), "y")
		disk = disk.Kill()
		f.close(false)

		f, l := followAgain(t, disk, inLastKnownELR)
		defer f.close(false)
		p := f.ready(topicA)
		log := p.view.Load().log
		<-l.asked
		f.ok(log.Flush(2))
		if at, _ := p.follower.position(2, false); at.Synced != 1 || log.DoubtedFrom() != 1 {
			t.Errorf("the follower is at %+v, and doubts from %d on; want 1 for both", at, log.DoubtedFrom())
		}
		l.answer(5, startsAt(0))
		l.expectSynced(t, 2)
		if from := log.DoubtedFrom(); from < 2 {
			t.Errorf("the batch at %d is still doubted", from)
		}
	})
}

// A follower whose log ends below its compaction mark must not join the ISR by the fetch whose
// response discards that log. One that may be elected keeps its log, and lowers the mark.
func TestLogBelowItsMarkIsNotReportedAsDurable(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk := vfs.NewMem()
		f := newFixture(t, disk, nil, "/d")
		p := f.lead([]int32{1}, []int32{1})
		f.append(p, "x")
		f.ok(p.view.Load().log.Compaction().InheritMarks(storage.CompactionMarks{Compacted: 2}))
		f.close(true)

		for want, edit := range []func(*records.PartitionChangeRecord){0: asOutsider, 1: inTheELR} {
			f, l := followAgain(t, disk.Crash(1, nil), edit)
			l.expectSynced(t, 0)
			l.answer(5, startsAt(0))
			synctest.Wait()
			if at, _ := f.ready(topicA).follower.position(2, false); at.Offset != int64(want) || at.Synced != at.Offset {
				t.Errorf("the follower is at %+v, want a durable log that ends at %d", at, want)
			}
			f.close(false)
		}
	})
}
