package storage

import (
	"errors"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/topicpartition"
	"ottla/internal/base/vfs"
	"ottla/internal/storage/segment"
)

// TestOldestSegments: only sealed segments below the high watermark are offered, and none of an
// internal topic or of a log that is being swapped.
func TestOldestSegments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys, c := newMem(t), testConfig()
		c.SegmentBytes = 300 // one record
		d := loaded(t, DirOptions{FS: fsys, Path: root, NodeID: 1})
		hw := map[topicpartition.ByName]int64{}
		for topic, offset := range map[string]int64{"all": 20, "some": 3, "__internal": 20, "swapped": 20} {
			l := created(t, d, topic, topicID, c)
			grow(t, l)
			hw[l.tp] = offset
		}
		d.SetHighWatermarks(func() map[topicpartition.ByName]int64 { return hw })
		closeClean(t, d)
		if err := vfs.WriteFileAtomic(fsys, filepath.Join(root, "swapped-0", "00000000000000000000.log.swap"), nil); err != nil {
			t.Fatal(err)
		}
		for topic, want := range map[string]int{"all": 19, "some": 3, "__internal": 0, "swapped": 0} {
			f, err := OpenFreer(fsys, filepath.Join(root, topic+"-0"))
			if err != nil {
				t.Fatal(err)
			}
			found, err := f.OldestSegments(100)
			if len(found) != want || (err != nil) != (want == 0) {
				t.Errorf("%s: %d segments, error %v; want %d", topic, len(found), err, want)
			}
			if !slices.IsSortedFunc(found, func(a, b Freeable) int { return int(a.From - b.From) }) {
				t.Errorf("%s: the oldest is not the first: %v", topic, found)
			}
			if err := f.Close(); err != nil {
				t.Fatal(err)
			}
		}
	})
}

// A full disk or a crash may have left the newest segments without a producer snapshot. A start
// then reads them to learn of open transactions, so they stay.
func TestFreeKeepsOpenTransaction(t *testing.T) {
	for _, corrupt := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			l := newListedLog(t, newMem(t), patientConfig())
			l.ok(l.sealIf(func(*segment.Active) bool { return true })) // within its last transaction
			l.d.SetHighWatermarks(func() map[topicpartition.ByName]int64 { return map[topicpartition.ByName]int64{l.tp: listedEnd} })
			closeClean(t, l.d)
			if path := l.producers.snapshotPath(listedEnd); corrupt {
				corruptInPlace(t, l.mem, path, flipBit(100))
			} else {
				l.ok(l.mem.Remove(path))
			}

			f, err := OpenFreer(l.mem, l.path)
			l.ok(err)
			found, err := f.OldestSegments(100)
			l.ok(err)
			for _, s := range found {
				l.ok(f.Remove(s))
			}
			l.ok(f.Close())

			l.d = loaded(t, dirOptions(l.mem))
			l.Log = l.d.Logs()[0]
			if first, ok := l.producers.FirstUnstable(listedEnd); !ok || first.Offset != listedEnd-1 || len(found) != listedEnd/3-1 {
				t.Errorf("corrupt=%t: %d segments are removed, and the first open transaction is at %+v, %t", corrupt, len(found), first, ok)
			}
		})
	}
}

// TestMetadataKeepsItsReserve: internal topics do not take the last quarter of the reserve.
func TestMetadataKeepsItsReserve(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fsys, c := newMem(t), testConfig()
		fsys.SetCapacity(100_000)
		c.Essential = true
		d := loaded(t, DirOptions{FS: fsys, Space: func() SpaceConfig { return SpaceConfig{Reserve: 40_000} }})
		l := created(t, d, "__consumer_offsets", topicID, c)
		mustAppend(t, l, 1, 10, 1)
		time.Sleep(5 * spaceInterval / 2) // until the first files are counted, and between two looks
		var err error
		for err == nil {
			b, h := batch(t, 1, 1000, 1)
			_, err = l.AppendAsLeader(b, h, LeaderAppend{LeaderEpoch: 1})
		}
		if _, free, _ := d.Space(); !errors.As(err, new(*ExhaustedError)) || free < 9000 || free > 12_000 {
			t.Errorf("with %d bytes free: %v", free, err)
		}
		closeClean(t, d)
	})
}
