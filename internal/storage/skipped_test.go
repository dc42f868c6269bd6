package storage

import (
	"errors"
	"slices"
	"testing"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
	"ottla/internal/storage/segment"
)

// A start rebuilds the producers across a corrupt batch. After the repair a retry of that batch is
// recognised, also if a restart has saved a snapshot without it in between.
func TestRetryOfSkippedBatch(t *testing.T) {
	for restarts := range 2 {
		fsys, o := newMem(t), LogOptions{Config: DefaultLogConfig()}
		l := open(t, fsys, o)
		send := func(id int64) ([]byte, Appended) {
			t.Helper()
			b, h := build(t, record.BatchOptions{Producer: &record.ProducerState{ID: id}}, 1, 100, 1)
			a, err := l.AppendAsLeader(b, h, LeaderAppend{})
			if err != nil {
				t.Fatal(err)
			}
			return b, a
		}
		first, _ := send(1)
		second, _ := send(2)
		third, _ := send(3)
		garbled := slices.Concat(first, make([]byte, len(second)), third)
		err := errors.Join(l.Close(), fsys.Remove(l.producers.snapshotPath(3)), vfs.WriteFileAtomic(fsys, l.segments.files(0).Path(segment.LogSuffix), garbled))
		if err != nil {
			t.Fatal(err)
		}
		o.RecoveryPoint = 3
		l = open(t, fsys, o)
		for range restarts {
			if err := l.Close(); err != nil {
				t.Fatal(err)
			}
			o.Clean = true
			l = open(t, fsys, o)
		}
		if len(l.Integrity().Ranges) != 1 {
			t.Fatalf("after %d restarts the damage is %+v", restarts, l.Integrity().Ranges)
		}
		if err := l.RepairSegment(l.Integrity().Ranges[0], 3, func(int64, int64) ([]byte, error) { return second, nil }); err != nil {
			t.Fatal(err)
		}
		if _, a := send(2); !a.Duplicate {
			t.Errorf("after %d restarts and the repair, a retry is appended again: %+v", restarts, a)
		}
	}
}

// A replay does not believe a header with a corrupt producer id, epoch or sequence number. After
// the repair each retry is recognised.
func TestRetryAfterCorruptProducerField(t *testing.T) {
	const batches, producerID, recordCount = 4, 43, 57 // the last two are positions in a header
	batch := func(sequence int) ([]byte, record.Header) {
		return build(t, record.BatchOptions{Producer: &record.ProducerState{ID: 1, BaseSequence: int32(sequence)}}, 1, 100, 1)
	}
	sample, _ := batch(0)
	for victim := range batches - 1 { // the last one is in the active segment
		for at := producerID; at < recordCount; at++ {
			fsys, o := newMem(t), LogOptions{Config: DefaultLogConfig()}
			o.Config.SegmentBytes = int64((batches - 1) * len(sample))
			l := open(t, fsys, o)
			var sent [][]byte
			for i := range batches {
				b, h := batch(i)
				if _, err := l.AppendAsLeader(b, h, LeaderAppend{}); err != nil {
					t.Fatal(err)
				}
				sent = append(sent, b)
			}
			if err := errors.Join(l.Close(), fsys.Remove(l.producers.snapshotPath(batches-1)), fsys.Remove(l.producers.snapshotPath(batches))); err != nil {
				t.Fatal(err)
			}
			pos := victim*len(sample) + at
			overwrite(t, fsys, l.segments.files(0).Path(segment.LogSuffix), int64(pos), sent[victim][at]^0x80)
			o.RecoveryPoint, o.Clean = batches, true
			l = open(t, fsys, o)
			for _, d := range l.Integrity().Ranges {
				if err := l.RepairSegment(d, batches, func(from, to int64) ([]byte, error) { return slices.Concat(sent[from:to]...), nil }); err != nil {
					t.Fatal(err)
				}
			}
			b, h := batch(victim)
			if a, err := l.AppendAsLeader(b, h, LeaderAppend{}); err != nil || !a.Duplicate {
				t.Errorf("byte %d of batch %d was corrupt; its retry gives %+v, %v", at, victim, a, err)
			}
		}
	}
}
