package storage

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
	"ottla/internal/storage/segment"
)

// A repairedLog is a log of one record per batch, with an intact copy of its batches.
type repairedLog struct {
	*Log
	t       *testing.T
	disk    *vfs.Mem
	options LogOptions
	batches [][]byte
}

// newRepairedLog appends a batch for each letter of kinds: p is a plain one, t one of the
// transaction of producer 7, and e a plain one that begins a leader epoch.
func newRepairedLog(t *testing.T, kinds string) *repairedLog {
	l := &repairedLog{t: t, disk: newMem(t), options: LogOptions{Config: DefaultLogConfig()}}
	l.Log = open(t, l.disk, l.options)
	var epoch, sequence int32
	for _, kind := range kinds {
		var o record.BatchOptions
		switch kind {
		case 't':
			o = record.BatchOptions{Flags: record.FlagTransactional, Producer: &record.ProducerState{ID: 7, BaseSequence: sequence}}
			sequence++
		case 'e':
			epoch++
		}
		b, h := build(t, o, 1, 100, 1)
		_, err := l.AppendAsLeader(b, h, LeaderAppend{LeaderEpoch: epoch, Unverified: true})
		l.ok(err)
		l.batches = append(l.batches, b)
	}
	return l
}

func (l *repairedLog) ok(err error) {
	l.t.Helper()
	if err != nil {
		l.t.Fatal(err)
	}
}

// corrupt changes a byte of the record at an offset.
func (l *repairedLog) corrupt(offset int) {
	overwrite(l.t, l.disk, l.segmentFiles(0).Path(segment.LogSuffix), int64(len(slices.Concat(l.batches[:offset+1]...))-10), 0xff)
}

// kill opens the log again, as after the end of its process.
func (l *repairedLog) kill() {
	l.abandon()
	l.Log = open(l.t, l.disk, l.options)
}

func (l *repairedLog) repair() {
	l.t.Helper()
	ranges := l.Integrity().Ranges
	if len(ranges) != 1 {
		l.t.Fatalf("the ranges are %+v", ranges)
	}
	l.ok(l.RepairSegment(ranges[0], l.End().Offset, func(from, to int64) ([]byte, error) { return slices.Concat(l.batches[from:to]...), nil }))
	l.options.RecoveryPoint = l.RecoveryPoint()
}

// A repair does not wait for an open transaction, whose marker may wait for the repair. The last
// stable offset still bounds a read, although the batches have moved.
func TestRepairBesideOpenTransaction(t *testing.T) {
	for victim := range 3 { // the last one is the transaction's own batch
		t.Run(fmt.Sprint(victim), func(t *testing.T) {
			l := newRepairedLog(t, "pptp")
			l.corrupt(victim)
			l.kill()
			var bounds []Position
			if before, ok := l.producers.FirstUnstable(4); ok {
				bounds = append(bounds, before)
			}
			l.repair()
			after, _ := l.producers.FirstUnstable(4)
			for _, lso := range append(bounds, after) {
				s, err := l.Read(0, 1<<20, lso, true)
				if want := len(l.batches[0]) + len(l.batches[1]); err != nil || s.Size() != want {
					t.Errorf("a read up to %+v gets %d bytes, %v; want %d", lso, s.Size(), err, want)
				}
				s.Release()
			}
		})
	}
}

// The first batch of a transaction is missing when its abort marker arrives. The repair must not
// bring it back as a committed one, and local retention waits for the repair.
func TestRepairOfAbortedBatch(t *testing.T) {
	for _, kinds := range []string{"ptp", "ptt"} {
		for _, tiered := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s,tiered=%t", kinds, tiered), func(t *testing.T) {
				l := newRepairedLog(t, kinds)
				l.options.Config.Remote, l.options.Config.LocalRetentionBytes = tiered, 0
				l.corrupt(1)
				l.kill()
				l.ok(errors.Join(l.sealUpTo(l.active().Segment), endTxn(t, l.Log, 0, 0, false), l.sealUpTo(l.active().Segment)))
				expire := func() int64 {
					l.SetRemoteLimits(l.Config(), RemoteLimits{CopiedTo: 3})
					e, err := l.chooseExpired(time.Now(), 4)
					l.ok(err)
					return e.local
				}
				if tiered && expire() != 0 {
					t.Error("local retention deletes the segment, and the marker stays without its index entry")
				}
				l.repair()
				if tiered && expire() != 3 {
					t.Error("local retention keeps the repaired segment")
				}
				for _, when := range []string{"repaired", "after a kill"} {
					if got, _ := l.Aborted(0, 4); !slices.Equal(got, []AbortedTxn{{ProducerID: 7, FirstOffset: 1, LastOffset: 3, LastStableOffset: 4}}) {
						t.Errorf("%s: the aborted transactions are %+v", when, got)
					}
					l.kill()
				}
			})
		}
	}
}
