package storage

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/vfs"
	"ottla/internal/record"
	"ottla/internal/storage/producerstate"
)

const marksPath = "/data/t-0/" + compactionMarksFile

// logWithTombstone returns a compacted log whose tombstone at offset 1 the next round may remove.
func logWithTombstone(t *testing.T, fsys vfs.FS) *keyedLog {
	c := compactConfig()
	c.DeleteRetention = time.Second
	l := &keyedLog{Log: open(t, fsys, LogOptions{Config: c})}
	l.put(t, "k")
	l.append(t, "k", nil)
	l.fillAndCompact(t)
	if m := l.Compaction().Marks(); m.Purged != 0 || m.Compacted != l.Compaction().CompactedTo() || m.Compacted == 0 {
		t.Fatalf("after a round that removed no tombstone the marks are %+v", m)
	}
	time.Sleep(time.Second)
	return l
}

func (l *keyedLog) fillAndCompact(t *testing.T) {
	t.Helper()
	for i := range 10 {
		l.put(t, fmt.Sprint(i))
	}
	l.compact(t)
}

func hasTombstone(t *testing.T, l *Log) bool {
	return slices.ContainsFunc(contents(t, l), func(k keyed) bool { return k.value == "" })
}

// TestTombstoneWaitsForFollowerThatAdvances: a slow follower keeps its lease and the tombstone for
// as long as it advances. One that fetches the same offset again and again loses both.
func TestTombstoneWaitsForFollowerThatAdvances(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := logWithTombstone(t, newMem(t))
		lease := l.Compaction().RenewCopyLease(2, 0)
		time.Sleep(copyLeaseTimeout - time.Second)
		l.Compaction().RenewCopyLease(2, 1)
		time.Sleep(copyLeaseTimeout - time.Second)
		l.fillAndCompact(t)
		if got := l.Compaction().RenewCopyLease(2, 1); got != lease || !hasTombstone(t, l.Log) {
			t.Fatalf("lease %d, want %d; tombstone kept: %v", got, lease, hasTombstone(t, l.Log))
		}
		time.Sleep(time.Second)
		l.fillAndCompact(t)
		if got := l.Compaction().RenewCopyLease(2, 1); got == lease || hasTombstone(t, l.Log) || l.Compaction().Marks().Purged != 2 {
			t.Errorf("lease %d, was %d; tombstone kept: %v; marks %+v", got, lease, hasTombstone(t, l.Log), l.Compaction().Marks())
		}
	})
}

// TestLeaseDuringPurge: a follower that begins to copy during a round either stops the removal, or
// gets no lease until it is over.
func TestLeaseDuringPurge(t *testing.T) {
	l := open(t, newMem(t), LogOptions{Config: compactConfig()})
	first := l.Compaction().RenewCopyLease(2, 5)
	if l.compaction.beginPurge(6) {
		t.Error("offset 5 may be removed before the follower has fetched it")
	}
	if !l.compaction.beginPurge(5) || l.Compaction().RenewCopyLease(2, 5) != first {
		t.Error("offset 4 is kept for a follower that has it, or its removal ends the lease")
	}
	if lease := l.Compaction().RenewCopyLease(3, 4); lease != 0 {
		t.Errorf("a follower gets lease %d for what is being removed", lease)
	}
	l.compaction.endPurge()
	if lease := l.Compaction().RenewCopyLease(2, 4); lease == 0 || lease == first {
		t.Errorf("a follower whose log has shrunk gets lease %d, and had %d", lease, first)
	}
}

// TestTombstoneStaysUnlessMarksAreSaved: the marks reach the disk before the tombstone leaves it.
func TestTombstoneStaysUnlessMarksAreSaved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := newMem(t)
		l := logWithTombstone(t, fsys)
		for i := range 10 {
			l.put(t, fmt.Sprint(i))
		}
		if err := errors.Join(l.Flush(l.End().Offset), fsys.MkdirAll(filepath.Join(marksPath+".tmp", "in the way"), 0o755)); err != nil {
			t.Fatal(err)
		}
		if err := compactNow(l.Log, 1<<20); err == nil || !hasTombstone(t, l.Log) {
			t.Errorf("error %v; tombstone kept: %v", err, hasTombstone(t, l.Log))
		}
	})
}

func TestCompactionMarksAfterRestart(t *testing.T) {
	const compacted, end = 15, 22
	write := func(b []byte) func(vfs.FS) error {
		return func(fsys vfs.FS) error { return vfs.WriteFileAtomic(fsys, marksPath, b) }
	}
	intact := func(vfs.FS) error { return nil }
	for name, c := range map[string]struct {
		damage    func(vfs.FS) error
		cleanedTo int64
		want      CompactionMarks
	}{
		"intact":                  {intact, compacted, CompactionMarks{compacted, 2}},
		"older checkpoint":        {intact, 0, CompactionMarks{compacted, 2}},
		"compacted by another":    {intact, compacted + 1, CompactionMarks{compacted + 1, compacted + 1}},
		"checkpoint past the end": {intact, 1000, CompactionMarks{end, end}},
		"missing":                 {func(fsys vfs.FS) error { return fsys.Remove(marksPath) }, compacted, CompactionMarks{compacted, compacted}},
		"corrupt":                 {write(make([]byte, 21)), compacted, CompactionMarks{end, end}},
		"too short":               {write(encodeChecksummed(nil)), compacted, CompactionMarks{end, end}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fsys := newMem(t)
				l := logWithTombstone(t, fsys)
				l.fillAndCompact(t)
				if l.Compaction().CompactedTo() != compacted || l.End().Offset != end {
					t.Fatalf("the log is compacted to %d of %d", l.Compaction().CompactedTo(), l.End().Offset)
				}
				if err := errors.Join(l.Close(), c.damage(fsys)); err != nil {
					t.Fatal(err)
				}
				again := open(t, fsys, LogOptions{Config: compactConfig(), Clean: true, CleanedTo: c.cleanedTo})
				if got := again.Compaction().Marks(); got != c.want {
					t.Errorf("marks %+v, want %+v", got, c.want)
				}
			})
		})
	}
}

// TestCompactionMarksOfFollower: a follower has the marks of what it copies, also after a restart.
// They last until it is emptied, or leads.
func TestCompactionMarksOfFollower(t *testing.T) {
	fsys := newMem(t)
	l := &keyedLog{Log: open(t, fsys, LogOptions{Config: compactConfig()})}
	expect := func(err error, want CompactionMarks) {
		t.Helper()
		if err = errors.Join(err, l.Close()); err != nil {
			t.Fatal(err)
		}
		l.Log = open(t, fsys, LogOptions{Config: compactConfig(), Clean: true})
		if got := l.Compaction().Marks(); got != want {
			t.Fatalf("marks %+v, want %+v", got, want)
		}
	}
	expect(l.Compaction().InheritMarks(CompactionMarks{100, 50}), CompactionMarks{100, 50})
	l.put(t, "a")
	l.put(t, "b")
	expect(l.Compaction().InheritMarks(CompactionMarks{80, 60}), CompactionMarks{100, 60})
	expect(l.TruncateTo(1), CompactionMarks{100, 60})
	expect(errors.Join(l.TruncateFullyAndStartAt(0), l.Compaction().InheritMarks(CompactionMarks{80, 0})), CompactionMarks{80, 0})
	l.put(t, "a")
	expect(l.Compaction().LimitMarks(), CompactionMarks{1, 0})
	l.put(t, "b")
	expect(l.Compaction().NoteForeign(), CompactionMarks{2, 2})
}

// TestExportKnowsWhereAbortedTransactionBegan: the snapshot for a compacted segment has an aborted
// transaction that is open at its end, although the disk has none of its records any more.
func TestExportKnowsWhereAbortedTransactionBegan(t *testing.T) {
	c := compactConfig()
	c.Remote = true
	l := &keyedLog{Log: open(t, newMem(t), LogOptions{Config: c})}
	b := record.NewBuilder(nil, record.BatchOptions{Producer: &record.ProducerState{ID: 7}, Flags: record.FlagTransactional})
	b.Append(record.Record{Timestamp: 1000, Key: []byte("k"), Value: []byte("aborted")})
	appendRaw(t, l.Log, b.Bytes())
	for i := range 20 {
		l.put(t, fmt.Sprint(i))
	}
	appendRaw(t, l.Log, record.AppendEndTxnBatch(nil, 7, 1, record.EndTxnMarker{}, 1000))
	l.fillAndCompact(t)
	e, err := l.Export(0, l.End().Offset)
	if err != nil {
		t.Fatal(err)
	}
	defer e.Release()
	if first, err := producerstate.OldestOpenTxn(e.Indexes.Producers); err != nil || first != 0 {
		t.Errorf("at offset %d the oldest open transaction begins at %d, %v; want 0", e.Next, first, err)
	}
}

// TestCopyOfCompactedLogRecognisesRetries: a replica that copies a compacted log knows each of a
// producer's last five batches, although their records are gone.
func TestCopyOfCompactedLogRecognisesRetries(t *testing.T) {
	l := &keyedLog{Log: open(t, newMem(t), LogOptions{Config: compactConfig()})}
	batch := func(sequence int32) []byte {
		b := record.NewBuilder(nil, record.BatchOptions{Producer: &record.ProducerState{ID: 7, BaseSequence: sequence}})
		b.Append(record.Record{Timestamp: 1000, Key: []byte("0"), Value: []byte("replaced")})
		return b.Bytes()
	}
	for sequence := range int32(7) {
		appendRaw(t, l.Log, batch(sequence))
	}
	l.fillAndCompact(t)
	replica := open(t, newMem(t), LogOptions{Config: compactConfig()})
	for replica.End().Offset < l.End().Offset {
		b, err := l.Batch(replica.End().Offset, nil)
		if err == nil {
			_, err = replica.AppendAsFollower(b)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	for sequence := int32(2); sequence < 7; sequence++ {
		if a := appendRaw(t, replica, batch(sequence)); !a.Duplicate || a.FirstOffset != int64(sequence) {
			t.Errorf("the retry of batch %d: %+v", sequence, a)
		}
	}
}

// TestGapOfCompactionIsNoLoss: after a power loss a log may be opened with neither its settings nor
// its entry in the cleaner's checkpoint.
func TestGapOfCompactionIsNoLoss(t *testing.T) {
	fsys := newMem(t)
	l := &keyedLog{Log: open(t, fsys, LogOptions{Config: compactConfig()})}
	for i := range 60 {
		l.put(t, fmt.Sprint("key", min(i%3, 1)*i)) // a third of the records replace each other
	}
	l.compact(t)
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	c := compactConfig()
	c.CleanupCompact = false
	reopened := open(t, fsys, LogOptions{Config: c, Clean: true})
	if d := reopened.Integrity().Ranges; len(d) > 0 {
		t.Errorf("noted as missing: %+v", d)
	}
}
