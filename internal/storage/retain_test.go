package storage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/record"
	"ottla/internal/storage/segment"
)

// segmented makes a log of 20 batches of 10 records each, two to a segment, stamped 0, 10, … ms.
func segmented(t testing.TB, c LogConfig, fsys vfs.FS) *Log {
	t.Helper()
	c.SegmentBytes = 2500
	l := open(t, fsys, LogOptions{Config: c})
	for i := range 20 {
		mustAppend(t, l, 10, 100, int64(10*i))
	}
	if len(l.Segments()) != 10 {
		t.Fatalf("%d segments", len(l.Segments()))
	}
	return l
}

func TestRetention(t *testing.T) {
	c := testConfig()
	c.Retention = 100 * time.Millisecond
	for _, x := range []struct {
		name    string
		now, hw int64
		bytes   int64
		deleted int
		start   int64
		cleanup bool
	}{
		{name: "all recent", now: 100, hw: 200, bytes: -1, cleanup: true},
		{name: "exactly as old", now: 110, hw: 200, bytes: -1, cleanup: true},
		{name: "one too old", now: 111, hw: 200, bytes: -1, deleted: 1, start: 20, cleanup: true},
		{name: "held back by the high watermark", now: 1000, hw: 59, bytes: -1, deleted: 2, start: 40, cleanup: true},
		{name: "the active one too", now: 1000, hw: 200, bytes: -1, deleted: 10, start: 200, cleanup: true},
		// A segment is a bit over 2300 bytes: four stay, for three would be less than asked for.
		{name: "by size", now: 0, hw: 200, bytes: 7200, deleted: 6, start: 120, cleanup: true},
		{name: "not with compaction alone", now: 1000, hw: 200, bytes: 1},
	} {
		c.RetentionBytes, c.CleanupDelete, c.CleanupCompact = x.bytes, x.cleanup, !x.cleanup
		l := segmented(t, c, vfs.NewMem())
		n, err := l.Retain(time.UnixMilli(x.now), x.hw)
		if err != nil || n != x.deleted || l.StartOffset() != x.start || l.End().Offset != 200 {
			t.Errorf("%s: %d deleted, start %d, end %d, %v", x.name, n, l.StartOffset(), l.End().Offset, err)
		}
		mustAppend(t, l, 1, 1, 1)
	}
}

func TestDeleteRecords(t *testing.T) {
	fsys := vfs.NewMem()
	l := segmented(t, testConfig(), fsys)
	if start, err := l.DeleteRecordsBefore(55); err != nil || start != 55 || l.Segments()[0].BaseOffset != 40 {
		t.Errorf("start %d, %+v, %v", start, l.Segments()[0], err)
	}
	if start, err := l.DeleteRecordsBefore(10); err != nil || start != 55 {
		t.Errorf("going back: start %d, %v", start, err)
	}
	var out *OffsetOutOfRangeError
	if _, err := l.DeleteRecordsBefore(201); !errors.As(err, &out) {
		t.Errorf("past the end: %v", err)
	}
	if _, err := l.Read(54, 1, l.End(), true); !errors.As(err, &out) || out.Start != 55 {
		t.Errorf("reading below the start: %v", err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	l = open(t, fsys, LogOptions{Config: *l.Config(), Clean: true, StartOffset: 55})
	if l.StartOffset() != 55 || l.End().Offset != 200 {
		t.Errorf("reopened: [%d, %d)", l.StartOffset(), l.End().Offset)
	}
}

// Records that were deleted stay so once SaveStart has returned, also after a power cut that brings
// their segments back.
func TestDeletedRecordsStayDeleted(t *testing.T) {
	for _, offset := range []int64{40, 55, 200} { // the first begins a segment
		for _, keep := range []float64{0, 1} {
			fsys, c := newMem(t), testConfig()
			c.SegmentBytes = 2500
			o := DirOptions{FS: fsys, Path: root, NodeID: 1, LogConfig: func(string) LogConfig { return c }}
			d := loaded(t, o)
			l := created(t, d, "t", topicID, c)
			for range 20 {
				mustAppend(t, l, 10, 100, 0)
			}
			if err := l.Flush(200); err != nil {
				t.Fatal(err)
			}
			if _, err := l.DeleteRecordsBefore(offset); err != nil {
				t.Fatal(err)
			}
			if err := l.SaveStart(); err != nil {
				t.Fatal(err)
			}
			o.FS = fsys.Crash(keep, nil)
			again := loaded(t, o)
			if l := again.Log(topicpartition.ByName{Topic: "t", Partition: 0}); l.StartOffset() != offset || l.End().Offset != 200 {
				t.Errorf("deleted before %d, keeping %.0f of what was not synced: the log has %d to %d", offset, keep, l.StartOffset(), l.End().Offset)
			}
			if err := errors.Join(again.Close(t.Context(), 1, false), d.Close(t.Context(), 1, false)); err != nil {
				t.Error(err)
			}
		}
	}
}

func TestDeleteKeepsReaders(t *testing.T) {
	l := segmented(t, testConfig(), vfs.NewMem())
	s, err := l.Read(0, 1<<20, l.End(), true)
	if err != nil {
		t.Fatal(err)
	}
	want := make([]byte, s.Size())
	if _, err := s.ReadInto(want); err != nil {
		t.Fatal(err)
	}
	if _, err := l.DeleteRecordsBefore(200); err != nil {
		t.Fatal(err)
	}
	var got bytes.Buffer
	if _, err := s.SendRange(&got, 0, s.Size()); err != nil || !bytes.Equal(got.Bytes(), want) {
		t.Errorf("a pinned slice changed when its segment was deleted: %v", err)
	}
	s.Release()
}

func TestTruncate(t *testing.T) {
	for _, reopen := range []bool{false, true} {
		fsys := vfs.NewMem()
		l := segmented(t, testConfig(), fsys)
		if err := l.Flush(200); err != nil {
			t.Fatal(err)
		}
		for _, x := range []struct{ to, end int64 }{{300, 200}, {175, 175}, {170, 170}, {60, 60}, {0, 0}} {
			if err := l.TruncateTo(x.to); err != nil {
				t.Fatal(err)
			}
			if reopen {
				if err := l.Close(); err != nil {
					t.Fatal(err)
				}
				l = open(t, fsys, LogOptions{Config: *l.Config(), Clean: true})
			}
			// A batch that the new end lies in is gone, so a reopened log ends with the batch
			// before.
			if end := l.End().Offset; end != x.end && (!reopen || end != x.end/10*10) {
				t.Errorf("truncated to %d the log ends at %d", x.to, end)
			}
			if n := int64(len(offsetsTo(t, l, x.end/10*10))); n != x.end/10 {
				t.Errorf("truncated to %d it holds %d batches", x.to, n)
			}
		}
		if a := mustAppend(t, l, 1, 1, 1); a.FirstOffset != 0 {
			t.Errorf("append went to %d", a.FirstOffset)
		}
		if err := l.TruncateFullyAndStartAt(1000); err != nil {
			t.Fatal(err)
		}
		if a := mustAppend(t, l, 1, 1, 1); a.FirstOffset != 1000 || l.StartOffset() != 1000 {
			t.Errorf("append went to %d, start %d", a.FirstOffset, l.StartOffset())
		}
	}
}

func TestEpochs(t *testing.T) {
	l := open(t, vfs.NewMem(), LogOptions{})
	ask := func(requested, epoch int32, end int64) {
		t.Helper()
		if e, o := l.Epochs().End(requested, l.End().Offset); e != epoch || o != end {
			t.Errorf("epoch %d ends at (%d, %d), want (%d, %d)", requested, e, o, epoch, end)
		}
	}
	ask(0, UnknownEpoch, UnknownOffset)
	for _, epoch := range []int32{1, 1, 3} {
		b, h := batch(t, 5, 1, 1)
		if _, err := l.AppendAsLeader(b, h, LeaderAppend{LeaderEpoch: epoch}); err != nil {
			t.Fatal(err)
		}
	}
	if err := l.AssignEpoch(5, 15); err != nil { // a leader without a record yet
		t.Fatal(err)
	}
	ask(0, 0, 0) // older than all: itself, and where the oldest starts
	ask(1, 1, 10)
	ask(2, 1, 10)
	ask(3, 3, 15)
	ask(4, 3, 15)
	ask(5, 5, 15)
	ask(6, UnknownEpoch, UnknownOffset)
	if err := l.TruncateTo(12); err != nil {
		t.Fatal(err)
	}
	ask(3, 3, 12)
	if l.Epochs().Latest() != 3 {
		t.Errorf("latest epoch is %d", l.Epochs().Latest())
	}
}

func TestFollower(t *testing.T) {
	leader := segmented(t, testConfig(), vfs.NewMem())
	c := testConfig()
	c.SegmentBytes = 3600 // rolls elsewhere
	follower := open(t, vfs.NewMem(), LogOptions{Config: c})
	for at := int64(0); at < 200; at = follower.End().Offset {
		s, err := leader.Read(at, 2000, leader.End(), true)
		if err != nil {
			t.Fatal(err)
		}
		b := make([]byte, s.Size())
		if _, err := s.ReadInto(b); err != nil {
			t.Fatal(err)
		}
		s.Release()
		if _, err := follower.AppendAsFollower(b); err != nil { // the last batch is cut off
			t.Fatal(err)
		}
	}
	if got, want := offsets(t, follower), offsets(t, leader); fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("follower has %v, leader %v", got, want)
	}
	b, err := leader.Batch(190, nil)
	if err != nil {
		t.Fatal(err)
	}
	var unexpected *UnexpectedOffsetError
	if _, err := follower.AppendAsFollower(b); !errors.As(err, &unexpected) {
		t.Errorf("append below the end: %v", err)
	}
	record.SetBaseOffset(b, 200)
	b[len(b)-1] ^= 1
	var corrupt *record.CorruptError
	if _, err := follower.AppendAsFollower(b); !errors.As(err, &corrupt) {
		t.Errorf("append of a rotten batch: %v", err)
	}
}

func TestFailureTakesDirectoryOffline(t *testing.T) {
	for _, kind := range []vfs.OpKind{vfs.OpWrite, vfs.OpSync} {
		fsys := newMem(t)
		var told atomic.Int64
		l := open(t, fsys, LogOptions{OnFailure: func(error) { told.Add(1) }})
		mustAppend(t, l, 1, 1, 1)
		syncs := 0
		fsys.Inject(func(op vfs.Op) error {
			if op.Kind == kind && strings.HasSuffix(op.Path, segment.LogSuffix) {
				syncs++
				return errDead
			}
			return nil
		})
		fail := func() error {
			if kind == vfs.OpSync {
				return l.Flush(l.End().Offset)
			}
			b, h := batch(t, 1, 1, 1)
			_, err := l.AppendAsLeader(b, h, LeaderAppend{LeaderEpoch: 1})
			return err
		}
		var failed *DirFailedError
		for range 2 {
			if err := fail(); !errors.As(err, &failed) {
				t.Errorf("%s: %v", kind, err)
			}
		}
		b, h := batch(t, 1, 1, 1)
		if _, err := l.AppendAsLeader(b, h, LeaderAppend{LeaderEpoch: 1}); !errors.As(err, &failed) {
			t.Errorf("append after the failure: %v", err)
		}
		if syncs != 1 || told.Load() != 1 {
			t.Errorf("%s: tried %d times, told %d times", kind, syncs, told.Load())
		}
	}
}

func TestGroupCommit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := newMem(t)
		d := loaded(t, DirOptions{FS: fsys})
		c := testConfig()
		c.FlushMessages = 1
		l := created(t, d, "t", uuid.Random(), c)
		var woken atomic.Int64
		l.OnDurable(func() { woken.Add(1) })
		a := mustAppend(t, l, 3, 10, 1)
		synctest.Wait() // no time passes: the flush is not the one of the clock
		if l.DurableOffset() != a.LastOffset+1 || woken.Load() == 0 {
			t.Errorf("durable to %d after the append of %+v, woken %d times", l.DurableOffset(), a, woken.Load())
		}
		c.FlushMessages = 1 << 40
		l.SetConfig(c)
		mustAppend(t, l, 3, 10, 1)
		synctest.Wait()
		if l.DurableOffset() != 3 {
			t.Errorf("durable to %d without a reason", l.DurableOffset())
		}
		time.Sleep(1100 * time.Millisecond)
		synctest.Wait()
		if l.DurableOffset() != 6 {
			t.Errorf("durable to %d after a second", l.DurableOffset())
		}
		if err := d.Close(context.Background(), 7, true); err != nil {
			t.Fatal(err)
		}
	})
}

func TestDir(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := newMem(t)
		o := DirOptions{FS: fsys, Path: root, NodeID: 1}
		d := loaded(t, o)
		if _, err := OpenDir(context.Background(), o); !errors.Is(err, vfs.ErrLocked) {
			t.Errorf("opened twice: %v", err)
		}
		id := uuid.Random()
		a := created(t, d, "a", id, testConfig())
		b, err := d.Create("b", 1, uuid.Random(), testConfig())
		if err != nil {
			t.Fatal(err)
		}
		mustAppend(t, a, 5, 1, 1)
		if err := d.Delete(b); err != nil {
			t.Fatal(err)
		}
		if names := dirs(t, fsys); len(names) != 2 || !strings.HasPrefix(names[1], "b-1.") || !strings.HasSuffix(names[1], deleteDirSuffix) {
			t.Errorf("after the deletion there are %v", names)
		}
		time.Sleep(61 * time.Second)
		if names := dirs(t, fsys); len(names) != 1 {
			t.Errorf("a minute later there are %v", names)
		}
		d.SetHighWatermarks(func() map[topicpartition.ByName]int64 {
			return map[topicpartition.ByName]int64{{Topic: "a", Partition: 0}: 4}
		})
		if err := d.Close(context.Background(), 77, true); err != nil {
			t.Fatal(err)
		}
		marker, err := vfs.ReadFile(fsys, root+"/"+cleanShutdownFile)
		if err != nil || string(marker) != `{"version":0,"brokerEpoch":77}` {
			t.Errorf("marker is %q, %v", marker, err)
		}
		meta, err := vfs.ReadFile(fsys, root+"/a-0/"+partitionMetadataFile)
		if err != nil || string(meta) != "version: 0\ntopic_id: "+id.String() {
			t.Errorf("partition.metadata is %q, %v", meta, err)
		}
		points, err := vfs.ReadFile(fsys, root+"/"+recoveryPointFile)
		if err != nil || string(points) != "0\n1\na 0 5\n" {
			t.Errorf("recovery points are %q, %v", points, err)
		}
		d = loaded(t, o)
		if l := d.Log(topicpartition.ByName{Topic: "a", Partition: 0}); d.CleanShutdownEpoch() != 77 || l == nil || l.TopicID() != id || l.End().Offset != 5 {
			t.Errorf("reopened: epoch %d, %+v", d.CleanShutdownEpoch(), l)
		}
		if hw := d.HighWatermarks()[topicpartition.ByName{Topic: "a", Partition: 0}]; hw != 4 {
			t.Errorf("high watermark %d", hw)
		}
		if err := d.Close(context.Background(), 78, false); err != nil {
			t.Fatal(err)
		}
		d = loaded(t, o)
		if d.CleanShutdownEpoch() != -1 || d.ClusterID() != "cluster" {
			t.Errorf("after a kill: epoch %d", d.CleanShutdownEpoch())
		}
		closeClean(t, d)
	})
}

func dirs(t testing.TB, fsys vfs.FS) (names []string) {
	t.Helper()
	entries, err := fsys.ReadDir(root)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		if e.IsDir() {
			names = append(names, e.Name())
		}
	}
	return names
}

// A log that is copied to remote storage gives up segments that are there, and still has their
// offsets.
func TestLocalRetention(t *testing.T) {
	c := testConfig()
	c.Remote, c.Retention, c.LocalRetention, c.LocalRetentionBytes = true, time.Second, 100*time.Millisecond, -1
	for _, x := range []struct {
		name              string
		now, copied       int64
		bytes             int64
		deleted           int
		start, localStart int64
		segments          int
	}{
		{name: "nothing is copied", now: 500, bytes: 1, segments: 11}, // the active one is full of old records, and can be copied now
		{name: "all recent", now: 100, copied: 200, bytes: -1, segments: 10},
		{name: "some are copied", now: 500, copied: 59, bytes: -1, deleted: 2, localStart: 40, segments: 9},
		{name: "all are copied", now: 500, copied: 200, bytes: -1, deleted: 10, localStart: 200, segments: 1},
		{name: "by size", now: 0, copied: 200, bytes: 7200, deleted: 6, localStart: 120, segments: 4},
		{name: "past all retention, and never copied", now: 1045, bytes: -1, segments: 11}, // package tiered moves the start
	} {
		c.LocalRetentionBytes = x.bytes
		fsys := vfs.NewMem()
		l := segmented(t, c, fsys)
		l.Remote().SetLimits(l.Config(), RemoteLimits{CopiedTo: x.copied})
		_, err := l.maintain(time.UnixMilli(x.now)) // rolls an idle log
		if err := errors.Join(err, l.Flush(200)); err != nil {
			t.Fatal(err)
		}
		n, err := l.Retain(time.UnixMilli(x.now), 200)
		if err != nil || n != x.deleted || l.StartOffset() != x.start || l.LocalStart() != x.localStart || l.End().Offset != 200 || len(l.Segments()) != x.segments {
			t.Errorf("%s: %d deleted, start %d, %d here, end %d, %d segments, %v", x.name, n, l.StartOffset(), l.LocalStart(), l.End().Offset, len(l.Segments()), err)
		}
		if _, err := l.Read(x.start, 1, l.End(), true); errors.Is(err, ErrRemote) != (x.localStart > x.start) {
			t.Errorf("%s: read from the start: %v", x.name, err)
		}
		if err := l.Close(); err != nil {
			t.Fatal(err)
		}
		if l = open(t, fsys, LogOptions{Config: *l.Config(), Clean: true, StartOffset: x.start}); l.StartOffset() != x.start || l.LocalStart() != x.localStart {
			t.Errorf("%s: reopened, start %d, %d here", x.name, l.StartOffset(), l.LocalStart())
		}
	}
}

// What a log takes after it was cut is not what was copied to remote storage at these offsets.
func TestCutLogForgetsWhatWasCopied(t *testing.T) {
	c := testConfig()
	c.Remote = true
	l := segmented(t, c, vfs.NewMem())
	l.Remote().SetLimits(l.Config(), RemoteLimits{CopiedTo: 200})
	if err := l.TruncateTo(100); err != nil || l.Remote().CopiedTo() != 100 {
		t.Errorf("the log ends at 100, and counts as copied up to %d (%v)", l.Remote().CopiedTo(), err)
	}
}

// The last records of a log that nobody writes to can be copied to remote storage once segment.ms
// has passed. A log that is not copied keeps its active segment, as in Kafka.
func TestQuietLogRolls(t *testing.T) {
	for _, x := range []struct {
		remote   bool
		after    time.Duration
		segments int
	}{{true, time.Minute, 1}, {true, 2 * time.Hour, 2}, {false, 2 * time.Hour, 1}} {
		c := testConfig()
		c.Remote, c.SegmentAge = x.remote, time.Hour
		c.Retention, c.LocalRetention, c.LocalRetentionBytes = -1, -1, -1
		l := open(t, vfs.NewMem(), LogOptions{Config: c})
		mustAppend(t, l, 10, 100, time.Now().UnixMilli())
		for range 2 { // an empty segment does not roll
			_, err := l.Retain(time.Now().Add(x.after), 10)
			if err != nil || len(l.Segments()) != x.segments {
				t.Errorf("%+v: %d segments, %v", x, len(l.Segments()), err)
			}
		}
	}
}

// An offline directory has reported its failure. Retention does not repeat it at each pass.
func TestRetentionIsSilentOffline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		d := loaded(t, DirOptions{FS: newMem(t), Logger: slog.New(slog.NewTextHandler(&log, nil))})
		created(t, d, "t", topicID, testConfig())
		_ = d.health.fail(errors.New("the disk is gone"))
		if err := d.retain(t.Context()); err != nil {
			t.Fatal(err)
		}
		_ = d.Close(t.Context(), 1, false) // it has failed
		if strings.Contains(log.String(), "applying retention") {
			t.Errorf("the log says:\n%s", &log)
		}
	})
}
