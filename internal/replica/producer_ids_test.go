package replica

import (
	"errors"
	"testing"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/metadata"
	"ottla/internal/protocol/records"
	"ottla/internal/record"
	"ottla/internal/storage"
)

// block is the first producer id of a cluster.
const block = 1 << 40

// wantContinues fails unless an unknown producer may begin at sequence 5 just if accepted is set.
func (f *fixture) wantContinues(p *Partition, who string, id int64, accepted bool) {
	f.t.Helper()
	builder := record.NewBuilder(nil, record.BatchOptions{Producer: &record.ProducerState{ID: id, BaseSequence: 5}})
	builder.Append(record.Record{Timestamp: 1000})
	b := builder.Bytes()
	h, err := record.ParseHeader(b)
	f.ok(err)
	_, err = p.Append(b, h, AppendOptions{LeaderEpoch: -1, Acks: -1})
	if accepted && err != nil || !accepted && !errors.As(err, new(*storage.OutOfOrderSequenceError)) {
		f.t.Errorf("%s begins at sequence 5: error %v", who, err)
	}
}

func TestWhichProducersMayContinue(t *testing.T) {
	f := newFixture(t, vfs.NewMem(), nil, "/d")
	f.apply(&records.ProducerIdsRecord{NextProducerID: block + 1000})
	p := f.lead([]int32{1}, []int32{1})
	want := func(who string, id int64, accepted bool) {
		t.Helper()
		f.wantContinues(p, who, id, accepted)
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

// TestProducersAfterStart: only a snapshot says that a topic has not replaced another.
func TestProducersAfterStart(t *testing.T) {
	fsys := vfs.NewMem()
	start := func(next int64) (*fixture, *Partition) {
		f := newFixture(t, fsys, nil, "/d")
		f.apply(&records.ProducerIdsRecord{NextProducerID: next}, topic(topicA, "a"), partition(topicA, 1, 0, []int32{1}, []int32{1}))
		return f, f.ready(topicA)
	}
	f, p := start(block + 1000)
	f.wantContinues(p, "without a snapshot, an earlier producer", block, true)
	f.wantContinues(p, "without a snapshot, a later producer", block+1000, false)
	f.close(true)
	f, p = start(block + 2000)
	f.wantContinues(p, "with a snapshot, a producer before the first start", block+1, true)
	f.wantContinues(p, "with a snapshot, a producer before the restart", block+1000, false)
}

func TestProducersAfterUncleanElection(t *testing.T) {
	f := newFixture(t, vfs.NewMem(), nil, "/d")
	f.apply(&records.ProducerIdsRecord{NextProducerID: block + 1000})
	f.apply(topic(topicA, "a"), partition(topicA, -1, 0, []int32{1, 2}, []int32{2}))
	f.ready(topicA)
	f.apply(change(topicA, func(r *records.PartitionChangeRecord) {
		r.Leader, r.ISR, r.LeaderRecoveryState = 1, []int32{1}, int8(metadata.Recovering)
	}))
	f.ready(topicA)
	f.apply(change(topicA, func(r *records.PartitionChangeRecord) { r.LeaderRecoveryState = int8(metadata.Recovered) }))
	p := f.ready(topicA)
	f.wantContinues(p, "an earlier producer", block, true)
	f.wantContinues(p, "a later producer", block+1000, false)
}
