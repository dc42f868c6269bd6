package storage

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"ottla/internal/record"
	"ottla/internal/storage/producerstate"
)

// TestProducerReset: producer 7 of the source has written three batches in producer epoch 5, and
// producer 7 of this cluster begins in epoch 0. Whenever the power fails, a log that is opened
// without the metadata knows only the second.
func TestProducerReset(t *testing.T) {
	reset := ProducerReset{Epoch: 20, Offset: 3}
	of := func(offset int64, leaderEpoch int32, epoch int16, sequence int32) ([]byte, record.Header) {
		b, _ := build(t, record.BatchOptions{Producer: &record.ProducerState{ID: 7, Epoch: epoch, BaseSequence: sequence}}, 1, 10, time.Now().UnixMilli())
		record.SetBaseOffset(b, offset)
		record.SetLeaderEpoch(b, leaderEpoch)
		h, err := record.ParseHeader(b)
		if err != nil {
			t.Fatal(err)
		}
		return b, h
	}
	var mirrored []byte
	for i := range int32(3) {
		b, _ := of(int64(i), 2, 5, i)
		mirrored = append(mirrored, b...)
	}
	own, ownHeader := of(3, 20, 0, 0)
	for name, write := range map[string]func(l *Log) error{
		"leader": func(l *Log) error {
			if _, err := l.AppendAsFollower(mirrored); err != nil {
				return err
			}
			if err := l.SetProducerReset(reset); err != nil {
				return err
			}
			_, err := l.AppendAsLeader(slices.Clone(own), ownHeader, LeaderAppend{LeaderEpoch: 20})
			return err
		},
		"follower that is behind": func(l *Log) error {
			if err := l.SetProducerReset(reset); err != nil {
				return err
			}
			_, err := l.AppendAsFollower(slices.Concat(mirrored, own))
			return err
		},
	} {
		for stop, done := 1, false; !done; stop++ {
			fsys := newMem(t)
			l := open(t, fsys, LogOptions{})
			crashed := crashBefore(fsys, stop, 1)
			err := write(l)
			if err == nil {
				err = l.Flush(4)
			}
			disk := crashed()
			if done = disk == nil; done {
				if disk = fsys.Crash(1, nil); err != nil || len(l.Segments()) != 2 || l.Segments()[1].BaseOffset != 3 {
					t.Fatalf("%s: %v; the segments are %v", name, err, l.Segments())
				}
			}
			l.abandon()
			l = open(t, disk, LogOptions{})
			if l.End().Offset == 4 {
				second, h := of(0, 20, 0, 1) // it would be a duplicate of the source's, or fenced
				if a, err := l.AppendAsLeader(second, h, LeaderAppend{LeaderEpoch: 20}); err != nil || a.Duplicate {
					t.Errorf("%s, crash at operation %d: the next batch: %+v, %v", name, stop, a, err)
				}
				if a, err := l.AppendAsLeader(slices.Clone(own), ownHeader, LeaderAppend{LeaderEpoch: 20}); err != nil || !a.Duplicate || a.FirstOffset != 3 {
					t.Errorf("%s, crash at operation %d: a retry: %+v, %v", name, stop, a, err)
				}
				third, h := of(0, 20, 0, 2)
				if a, err := l.AppendAsLeader(third, h, LeaderAppend{LeaderEpoch: 20}); err != nil || a.Duplicate {
					t.Errorf("%s, crash at operation %d: the third batch: %+v, %v", name, stop, a, err)
				}
			}
			l.abandon()
		}
	}
}

// TestProducerResetAtCleanStop: Apache Kafka finds an empty snapshot, although nothing was written
// behind the reset.
func TestProducerResetAtCleanStop(t *testing.T) {
	fsys := newMem(t)
	l := open(t, fsys, LogOptions{})
	b, _ := build(t, record.BatchOptions{Producer: &record.ProducerState{ID: 7}}, 3, 10, time.Now().UnixMilli())
	appendRaw(t, l, b)
	for _, known := range []int{1, 0} { // the first stop leaves a snapshot at the same offset
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		l = open(t, fsys, LogOptions{Clean: true, RecoveryPoint: 3})
		if got := l.Producers().List(); len(got) != known {
			t.Fatalf("the log knows %v, want %d producers", got, known)
		}
		if err := l.SetProducerReset(ProducerReset{Epoch: 20, Offset: 3}); err != nil {
			t.Fatal(err)
		}
	}
	l.abandon()
}

// TestForeignTransaction: producer 7 of the source has an open transaction at the reset. However
// that ends, the log is stable afterwards, and accepts producer 7 of this cluster in epoch 0.
func TestForeignTransaction(t *testing.T) {
	follow := func(t *testing.T, l *Log, b []byte) {
		t.Helper()
		record.SetBaseOffset(b, l.End().Offset)
		record.SetLeaderEpoch(b, 20)
		if _, err := l.AppendAsFollower(b); err != nil {
			t.Fatal(err)
		}
	}
	own := func(id int64, sequence int32) ([]byte, record.Header) {
		return build(t, record.BatchOptions{Producer: &record.ProducerState{ID: id, BaseSequence: sequence}}, 1, 10, time.Now().UnixMilli())
	}
	abort := func(t *testing.T, l *Log) {
		follow(t, l, record.AppendEndTxnBatch(nil, 7, 5, record.EndTxnMarker{CoordinatorEpoch: producerstate.ForeignCoordinatorEpoch}, 1))
	}
	trim := func(t *testing.T, l *Log, offset int64) {
		t.Helper()
		if _, err := l.DeleteRecordsBefore(offset); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		name string
		end  func(*testing.T, *Log)
		next int32 // the sequence number of this cluster's producer afterwards
	}{
		{"a new leader aborts it", func(t *testing.T, l *Log) {
			abort(t, l)
			firstIsAborted(t, l, l.End().Offset)
		}, 0},
		{"its records are deleted", func(t *testing.T, l *Log) {
			trim(t, l, 1)
			if _, open := l.producers.FirstUnstable(l.End().Offset); !open {
				t.Error("the transaction is forgotten, although its second record is left")
			}
			trim(t, l, 2)
		}, 0},
		{"a replica that has forgotten it gets the marker", func(t *testing.T, l *Log) {
			trim(t, l, 2)
			l.producers.FirstUnstable(l.End().Offset)
			abort(t, l)
		}, 0},
		{"a leader that does not know it accepts its producer id", func(t *testing.T, l *Log) {
			b, _ := own(7, 0)
			follow(t, l, b)
		}, 1},
	} {
		for _, restart := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/restart=%t", c.name, restart), func(t *testing.T) {
				fsys := newMem(t)
				l := open(t, fsys, LogOptions{})
				if _, err := send(t, l, 5, 0, 2, record.FlagTransactional); err != nil {
					t.Fatal(err)
				}
				if err := l.SetProducerReset(ProducerReset{Epoch: 20, Offset: 2}); err != nil {
					t.Fatal(err)
				}
				other, _ := own(8, 0)
				follow(t, l, other)
				if restart {
					if err := l.Close(); err != nil {
						t.Fatal(err)
					}
					l = open(t, fsys, LogOptions{Clean: true, RecoveryPoint: 3})
				}
				defer l.abandon()
				c.end(t, l)
				if p, open := l.producers.FirstUnstable(l.End().Offset); open {
					t.Errorf("the last stable offset stays at %d", p.Offset)
				}
				b, h := own(7, c.next)
				if a, err := l.AppendAsLeader(b, h, LeaderAppend{LeaderEpoch: 20}); err != nil || a.Duplicate {
					t.Errorf("a batch of this cluster's producer: %+v, %v", a, err)
				}
			})
		}
	}
}

// TestDeletedTransaction: an open transaction without records holds only a log that is not being
// mirrored. Its state is kept, since a crash may bring the records back.
func TestDeletedTransaction(t *testing.T) {
	l := open(t, newMem(t), LogOptions{})
	defer l.abandon()
	if _, err := send(t, l, 5, 0, 2, record.FlagTransactional); err != nil {
		t.Fatal(err)
	}
	b, h := build(t, record.BatchOptions{}, 1, 10, time.Now().UnixMilli())
	if _, err := l.AppendAsLeader(b, h, LeaderAppend{LeaderEpoch: 20}); err != nil {
		t.Fatal(err)
	}
	for _, start := range []int64{1, 2} {
		if _, err := l.DeleteRecordsBefore(start); err != nil {
			t.Fatal(err)
		}
		if _, held := l.producers.FirstUnstableMirrored(3); held != (start < 2) {
			t.Errorf("from offset %d on, the transaction holds a mirrored log: %t", start, held)
		}
		if _, held := l.producers.FirstUnstable(3); !held {
			t.Errorf("from offset %d on, the transaction is forgotten", start)
		}
	}
}
