package storage

import (
	"errors"
	"fmt"
	"slices"
	"syscall"
	"testing"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
	"ottla/internal/storage/integrity"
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
	overwrite(l.t, l.disk, l.segments.files(0).Path(segment.LogSuffix), int64(len(slices.Concat(l.batches[:offset+1]...))-10), 0xff)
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
				l.ok(errors.Join(l.sealIf(func(*segment.Active) bool { return true }), endTxn(t, l.Log, 0, 0, false), l.sealIf(func(*segment.Active) bool { return true })))
				expire := func() int64 {
					l.Remote().SetLimits(l.Config(), RemoteLimits{CopiedTo: 3})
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

// interruptedLog returns a log whose second batch is corrupt, in the middle of an open transaction.
func interruptedLog(t *testing.T) *repairedLog {
	l := newRepairedLog(t, "ttp")
	overwrite(t, l.disk, l.segments.files(0).Path(segment.LogSuffix), int64(len(l.batches[0])), make([]byte, len(l.batches[1]))...)
	l.options.RecoveryPoint = 3
	l.ok(errors.Join(l.Close(), l.disk.Remove(l.producers.snapshotPath(3))))
	l.Log = open(t, l.disk, l.options)
	if u, ok := l.integrity.Unresolved(); !ok || u.First != 0 || u.From != 1 {
		t.Fatalf("the ranges are %+v", l.Integrity().All())
	}
	return l
}

// A replay that fails after a repair stays due, and keeps readers away from the repaired batch. It
// needs no second repair.
func TestReplayIsDueUntilItSucceeds(t *testing.T) {
	l := interruptedLog(t)
	l.disk.Inject(func(op vfs.Op) error {
		if op.Kind == vfs.OpReadDir && l.integrity.repairs.Load() > 0 {
			return syscall.EMFILE
		}
		return nil
	})
	err := l.RepairSegment(l.Integrity().Ranges[0], 3, func(int64, int64) ([]byte, error) { return l.batches[1], nil })
	if r, ok := l.Integrity().NextMissing(0, false); !segment.Exhausted(err) || !ok || r.Status != integrity.ReplayDue {
		t.Fatalf("the repair returns %v, and leaves %+v", err, l.Integrity().All())
	}
	l.disk.Inject(nil)
	l.ok(l.ReplayProducers())
	if p := l.Producers().List(); len(l.Integrity().All()) > 0 || len(p) != 1 || p[0].LastSequence != 1 || p[0].CurrentTxnStartOffset != 0 {
		t.Errorf("the ranges are %+v, and the producers %+v", l.Integrity().All(), p)
	}
}

// The markers of an effect may have other offsets than their range, or outlast its marker. A start
// finds the range, and leaves one marker for each effect.
func TestStartJoinsMarkersOfOneHole(t *testing.T) {
	l := interruptedLog(t)
	l.ok(errors.Join(l.Close(), createMarker(l.disk, l.path, "ottla-unresolved-0-1-2"), createMarker(l.disk, l.path, "ottla-skipped-2-3")))
	l.options.Clean = true
	l.Log = open(t, l.disk, l.options)
	entries, err := l.disk.ReadDir(l.path)
	l.ok(err)
	_, saved := loadIntegrity(entries)
	want := []integrity.Marker{{Part: integrity.ProducersPart, Name: "ottla-skipped-1-2"}, {Part: integrity.ProducersPart, Name: "ottla-unresolved-0-1-2"}}
	saved = slices.DeleteFunc(saved, func(m integrity.Marker) bool { return m.Part != integrity.ProducersPart })
	if known := l.Integrity(); !slices.Equal(saved, want) || len(known.Ranges) != 1 || len(known.Ended) > 0 {
		t.Errorf("the markers are %v, and the ranges %+v", saved, known.All())
	}
}

// A range whose segment has left the disk takes its unresolved transactions along. Its batches are
// still missing from the producer state, until a snapshot comes from the store.
func TestRangeLeftToStore(t *testing.T) {
	l := interruptedLog(t)
	c := *l.Config()
	c.Remote = true
	l.SetConfig(c)
	l.ok(l.sealIf(func(*segment.Active) bool { return true }))
	l.ok(l.lockBoth())
	_, err := l.deleteOldest(1)
	l.unlockBoth()
	l.ok(err)
	l.ok(l.integrity.LeaveToStore(l.Integrity().Ranges[0].Span))
	if _, unstable := l.Producers().FirstUnstable(3); unstable || !l.Producers().NeedsSnapshot() {
		t.Errorf("the ranges are %+v", l.Integrity().All())
	}
	l.ok(l.RestoreProducers(newReplay(0).Encode(), 3))
	if all := l.Integrity().All(); len(all) > 0 {
		t.Errorf("with a snapshot the ranges are %+v", all)
	}
}
