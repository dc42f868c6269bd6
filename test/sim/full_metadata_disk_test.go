//go:build slow

package sim

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/storage"
)

// startWithSegments starts a lone node whose topic "r" has three segments of ten records, and a few
// records more.
func startWithSegments(t *testing.T, reserve string) (*node, uuid.UUID) {
	n := loneNode(t, 1, emptyDisk(t))
	n.settings = map[string]string{"ottla.disk.reserve.bytes": reserve, "log.retention.check.interval.ms": "1000"}
	n.w.startAll()
	t.Cleanup(n.w.stopAll)
	topic := n.w.createReplicated("r", 1, 1, "retention.ms=-1", "segment.bytes=1048576")
	for range 33 {
		n.w.write("r", topic, strings.Repeat("x", 100_000))
	}
	time.Sleep(10 * time.Second) // until the high watermark is saved
	return n, topic
}

// fillToLastByte has another program take all free space of the node's disk.
func (n *node) fillToLastByte() {
	n.w.t.Helper()
	total, free, err := n.fs.Space("/data")
	if err != nil {
		n.w.t.Fatal(err)
	}
	n.fs.SetCapacity(total - free)
}

// TestRetentionOnDiskFullOfOthers: the metadata that confirms a deletion is written to a disk that
// another program has filled, also after a restart there.
func TestRetentionOnDiskFullOfOthers(t *testing.T) {
	t.Parallel()
	for _, restart := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			n, topic := startWithSegments(t, "1000000")
			if restart {
				n.kill()
			}
			n.fillToLastByte()
			n.w.startAll()
			time.Sleep(time.Second)
			if first, last := len(n.readReplica(topic)), len(n.readFrom(topic, 30)); first != 10 || last != 3 {
				t.Fatalf("restart=%t: on the full disk, the first segment has %d records and the last %d", restart, first, last)
			}
			n.w.changeThrough(n, "retention.ms=1000")
			n.awaitStart(33)
			time.Sleep(time.Minute)
			n.w.write("r", topic, "new")
			if info, err := n.fs.Stat("/data/ottla-ballast"); err != nil || info.Size() != 500_000 {
				t.Errorf("restart=%t: the ballast is not whole again: %v, %v", restart, info, err)
			}
		})
	}
}

// TestSpaceIsFreedOffline: a node without a reserve cannot start on a full disk. It ends when it is
// told to, and starts when a segment is deleted.
func TestSpaceIsFreedOffline(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n, topic := startWithSegments(t, "0")
		n.kill()
		n.fillToLastByte()
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		giveUp := time.AfterFunc(time.Minute, func() { n.fs.SetCapacity(0) })
		if err := n.start(ctx); err == nil || !giveUp.Stop() {
			t.Fatalf("the start does not end with its context: %v", err)
		}
		if want := "ottla log free"; !strings.Contains(n.w.log.String(), want) {
			t.Errorf("the log does not name %s:\n%s", want, n.w.log.String())
		}
		freer, err := storage.OpenFreer(n.fs, "/data/r-0")
		if err != nil {
			t.Fatal(err)
		}
		oldest, err := freer.OldestSegments(1)
		if err != nil || len(oldest) != 1 {
			t.Fatalf("the oldest segment is %v: %v", oldest, err)
		}
		if err := errors.Join(freer.Remove(oldest[0]), freer.Close()); err != nil {
			t.Fatal(err)
		}
		n.w.startAll()
		time.Sleep(time.Second)
		if start, end := n.offset("r", -2), n.offset("r", -1); start != 10 || end != 33 || len(n.readFrom(topic, 10)) != 10 {
			t.Errorf("the log has offsets %d to %d, or its first segment cannot be read", start, end)
		}
		if _, err := storage.OpenFreer(n.fs, "/data"); !errors.Is(err, vfs.ErrLocked) {
			t.Errorf("while the node runs: %v", err)
		}
	})
}
