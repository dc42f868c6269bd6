package storage

import (
	"errors"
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
)

// copiedConfig is that of a tiered log with segments of one batch, which keeps nothing locally.
func copiedConfig() LogConfig {
	c := testConfig()
	c.Remote, c.SegmentBytes, c.LocalRetention, c.LocalRetentionBytes = true, 1, -1, 0
	return c
}

// refuseFiles has the disk lack space for the files with a part of a name, until the result is
// cleared.
func refuseFiles(fsys *vfs.Mem, part string) *atomic.Bool {
	full := new(atomic.Bool)
	full.Store(true)
	fsys.Inject(func(op vfs.Op) error {
		if full.Load() && op.Kind == vfs.OpWrite && strings.Contains(op.Path, part) {
			return syscall.ENOSPC
		}
		return nil
	})
	return full
}

// A full disk frees the flushed segments. Those whose leader epochs it cannot save stay, since no
// start could derive the epochs of records that only remote storage has.
func TestCopiedSegmentWaitsForItsEpochs(t *testing.T) {
	fsys, o := newMem(t), LogOptions{Config: copiedConfig()}
	l := open(t, fsys, o)
	appendInEpoch(t, l, 1, 2)
	if err := errors.Join(l.Remote().Mark(), l.Flush(2)); err != nil {
		t.Fatal(err)
	}
	appendInEpoch(t, l, 2, 3)
	appendInEpoch(t, l, 3, 4)
	full := refuseFiles(fsys, epochFile)
	if err := l.Flush(4); !errors.As(err, new(*ExhaustedError)) {
		t.Fatalf("the flush returns %v", err)
	}
	l.Remote().SetLimits(l.Config(), RemoteLimits{CopiedTo: 3})
	for _, want := range []int64{2, 3} {
		if _, err := l.Retain(time.Now(), 4); err != nil || l.LocalStart() != want {
			t.Fatalf("the local segments begin at %d (%v), want %d", l.LocalStart(), err, want)
		}
		crashed := open(t, fsys.Crash(1, nil), o)
		if got := crashed.epochs.get(); !slices.Equal(got, l.epochs.get()) {
			t.Errorf("after a crash the leader epochs are %v, want %v", got, l.epochs.get())
		}
		full.Store(false)
		if err := l.Flush(4); err != nil {
			t.Fatal(err)
		}
	}
}

// Compaction removes producer snapshots. A later one serves a start, so a full disk need not wait
// for another.
func TestFullDiskFreesSegmentWithoutSnapshot(t *testing.T) {
	fsys := newMem(t)
	l := open(t, fsys, LogOptions{Config: copiedConfig()})
	appendInEpoch(t, l, 1, 3)
	if err := errors.Join(l.Flush(3), fsys.Remove(l.segments.files(1).Path(snapshotSuffix))); err != nil {
		t.Fatal(err)
	}
	refuseFiles(fsys, "")
	l.Remote().SetLimits(l.Config(), RemoteLimits{CopiedTo: 1})
	if _, err := l.Retain(time.Now(), 3); err != nil || l.LocalStart() != 1 {
		t.Errorf("the local segments begin at %d (%v), want 1", l.LocalStart(), err)
	}
}

// A follower's active segment may be copied. It is rolled, flushed and deleted, although nobody
// appends and no setting asks for a flush.
func TestIdleLogFlushesCopiedSegment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := loaded(t, DirOptions{FS: newMem(t), FlushInterval: -1, RetentionInterval: time.Second})
		defer closeClean(t, d)
		l := created(t, d, "t", topicID, copiedConfig())
		d.SetHighWatermarks(func() map[topicpartition.ByName]int64 { return map[topicpartition.ByName]int64{l.tp: 1} })
		appendInEpoch(t, l, 1, 1)
		l.Remote().SetLimits(l.Config(), RemoteLimits{CopiedTo: 1})
		time.Sleep(2 * sweepTime) // virtual time
		if l.LocalStart() != 1 || l.StartOffset() != 0 {
			t.Errorf("the log begins at %d, and locally at %d; want 0 and 1", l.StartOffset(), l.LocalStart())
		}
	})
}

// A log that cannot save the leader epochs of remote storage does not begin after it.
func TestStartBehindWaitsForItsEpochs(t *testing.T) {
	leader, fsys := exported(t, vfs.NewMem()), newMem(t)
	past, offset := pastOf(t, leader)
	l := open(t, fsys, LogOptions{Config: remoteConfig(leader)})
	refuseFiles(fsys, epochFile)
	if err := l.StartBehind(past, offset); !errors.As(err, new(*ExhaustedError)) || l.End().Offset != 0 {
		t.Errorf("the log ends at %d, with error %v; want 0 and a full disk", l.End().Offset, err)
	}
}

// An open transaction whose records are deleted outlasts a crash, so that a mirror's failover can
// abort it. Its segments go once a snapshot has it.
func TestDeletedTransactionOutlastsCrash(t *testing.T) {
	for _, c := range []struct {
		name         string
		segmentBytes int64
		isFull       bool  // a flush seals the segments, and has no space for their snapshots
		first        int64 // the base offset of the first segment in the end
	}{
		{"within the first segment", 1 << 20, false, 0},
		{"before the flush", 1, false, 2},
		{"on a full disk", 1, true, 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			fsys, o := newMem(t), LogOptions{Config: testConfig()}
			o.Config.SegmentBytes = c.segmentBytes
			l := open(t, fsys, o)
			defer l.abandon()
			if _, err := send(t, l, 5, 0, 1, record.FlagTransactional); err != nil {
				t.Fatal(err)
			}
			appendInEpoch(t, l, 1, 3)
			full := refuseFiles(fsys, snapshotSuffix)
			if full.Store(c.isFull); c.isFull {
				if err := l.Flush(3); !errors.As(err, new(*ExhaustedError)) {
					t.Fatalf("the flush returns %v", err)
				}
			}
			trimAndCrash := func() {
				t.Helper()
				if _, err := l.DeleteRecordsBefore(2); err != nil {
					t.Fatal(err)
				}
				o.StartOffset = 2
				crashed := open(t, fsys.Crash(1, nil), o)
				defer crashed.abandon()
				if txns := crashed.Producers().TxnsBefore(2, 3); len(txns) != 1 {
					t.Errorf("after a crash the open transactions are %+v, want that of producer 7", txns)
				}
			}
			trimAndCrash()
			full.Store(false)
			if err := l.Flush(3); err != nil {
				t.Fatal(err)
			}
			trimAndCrash()
			if got := l.FirstSegmentBase(); got != c.first {
				t.Errorf("the first segment begins at %d, want %d", got, c.first)
			}
		})
	}
}

// Emergency retention keeps an open transaction that no snapshot has, and frees another log's
// segment instead.
func TestEmergencyRetentionKeepsOpenTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys := newMem(t)
		d := loaded(t, DirOptions{FS: fsys, FlushInterval: -1, Space: func() SpaceConfig { return SpaceConfig{Emergency: true} }})
		defer closeClean(t, d)
		c := testConfig()
		c.SegmentBytes, c.Retention = 1, -1
		older, newer := created(t, d, "older", topicID, c), created(t, d, "newer", topicID, c)
		d.SetHighWatermarks(func() map[topicpartition.ByName]int64 {
			return map[topicpartition.ByName]int64{older.tp: 2, newer.tp: 2}
		})
		full := refuseFiles(fsys, snapshotSuffix)
		if _, err := send(t, older, 5, 0, 1, record.FlagTransactional); err != nil {
			t.Fatal(err)
		}
		mustAppend(t, older, 1, 10, 1)
		mustAppend(t, newer, 1, 10, time.Now().Add(time.Hour).UnixMilli())
		mustAppend(t, newer, 1, 10, time.Now().Add(time.Hour).UnixMilli())
		for _, l := range []*Log{older, newer} {
			if err := l.Flush(2); !errors.As(err, new(*ExhaustedError)) {
				t.Fatalf("the flush of %s returns %v", l.tp, err)
			}
		}
		time.Sleep(2 * spaceInterval) // virtual time
		if older.FirstSegmentBase() != 0 || newer.FirstSegmentBase() != 1 {
			t.Errorf("the logs' first segments begin at %d and %d, want 0 and 1", older.FirstSegmentBase(), newer.FirstSegmentBase())
		}
		full.Store(false)
		if err := older.Flush(2); err != nil {
			t.Fatal(err)
		}
		full.Store(true)
		if err := errors.Join(fsys.Remove(older.producers.snapshotPath(1)), fsys.SyncDir(older.path)); err != nil {
			t.Fatal(err)
		}
		if size, err := older.evictFirst(eviction{next: 1}); size != 0 || err != nil {
			t.Errorf("without a snapshot, %d bytes are deleted (%v)", size, err)
		}
		full.Store(false)
		if size, err := older.evictFirst(eviction{next: 1}); size == 0 || err != nil || missing(fsys, older.producers.snapshotPath(1)) {
			t.Errorf("with space for the snapshot, %d bytes are deleted (%v); want the segment, after its snapshot", size, err)
		}
	})
}
