package producerstate

import (
	"math"
	"math/rand/v2"
	"testing"

	"ottla/internal/protocol/records"
	"ottla/internal/record"
	"ottla/internal/storage/segment"
)

// newLog returns the state of a log that has had no batch.
func newLog() *State {
	s := New()
	s.TrackFrom(0)
	return s
}

// writeAndExpire has producers write a batch each, and forgets them.
func writeAndExpire(s *State, ids ...int64) {
	for _, id := range ids {
		s.Note(&record.Header{ProducerID: id}, nil, segment.Position{}, 0)
	}
	s.Expire(1, 1)
}

func mayContinue(s *State, id int64) bool {
	return s.CheckFirst(&record.Header{ProducerID: id, BaseSequence: 5}) == nil
}

func TestOnlyForgottenProducersContinue(t *testing.T) {
	s := newLog()
	writeAndExpire(s, 0, 7, 2003, math.MaxInt64)
	for _, s := range []*State{s, reloaded(t, s)} {
		for id, want := range map[int64]bool{0: true, 7: true, 2003: true, math.MaxInt64: true, 1: false, 8: false, 1000: false, 2004: false} {
			if mayContinue(s, id) != want {
				t.Errorf("producer %d may begin at sequence 5: %t", id, !want)
			}
			if err := s.CheckFirst(&record.Header{ProducerID: id}); err != nil {
				t.Errorf("producer %d begins at sequence 0: %v", id, err)
			}
		}
	}
}

func TestSequenceErrorNamesEpoch(t *testing.T) {
	s := newLog()
	s.Note(&record.Header{ProducerID: 7, LastOffsetDelta: 5}, nil, segment.Position{}, 0)
	for h, want := range map[record.Header]string{
		{ProducerID: 7, BaseSequence: 8}:                   "producer 7 sent sequence 8 after 5 in epoch 0",
		{ProducerID: 7, BaseSequence: 6, ProducerEpoch: 1}: "producer 7 began epoch 1 with sequence 6 instead of 0",
	} {
		if _, _, err := s.Check(&h); err == nil || err.Error() != want {
			t.Errorf("%v, want %s", err, want)
		}
	}
}

func TestProducerThatExpiresInSnapshotContinues(t *testing.T) {
	s := newLog()
	s.Note(&record.Header{ProducerID: 7}, nil, segment.Position{}, 0)
	s, err := Decode(s.Encode(), 10, 1)
	if err != nil || s.Len() != 0 || !mayContinue(s, 7) || mayContinue(s, 8) {
		t.Errorf("read back %+v, %v", s, err)
	}
}

// TestNewProducersOfAllBlocks: three brokers hand out ids at different rates, and some of those
// producers write here and expire. The next id of each broker stays tracked, also of the slowest,
// whose block is the lowest.
func TestNewProducersOfAllBlocks(t *testing.T) {
	s, rng := newLog(), rand.New(rand.NewPCG(1, 2))
	next, nextBlock := [3]int64{0, 1000, 2000}, int64(3000)
	var forgotten []int64
	for range 20_000 {
		broker := min(2, rng.IntN(50))
		id := next[broker]
		if next[broker]++; next[broker]%idBlock == 0 {
			next[broker], nextBlock = nextBlock, nextBlock+idBlock
		}
		if mayContinue(s, id) {
			t.Fatalf("the new producer %d is not tracked in %v", id, s.tracked)
		}
		if rng.IntN(3) == 0 {
			writeAndExpire(s, id)
			forgotten = append(forgotten, id)
		}
	}
	if len(s.tracked) > maxRanges {
		t.Errorf("%d ranges", len(s.tracked))
	}
	for _, id := range forgotten {
		if !mayContinue(s, id) {
			t.Fatalf("the expired producer %d is refused", id)
		}
	}
}

func TestSnapshotWithoutRangesTracksLaterIDs(t *testing.T) {
	s := reloaded(t, New())
	if !mayContinue(s, 7) || !mayContinue(s, 3000) {
		t.Error("a producer is refused that the writer of the snapshot may have forgotten")
	}
	s.TrackFrom(3000)
	writeAndExpire(s, 4000)
	s.TrackFrom(4000)
	if !mayContinue(s, 7) || mayContinue(s, 3000) || !mayContinue(s, 4000) {
		t.Errorf("tracked are %v", s.tracked)
	}
}

// TestRangesAreExpiredForApache reads a snapshot by Kafka's schema. Its brokers drop an entry that
// is old and has no open transaction.
func TestRangesAreExpiredForApache(t *testing.T) {
	s := newLog()
	writeAndExpire(s, 7)
	var file records.ProducerSnapshot
	if err := records.Decode(s.Encode()[2:], &file, snapshotVersion); err != nil || len(file.ProducerEntries) != 2 {
		t.Fatalf("entries %+v, %v", file.ProducerEntries, err)
	}
	for _, e := range file.ProducerEntries {
		if e.ProducerID >= record.NoProducerID || e.Timestamp != 0 || e.CurrentTxnFirstOffset != -1 {
			t.Errorf("entry %+v", e)
		}
	}
}
