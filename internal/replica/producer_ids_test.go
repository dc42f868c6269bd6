package replica

import (
	"errors"
	"slices"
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

// TestProducersAfterStart: a broker learns from a snapshot of the metadata what it has missed, also
// for a replica that it gets later.
func TestProducersAfterStart(t *testing.T) {
	earlier := uuid.UUID{0: 8, 15: 9}
	deleted := []records.Message{topic(earlier, "a"), &records.RemoveTopicRecord{TopicID: earlier}}
	for _, missed := range [][]records.Message{nil, deleted} {
		d := metadata.NewDelta(metadata.Empty)
		f := newFixture(t, vfs.NewMem(), nil, "/d")
		f.ok(d.Replay(&records.ProducerIdsRecord{NextProducerID: block + 1000}))
		for _, m := range missed {
			f.ok(d.Replay(m))
		}
		var snapshot []records.Message
		d.Apply(0, 0).Snapshot(func(m records.Message) { snapshot = append(snapshot, m) })
		f.apply(snapshot...)
		p := f.lead([]int32{1}, []int32{1})
		f.wantContinues(p, "an earlier producer", block, missed != nil)
		f.wantContinues(p, "a later producer", block+1000, false)
	}
}

// TestProducersAfterStaleSkip: a follower skips deleted batches before it learns of the block that
// their producer's id is from. It may learn in one delta that it has left and rejoined the ISR.
func TestProducersAfterStaleSkip(t *testing.T) {
	for _, perDelta := range []int{1, 3} {
		f := newFixture(t, vfs.NewMem(), nil, "/d")
		f.apply(&records.ProducerIdsRecord{NextProducerID: block + 1000})
		f.apply(topic(topicA, "a"), partition(topicA, 2, 0, []int32{1, 2}, []int32{1, 2}))
		f.ok(f.ready(topicA).view.Load().log.TruncateFullyAndStartAt(100))
		missed := []records.Message{&records.ProducerIdsRecord{NextProducerID: block + 2000}}
		for _, isr := range [][]int32{{2}, {2, 1}} {
			missed = append(missed, change(topicA, func(r *records.PartitionChangeRecord) { r.ISR = isr }))
		}
		for delta := range slices.Chunk(missed, perDelta) {
			f.apply(delta...)
		}
		f.apply(change(topicA, func(r *records.PartitionChangeRecord) { r.Leader, r.ISR = 1, []int32{1} }))
		p := f.ready(topicA)
		f.wantContinues(p, "a producer of that block", block+1000, true)
		f.wantContinues(p, "a later producer", block+2000, false)
	}
}

// TestProducersWithApachesIDs: another cluster that began at 0 has the same ids.
func TestProducersWithApachesIDs(t *testing.T) {
	img := &metadata.Image{NextProducerID: 3000}
	if !isOwnProducer(img, false, 2999) || isOwnProducer(img, false, 3000) || isOwnProducer(img, true, 2999) {
		t.Error("want only the assigned ids to be the cluster's own, and none in a partition that was mirrored")
	}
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
