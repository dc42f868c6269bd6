package storage

import (
	"bytes"
	"context"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/vfs"
)

// TestSyncTo: what somebody waits for is synced at once, and what is appended behind it is not.
func TestSyncTo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := loaded(t, DirOptions{FS: newMem(t)})
		l := created(t, d, "t", topicID, testConfig())
		l.SyncTo(6) // the follower has not got all of these records yet
		for _, want := range []int64{3, 6, 6} {
			mustAppend(t, l, 3, 10, 1)
			synctest.Wait()
			if l.DurableOffset() != want {
				t.Errorf("with %d records it is durable to %d, want %d", l.End().Offset, l.DurableOffset(), want)
			}
		}
		l.SyncTo(7)
		synctest.Wait()
		if l.DurableOffset() != 9 {
			t.Errorf("durable to %d, want all", l.DurableOffset())
		}
		if err := d.Close(context.Background(), 7, true); err != nil {
			t.Fatal(err)
		}
	})
}

// TestSlowDisk: the log says once an hour that acknowledgements wait long for the disk.
func TestSlowDisk(t *testing.T) {
	for _, fsync := range []time.Duration{SlowSync / 2, 2 * SlowSync} {
		synctest.Test(t, func(t *testing.T) {
			fsys := newMem(t)
			var log bytes.Buffer
			d := loaded(t, DirOptions{FS: fsys, Logger: slog.New(slog.NewTextHandler(&log, nil))})
			l := created(t, d, "t", topicID, testConfig())
			fsys.Inject(func(op vfs.Op) error {
				if op.Kind == vfs.OpSync {
					time.Sleep(fsync)
				}
				return nil
			})
			for range 90 * 60 { // an hour and a half
				l.SyncTo(mustAppend(t, l, 1, 10, 1).LastOffset + 1)
				time.Sleep(time.Second)
			}
			if err := d.Close(context.Background(), 7, true); err != nil {
				t.Fatal(err)
			}
			want := 0
			if fsync >= SlowSync {
				want = 2
			}
			if got := strings.Count(log.String(), "the disk is slow"); got != want {
				t.Errorf("an fsync takes %s: %d warnings, want %d", fsync, got, want)
			}
			if took, err := SyncTime(fsys, root); err != nil || took != fsync {
				t.Errorf("measured %s (%v), want %s", took, err, fsync)
			}
		})
	}
}
