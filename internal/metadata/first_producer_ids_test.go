package metadata

import (
	"fmt"
	"testing"

	"ottla/internal/base/uuid"
	"ottla/internal/protocol"
	"ottla/internal/protocol/records"
)

func allocate(next int64) records.Message { return &records.ProducerIdsRecord{NextProducerID: next} }

func TestFirstProducerID(t *testing.T) {
	type C = records.PartitionChangeRecord
	elect := func(leader int32, isr []int32, state RecoveryState) records.Message {
		return change(id(1), 0, func(c *C) { c.Leader, c.ISR, c.LeaderRecoveryState = leader, isr, int8(state) })
	}
	mirror := func(phase protocol.MirrorPhase) records.Message {
		return MirroredRecord(id(1), 0, &Mirrored{Phase: phase})
	}
	restored := partition(id(1), 0, 1)
	restored.LeaderRecoveryState = int8(Recovering)
	for _, c := range []struct {
		what    string
		records []records.Message
		want    string // the first ids of a-0, a-1 and b-0
	}{
		{"a failover", []records.Message{elect(2, []int32{2}, RecoveryUnchanged)}, "0 0 0"},
		{"an election from the ELR", []records.Message{elect(NoLeader, []int32{}, RecoveryUnchanged), elect(1, []int32{1}, RecoveryUnchanged)}, "0 0 0"},
		{"a mirror's failover", []records.Message{mirror(protocol.PhaseStopped)}, "0 0 0"},
		{"a deletion", []records.Message{&records.RemoveTopicRecord{TopicID: id(1)}}, "1000 1000 0"},
		{"an unclean election", []records.Message{elect(2, []int32{2}, Recovering), allocate(2000), elect(LeaderUnchanged, nil, Recovered)}, "1000 0 0"},
		{"another before the recovery", []records.Message{elect(2, []int32{2}, Recovering), allocate(2000), elect(1, []int32{1}, RecoveryUnchanged)}, "2000 0 0"},
		{"a return without the ELR", []records.Message{elect(NoLeader, []int32{1}, RecoveryUnchanged), elect(1, nil, RecoveryUnchanged)}, "1000 0 0"},
		{"a restore", []records.Message{restored}, "1000 0 0"},
		{"a mirror's reversal", []records.Message{mirror(protocol.PhaseTruncating)}, "1000 0 0"},
		{"a snapshot of Apache Kafka", []records.Message{&records.ProducerIdsRecord{BrokerID: -1, NextProducerID: 2000}}, "2000 2000 2000"},
	} {
		img, _ := after(t, Empty, allocate(1000), &records.TopicRecord{Name: "a", TopicID: id(1)}, partition(id(1), 0, 1, 2))
		img, _ = after(t, img, append(c.records, allocate(3000))...)
		for from, img := range map[string]*Image{"the log": img, "a snapshot": img.AsDelta().Image()} {
			if got := fmt.Sprint(img.FirstProducerID("a", 0), img.FirstProducerID("a", 1), img.FirstProducerID("b", 0)); got != c.want {
				t.Errorf("after %s, by %s: %s, want %s", c.what, from, got, c.want)
			}
		}
	}
}

// TestFirstProducerIDsAreBounded: a deletion that is forgotten still lets its producers continue.
func TestFirstProducerIDsAreBounded(t *testing.T) {
	d := NewDelta(Empty)
	for i := range int64(maxFirstIDs) {
		topic := uuid.UUID{0: byte(i), 1: byte(i >> 8), 15: 1}
		mustReplay(t, d, allocate(i+1), &records.TopicRecord{Name: fmt.Sprint(i), TopicID: topic}, &records.RemoveTopicRecord{TopicID: topic})
	}
	img := d.Apply(0, 1)
	for i := range int64(maxFirstIDs) {
		if got, want := img.FirstProducerID(fmt.Sprint(i), 0), max(i+1, maxFirstIDs/2); got != want {
			t.Fatalf("topic %d has the first id %d, want %d", i, got, want)
		}
	}
	if n := img.firstIDs.Len(); n > maxFirstIDs {
		t.Errorf("the image has %d notes", n)
	}
}

func TestFirstIDKeyIsStable(t *testing.T) {
	if got := firstIDKey("orders", allPartitions); got != 920529998414417256 {
		t.Errorf("the key is %d, and snapshots have another", got)
	}
}
