package storage

import (
	"errors"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/vfs"
	"ottla/internal/record"
	"ottla/internal/storage/iosched"
)

// Rot before the cut does not hinder it, be it known or not, and is reported. If nothing readable
// is left between it and the cut, it goes as well: the leader sends its records again.
func TestTruncateBehindRot(t *testing.T) {
	for _, x := range []struct {
		name    string
		at      int64 // byte of batch 2 that has rotted
		to, end int64
		damage  int
	}{
		{"in a header", 16, 4, 4, 1},
		{"in the last batch that stays", 70, 3, 2, 0},
	} {
		t.Run(x.name, func(t *testing.T) {
			fsys := newMem(t)
			l := open(t, fsys, LogOptions{})
			for range 5 {
				mustAppend(t, l, 1, 10, 1)
			}
			size := l.Size() / 5
			if err := l.Flush(5); err != nil {
				t.Fatal(err)
			}
			overwrite(t, fsys, l.Segments()[0].Path, 2*size+x.at, 9)
			if err := l.TruncateTo(x.to); err != nil {
				t.Fatal(err)
			}
			if end := l.End(); end.Offset != x.end || int64(end.Pos) != l.Size() || l.Size() != (x.end-int64(x.damage))*size {
				t.Errorf("log ends at %+v and has %d bytes, want offset %d", end, l.Size(), x.end)
			}
			if d := l.Integrity().Ranges; len(d) != x.damage || len(d) > 0 && (d[0].From != 2 || d[0].To != 3) {
				t.Errorf("damage is %+v, want offset 2", d)
			}
		})
	}
}

// A cut in the midst of records that are known to be rotten takes all of them: no hole stays that
// the next start would not know of.
func TestTruncateWithinRot(t *testing.T) {
	fsys, c := newMem(t), testConfig()
	c.IndexInterval = 1
	l := open(t, fsys, LogOptions{Config: c})
	for range 8 {
		mustAppend(t, l, 1, 10, 1)
	}
	size := l.Size() / 8
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	for batch := range int64(2) {
		overwrite(t, fsys, l.Segments()[0].Path, (2+batch)*size+70, 9)
	}
	l = open(t, fsys, LogOptions{Config: c, Clean: true})
	if _, err := l.Read(2, 1000, l.End(), true); err == nil {
		t.Fatal("rotten records are read")
	}
	if err := l.TruncateTo(3); err != nil {
		t.Fatal(err)
	}
	if d := l.Integrity().Ranges; l.End().Offset != 2 || l.Size() != 2*size || len(d) > 0 {
		t.Errorf("log ends at %+v with damage %+v, want offset 2 and none", l.End(), d)
	}
}

// If rot before the cut can not be taken off for want of room, the log does not go on behind it.
func TestTruncateBehindRotOnFullDisk(t *testing.T) {
	fsys := newMem(t)
	l := open(t, fsys, LogOptions{})
	for epoch := range int32(5) {
		b, h := batch(t, 1, 10, 1)
		if _, err := l.AppendAsLeader(b, h, LeaderAppend{LeaderEpoch: epoch}); err != nil {
			t.Fatal(err)
		}
	}
	if err := l.Flush(5); err != nil {
		t.Fatal(err)
	}
	overwrite(t, fsys, l.Segments()[0].Path, l.Size()/5*2+70, 9)
	writes := 0
	fsys.Inject(func(op vfs.Op) error {
		if op.Kind == vfs.OpWrite && strings.HasSuffix(op.Path, epochFile+stagingSuffix) {
			if writes++; writes == 3 { // each time the guard, then the file
				return syscall.ENOSPC
			}
		}
		return nil
	})
	failed, full := new(DirFailedError), new(ExhaustedError)
	if err := l.TruncateTo(3); !errors.As(err, &failed) || errors.As(err, &full) {
		t.Errorf("truncation on a full disk: %v", err)
	}
	b, h := batch(t, 1, 10, 1)
	if a, err := l.AppendAsLeader(b, h, LeaderAppend{LeaderEpoch: 5}); err == nil {
		t.Errorf("offset %d is appended, but record 2 is gone", a.FirstOffset)
	}
}

// Records that are missing at the log's very end, before an empty segment, are reported.
func TestDamageBeforeEmptySegment(t *testing.T) {
	fsys := newMem(t)
	l := open(t, fsys, LogOptions{})
	for range 10 {
		mustAppend(t, l, 1, 10, 1)
	}
	if err := l.Flush(10); err != nil {
		t.Fatal(err)
	}
	if _, err := l.roll(10, 1); err != nil {
		t.Fatal(err)
	}
	l.abandon()
	overwrite(t, fsys, l.Segments()[0].Path, l.Size()/10*9+70, 9)
	l = open(t, fsys, LogOptions{RecoveryPoint: 10})
	if d := l.Integrity().Ranges; l.End().Offset != 10 || len(d) != 1 || d[0].From != 9 || d[0].To != 10 {
		t.Errorf("log ends at %d with damage %+v, want offset 9", l.End().Offset, d)
	}
}

// Damage is reported by each start as long as it is there: until the log is cut before it and its
// records are fetched anew, or they are deleted.
func TestDamageIsRemembered(t *testing.T) {
	fsys := newMem(t)
	l := open(t, fsys, LogOptions{})
	for range 10 {
		mustAppend(t, l, 1, 10, 1)
	}
	l.abandon()
	overwrite(t, fsys, l.Segments()[0].Path, l.Size()/10*4+70, 9)
	restarted := func(o LogOptions, damage int) {
		t.Helper()
		l = open(t, fsys, o)
		if d := l.Integrity().Ranges; len(d) != damage || damage > 0 && (d[0].From != 4 || d[0].To != 5) {
			t.Errorf("damage is %+v, want %d stretches, at offset 4", d, damage)
		}
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
	}
	restarted(LogOptions{}, 1)
	restarted(LogOptions{RecoveryPoint: 10}, 1)
	restarted(LogOptions{Clean: true}, 1)
	restarted(LogOptions{RecoveryPoint: 10, StartOffset: 5}, 0)
	l = open(t, fsys, LogOptions{Clean: true})
	if err := l.TruncateTo(4); err != nil {
		t.Fatal(err)
	}
	for range 6 {
		mustAppend(t, l, 1, 10, 1)
	}
	if d := l.Integrity().Ranges; len(d) > 0 {
		t.Errorf("the records are there again, and still there is %+v", d)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	restarted(LogOptions{Clean: true}, 0)
}

// A log that was cut below its start keeps over a kill what it took since.
func TestKillAfterTruncationBelowStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := DirOptions{FS: newMem(t), Path: root, NodeID: 1}
		d := loaded(t, o)
		l := created(t, d, "t", topicID, testConfig())
		for range 100 {
			mustAppend(t, l, 1, 10, 1)
		}
		if _, err := l.DeleteRecordsBefore(90); err != nil {
			t.Fatal(err)
		}
		time.Sleep(11 * time.Second) // the checkpoints are written
		if err := l.TruncateTo(50); err != nil {
			t.Fatal(err)
		}
		for range 5 {
			mustAppend(t, l, 1, 10, 1)
		}
		if err := l.Flush(55); err != nil {
			t.Fatal(err)
		}
		if err := d.Close(t.Context(), 1, false); err != nil {
			t.Fatal(err)
		}
		d = loaded(t, o)
		if l = d.Log(topicpartition.ByName{Topic: "t", Partition: 0}); l.StartOffset() != 50 || l.End().Offset != 55 {
			t.Errorf("log was [50, 55), is [%d, %d)", l.StartOffset(), l.End().Offset)
		}
		closeClean(t, d)
	})
}

// What producers wrote of what was cut is forgotten for good: no snapshot of it comes back, neither
// after a power cut nor after a clean stop.
func TestProducersAfterTruncation(t *testing.T) {
	for name, cut := range map[string]func(l *Log) error{
		"truncate": func(l *Log) error { return l.TruncateTo(2) },
		"start at": func(l *Log) error { return l.TruncateFullyAndStartAt(2) },
	} {
		kept := int32(-1)
		if name == "truncate" {
			kept = 1
		}
		for _, clean := range []bool{false, true} {
			fsys := newMem(t)
			l := open(t, fsys, LogOptions{})
			for i := range 4 {
				appendAs(t, l, 7, int32(i), 0)
			}
			if err := l.Close(); err != nil { // that writes a snapshot of offset 4
				t.Fatal(err)
			}
			l = open(t, fsys, LogOptions{Clean: true})
			if err := cut(l); err != nil {
				t.Fatal(err)
			}
			for i := range 2 {
				appendAs(t, l, 8, int32(i), 0)
			}
			if clean {
				if err := l.Close(); err != nil {
					t.Fatal(err)
				}
				l = open(t, fsys, LogOptions{Clean: true})
			} else {
				if err := l.Flush(4); err != nil {
					t.Fatal(err)
				}
				l = open(t, fsys.Crash(0, nil), LogOptions{RecoveryPoint: 4})
			}
			last := map[int64]int32{7: -1, 8: -1}
			for _, p := range l.Producers().List() {
				last[p.ProducerID] = p.LastSequence
			}
			if last[7] != kept || last[8] != 1 {
				t.Errorf("%s, clean stop %v: last sequences are %v, want %d and 1", name, clean, last, kept)
			}
		}
	}
}

// An aborted transaction that was cut does not come back after a power cut.
func TestAbortedAfterTruncation(t *testing.T) {
	fsys := newMem(t)
	l := open(t, fsys, LogOptions{})
	mustAppend(t, l, 1, 10, 1)
	appendAs(t, l, 7, 0, record.FlagTransactional)
	appendRaw(t, l, record.AppendEndTxnBatch(nil, 7, 0, record.EndTxnMarker{}, time.Now().UnixMilli()))
	if err := l.Flush(3); err != nil {
		t.Fatal(err)
	}
	if err := fsys.SyncDir(l.Path()); err != nil { // as any snapshot that is written does
		t.Fatal(err)
	}
	if err := l.TruncateTo(1); err != nil {
		t.Fatal(err)
	}
	for range 5 {
		mustAppend(t, l, 1, 10, 1)
	}
	if err := l.Flush(6); err != nil {
		t.Fatal(err)
	}
	l = open(t, fsys.Crash(0, nil), LogOptions{RecoveryPoint: 6})
	if aborted := (*l.segments.Load())[0].Aborted(); len(aborted) > 0 {
		t.Errorf("aborted transactions are %+v", aborted)
	}
}

// The kernel is not asked to write out what was cut.
func TestWritebackAfterTruncation(t *testing.T) {
	l := open(t, vfs.OS, LogOptions{Path: t.TempDir() + "/t-0"})
	for range 10 {
		mustAppend(t, l, 1, 10, 1)
	}
	s := l.segments.active()
	if err := s.WriteOut(iosched.Append); err != nil {
		t.Fatal(err)
	}
	if err := l.TruncateTo(5); err != nil {
		t.Fatal(err)
	}
	if err := s.WriteOut(iosched.Append); err != nil {
		t.Error(err)
	}
}

// appendAs appends a record as an idempotent producer.
func appendAs(t testing.TB, l *Log, producer int64, sequence int32, flags record.Attributes) {
	t.Helper()
	b, h := build(t, record.BatchOptions{Flags: flags, Producer: &record.ProducerState{ID: producer, BaseSequence: sequence}}, 1, 10, time.Now().UnixMilli())
	if _, err := l.AppendAsLeader(b, h, LeaderAppend{LeaderEpoch: 1, Unverified: true}); err != nil {
		t.Fatal(err)
	}
}
