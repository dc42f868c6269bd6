package storage

import (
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

// compactedDir returns a directory that compacts its logs as soon as it is told of high watermarks.
func compactedDir(t *testing.T, fsys vfs.FS) *Dir {
	t.Helper()
	return loaded(t, DirOptions{FS: fsys, Compaction: func() CompactionConfig {
		return CompactionConfig{Backoff: 15 * time.Second, Memory: 1 << 20}
	}})
}

// A log with a segment that cannot be opened is not compacted. The others are.
func TestCompactorPassesOverUnreadableLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := newMem(t)
		d := compactedDir(t, fsys)
		logs, hw := map[string]*keyedLog{}, map[topicpartition.ByName]int64{}
		for _, topic := range []string{"bad", "good"} {
			l := &keyedLog{Log: created(t, d, topic, topicID, compactConfig())}
			for i := range 40 {
				if i == 20 && topic == "good" { // so the other one is dirtier, and has its turn first
					l.compact(t)
				}
				l.put(t, fmt.Sprint(i%5))
			}
			if err := l.Flush(40); err != nil {
				t.Fatal(err)
			}
			logs[topic], hw[l.tp] = l, 40
		}
		unreadable := (*logs["bad"].segments.Load())[0]
		unreadable.Drop() // nobody has used it for a while
		fsys.Inject(func(op vfs.Op) error {
			if op.Kind == vfs.OpOpen && op.Path == unreadable.Path(segment.LogSuffix) {
				return syscall.EIO
			}
			return nil
		})
		before := logs["good"].Compaction().CompactedTo()
		d.SetHighWatermarks(func() map[topicpartition.ByName]int64 { return hw })
		time.Sleep(time.Minute)
		if logs["good"].Compaction().CompactedTo() == before {
			t.Error("the log that can be read was not compacted")
		}
		fsys.Inject(nil)
		closeClean(t, d)
	})
}

// A log with damage in it is not compacted, and the damage is reported. Once the records were
// mended, it is.
func TestCompactionAfterMend(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := newMem(t)
		d := compactedDir(t, fsys)
		l := keyedLog{Log: created(t, d, "t", topicID, compactConfig())}
		for i := range 40 {
			l.put(t, fmt.Sprint(i%5))
		}
		if err := l.Flush(40); err != nil {
			t.Fatal(err)
		}
		overwrite(t, fsys, l.Segments()[0].Path, int64(len(l.batches[0])+100), 0xff)
		d.SetHighWatermarks(func() map[topicpartition.ByName]int64 { return map[topicpartition.ByName]int64{l.tp: 40} })
		time.Sleep(time.Minute)
		synctest.Wait() // for a round that begins at this moment
		if upTo := l.compaction.CompactedTo(); upTo > 0 {
			t.Fatalf("a damaged log is compacted up to %d", upTo)
		}
		if len(l.Integrity().Ranges) != 1 {
			t.Fatalf("compaction has met corruption, and the log reports %+v", l.Integrity().Ranges)
		}
		err := l.RepairSegment(l.Integrity().Ranges[0], 40, func(from, to int64) ([]byte, error) { return slices.Concat(l.batches[from:to]...), nil })
		if err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Minute)
		if l.compaction.CompactedTo() == 0 {
			t.Error("the log was mended, and is not compacted")
		}
		closeClean(t, d)
	})
}

// While a log is compacted, it is cut below what compaction has learnt, as an unclean election may
// ask for. The records before the cut stay, since the later ones with their keys are gone.
func TestCutWhileCompacted(t *testing.T) {
	fsys := newMem(t)
	l := keyedLog{Log: open(t, fsys, LogOptions{Config: compactConfig()})}
	for i := range 40 {
		l.put(t, fmt.Sprint(i%5))
	}
	if err := l.Flush(40); err != nil {
		t.Fatal(err)
	}
	cut := l.Segments()[2].BaseOffset
	fsys.Inject(func(op vfs.Op) error {
		if op.Kind != vfs.OpOpen || !strings.HasSuffix(op.Path, cleanedSuffix) {
			return nil
		}
		fsys.Inject(nil)
		return l.TruncateTo(cut)
	})
	if err := compactNow(l.Log, 1<<20); !errors.Is(err, errChanged) {
		t.Errorf("compaction ends with %v", err)
	}
	if got := contents(t, l.Log); !slices.Equal(got, l.all[:cut]) || l.compaction.CompactedTo() > cut {
		t.Errorf("%d of %d records are left, compacted up to %d", len(got), cut, l.compaction.CompactedTo())
	}
}

// Somebody has listed the segments while one took the appends, and opens it only after it was
// sealed and compacted. That is no damage: the segment is another, and the list is to be read anew.
func TestStaleSegmentIsCompacted(t *testing.T) {
	l := keyedLog{Log: open(t, newMem(t), LogOptions{Config: compactConfig()})}
	l.put(t, "a")
	stale := l.segments.active().Segment
	for i := range 20 {
		l.put(t, fmt.Sprint(i%5))
	}
	l.compact(t)
	if _, err := stale.Pin(); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the segment is opened with %v", err)
	}
}
