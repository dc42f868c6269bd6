package storage

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"ottla/internal/record"
	"ottla/internal/storage/integrity"
	"ottla/internal/storage/segment"
	"ottla/test/testenv"
)

// Damage that recovery took out, and damage that a reader found, is replaced by the records of
// another replica. Afterwards the log is as it was.
func TestMend(t *testing.T) {
	p := admit(t, false, 600)
	p.flip(0, 10)
	p.flip(0, 11)
	p.flip(0, 40)
	p.flip(1, 70)
	d := loaded(t, dirOptions(p.fs))
	l := d.Logs()[0]
	p.reads(l)
	if damage := l.Integrity().Ranges; len(damage) < 3 || !p.exists(segment.TornSuffix) {
		t.Fatalf("damage is %+v", damage)
	}
	fetch := func(from, to int64) ([]byte, error) {
		return slices.Concat(p.batches[from/perBatch : to/perBatch]...), nil
	}
	first := l.Integrity().Ranges[0]
	if err := l.RepairSegment(first, 5, fetch); !errors.Is(err, errNotYet) {
		t.Errorf("with a high watermark before the damage: %v", err)
	}
	errAway := errors.New("no other replica is there")
	if err := l.RepairSegment(first, p.end, func(int64, int64) ([]byte, error) { return nil, errAway }); !errors.Is(err, errAway) {
		t.Errorf("without another replica: %v", err)
	}
	for len(l.Integrity().Ranges) > 0 {
		if err := l.RepairSegment(l.Integrity().Ranges[0], p.end, fetch); err != nil {
			t.Fatal(err)
		}
	}
	if holes := p.reads(l); len(holes) > 0 {
		t.Errorf("readers miss the offsets %v", holes)
	}
	closeClean(t, d)
	if p.exists(segment.TornSuffix) {
		t.Error("the damaged bytes are still kept")
	}
	p.recovers(prognosis{end: allBatch * perBatch})
}

// Damage in the segment that takes the appends is mended, and nobody appends any more. Readers get
// each batch at its offset, up to the last.
func TestMendAtTheEnd(t *testing.T) {
	p := admit(t, false, 600)
	p.flip(2, allBatch-3)
	d := loaded(t, dirOptions(p.fs))
	defer closeClean(t, d)
	l := d.Logs()[0]
	last := mustAppend(t, l, perBatch, 100, 5000)
	if err := l.Flush(last.End.Offset); err != nil {
		t.Fatal(err)
	}
	err := l.RepairSegment(l.Integrity().Ranges[0], last.End.Offset, func(int64, int64) ([]byte, error) { return p.batches[allBatch-3], nil })
	if err != nil {
		t.Fatal(err)
	}
	for at := p.bases[2]; at < last.End.Offset; at += perBatch {
		b, err := l.Batch(at, nil)
		if err != nil {
			t.Fatalf("batch at %d: %v", at, err)
		}
		if h, err := record.ParseHeader(b); err != nil || h.BaseOffset != at {
			t.Errorf("who reads at %d gets the batch at %d, %v", at, h.BaseOffset, err)
		}
	}
}

// While damaged records are fetched, the compactor comes to the same log. It is turned away,
// whether the damage is still in its segment or a start has taken it out. The log gets all its
// records back.
func TestMendBesideCompaction(t *testing.T) {
	for _, takenOut := range []bool{false, true} {
		fsys, o := newMem(t), LogOptions{Config: compactConfig()}
		l := keyedLog{Log: open(t, fsys, o)}
		for i := range 40 {
			if i == 30 { // the first segments are not read again to learn their keys
				l.compact(t)
			}
			l.put(t, fmt.Sprint("key-", i))
		}
		if err := l.Flush(40); err != nil {
			t.Fatal(err)
		}
		overwrite(t, fsys, l.Segments()[0].Path, int64(len(l.batches[0])+100), 0xff) // in batch 1
		if takenOut {
			l.abandon()
			o.CleanedTo = l.compaction.CompactedTo()
			l.Log = open(t, fsys, o)
		} else if err := l.verifySegment(*l.segments.Load(), 0, integrity.Scrub, nil); err != nil {
			t.Fatal(err)
		}
		if d := l.Integrity().Ranges; len(d) != 1 || d[0].From != 1 || d[0].Kind == integrity.Missing != takenOut {
			t.Fatalf("damage is %+v", d)
		}
		err := l.RepairSegment(l.Integrity().Ranges[0], 40, func(from, to int64) ([]byte, error) {
			if err := compactNow(l.Log, 1<<20); !errors.Is(err, errChanged) {
				t.Errorf("compaction ends with %v", err)
			}
			return slices.Concat(l.batches[from:to]...), nil
		})
		if err != nil {
			t.Fatal(err)
		}
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		o.Clean, o.RecoveryPoint = true, 40
		if got := contents(t, open(t, fsys, o)); !slices.Equal(got, l.all) {
			t.Errorf("after a restart %d of 40 records are there", len(got))
		}
	}
}

// A tombstone is damaged when the log is compacted, and fetched again later. The key stays deleted
// once the tombstone itself is gone.
func TestMendOfTombstone(t *testing.T) {
	fsys, o := newMem(t), LogOptions{Config: compactConfig()}
	o.Config.DeleteRetention = 0
	l := keyedLog{Log: open(t, fsys, o)}
	l.put(t, "deleted")
	l.append(t, "deleted", nil)
	more := func() {
		for range 10 {
			l.put(t, "other")
		}
	}
	more()
	l.abandon()
	overwrite(t, fsys, l.Segments()[0].Path, int64(len(l.batches[0])+len(l.batches[1])-3), 0xff)
	l.Log = open(t, fsys, o) // which takes it out
	l.compact(t)
	err := l.RepairSegment(l.Integrity().Ranges[0], l.End().Offset, func(from, to int64) ([]byte, error) { return slices.Concat(l.batches[from:to]...), nil })
	if err != nil {
		t.Fatal(err)
	}
	for range 3 {
		more()
		l.compact(t)
		sameTable(t, l.Log, l.all)
	}
}

// While damaged records are fetched, DeleteRecords deletes their segment. No file of the new one is
// left: a later start would take it for part of another exchange, and throw that away.
func TestMendOfDeletedSegment(t *testing.T) {
	p := admit(t, false, 600)
	p.flip(0, 10)
	d := loaded(t, dirOptions(p.fs))
	defer closeClean(t, d)
	l := d.Logs()[0]
	p.reads(l)
	err := l.RepairSegment(l.Integrity().Ranges[0], p.end, func(int64, int64) ([]byte, error) {
		_, err := l.DeleteRecordsBefore(p.bases[1])
		return p.batches[10], err
	})
	if !errors.Is(err, errChanged) || p.exists(cleanedSuffix) {
		t.Errorf("the mend ends with %v, a file is left: %v", err, p.exists(cleanedSuffix))
	}
}

// While damaged records are fetched, the log is cut in the same segment, as an unclean election may
// ask for. The mend does not write to the segment that is there then.
func TestMendOfTruncatedSegment(t *testing.T) {
	p := admit(t, false, 600)
	p.flip(0, 28)
	d := loaded(t, dirOptions(p.fs))
	defer closeClean(t, d)
	l := d.Logs()[0]
	p.reads(l)
	err := l.RepairSegment(l.Integrity().Ranges[0], p.end, func(int64, int64) ([]byte, error) {
		return p.batches[28], l.TruncateTo(300)
	})
	if err == nil {
		t.Error("the segment was mended, and is there no more")
	}
	p.batchesAre(l, prognosis{end: 300, missing: []int{28}})
}

// The machine stops at any file operation of a mend. The next start finds every sound record, and
// the rest can be mended then.
func TestMendCrash(t *testing.T) {
	testenv.Slow(t)
	t.Parallel()
	sick := admit(t, false, 600)
	sick.flip(0, 10)
	sick.flip(1, 70)
	fetch := func(from, to int64) ([]byte, error) {
		return slices.Concat(sick.batches[from/perBatch : to/perBatch]...), nil
	}
	mend := func(l *Log) (err error) {
		for err == nil && len(l.Integrity().Ranges) > 0 {
			err = l.RepairSegment(l.Integrity().Ranges[0], sick.end, fetch)
		}
		return err
	}
	first := loaded(t, dirOptions(sick.fs))
	sick.reads(first.Logs()[0])
	crashes := crashesDuring(t, sick.fs, []float64{0, 0.5, 1}, func() error { return mend(first.Logs()[0]) })
	closeClean(t, first)
	for _, c := range crashes {
		t.Run(c.when, func(t *testing.T) {
			p := *sick
			p.t, p.fs = t, c.disk
			d := loaded(t, dirOptions(p.fs))
			l := d.Logs()[0]
			p.batchesAre(l, prognosis{end: sick.end, missing: []int{10, 70}})
			p.reads(l)
			if err := mend(l); err != nil {
				t.Fatal(err)
			}
			p.batchesAre(l, prognosis{end: sick.end})
			closeClean(t, d)
		})
	}
}
