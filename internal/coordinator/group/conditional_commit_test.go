package group

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
)

func TestConditionalCommit(t *testing.T) {
	w, want := newTxnWorld(t)
	// commit commits an offset of t-0, and returns the one that the group then has.
	commit := func(at int64, expected ...Committed) int64 {
		req := &ConditionalCommit{OffsetCommitRequest: kmsg.NewPtrOffsetCommitRequest()}
		req.Version, req.Group, req.Generation = 9, "g", -1
		req.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: at}}}}
		for _, c := range expected {
			req.Expected = map[topicpartition.ByName]Committed{{Topic: "t"}: c}
		}
		w.step(req)
		return fetched(w.world, uuid.Zero)
	}
	want("the offset was deleted since", commit(1, Committed{Offset: 0}), int64(-1))
	want("there is still none", commit(2), int64(2))
	want("one was committed since", commit(3), int64(2))
	want("it has changed", commit(4, Committed{Offset: 1}), int64(2))
	want("its metadata has changed", commit(5, Committed{Offset: 2, Metadata: "x"}), int64(2))
	want("it is unchanged", commit(6, Committed{Offset: 2}), int64(6))

	w.commit(7, 0, 9)
	w.joined(0)
	want("a transaction is open", commit(6, Committed{Offset: 6}), int64(6))
	w.end(7, 1, 3, true, 2)
	want("it is committed", fetched(w.world, uuid.Zero), int64(9))
}
