package storage

import (
	"errors"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/vfs"
	"ottla/internal/record"
	"ottla/internal/storage/integrity"
	"ottla/internal/storage/segment"
)

// A full disk refuses records and goes on when there is room. Nothing that was taken is lost, and
// the directory stays in service.
func TestFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := newMem(t)
		o := DirOptions{FS: fsys, Path: root, NodeID: 1, OnFailure: func(err error) { t.Errorf("the directory failed: %v", err) }}
		d := loaded(t, o)
		c := testConfig()
		c.SegmentBytes = 2000
		l := created(t, d, "t", topicID, c)
		mustAppend(t, l, 1, 500, 1)
		time.Sleep(2 * time.Second)
		total, free, _ := d.Space()
		fsys.SetCapacity(total - free + 5000)
		full := new(ExhaustedError)
		appended, refused := int64(1), 0
		for refused < 20 {
			b, h := batch(t, 1, 500, 1)
			if _, err := l.AppendAsLeader(b, h, LeaderAppend{LeaderEpoch: 1}); err == nil {
				appended++
			} else if refused++; !errors.As(err, &full) || !errors.Is(err, syscall.ENOSPC) {
				t.Fatalf("the full disk refuses with %v", err)
			}
			time.Sleep(500 * time.Millisecond) // what is synced in the background finds no room either
		}
		if appended < 3 || l.End().Offset != appended {
			t.Errorf("%d records were appended, the log ends at %d", appended, l.End().Offset)
		}
		fsys.SetCapacity(0)
		for range 10 {
			mustAppend(t, l, 1, 500, 1)
		}
		time.Sleep(3 * time.Second)
		if l.DurableOffset() != appended+10 {
			t.Errorf("%d of %d records are durable once there is room", l.DurableOffset(), appended+10)
		}
		if err := d.Close(t.Context(), 1, false); err != nil { // killed
			t.Fatal(err)
		}
		d = loaded(t, o)
		l = d.Log(topicpartition.ByName{Topic: "t", Partition: 0})
		if got := offsets(t, l); int64(len(got)) != appended+10 || len(l.Integrity().Ranges) > 0 {
			t.Errorf("after a restart there are %d records, want %d; damage %+v", len(got), appended+10, l.Integrity().Ranges)
		}
		closeClean(t, d)
	})
}

// Only errors of the disk take a directory offline, and an fsync of records always does.
func TestWhatFailsADirectory(t *testing.T) {
	for _, x := range []struct {
		err  error
		kind vfs.OpKind
		fail bool
	}{
		{syscall.EIO, vfs.OpWrite, true},
		{syscall.ENOSPC, vfs.OpWrite, false},
		{syscall.EDQUOT, vfs.OpWrite, false},
		{syscall.EMFILE, vfs.OpOpen, false},
		{syscall.EACCES, vfs.OpOpen, true},
		{syscall.ENOSPC, vfs.OpSync, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			fsys := newMem(t)
			l := open(t, fsys, LogOptions{})
			mustAppend(t, l, 1, 10, 1)
			l.segments.active().Drop()
			fsys.Inject(func(op vfs.Op) error {
				if op.Kind == x.kind && strings.HasSuffix(op.Path, ".log") {
					return x.err
				}
				return nil
			})
			b, h := build(t, record.BatchOptions{}, 1, 10, 1)
			_, err := l.AppendAsLeader(b, h, LeaderAppend{LeaderEpoch: 1})
			if err == nil {
				err = l.Flush(2)
			}
			if !errors.Is(err, x.err) || (l.health.err() != nil) != x.fail {
				t.Errorf("%s in %s: %v; the directory is %v", x.err, x.kind, err, l.health.err())
			}
		})
	}
}

// Truncation needs no new file, so a full disk does not hinder it.
func TestTruncateOnFullDisk(t *testing.T) {
	l := open(t, newMem(t), LogOptions{})
	for range 5 {
		mustAppend(t, l, 1, 10, 1)
	}
	l.fs = noNewFiles{l.fs}
	l.producers.dir.fs, l.integrity.dir.fs = l.fs, l.fs
	(*l.segments.Load())[0].FS = l.fs
	if err := l.TruncateTo(3); err != nil || l.End().Offset != 3 {
		t.Errorf("the log ends at %d: %v", l.End().Offset, err)
	}
}

// noNewFiles is a disk without room for another file.
type noNewFiles struct{ vfs.FS }

func (n noNewFiles) OpenReadWrite(name string) (vfs.File, error) {
	if _, err := n.Stat(name); err != nil {
		return nil, syscall.ENOSPC
	}
	return n.FS.OpenReadWrite(name)
}

// A log that could not be emptied for want of room is as it was, and is emptied once there is some.
func TestStartAtOnFullDisk(t *testing.T) {
	for _, refused := range []string{"checkpoint" + stagingSuffix, "00005.log", "00000005.log.tmp"} {
		synctest.Test(t, func(t *testing.T) {
			fsys := newMem(t)
			d := loaded(t, DirOptions{FS: fsys, OnFailure: func(err error) { t.Errorf("the directory failed: %v", err) }})
			l := created(t, d, "t", topicID, testConfig())
			for range 10 {
				mustAppend(t, l, 1, 10, 1)
			}
			if _, err := l.DeleteRecordsBefore(7); err != nil {
				t.Fatal(err)
			}
			time.Sleep(11 * time.Second) // the checkpoints are written
			fsys.Inject(func(op vfs.Op) error {
				if op.Kind == vfs.OpOpen && strings.HasSuffix(op.Path, refused) {
					return syscall.ENOSPC
				}
				return nil
			})
			full := new(ExhaustedError)
			if err := l.TruncateFullyAndStartAt(5); err != nil {
				if !errors.As(err, &full) {
					t.Errorf("emptied on a full disk: %v", err)
				}
				if got := offsets(t, l); l.StartOffset() != 7 || len(got) != 3 || l.Epochs().Latest() != 1 {
					t.Errorf("log is %v from %d in epoch %d, was [7, 10) in 1", got, l.StartOffset(), l.Epochs().Latest())
				}
				mustAppend(t, l, 1, 10, 1)
			}
			fsys.Inject(nil)
			if err := l.TruncateFullyAndStartAt(5); err != nil || l.StartOffset() != 5 || l.End().Offset != 5 {
				t.Errorf("log is [%d, %d), %v", l.StartOffset(), l.End().Offset, err)
			}
			mustAppend(t, l, 1, 10, 1)
			closeClean(t, d)
		})
	}
}

// If the names of new partitions cannot be synced for want of room or descriptors, they take
// records as soon as there is some again.
func TestNewLogWithoutRoom(t *testing.T) {
	for _, refused := range []syscall.Errno{syscall.EMFILE, syscall.ENOMEM, syscall.ENOSPC, syscall.EDQUOT} {
		synctest.Test(t, func(t *testing.T) {
			fsys := newMem(t)
			d := loaded(t, DirOptions{FS: fsys})
			l := created(t, d, "t", topicID, testConfig())
			fsys.Inject(func(op vfs.Op) error {
				if op.Kind == vfs.OpSyncDir && op.Path == root {
					return refused
				}
				return nil
			})
			b, h := batch(t, 1, 10, 1)
			full := new(ExhaustedError)
			if _, err := l.AppendAsLeader(b, h, LeaderAppend{LeaderEpoch: 1}); !errors.As(err, &full) {
				t.Errorf("appended in spite of %v: %v", refused, err)
			}
			fsys.Inject(nil)
			b, h = batch(t, 1, 10, 1)
			if _, err := l.AppendAsLeader(b, h, LeaderAppend{LeaderEpoch: 1}); err != nil {
				t.Errorf("not appended after %v: %v", refused, err)
			}
			closeClean(t, d)
		})
	}
}

// Deleting needs no room, where names can be removed. Where they can not, the segment is still the
// log's, and goes later.
func TestDeleteOnFullDisk(t *testing.T) {
	for _, x := range []struct {
		refused []vfs.OpKind
		suffix  string // of the files for which that is so
		first   int64  // base offset of the first segment then
	}{
		{[]vfs.OpKind{vfs.OpRename}, "", 8},
		{[]vfs.OpKind{vfs.OpRename}, segment.IndexSuffix, 8},
		{[]vfs.OpKind{vfs.OpRename, vfs.OpRemove}, "2" + segment.LogSuffix, 2},
	} {
		fsys := newMem(t)
		c := testConfig()
		c.SegmentBytes = 200
		l := open(t, fsys, LogOptions{Config: c})
		for range 10 {
			mustAppend(t, l, 1, 10, 1)
		}
		if err := l.Flush(10); err != nil {
			t.Fatal(err)
		}
		fsys.Inject(func(op vfs.Op) error {
			if slices.Contains(x.refused, op.Kind) && strings.HasSuffix(op.Path, x.suffix) {
				return syscall.ENOSPC
			}
			return nil
		})
		full := new(ExhaustedError)
		if _, err := l.DeleteRecordsBefore(8); errors.As(err, &full) != (x.first < 8) || !errors.As(err, &full) && err != nil {
			t.Errorf("%v refused: %v", x.refused, err)
		}
		fsys.Inject(nil)
		if first := l.Segments()[0].BaseOffset; first != x.first {
			t.Errorf("%v refused: the first segment is %d, want %d", x.refused, first, x.first)
		}
		if err := l.TruncateFullyAndStartAt(100); err != nil {
			t.Fatal(err)
		}
		mustAppend(t, l, 2, 10, 1)
		l.abandon()
		l = open(t, fsys, LogOptions{Config: c})
		if l.StartOffset() != 100 || l.End().Offset != 102 {
			t.Errorf("%v refused: log was [100, 102), is [%d, %d)", x.refused, l.StartOffset(), l.End().Offset)
		}
	}
}

// A partition is deleted on a disk that has no room for another name, or none before the records
// are gone. Its topic can be made anew.
func TestDeletePartitionOnFullDisk(t *testing.T) {
	for _, always := range []bool{false, true} {
		fsys := newMem(t)
		d := loaded(t, DirOptions{FS: fsys})
		l := created(t, d, "t", topicID, testConfig())
		mustAppend(t, l, 1, 10, 1)
		records := l.Segments()[0].Path
		fsys.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpRename && (always || !missing(fsys, records)) {
				return syscall.ENOSPC
			}
			return nil
		})
		if err := d.Delete(l); err != nil || !missing(fsys, l.Path()) {
			t.Errorf("deleted: %v; the directory is gone: %v", err, missing(fsys, l.Path()))
		}
		fsys.Inject(nil)
		l = created(t, d, "t", secondID, testConfig())
		mustAppend(t, l, 1, 10, 1)
		closeClean(t, d)
		d = loaded(t, DirOptions{FS: fsys})
		if l = d.Log(l.tp); l.TopicID() != secondID || l.End().Offset != 1 {
			t.Errorf("the log of the topic made anew is of %v and ends at %d", l.TopicID(), l.End().Offset)
		}
		closeClean(t, d)
	}
}

// A roll that failed half-way left an empty segment, and the log went on in the one before. What
// was durable there is found again.
func TestHalfDoneRoll(t *testing.T) {
	for _, clean := range []bool{false, true} {
		fsys := newMem(t)
		l := open(t, fsys, LogOptions{})
		for range 10 {
			mustAppend(t, l, 1, 10, 1)
		}
		if f, err := fsys.Create(l.segments.files(10).Path(segment.LogSuffix)); err != nil {
			t.Fatal(err)
		} else if err := f.Close(); err != nil {
			t.Fatal(err)
		}
		mustAppend(t, l, 1, 10, 1)
		if err := l.Flush(11); err != nil {
			t.Fatal(err)
		}
		if clean {
			if err := l.Close(); err != nil {
				t.Fatal(err)
			}
		} else {
			mustAppend(t, l, 1, 10, 1)
			l.abandon()
			shorten(t, fsys, l.Segments()[0].Path, 10) // the last batch is torn
		}
		l = open(t, fsys, LogOptions{RecoveryPoint: 11, Clean: clean})
		if got := offsets(t, l); l.End().Offset != 11 || len(got) != 11 {
			t.Errorf("clean %v: log ends at %d with %v, 11 records were durable", clean, l.End().Offset, got)
		}
	}
}

// A log of more segments than may be open is recovered, also if all of them are read again.
func TestRecoverManySegments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := newMem(t)
		c := testConfig()
		c.SegmentBytes = 200
		l := open(t, fsys, LogOptions{Config: c})
		for range 40 {
			mustAppend(t, l, 1, 10, 1)
		}
		l.abandon()
		shorten(t, fsys, l.Segments()[19].Path, 10) // so that it must be cut
		h := &home{cache: segment.NewCache(10, slog.New(slog.DiscardHandler))}
		h.fs = h.cache.FS(fsys)
		h.parent.init(h.fs, "/data")
		l = open(t, fsys, LogOptions{Config: c, home: h})
		if l.End().Offset != 39 {
			t.Errorf("log ends at %d, want 39", l.End().Offset)
		}
	})
}

// A full disk keeps no log from being recovered. Damage for whose copy there is no room stays where
// it is, and is taken out by the next start.
func TestRecoverOnFullDisk(t *testing.T) {
	p := admit(t, false, 600)
	p.flip(2, 120)
	p.write(p.file(2, segment.LogSuffix), append(p.read(p.file(2, segment.LogSuffix)), "torn"...))
	want := prognosis{end: allBatch * perBatch, missing: []int{120}, damage: []integrity.Span{{From: 1200, To: 1210}}}
	p.fs.SetCapacity(1)
	d := loaded(t, dirOptions(p.fs))
	l := d.Logs()[0]
	if l.End().Offset != want.end {
		t.Errorf("log ends at %d, want %d", l.End().Offset, want.end)
	}
	p.damage(l, want.damage)
	p.batchesAre(l, want)
	if err := d.Close(t.Context(), 1, false); err != nil {
		t.Fatal(err)
	}
	kept := filepath.Join(l.name, l.Integrity().Ranges[0].File) // it is an empty marker so far
	if len(p.read(kept)) > 0 {
		t.Error("there was room for the damaged bytes")
	}
	p.fs.SetCapacity(0)
	p.recovers(want)
	if len(p.read(kept)) == 0 {
		t.Error("the damaged bytes were not taken out")
	}
}

// A partition that was about to be made when the disk got full keeps no other from being loaded. It
// is made once there is room.
func TestLoadBesideHalfMadeLog(t *testing.T) {
	fsys := newMem(t)
	o := DirOptions{FS: fsys, Path: root, NodeID: 1}
	d := loaded(t, o)
	l := created(t, d, "old", topicID, testConfig())
	mustAppend(t, l, 5, 10, 1)
	fsys.Inject(func(op vfs.Op) error {
		if op.Kind == vfs.OpOpen && strings.HasPrefix(op.Path, root+"/new-0/") && strings.HasSuffix(op.Path, segment.LogSuffix) {
			return syscall.ENOSPC
		}
		return nil
	})
	full := new(ExhaustedError)
	if _, err := d.Create("new", 0, secondID, testConfig()); !errors.As(err, &full) {
		t.Fatalf("a partition is made on a full disk: %v", err)
	}
	closeClean(t, d)
	d = loaded(t, o)
	if logs := d.Logs(); len(logs) != 1 || logs[0].End().Offset != 5 {
		t.Errorf("loaded on a full disk were %v", logs)
	}
	fsys.Inject(nil)
	l = created(t, d, "new", secondID, testConfig())
	mustAppend(t, l, 5, 10, 1)
	closeClean(t, d)
}

// Clients' records leave the reserve free. What is needed to make room may use it.
func TestReserve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := newMem(t)
		fsys.SetCapacity(100_000 + 8192) // and the journal's header
		const looks = 5                  // in so many halves of the interval there are two looks, and none at the end
		var emergency atomic.Bool
		d := loaded(t, DirOptions{FS: fsys, Space: func() SpaceConfig { return SpaceConfig{Reserve: 40_000, Emergency: emergency.Load()} }})
		create := func(topic string, essential bool) *Log {
			c := testConfig()
			c.SegmentBytes, c.Essential = 10_000, essential
			l := created(t, d, topic, topicID, c)
			return l
		}
		clients, offsets := create("t", false), create("__consumer_offsets", true)
		appended := 0
		write := func(l *Log) error {
			b, h := batch(t, 1, 1000, 1)
			_, err := l.AppendAsLeader(b, h, LeaderAppend{LeaderEpoch: 1})
			return err
		}
		full := new(ExhaustedError)
		for ; ; appended++ {
			if err := write(clients); errors.As(err, &full) {
				break
			} else if err != nil {
				t.Fatal(err)
			}
		}
		if appended < 50 || appended > 68 { // the header counts from the next look on
			t.Errorf("%d records of 1 kB fit beside a reserve of 40 of 100 kB", appended)
		}
		if _, err := clients.AppendAsFollower(stamped(t, clients.End().Offset)); !errors.As(err, &full) {
			t.Errorf("a follower's records on a full disk: %v", err)
		}
		if err := write(offsets); err != nil {
			t.Errorf("an internal topic's record on a full disk: %v", err)
		}
		marker := record.AppendEndTxnBatch(nil, 7, 0, record.EndTxnMarker{}, 1)
		h, err := record.ParseHeader(marker)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := clients.AppendAsLeader(marker, h, LeaderAppend{LeaderEpoch: 1}); err != nil {
			t.Errorf("a transaction's marker on a full disk: %v", err)
		}
		time.Sleep(looks * spaceInterval / 2)
		if !d.Full() {
			t.Error("the directory is not said to be full")
		}
		// Nothing below the high watermark may go yet.
		emergency.Store(true)
		time.Sleep(looks * spaceInterval / 2)
		if clients.StartOffset() != 0 {
			t.Errorf("the log starts at %d", clients.StartOffset())
		}
		end := clients.End().Offset
		d.SetHighWatermarks(func() map[topicpartition.ByName]int64 {
			return map[topicpartition.ByName]int64{{Topic: "t", Partition: 0}: end}
		})
		if err := clients.Flush(end); err != nil { // what is not sealed stays
			t.Fatal(err)
		}
		time.Sleep(looks * spaceInterval / 2)
		if start := clients.StartOffset(); start < 8 || start > 30 {
			t.Errorf("the log starts at %d after the oldest segments were deleted", start)
		}
		if err := write(clients); err != nil {
			t.Errorf("with room again: %v", err)
		}
		time.Sleep((calm+2)*spaceInterval + spaceInterval/2)
		if d.Full() {
			t.Error("the directory is still said to be full")
		}
		closeClean(t, d)
	})
}

// Compaction and moves that find no room wait for it. Producers write on meanwhile, and no topic
// loses records to ottla.disk.emergency.retention.
func TestCopyWaitsForRoom(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := newMem(t)
		fsys.SetCapacity(200_000)
		d := loaded(t, DirOptions{FS: fsys, Space: func() SpaceConfig { return SpaceConfig{Reserve: 40_000, Emergency: true} }})
		other := loaded(t, DirOptions{FS: newMem(t)})
		filled := func(d *Dir, topic string, segmentBytes int64) *Log {
			c := testConfig()
			c.SegmentBytes, c.CleanupCompact, c.MinDirtyRatio = segmentBytes, topic == "table", 0
			l := created(t, d, topic, topicID, c)
			for range 60 {
				mustAppend(t, l, 1, 1000, 1)
			}
			if err := l.Flush(60); err != nil {
				t.Fatal(err)
			}
			return l
		}
		events, table, coming := filled(d, "events", 10_000), filled(d, "table", 50_000), filled(other, "coming", 50_000)
		d.SetHighWatermarks(func() map[topicpartition.ByName]int64 { return map[topicpartition.ByName]int64{events.tp: 60} })
		time.Sleep(3 * spaceInterval / 2) // some 30 kB are free beside the reserve
		move := beginMove(t, other, coming, d)
		for what, copied := range map[string]func() error{
			"compaction": func() error { return compactNow(table, 1<<20) },
			"a move":     func() error { _, err := move.Copy(t.Context(), 0); return err },
		} {
			full := new(ExhaustedError)
			if err := copied(); !errors.As(err, &full) {
				t.Errorf("%s of 50 kB: %v", what, err)
			}
			b, h := batch(t, 1, 1000, 1)
			if _, err := events.AppendAsLeader(b, h, LeaderAppend{LeaderEpoch: 1}); err != nil {
				t.Errorf("a record of 1 kB after %s: %v", what, err)
			}
			time.Sleep(2 * spaceInterval)
			if start := events.StartOffset(); start > 0 || d.Full() {
				t.Errorf("after %s the log starts at %d; the directory is full: %v", what, start, d.Full())
			}
		}
		move.Abandon()
		closeClean(t, d)
		closeClean(t, other)
	})
}

// stamped returns a batch as a leader sends it, at an offset.
func stamped(t *testing.T, offset int64) []byte {
	b, _ := batch(t, 1, 1000, 1)
	record.SetBaseOffset(b, offset)
	return b
}
