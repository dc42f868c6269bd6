package replica

import (
	"errors"
	"testing"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/protocol/records"
	"ottla/internal/record"
	"ottla/internal/storage"
)

func TestWhichProducersMayContinue(t *testing.T) {
	const block = 1 << 40
	f := newFixture(t, vfs.NewMem(), nil, "/d")
	f.apply(&records.ProducerIdsRecord{NextProducerID: block + 1000})
	p := f.lead([]int32{1}, []int32{1})
	want := func(who string, id int64, accepted bool) {
		t.Helper()
		builder := record.NewBuilder(nil, record.BatchOptions{Producer: &record.ProducerState{ID: id, BaseSequence: 5}})
		builder.Append(record.Record{Timestamp: 1000})
		b := builder.Bytes()
		h, err := record.ParseHeader(b)
		f.ok(err)
		_, err = p.Append(b, h, AppendOptions{LeaderEpoch: -1, Acks: -1})
		if accepted && err != nil || !accepted && !errors.As(err, new(*storage.OutOfOrderSequenceError)) {
			t.Errorf("%s begins at sequence 5: error %v", who, err)
		}
	}
	want("a new producer", block, false)
	want("one whose block the metadata lacks yet", block+1000, false)
	want("one of another cluster", 7, true)

	recreated := uuid.UUID{0: 8, 15: 9}
	f.apply(&records.RemoveTopicRecord{TopicID: topicA}, topic(recreated, "a"), partition(recreated, 1, 0, []int32{1}, []int32{1}))
	p = f.ready(recreated)
	want("one that is older than the topic's deletion", block, true)
	want("a later one", block+1000, false)

	f.ok(p.view.Load().log.TruncateFullyAndStartAt(100))
	f.apply(&records.ProducerIdsRecord{NextProducerID: block + 2000})
	want("one of a block that is later than the log's start", block+1000, false)
}
