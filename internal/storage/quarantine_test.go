package storage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/vfs"
	"ottla/internal/storage/segment"
)

// tenBatches creates a log with the offsets 0 to 10 in three segments, all on the disk. Its high
// watermark is hw.
func tenBatches(t *testing.T, d *Dir, topic string, hw int64) *Log {
	t.Helper()
	c := patientConfig()
	c.SegmentBytes = 4500
	l := created(t, d, topic, topicID, c)
	appendInEpoch(t, l, 0, 10)
	if err := l.Flush(10); err != nil || len(l.Segments()) != 3 {
		t.Fatalf("%d segments, %v", len(l.Segments()), err)
	}
	l.WatchHighWatermark(func() int64 { return hw })
	return l
}

// appendInEpoch appends batches of one record, of about 1070 bytes each, up to offset end.
func appendInEpoch(t *testing.T, l *Log, epoch int32, end int64) {
	t.Helper()
	for l.End().Offset < end {
		b, h := batch(t, 1, 1000, 1)
		if _, err := l.AppendAsLeader(b, h, LeaderAppend{LeaderEpoch: epoch}); err != nil {
			t.Fatal(err)
		}
	}
}

// inQuarantine returns the offsets that log dump finds in a directory's quarantine, sorted, and the
// ranges of its truncations.
func inQuarantine(t *testing.T, fsys vfs.FS, path string) (offsets []int64, reported string) {
	t.Helper()
	found, err := ListQuarantine(fsys, path)
	if err != nil {
		t.Fatal(err)
	}
	for _, q := range found {
		for _, f := range q.Files {
			if kind, _ := KindOf(f.Path); kind != KindBatches {
				t.Fatalf("log dump does not read %s", f.Path)
			}
			err := DumpSegment(fsys, f.Path, func(b DumpedBatch) error {
				if b.Err == nil {
					offsets = append(offsets, b.Header.BaseOffset)
				}
				return nil
			})
			if err != nil {
				t.Fatal(err)
			}
		}
		for _, cut := range q.Truncations {
			reported += fmt.Sprintf("%d-%d ", cut.From, cut.To)
		}
	}
	slices.Sort(offsets)
	return offsets, strings.TrimSpace(reported)
}

func offsetRange(from, to int64) (offsets []int64) {
	for ; from < to; from++ {
		offsets = append(offsets, from)
	}
	return offsets
}

// Whenever the power fails during a truncation, each record is in the log or in quarantine, and the
// removal of committed ones is reported.
func TestTruncationQuarantines(t *testing.T) {
	for name, c := range map[string]struct {
		truncate func(*Log) error
		from     int64 // the first offset that goes
		reported string
	}{
		"at the high watermark": {func(l *Log) error { return l.TruncateTo(7) }, 7, ""},
		"below it":              {func(l *Log) error { return l.TruncateTo(2) }, 2, "2-7"},
		"at a segment's base":   {func(l *Log) error { return l.TruncateTo(4) }, 4, "4-7"},
		"fully, to go on later": {func(l *Log) error { return l.TruncateFullyAndStartAt(50) }, 0, ""},
		"fully, to go back":     {func(l *Log) error { return l.TruncateFullyAndStartAt(0) }, 0, "0-7"},
	} {
		t.Run(name, func(t *testing.T) {
			for stop, done := 1, false; !done; stop++ {
				fsys := newMem(t)
				d := loaded(t, dirOptions(fsys))
				l := tenBatches(t, d, "t", 7)
				crashed := crashBefore(fsys, stop, float64(stop%3)/2)
				err := c.truncate(l)
				_ = d.Close(context.Background(), 1, false)
				after := crashed()
				if done = after == nil; done {
					fsys.Inject(nil)
					after = fsys.Crash(0, nil)
					if got, reported := inQuarantine(t, after, root); err != nil || !slices.Equal(got, offsetRange(c.from, 10)) || reported != c.reported {
						t.Fatalf("quarantined are %v, reported is %q; %v", got, reported, err)
					}
				}
				d = loaded(t, dirOptions(after))
				l = d.Log(topicpartition.ByName{Topic: "t", Partition: 0})
				kept, _ := inQuarantine(t, after, root)
				all := append(kept, offsets(t, l)...)
				slices.Sort(all)
				if !slices.Equal(slices.Compact(all), offsetRange(0, 10)) {
					t.Fatalf("after a crash at operation %d the log and the quarantine have %v", stop, all)
				}
				if c.reported != "" && l.End().Offset < 7 && len(d.Truncations()) == 0 {
					t.Fatalf("after a crash at operation %d the log ends at %d, and nothing is reported", stop, l.End().Offset)
				}
				closeClean(t, d)
			}
		})
	}
}

func TestTruncationIsReportedUntilItIsOver(t *testing.T) {
	for name, c := range map[string]struct {
		then func(*testing.T, *Log)
		over bool
	}{
		"other records take the offsets": {func(t *testing.T, l *Log) { appendInEpoch(t, l, 1, 10) }, false},
		"some records come back":         {func(t *testing.T, l *Log) { appendInEpoch(t, l, 0, 6) }, false},
		"all come back":                  {func(t *testing.T, l *Log) { appendInEpoch(t, l, 0, 7) }, true},
		"a week passes":                  {func(*testing.T, *Log) { time.Sleep(7*24*time.Hour + time.Minute) }, true},
		"it is discarded": {func(t *testing.T, l *Log) {
			found, err := ListQuarantine(l.fs, root)
			if err != nil || len(found) != 1 || found[0].Discard(l.fs) != nil {
				t.Fatalf("%+v, %v", found, err)
			}
		}, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fsys := newMem(t)
				d := loaded(t, dirOptions(fsys))
				if err := tenBatches(t, d, "t", 7).TruncateTo(2); err != nil {
					t.Fatal(err)
				}
				closeClean(t, d)
				d = loaded(t, dirOptions(fsys))
				defer closeClean(t, d)
				if len(d.Truncations()) != 1 {
					t.Fatal("the report did not survive the restart")
				}
				d.stop() // a week of its timers would take long
				c.then(t, d.Log(topicpartition.ByName{Topic: "t", Partition: 0}))
				d.expireQuarantine()
				if got := d.Truncations(); (len(got) == 0) != c.over {
					t.Errorf("reported is %+v", got)
				}
			})
		})
	}
}

func TestQuarantineIsBounded(t *testing.T) {
	for name, c := range map[string]struct {
		config             QuarantineConfig
		full               bool
		committed, routine []int64 // what is left
	}{
		"within the bounds":      {QuarantineConfig{time.Hour, 1 << 20}, false, offsetRange(0, 10), offsetRange(0, 10)},
		"by age":                 {QuarantineConfig{time.Minute, 1 << 20}, false, nil, offsetRange(0, 10)},
		"by size":                {QuarantineConfig{time.Hour, 14000}, false, offsetRange(0, 10), offsetRange(8, 10)},
		"by a smaller size":      {QuarantineConfig{time.Hour, 7000}, false, offsetRange(4, 10), nil},
		"by a tenth of the disk": {QuarantineConfig{time.Hour, -1}, false, offsetRange(0, 10), offsetRange(4, 10)},
		"by a full disk":         {QuarantineConfig{time.Hour, 1 << 20}, true, offsetRange(0, 10), nil},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fsys := newMem(t)
				fsys.SetCapacity(180_000)
				o := dirOptions(fsys)
				o.Quarantine = func() QuarantineConfig { return c.config }
				full := time.Now().Add(time.Minute)
				o.Space = func() (s SpaceConfig) {
					if c.full && time.Now().After(full) {
						s.Reserve = 170_000
					}
					return s
				}
				d := loaded(t, o)
				defer closeClean(t, d)
				committed, routine := tenBatches(t, d, "committed", 10), tenBatches(t, d, "routine", 0)
				earlier := routine.segments.files(0).Path(segment.LogSuffix) + asideSuffix
				if err := vfs.WriteFileAtomic(fsys, earlier, []byte("of an earlier release")); err != nil {
					t.Fatal(err)
				}
				for _, l := range []*Log{committed, routine} {
					if err := l.TruncateFullyAndStartAt(0); err != nil {
						t.Fatal(err)
					}
					time.Sleep(40 * time.Second)
				}
				if got, reported := inQuarantine(t, fsys, committed.path); !slices.Equal(got, c.committed) || reported != "0-10" {
					t.Errorf("of the committed records %v are left, and %q is reported", got, reported)
				}
				if got, _ := inQuarantine(t, fsys, routine.path); !slices.Equal(got, c.routine) || missing(fsys, earlier) {
					t.Errorf("of the others %v are left; an earlier release's file is gone: %v", got, missing(fsys, earlier))
				}
			})
		})
	}
}

func TestFullDiskDoesNotBlockTruncation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := newMem(t)
		d := loaded(t, dirOptions(fsys))
		defer closeClean(t, d)
		l := tenBatches(t, d, "t", 7)
		fsys.Inject(func(op vfs.Op) error {
			if op.Kind != vfs.OpStat && strings.Contains(op.Path, "ottla-truncated") || op.Kind == vfs.OpWrite && strings.HasSuffix(op.Path, segment.QuarantineSuffix) {
				return syscall.ENOSPC
			}
			return nil
		})
		if err := l.TruncateTo(2); err != nil || l.End().Offset != 2 || len(d.Truncations()) != 1 {
			t.Fatalf("the log ends at %d, reported is %+v; %v", l.End().Offset, d.Truncations(), err)
		}
		fsys.Inject(nil)
		time.Sleep(2 * quarantineInterval)
		if got, reported := inQuarantine(t, fsys, root); !slices.Equal(got, offsetRange(4, 10)) || reported != "2-7" {
			t.Errorf("quarantined are %v, reported is %q", got, reported)
		}
	})
}

func TestRecoveryQuarantinesAndReports(t *testing.T) {
	p := admit(t, false, 1000)
	last := p.file(2, segment.LogSuffix)
	b := p.read(last)
	p.write(last, b[:len(b)-5])
	d := loaded(t, dirOptions(p.fs))
	defer closeClean(t, d)
	found := d.Truncations()
	if _, reported := inQuarantine(t, p.fs, root); len(found) != 1 || found[0].Bytes() != int64(len(p.batches[allBatch-1])-5) || reported != "1290-1300" {
		t.Errorf("%+v, reported is %q", found, reported)
	}
}

// The metadata log has no Dir.
func TestLogOnItsOwnBoundsItsQuarantine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := newMem(t)
		l := open(t, fsys, LogOptions{})
		defer l.Close()
		appendInEpoch(t, l, 0, 3)
		for _, to := range []int64{2, 1} {
			time.Sleep(8 * 24 * time.Hour)
			if err := l.TruncateTo(to); err != nil {
				t.Fatal(err)
			}
			if got, _ := inQuarantine(t, fsys, l.path); !slices.Equal(got, []int64{to}) {
				t.Errorf("quarantined are %v, want %d", got, to)
			}
		}
	})
}

// A reader may have found a segment just before the log is emptied. It must not open the new
// segment of the same name, and report the bytes that it lacks as corruption.
func TestReaderOfTruncatedSegmentFindsNoCorruption(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newJournalScript(t)
		defer kill(t, s.dirs...)
		s.create("t", topicID)
		s.write(10, "t")
		l := s.logs["t"]
		found := (*l.segments.Load())[0]
		s.must(l.TruncateFullyAndStartAt(0))
		if _, err := found.Pin(); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("got %v, want that the segment does not exist", err)
		}
	})
}
