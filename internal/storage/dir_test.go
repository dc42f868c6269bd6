package storage

import (
	"context"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/vfs"
)

// The checkpoints name partitions, not topic ids. What they say of a topic that was deleted must
// not be taken for its successor's, whenever the process ends.
func TestRecreatedTopicAfterCrash(t *testing.T) {
	durable := int64(0)
	run := func(fsys vfs.FS) {
		durable = 0
		d, err := OpenDir(context.Background(), DirOptions{FS: fsys, Path: root, NodeID: 1, FlushInterval: -1, FlushThreads: 1, RecoveryThreads: 1})
		if err != nil {
			return
		}
		defer d.Close(context.Background(), 1, false)
		recreate(t, d, func(end int64) { durable = end })
	}
	crashEverywhere(t, run, func(t *testing.T, fsys vfs.FS) {
		d, err := OpenDir(context.Background(), DirOptions{FS: fsys, Path: root, NodeID: 1})
		if err != nil {
			t.Fatal(err)
		}
		defer d.Close(context.Background(), 1, false)
		logs, err := d.Load(context.Background())
		if err != nil {
			t.Fatal(err)
		}
		for _, l := range logs {
			if l.TopicID() == secondID && (l.StartOffset() != 0 || l.End().Offset < durable) {
				t.Errorf("the second topic's log begins at %d and ends at %d, of which %d were durable", l.StartOffset(), l.End().Offset, durable)
			}
			if _, lost := l.integrity.LostTo(); lost {
				t.Errorf("the log of topic %s counts as cut short", l.TopicID())
			}
		}
		if durable > 0 && !slices.ContainsFunc(logs, func(l *Log) bool { return l.TopicID() == secondID }) {
			t.Error("the second topic's log is gone")
		}
	})
}

// recreate trims a topic, deletes it, makes another of its name and writes to that one. It ends
// with the first error.
func recreate(t *testing.T, d *Dir, flushed func(end int64)) {
	if d.Format("cluster", 1) != nil {
		return
	}
	if _, err := d.Load(context.Background()); err != nil {
		return
	}
	first, err := d.Create("a", 0, topicID, testConfig())
	if err != nil {
		return
	}
	for range 10 {
		b, h := batch(t, 10, 10, 1)
		if _, err := first.AppendAsLeader(b, h, LeaderAppend{}); err != nil {
			return
		}
	}
	if first.Flush(100) != nil {
		return
	}
	if _, err := first.DeleteRecordsBefore(50); err != nil {
		return
	}
	if d.checkpoint() != nil || d.Delete(first) != nil {
		return
	}
	second, err := d.Create("a", 0, secondID, testConfig())
	if err != nil {
		return
	}
	b, h := batch(t, 10, 10, 1)
	if _, err := second.AppendAsLeader(b, h, LeaderAppend{}); err == nil && second.Flush(10) == nil {
		flushed(10)
	}
}

// A partition whose directory vanished is missed, also after a clean stop, until it is made anew or
// the metadata places it elsewhere.
func TestMissingPartitions(t *testing.T) {
	fsys := newMem(t)
	o := DirOptions{FS: fsys, Path: root, NodeID: 1}
	d := loaded(t, o)
	for _, topic := range []string{"a", "b", "c"} {
		l := created(t, d, topic, topicID, testConfig())
		mustAppend(t, l, 10, 10, 1)
	}
	if err := d.Close(context.Background(), 7, true); err != nil {
		t.Fatal(err)
	}
	for _, topic := range []string{"a", "b"} {
		if err := fsys.RemoveAll(root + "/" + topic + "-0"); err != nil {
			t.Fatal(err)
		}
	}
	d = loaded(t, o)
	a, b := topicpartition.ByName{Topic: "a", Partition: 0}, topicpartition.ByName{Topic: "b", Partition: 0}
	if got, want := d.Missing(), map[topicpartition.ByName]int64{a: 10, b: 10}; !maps.Equal(got, want) {
		t.Errorf("missing are %v, want %v", got, want)
	}
	if d.CleanShutdownEpoch() != -1 {
		t.Error("a directory that lost partitions counts as one that was left cleanly")
	}
	l := created(t, d, "a", topicID, testConfig())
	if to, lost := l.integrity.LostTo(); !lost || to != 10 {
		t.Errorf("the log made anew has lost its records up to %d (%v), want 10", to, lost)
	}
	d.ForgetMissing(b)
	if err := d.Close(context.Background(), 8, true); err != nil {
		t.Fatal(err)
	}
	d = loaded(t, o)
	if got := d.Missing(); len(got) > 0 || d.CleanShutdownEpoch() != 8 {
		t.Errorf("missing are %v after the next start, with epoch %d", got, d.CleanShutdownEpoch())
	}
	if err := d.Close(context.Background(), 8, true); err != nil {
		t.Fatal(err)
	}
}

// A missing partition that could not be made anew at first, for want of room, still knows then that
// it lost records.
func TestMissingPartitionOnFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := DirOptions{FS: newMem(t), Path: root, NodeID: 1}
		fsys := o.FS.(*vfs.Mem)
		d := loaded(t, o)
		l := created(t, d, "t", topicID, testConfig())
		mustAppend(t, l, 1, 10, 1)
		closeClean(t, d)
		if err := fsys.RemoveAll(partition); err != nil {
			t.Fatal(err)
		}
		for _, full := range []vfs.OpKind{vfs.OpOpen, vfs.OpMkdir} { // the checkpoint, the directory
			d = loaded(t, o)
			fsys.Inject(func(op vfs.Op) error {
				if op.Kind == full {
					return syscall.ENOSPC
				}
				return nil
			})
			if _, err := d.Create("t", 0, topicID, testConfig()); err == nil {
				t.Fatal("made on a full disk")
			}
			fsys.Inject(nil)
			closeClean(t, d)
		}
		d = loaded(t, o)
		l = created(t, d, "t", topicID, testConfig())
		if lost, ok := l.integrity.LostTo(); !ok || lost != 1 {
			t.Errorf("records are lost up to %d, %v; want 1", lost, ok)
		}
		closeClean(t, d)
	})
}

// A start removes the partitions that were deleted, and no other directory whose name ends so.
func TestForeignDirectoriesStay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := newMem(t)
		foreign := []string{"backup-0.before-delete", "backup-delete", "plans-future"}
		long := topicpartition.ByName{Topic: strings.Repeat("t", 249), Partition: 1000}
		for _, name := range append(foreign, retiredName(long, deleteDirSuffix), retiredName(long, futureDirSuffix)) {
			if err := fsys.MkdirAll(filepath.Join(root, name), 0o755); err != nil {
				t.Fatal(err)
			}
		}
		d := loaded(t, DirOptions{FS: fsys})
		time.Sleep(time.Second)
		if left := dirs(t, fsys); !slices.Equal(left, foreign) {
			t.Errorf("left are %v, want %v", left, foreign)
		}
		closeClean(t, d)
	})
}

// TestNameTooLong: from partition 100,000 on, the directory of a topic with the longest name has a
// name that no file system takes. That is no failure of the disk.
func TestNameTooLong(t *testing.T) {
	d := loaded(t, DirOptions{FS: vfs.OS, Path: t.TempDir()})
	defer d.Close(context.Background(), 1, true)
	if _, err := d.Create(strings.Repeat("a", 249), 100_000, topicID, testConfig()); err == nil {
		t.Error("it was made")
	}
	if err := d.Err(); err != nil {
		t.Error(err)
	}
}
