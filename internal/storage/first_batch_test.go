package storage

import (
	"errors"
	"testing"

	"ottla/internal/record"
)

// wantFirstBatch fails unless a producer that the log does not know may begin at sequence 5 just if
// accepted is set.
func wantFirstBatch(t *testing.T, when string, l *Log, id int64, accepted bool) {
	t.Helper()
	b, h := build(t, record.BatchOptions{Producer: &record.ProducerState{ID: id, BaseSequence: 5}}, 1, 10, 1)
	_, err := l.AppendAsLeader(b, h, LeaderAppend{LeaderEpoch: 1, OwnProducer: true})
	if accepted && err != nil || !accepted && !errors.As(err, new(*OutOfOrderSequenceError)) {
		t.Errorf("%s: producer %d begins at sequence 5: error %v", when, id, err)
	}
}

// TestFirstBatchAfterKill: a start decides as the log did before, from a snapshot or without one.
func TestFirstBatchAfterKill(t *testing.T) {
	for _, segmentBytes := range []int64{1, 1 << 20} {
		fsys, c := newMem(t), testConfig()
		c.SegmentBytes = segmentBytes
		l := open(t, fsys, LogOptions{Config: c})
		wantFirstBatch(t, "empty", l, 7, false)
		for i := range int32(3) {
			if _, err := send(t, l, 0, i, 1, 0); err != nil {
				t.Fatal(err)
			}
		}
		wantFirstBatch(t, "written", l, 8, false)
		if err := l.Flush(l.End().Offset); err != nil {
			t.Fatal(err)
		}
		point := l.DurableOffset()
		l.abandon()
		l = open(t, fsys, LogOptions{Config: c, RecoveryPoint: point})
		wantFirstBatch(t, "restarted", l, 8, false)
		if err := l.TruncateTo(1); err != nil {
			t.Fatal(err)
		}
		wantFirstBatch(t, "truncated", l, 8, false)
		l.producers.expire(1<<62, 1)
		wantFirstBatch(t, "expired", l, 7, true)
		l.abandon()
	}
}

// TestFirstBatchAfterMissedRecords: a replica cannot know the producers of batches that were
// deleted or compacted before it could copy them.
func TestFirstBatchAfterMissedRecords(t *testing.T) {
	fsys := newMem(t)
	l := open(t, fsys, LogOptions{})
	b, _ := build(t, record.BatchOptions{BaseOffset: 10}, 1, 10, 1)
	if _, err := l.AppendAsFollower(b); err != nil {
		t.Fatal(err)
	}
	wantFirstBatch(t, "after a gap", l, 7, true)
	if err := l.TruncateTo(11); err != nil {
		t.Fatal(err)
	}
	wantFirstBatch(t, "after the replay of a gap", l, 8, true)

	if err := l.TruncateFullyAndStartAt(100); err != nil {
		t.Fatal(err)
	}
	wantFirstBatch(t, "after a later start", l, 9, true)
	l.Producers().TrackFrom(1000)
	wantFirstBatch(t, "a later block", l, 1000, false)

	if err := l.TruncateFullyAndStartAt(0); err != nil {
		t.Fatal(err)
	}
	wantFirstBatch(t, "emptied", l, 9, false)
}
