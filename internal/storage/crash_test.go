package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/vfs"
	"ottla/internal/record"
	"ottla/internal/storage/segment"
)

var errDead = errors.New("the machine is off")

func randomBytes(rng *rand.Rand, n int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(1 + rng.IntN(255))
	}
	return b
}

func crashConfig() LogConfig {
	c := testConfig()
	c.SegmentBytes = 4000
	c.IndexInterval = 300
	return c
}

// crashEverywhere runs f on a disk, stopping the machine before each of its file operations in
// turn, with none, some and all of what was not synced, and calls check with what is left.
func crashEverywhere(t *testing.T, f func(fsys vfs.FS), check func(t *testing.T, fsys vfs.FS)) {
	t.Helper()
	for _, keep := range []float64{0, 0.3, 0.7, 1} {
		for stop := 1; ; stop++ {
			fsys := newMem(t)
			crashed := crashBefore(fsys, stop, keep)
			f(fsys)
			after := crashed()
			if after == nil {
				break
			}
			t.Run(fmt.Sprintf("operation %d, keeping %.1f", stop, keep), func(t *testing.T) { check(t, after) })
		}
	}
}

// wholeFiles checks what Apache's broker does not start on if there is but part of it, and what
// recovery therefore must not rely on.
func wholeFiles(t *testing.T, fsys vfs.FS, dir string) {
	t.Helper()
	if _, err := readTopicID(fsys, dir); err != nil {
		t.Errorf("partition.metadata: %v", err)
	}
	b, err := vfs.ReadFile(fsys, filepath.Join(dir, epochFile))
	if err == nil {
		_, err = ReadEpochs(b)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("leader-epoch-checkpoint: %v", err)
	}
}

// A log that is made costs no fsync, but no record is in it before it is durable whose it is; and
// what was flushed is there.
func TestCrashOfNewLog(t *testing.T) {
	flushed := false
	run := func(fsys vfs.FS) {
		flushed = false
		l, err := OpenLog(LogOptions{FS: fsys, Path: "/data/t-0", Topic: "t", TopicID: topicID, Config: crashConfig()})
		if err != nil || l.AssignEpoch(3, 0) != nil {
			return
		}
		for range 3 {
			b, h := build(t, record.BatchOptions{}, 2, 10, 1)
			if _, err := l.AppendAsLeader(b, h, LeaderAppend{LeaderEpoch: 3}); err != nil {
				return
			}
		}
		flushed = l.Flush(6) == nil && l.AssignEpoch(4, 6) == nil
	}
	crashEverywhere(t, run, func(t *testing.T, fsys vfs.FS) {
		wholeFiles(t, fsys, "/data/t-0")
		l := open(t, fsys, LogOptions{Config: crashConfig()})
		end := l.End().Offset
		if end > 0 && (l.TopicID() != topicID || l.Epochs().At(0) != 3) {
			t.Errorf("the log holds %d records, of topic %s and leader epoch %d", end, l.TopicID(), l.Epochs().At(0))
		}
		if flushed && end != 6 {
			t.Errorf("6 records were flushed, %d are there", end)
		}
	})
}

// A leader epoch that was taken back does not come again after a crash, to count for batches of an
// older one.
func TestCrashAfterEpochIsTakenBack(t *testing.T) {
	fresh, flushed := record.BatchOptions{LeaderEpoch: 2}, int64(0)
	run := func(fsys vfs.FS) {
		flushed = 0
		l, err := OpenLog(LogOptions{FS: fsys, Path: "/data/t-0", Topic: "t", TopicID: topicID, Config: crashConfig()})
		if err != nil {
			return
		}
		follow := func() error { // two batches
			for range 2 {
				fresh.BaseOffset = l.End().Offset
				b, _ := build(t, fresh, 10, 10, 1)
				if _, err := l.AppendAsFollower(b); err != nil {
					return err
				}
			}
			return nil
		}
		if follow() != nil || l.Flush(20) != nil {
			return
		}
		flushed = 20
		if l.AssignEpoch(3, 20) != nil || l.AssignEpoch(4, 20) != nil {
			return
		}
		flushed = 10
		if l.TruncateTo(10) != nil || follow() != nil || l.Flush(30) != nil {
			return
		}
		flushed = 30
	}
	crashEverywhere(t, run, func(t *testing.T, fsys vfs.FS) {
		wholeFiles(t, fsys, "/data/t-0")
		l := open(t, fsys, LogOptions{Config: crashConfig(), RecoveryPoint: min(flushed, 10)})
		end := l.End().Offset
		if end < flushed {
			t.Errorf("%d records were flushed, %d are there", flushed, end)
		}
		for offset := range end {
			if epoch := l.Epochs().At(offset); epoch != 2 {
				t.Errorf("offset %d is of leader epoch 2, and the log says %d", offset, epoch)
			}
		}
	})
}

// A log that was about to be emptied, and was not, still knows in which leader epochs it was
// written.
func TestCrashWhileEmptied(t *testing.T) {
	c, flushed := crashConfig(), int64(0)
	c.SegmentBytes = 300
	run := func(fsys vfs.FS) {
		flushed = 0
		l, err := OpenLog(LogOptions{FS: fsys, Path: "/data/t-0", Topic: "t", TopicID: topicID, Config: c})
		if err != nil {
			return
		}
		for epoch := range int32(4) {
			b, _ := build(t, record.BatchOptions{LeaderEpoch: epoch, BaseOffset: int64(epoch) * 10}, 10, 10, 1)
			if _, err := l.AppendAsFollower(b); err != nil {
				return
			}
		}
		if l.Flush(40) == nil {
			flushed = 40
			_ = l.TruncateFullyAndStartAt(100)
		}
	}
	crashEverywhere(t, run, func(t *testing.T, fsys vfs.FS) {
		l := open(t, fsys, LogOptions{Config: c, RecoveryPoint: flushed})
		for offset := l.StartOffset(); offset < l.End().Offset; offset++ {
			if epoch, want := l.Epochs().At(offset), int32(offset/10); epoch != want {
				t.Fatalf("offset %d is of leader epoch %d, and the log says %d", offset, want, epoch)
			}
		}
	})
}

// DeleteRecords deletes more than is on the disk, and the power fails twice. The log goes on at the
// offset where it was to begin.
func TestCrashesBehindDeletedRecords(t *testing.T) {
	o := dirOptions(newMem(t))
	d := loaded(t, o)
	l := created(t, d, "t", topicID, patientConfig())
	mustAppend(t, l, 10, 10, 1)
	if err := l.Flush(10); err != nil {
		t.Fatal(err)
	}
	mustAppend(t, l, 10, 10, 1)
	if _, err := l.DeleteRecordsBefore(15); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if err := d.checkpoint(); err != nil {
			t.Fatal(err)
		}
		crashed := o.FS.(*vfs.Mem).Crash(0, nil)
		if err := d.Close(t.Context(), 1, false); err != nil {
			t.Fatal(err)
		}
		o.FS = crashed
		d = loaded(t, o)
		l = d.Logs()[0]
		if _, lost := l.integrity.LostTo(); lost || l.StartOffset() != 15 || l.End().Offset != 15 {
			t.Errorf("the log has the offsets [%d, %d), lost %v; want it empty at 15", l.StartOffset(), l.End().Offset, lost)
		}
	}
	closeClean(t, d)
}

// The names of the files that a process made before it was killed are durable once the next process
// has flushed what is in them.
func TestCrashAfterKill(t *testing.T) {
	for _, keep := range []float64{0, 1} {
		fsys := newMem(t)
		c := testConfig()
		c.SegmentBytes = 300
		l := open(t, fsys, LogOptions{Config: c})
		mustAppend(t, l, 2, 50, 1)
		if err := l.Flush(2); err != nil {
			t.Fatal(err)
		}
		for range 3 {
			mustAppend(t, l, 2, 50, 1)
		}
		if n := len(l.Segments()); n < 2 {
			t.Fatalf("%d segments", n)
		}
		l = open(t, fsys, LogOptions{Config: c, RecoveryPoint: 2}) // after a kill
		if err := l.Flush(8); err != nil || l.DurableOffset() != 8 {
			t.Fatalf("durable to %d after the flush, %v", l.DurableOffset(), err)
		}
		l = open(t, fsys.Crash(keep, rand.New(rand.NewPCG(1, 1))), LogOptions{Config: c, RecoveryPoint: 8})
		if end := l.End().Offset; end != 8 {
			t.Errorf("8 records were flushed, %d are there", end)
		}
	}
}

// What follows a truncation is not taken for what once was durable there: its leader epochs are
// read from it, and nothing counts as lost.
func TestKillAfterTruncation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := testConfig()
		c.SegmentBytes = 300
		o := DirOptions{FS: newMem(t), Path: root, NodeID: 1, FlushInterval: -1, LogConfig: func(string) LogConfig { return c }}
		d := loaded(t, o)
		l := created(t, d, "t", topicID, c)
		follow := func(epoch int32, to int64) {
			t.Helper()
			for l.End().Offset < to {
				b, _ := build(t, record.BatchOptions{LeaderEpoch: epoch, BaseOffset: l.End().Offset}, 10, 10, 1)
				if _, err := l.AppendAsFollower(b); err != nil {
					t.Fatal(err)
				}
			}
		}
		killed := func() {
			t.Helper()
			if err := d.Close(t.Context(), 1, false); err != nil {
				t.Fatal(err)
			}
			d = loaded(t, o)
			l = d.Log(topicpartition.ByName{Topic: "t", Partition: 0})
		}
		follow(1, 200)
		if err := l.Flush(200); err != nil {
			t.Fatal(err)
		}
		time.Sleep(6 * time.Second) // a checkpoint says so
		killed()                    // which counts as well if another process has written it
		if err := l.TruncateTo(50); err != nil {
			t.Fatal(err)
		}
		follow(2, 100)
		follow(3, 150)
		killed()
		if _, lost := l.integrity.LostTo(); lost || l.End().Offset != 150 || len(l.Integrity().Ranges) > 0 {
			t.Errorf("the log ends at %d, lost %v, damage %+v", l.End().Offset, lost, l.Integrity().Ranges)
		}
		for offset := range int64(150) {
			if epoch, want := l.Epochs().At(offset), int32(offset/50+1); epoch != want {
				t.Fatalf("offset %d is of leader epoch %d, want %d", offset, epoch, want)
			}
		}
		closeClean(t, d)
	})
}

// A disk that could not make the name of one new log durable is not asked again for that of
// another.
func TestParentDirFailsForGood(t *testing.T) {
	fsys := newMem(t)
	var d parentDir
	d.init(fsys, "/data")
	d.made.Add(1)
	if err := d.sync(); err != nil {
		t.Fatal(err)
	}
	d.made.Add(1)
	fsys.Inject(func(vfs.Op) error { return errDead })
	if err := d.sync(); !errors.Is(err, errDead) {
		t.Errorf("the first ends with %v", err)
	}
	fsys.Inject(nil)
	if err := d.sync(); !errors.Is(err, errDead) {
		t.Errorf("the second ends with %v", err)
	}
}

// A leader that appended nothing in its epoch and then follows an older one's log has forgotten its
// own.
func TestTruncateAtEndForgetsEpoch(t *testing.T) {
	fsys := newMem(t)
	l := open(t, fsys, LogOptions{})
	follow := func(epoch int32) {
		t.Helper()
		b, _ := build(t, record.BatchOptions{LeaderEpoch: epoch, BaseOffset: l.End().Offset}, 10, 10, 1)
		if _, err := l.AppendAsFollower(b); err != nil {
			t.Fatal(err)
		}
	}
	follow(2)
	if err := errors.Join(l.AssignEpoch(5, 10), l.TruncateTo(10)); err != nil {
		t.Fatal(err)
	}
	follow(2)
	for range 2 {
		if l.Epochs().Latest() != 2 || l.Epochs().At(0) != 2 || l.Epochs().At(10) != 2 {
			t.Errorf("offsets 0 and 10 are of epochs %d and %d, the latest is %d; want 2", l.Epochs().At(0), l.Epochs().At(10), l.Epochs().Latest())
		}
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		l = open(t, fsys, LogOptions{Clean: true})
	}
}

// A segment that was rolled but not yet sealed when the process was killed is completed by
// recovery: no timestamp of its last records is forgotten, although they were durable.
func TestKillAfterRoll(t *testing.T) {
	const day = int64(24 * time.Hour / time.Millisecond)
	fsys, c := newMem(t), testConfig()
	c.IndexInterval, c.SegmentAge, c.Retention = 100, 7*24*time.Hour, 7*24*time.Hour
	l := open(t, fsys, LogOptions{Config: c})
	for range 10 {
		mustAppend(t, l, 1, 200, day)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	l = open(t, fsys, LogOptions{Config: c, Clean: true, RecoveryPoint: 10})
	for range 20 {
		mustAppend(t, l, 1, 200, 7*day)
	}
	if err := l.Flush(30); err != nil {
		t.Fatal(err)
	}
	point := l.DurableOffset()
	mustAppend(t, l, 1, 200, 8*day+100)
	if n := len(l.Segments()); n != 2 {
		t.Fatalf("%d segments", n)
	}
	l.abandon()
	l = open(t, fsys, LogOptions{Config: c, RecoveryPoint: point})
	if offset, _, _, found, err := l.OffsetForTimestamp(7 * day); offset != 10 || !found || err != nil {
		t.Errorf("the first record of day 7 is at %d (%v, %v), want 10", offset, found, err)
	}
	if n, err := l.Retain(time.UnixMilli(9*day), l.End().Offset); n != 0 || err != nil {
		t.Errorf("%d segments were deleted on day 9 whose last records are of day 7 (%v)", n, err)
	}
}

// What a follower got behind a gap is no loss, also where a segment begins, and survives a kill.
func TestKillBehindGap(t *testing.T) {
	fsys, c := newMem(t), testConfig()
	c.SegmentBytes = 1000
	l := open(t, fsys, LogOptions{Config: c})
	for _, base := range []int64{0, 100, 200, 1 << 33} {
		if _, err := l.AppendAsFollower(followed(t, 2, base, 0)); err != nil {
			t.Fatal(err)
		}
	}
	want, segments := offsets(t, l), len(l.Segments())
	if segments < 4 {
		t.Fatalf("%d segments", segments)
	}
	l.abandon()
	l = open(t, fsys, LogOptions{Config: c})
	if got := offsets(t, l); !slices.Equal(got, want) || len(l.Integrity().Ranges) > 0 {
		t.Errorf("after the kill there are batches at %v, damage %+v; want %v", got, l.Integrity().Ranges, want)
	}
}

// A segment that was lost before it was durable takes what follows with it: recovery yields a
// prefix.
func TestLostSegmentTail(t *testing.T) {
	fsys, c := newMem(t), testConfig()
	c.SegmentBytes = 1000
	l := open(t, fsys, LogOptions{Config: c})
	for range 10 {
		mustAppend(t, l, 1, 300, 1)
	}
	first, second := l.Segments()[0], l.Segments()[1]
	l.abandon()
	b, _ := batch(t, 1, 300, 1)
	shorten(t, fsys, first.Path, first.Bytes-int64(len(b))) // to the end of a batch
	l = open(t, fsys, LogOptions{Config: c})
	if end := l.End().Offset; end != 1 {
		t.Errorf("the log ends at %d, want 1", end)
	}
	if kept, _ := inQuarantine(t, fsys, l.path); !slices.Equal(kept, offsetRange(second.BaseOffset, 10)) {
		t.Errorf("of the segments behind the hole %v were kept", kept)
	}
}

// What recovery cuts off and sets aside is kept, also if the same happens once more.
func TestKeptTwice(t *testing.T) {
	fsys, c := newMem(t), testConfig()
	c.SegmentBytes = 400
	l := open(t, fsys, LogOptions{Config: c})
	for range 2 {
		for l.End().Offset < 8 {
			mustAppend(t, l, 1, 10, 1)
		}
		l.abandon()
		shorten(t, fsys, l.Segments()[0].Path, 5)
		l = open(t, fsys, LogOptions{Config: c})
	}
	entries, err := fsys.ReadDir(l.path)
	if err != nil {
		t.Fatal(err)
	}
	kept := map[string]int{}
	for _, e := range entries {
		kept[filepath.Ext(e.Name())]++
	}
	if kept[segment.QuarantineSuffix] != 4 {
		t.Errorf("two times a tail was cut off and a segment set aside, and the directory holds %v", entries)
	}
}

// Zeros in records are not taken for sectors that a power cut took: one flipped bit costs one
// batch.
func TestFlipAmongZeros(t *testing.T) {
	for _, where := range []int{8, 18, 60, 3000} { // in the length, the CRC, a record, its zeros
		fsys := newMem(t)
		l := open(t, fsys, LogOptions{})
		var size int
		for range 20 {
			b := record.NewBuilder(nil, record.BatchOptions{})
			b.Append(record.Record{Value: append([]byte("some text at first"), make([]byte, 5000)...)})
			raw := b.Bytes()
			h, err := record.ParseHeader(raw)
			if err != nil {
				t.Fatal(err)
			}
			if _, err := l.AppendAsLeader(raw, h, LeaderAppend{}); err != nil {
				t.Fatal(err)
			}
			size = len(raw)
		}
		path := l.Segments()[0].Path
		l.abandon()
		b, err := vfs.ReadFile(fsys, path)
		if err != nil {
			t.Fatal(err)
		}
		b[5*size+where] ^= 4
		if err := vfs.WriteFileAtomic(fsys, path, b); err != nil {
			t.Fatal(err)
		}
		l = open(t, fsys, LogOptions{})
		if d := l.Integrity().Ranges; l.End().Offset != 20 || len(d) != 1 || d[0].From != 5 || d[0].To != 6 {
			t.Errorf("after a flip at byte %d of batch 5 the log ends at %d of 20, damage %+v", where, l.End().Offset, d)
		}
	}
}

// The process is killed after it has written entries of the offset index, and before those of the
// time index. The next one finds records by their time all the same.
func TestKillBetweenIndexes(t *testing.T) {
	fsys, c := newMem(t), patientConfig()
	c.SegmentBytes, c.IndexInterval = 1<<30, 1
	l := open(t, fsys, LogOptions{Config: c})
	fill := func(end int64) error { // more than waits for the indexes in memory
		for l.End().Offset < end {
			mustAppend(t, l, 1, 10, 1000+l.End().Offset)
		}
		return l.Flush(end)
	}
	if err := fill(600); err != nil {
		t.Fatal(err)
	}
	dead := false
	fsys.Inject(func(op vfs.Op) error {
		if dead = dead || op.Kind == vfs.OpOpen && strings.HasSuffix(op.Path, segment.TimeIndexSuffix); dead {
			return errDead
		}
		return nil
	})
	if err := fill(1200); !errors.Is(err, errDead) {
		t.Fatal(err)
	}
	fsys.Inject(nil)
	l = open(t, fsys, LogOptions{Config: c, RecoveryPoint: 1200})
	for _, want := range []int64{500, 800, 1100} {
		if offset, _, _, found, err := l.OffsetForTimestamp(1000 + want); offset != want || !found || err != nil {
			t.Errorf("the record of time %d is at %d (%v, %v), want %d", 1000+want, offset, found, err, want)
		}
	}
}
