package storage

import (
	"path/filepath"
	"sync/atomic"
)

// cacheShare: the cache takes at most this part of the space that records could have without it.
// It is evicted when it has half. The margin absorbs what the last look does not know of: other
// writers, and a file system that frees space late.
const cacheShare = 4

// A CacheSpace is the disk space that a log directory lends to the cache of remote reads. The
// directory takes it back before it refuses a record or evicts a segment. It may be used by many
// goroutines.
type CacheSpace struct {
	dir   *Dir
	evict func()
	// free is the bytes above the reserve: as of the last look, without what was claimed since.
	free atomic.Int64
	used atomic.Int64 // bytes that the cache has claimed
	// evicting is a lock of one slot. It is held over an eviction and over a look, so that no look
	// measures an eviction half-way.
	evicting chan struct{}
}

// LendToCache returns the directory's space for a cache, of which it has at most one. There is none
// to claim before [Dir.Load].
//
// When records need the space, evict must remove the cache's files and release all its claims. An
// append may wait for it, with the log's append lock held.
func (d *Dir) LendToCache(evict func()) *CacheSpace {
	c := &CacheSpace{dir: d, evict: evict, evicting: make(chan struct{}, 1)}
	d.space.cache.Store(c)
	return c
}

// Path returns the directory for the cache's files.
func (c *CacheSpace) Path() string { return filepath.Join(c.dir.Path(), RemoteCacheDir) }

// MakeDir creates the directory at Path. It fails if the log directory has vanished or was
// unmounted, which the Dir may not have noticed yet.
func (c *CacheSpace) MakeDir() error {
	if _, err := c.dir.fs.Stat(filepath.Join(c.dir.Path(), metaPropertiesFile)); err != nil {
		return err
	}
	return c.dir.fs.MkdirAll(c.Path(), 0o755)
}

// IsOffline reports whether the log directory has failed.
func (c *CacheSpace) IsOffline() bool { return c.dir.Err() != nil }

// Limit returns how many bytes the cache may have now; 0 in a full or offline directory.
func (c *CacheSpace) Limit() int64 {
	if c.IsOffline() || c.dir.Full() {
		return 0
	}
	return max(0, c.free.Load()+c.used.Load()) / cacheShare
}

// Claim takes n bytes, unless that would exceed the Limit. Calls of Claim and Release must not
// overlap.
func (c *CacheSpace) Claim(n int64) bool {
	if c.used.Load()+n > c.Limit() {
		return false
	}
	c.charge(n)
	return true
}

// Release returns n claimed bytes.
func (c *CacheSpace) Release(n int64) { c.charge(-n) }

func (c *CacheSpace) charge(n int64) {
	c.free.Add(-n)
	if left := c.dir.space.left.Load(); left != nil {
		left.Add(-n)
	}
	c.used.Add(n) // last: an append that finds none used does not wait for the eviction
}

// isTooLarge reports whether the cache has over half of the space that records could have.
func (c *CacheSpace) isTooLarge() bool {
	used := c.used.Load()
	return used > 0 && used > c.free.Load()
}

// yield notes that records are about to take n bytes, and evicts the cache if they need its space.
func (c *CacheSpace) yield(n int64) {
	if c.free.Add(-n); !c.isTooLarge() {
		return
	}
	c.evicting <- struct{}{}
	defer func() { <-c.evicting }()
	if c.isTooLarge() {
		c.evict()
	}
}

// yieldToCopy is yield for a copy. One that would not fit an empty cache's disk evicts nothing.
func (c *CacheSpace) yieldToCopy(n int64) {
	if n <= c.free.Load()+c.used.Load() {
		c.yield(n)
	}
}

// measured takes the result of a look: the free bytes above the reserve, and whether the disk has
// refused a write. It evicts the cache if records need its space, and returns the bytes that this
// has freed and that the cache still has. The caller holds c.evicting.
func (c *CacheSpace) measured(free int64, refused bool) (freed, used int64) {
	c.free.Store(free)
	if used = c.used.Load(); !c.isTooLarge() && (!refused || used == 0) {
		return 0, used
	}
	c.evict()
	return used, 0
}
