package storage

import (
	"errors"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/vfs"
)

const backfillRetention = 8 * time.Hour

func backfillConfig() LogConfig {
	c := testConfig()
	c.Retention, c.CountsArrival, c.RollAfter, c.MergeSpan = backfillRetention, true, backfillRetention/4, backfillRetention/4
	return c
}

// A backfill is a log directory with a log whose records have timestamps of 1970.
type backfill struct {
	*testing.T
	fs  *vfs.Mem
	dir *Dir
	log *Log
}

// withBackfill runs a test on a log that has just got ten records.
func withBackfill(t *testing.T, c LogConfig, test func(*backfill)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		b := &backfill{T: t, fs: newMem(t)}
		b.load("/data/a", c)
		b.log = created(t, b.dir, "t", topicID, c)
		mustAppend(t, b.log, 10, 10, 1)
		test(b)
		closeClean(t, b.dir)
	})
}

// load opens a log directory in which all records count as committed.
func (b *backfill) load(path string, c LogConfig) {
	b.dir = loaded(b, DirOptions{FS: b.fs, Path: path, CheckpointInterval: time.Hour, LogConfig: func(string) LogConfig { return c }})
	tp := topicpartition.ByName{Topic: "t"}
	b.dir.SetHighWatermarks(func() map[topicpartition.ByName]int64 { return map[topicpartition.ByName]int64{tp: 1 << 20} })
	b.log = b.dir.Log(tp)
}

// restart stops the directory, changes the partition's files, and starts it again.
func (b *backfill) restart(change func(dir string) error) {
	closeClean(b, b.dir)
	if err := change(b.log.Path()); err != nil {
		b.Fatal(err)
	}
	b.load(b.dir.Path(), *b.log.Config())
}

// touchSegment gives the first segment a new modification time, as a copy does.
func (b *backfill) touchSegment(string) error {
	path := b.log.segments.files(0).Path(".log")
	data, err := vfs.ReadFile(b.fs, path)
	return errors.Join(err, vfs.WriteFileAtomic(b.fs, path, data))
}

// expectExpiry fails unless the log start passes offset 0 at a time, give or take two checks.
func (b *backfill) expectExpiry(at time.Time) {
	b.Helper()
	const checks = 10*time.Minute + time.Second
	time.Sleep(time.Until(at.Add(-time.Second)))
	if start := b.log.StartOffset(); start != 0 {
		b.Errorf("the log starts at %d before its retention is over", start)
	}
	time.Sleep(checks)
	if b.log.StartOffset() == 0 {
		b.Error("the first record has outlived its retention")
	}
}

// TestRetentionCountsFromArrival: whatever happens to a log halfway through its retention, its
// records expire neither earlier nor later.
func TestRetentionCountsFromArrival(t *testing.T) {
	for name, event := range map[string]func(*backfill){
		"nothing": func(*backfill) {},
		"power failure": func(b *backfill) {
			after := b.fs.Crash(0, nil)
			closeClean(b, b.dir)
			b.fs = after
			b.load("/data/a", backfillConfig())
		},
		"copied without file times": func(b *backfill) { b.restart(b.touchSegment) },
		"written by Apache Kafka": func(b *backfill) {
			b.restart(func(dir string) error { return b.fs.Remove(filepath.Join(dir, arrivalsFile)) })
		},
		"corrupt file": func(b *backfill) {
			b.restart(func(dir string) error {
				return vfs.WriteFileAtomic(b.fs, filepath.Join(dir, arrivalsFile), make([]byte, 21))
			})
		},
		"moved to another disk": func(b *backfill) {
			from, l := b.dir, b.log
			b.load("/data/b", backfillConfig())
			var err error
			if b.log, err = beginMove(b.T, from, l, b.dir).Finish(b.Context()); err != nil {
				b.Fatal(err)
			}
			closeClean(b, from)
			b.restart(func(string) error { return nil })
		},
		"copied by a follower": func(b *backfill) {
			from, leader := b.dir, b.log
			mustAppend(b, leader, 1, 10, 1) // this one must not keep the first segment
			time.Sleep(10 * time.Minute)
			b.load("/data/b", backfillConfig())
			b.log = created(b, b.dir, "t", topicID, backfillConfig())
			for _, s := range leader.Segments() {
				data, err := vfs.ReadFile(b.fs, leader.segments.files(s.BaseOffset).Path(".log"))
				_, appendErr := b.log.AppendAsFollower(data)
				if err := errors.Join(err, appendErr, b.log.InheritArrival(leader.ArrivalOfSegment(s.BaseOffset))); err != nil {
					b.Fatal(err)
				}
			}
			closeClean(b, from)
			b.restart(func(string) error { return nil })
		},
		"a trickle": func(b *backfill) {
			for range 6 {
				mustAppend(b, b.log, 1, 10, 1)
				time.Sleep(30 * time.Minute)
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			withBackfill(t, backfillConfig(), func(b *backfill) {
				expiry := time.Now().Add(backfillRetention)
				time.Sleep(backfillRetention / 2)
				event(b)
				b.expectExpiry(expiry)
			})
		})
	}
}

func TestRetentionByTimestampAlone(t *testing.T) {
	c := backfillConfig()
	c.CountsArrival = false
	withBackfill(t, c, func(b *backfill) { b.expectExpiry(time.Now().Add(time.Minute)) })
}

// TestTruncationForgetsArrival: records do not inherit the age of those that had their offsets, not
// even through the file.
func TestTruncationForgetsArrival(t *testing.T) {
	withBackfill(t, backfillConfig(), func(b *backfill) {
		time.Sleep(backfillRetention / 2)
		if err := b.log.TruncateTo(0); err != nil {
			b.Fatal(err)
		}
		mustAppend(b, b.log, 10, 10, 1)
		b.restart(func(string) error { return nil })
		b.expectExpiry(time.Now().Add(backfillRetention))
	})
}

// TestCompactionDoesNotRenewRetention: the first key is never written again, and each round of
// compaction could merge its segment with a newer one.
func TestCompactionDoesNotRenewRetention(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := backfillConfig()
		c.CleanupCompact = true
		l := &keyedLog{Log: open(t, vfs.NewMem(), LogOptions{Config: c})}
		l.put(t, "first")
		began := time.Now()
		for l.StartOffset() == 0 && time.Since(began) < 2*backfillRetention {
			time.Sleep(time.Hour)
			rolled := l.SegmentCount()
			if _, err := l.Retain(time.Now(), l.End().Offset); err != nil {
				t.Fatal(err)
			}
			if l.SegmentCount() > rolled {
				l.compact(t)
			}
			l.put(t, "other")
		}
		if kept := time.Since(began); kept < backfillRetention || kept > backfillRetention*3/2 {
			t.Errorf("the first record was kept for %s, with a retention of %s", kept, backfillRetention)
		}
	})
}

func TestMaxCompactionLagInQuietLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := compactConfig()
		c.MaxCompactionLag, c.RollAfter, c.MinDirtyRatio = time.Minute, time.Minute, 1
		d := compactedDir(t, newMem(t))
		defer closeClean(t, d)
		l := &keyedLog{Log: created(t, d, "t", topicID, c)}
		d.SetHighWatermarks(func() map[topicpartition.ByName]int64 { return map[topicpartition.ByName]int64{l.tp: 2} })
		l.put(t, "key")
		l.append(t, "key", nil)
		time.Sleep(2 * time.Minute)
		if got := contents(t, l.Log); len(got) != 1 {
			t.Errorf("the log has %d records, want only the tombstone", len(got))
		}
	})
}
