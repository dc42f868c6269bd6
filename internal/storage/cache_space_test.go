package storage

import (
	"errors"
	"io/fs"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"ottla/internal/base/vfs"
)

// A lentDisk is a log directory with lentBytes free above its reserve, of which a cache has taken
// all that it may.
type lentDisk struct {
	*Dir
	fsys   *vfs.Mem
	log    *Log
	space  *CacheSpace
	cached int64 // bytes, at first
}

const lentBytes = 400_000

func newLentDisk(t *testing.T, reserve int64) *lentDisk {
	d := &lentDisk{fsys: newMem(t)}
	d.Dir = loaded(t, DirOptions{FS: d.fsys, JournalBytes: 64 << 10, Space: func() SpaceConfig { return SpaceConfig{Reserve: reserve} }})
	t.Cleanup(func() { _ = d.Close(t.Context(), 1, false) })
	d.space = d.LendToCache(func() {
		if err := d.fsys.RemoveAll(d.space.Path()); err != nil {
			t.Error(err)
		}
		d.space.Release(d.cached)
	})
	c := testConfig()
	c.SegmentBytes = 1 << 20
	d.log = created(t, d.Dir, "t", topicID, c)
	mustAppend(t, d.log, 1, 100, 1)
	time.Sleep(10 * time.Second)
	d.leave(reserve + lentBytes)
	d.cached = d.space.Limit()
	if d.cached != lentBytes/cacheShare || !d.space.Claim(d.cached) || d.space.Claim(1) {
		t.Fatalf("the cache may have %d of %d free bytes, or cannot claim exactly those", d.cached, lentBytes)
	}
	if err := errors.Join(d.space.MakeDir(), vfs.WriteFileAtomic(d.fsys, filepath.Join(d.space.Path(), "x"), make([]byte, d.cached))); err != nil {
		t.Fatal(err)
	}
	time.Sleep(2 * spaceInterval)
	if !d.hasCache() {
		t.Fatal("the cache is evicted without need")
	}
	return d
}

// leave shrinks the disk until so many bytes are free, and waits for a look.
func (d *lentDisk) leave(bytes int64) {
	total, free, _ := d.Space()
	d.fsys.SetCapacity(total - free + uint64(bytes))
	time.Sleep(spaceInterval)
	synctest.Wait()
}

func (d *lentDisk) hasCache() bool {
	_, err := d.fsys.Stat(d.space.Path())
	return err == nil
}

// Records get the cache's space also in a burst between two looks, and without a reserve.
func TestAppendsEvictCache(t *testing.T) {
	for _, reserve := range []int64{0, 100_000} {
		synctest.Test(t, func(t *testing.T) {
			d := newLentDisk(t, reserve)
			for d.log.Size() < lentBytes*9/10 {
				mustAppend(t, d.log, 1, 5000, 1)
			}
			if d.hasCache() || d.Full() {
				t.Errorf("reserve %d: the cache is there: %t; the directory is full: %t", reserve, d.hasCache(), d.Full())
			}
		})
	}
}

// Another program takes all free space. The cache goes, and the directory never counts as full.
func TestLookEvictsCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const reserve = 100_000
		d := newLentDisk(t, reserve)
		if d.leave(reserve); d.hasCache() || d.Full() {
			t.Errorf("the cache is there: %t; the directory is full: %t", d.hasCache(), d.Full())
		}
		mustAppend(t, d.log, 1, 5000, 1)
	})
}

// A copy gets the cache's space, but evicts it only if it fits then.
func TestCopyEvictsCache(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newLentDisk(t, 100_000)
		if err := d.log.space.claimForCopy(d.log, 2*lentBytes); err == nil || !d.hasCache() {
			t.Errorf("a copy that is too large: %v; the cache is there: %t", err, d.hasCache())
		}
		if err := d.log.space.claimForCopy(d.log, lentBytes*9/10); err != nil || d.hasCache() {
			t.Errorf("a copy that needs the cache's space: %v; the cache is there: %t", err, d.hasCache())
		}
	})
}

// The cache gets nothing in a directory that is offline, and creates none that has vanished.
func TestCacheAvoidsFailedDir(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newLentDisk(t, 0)
		if err := d.fsys.RemoveAll(root); err != nil {
			t.Fatal(err)
		}
		if err := d.space.MakeDir(); !errors.Is(err, fs.ErrNotExist) || d.hasCache() {
			t.Errorf("the cache's directory is made in a missing log directory: %v", err)
		}
		if d.TakeOffline(syscall.EIO); d.space.Limit() != 0 {
			t.Errorf("an offline directory lends %d bytes", d.space.Limit())
		}
	})
}
