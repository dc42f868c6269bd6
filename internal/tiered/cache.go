package tiered

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"ottla/internal/base/duty"
	"ottla/internal/base/vfs"
	"ottla/internal/storage"
)

// A cache gives each extent that is downloaded a place: a file in a log directory that has space to
// spare, or else memory. Any file may be lost at any time, since the object store has its bytes. So
// no trouble of a disk is an error for a reader; the extent is only downloaded again.
//
// The shelf of the Reader decides which extents stay. A cache may be used by many goroutines.
type cache struct {
	fs          vfs.FS
	dirs        []*cacheDir
	memoryLimit int64 // bytes
	logger      *slog.Logger
	allocating  chan struct{} // one slot: downloads get their places in the order of arrival
	idle        sync.Cond     // of mu: no task runs

	mu struct {
		sync.Mutex
		files      map[*cacheFile]struct{} // those that have claimed space
		memoryUsed int64                   // bytes
		serial     int64                   // of the last file
		released   chan struct{}           // closed when space is released
		tasks      int                     // that spawn has started, and that still run
	}
}

const (
	// allocateRetry is how often a download without a place looks whether an extent may be evicted.
	allocateRetry = 100 * time.Millisecond
	// sendTimeout is how long responses may keep an evicted extent in memory that a download needs.
	// Then they fail, or consumers that read nothing would stop all others.
	sendTimeout = 10 * time.Second
	// oversize is how many times its limit of memory the cache takes for a single extent. Extents
	// are that large only if batches are, or if index.interval.bytes is.
	oversize = 4
)

// newCache returns an empty cache. It removes the files of earlier processes, and waits for that at
// most diskTimeout.
func newCache(fsys vfs.FS, dirs []*storage.Dir, memoryLimit int64, logger *slog.Logger) *cache {
	c := &cache{fs: fsys, memoryLimit: memoryLimit, logger: logger, allocating: make(chan struct{}, 1)}
	c.mu.files, c.mu.released = map[*cacheFile]struct{}{}, make(chan struct{})
	c.idle.L = &c.mu
	var clearing sync.WaitGroup
	for _, dir := range dirs {
		if dir.Err() == nil {
			d := newCacheDir(c, dir)
			c.dirs = append(c.dirs, d)
			clearing.Go(d.clear)
		}
	}
	clearing.Wait()
	return c
}

// close waits for all calls to the disks, and for those that they lead to.
func (c *cache) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.mu.tasks > 0 {
		c.idle.Wait()
	}
}

// spawn runs task in the background. A response may release its file at any time, also during
// close, which a sync.WaitGroup does not allow.
func (c *cache) spawn(task func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.tasks++
	go func() {
		task()
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.mu.tasks--; c.mu.tasks == 0 {
			c.idle.Broadcast()
		}
	}()
}

// capacity returns how many bytes all places together may have now.
func (c *cache) capacity() int64 {
	n := c.memoryLimit
	for _, d := range c.dirs {
		n += d.limit()
	}
	return n
}

// An evictFunc evicts the least recently used extent whose file matches, of those that no reader
// needs. It reports whether there was one.
type evictFunc func(match func(*cacheFile) bool) bool

// allocate waits for a place for size bytes, and returns an empty file there. The caller discards
// it. The error is that of ctx, or says that no place is large enough.
func (c *cache) allocate(ctx context.Context, name cacheName, size int64, evict evictFunc) (*cacheFile, error) {
	defer duty.Queue(ctx)()
	select {
	case c.allocating <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	defer func() { <-c.allocating }()
	retry := time.NewTicker(allocateRetry)
	defer retry.Stop()
	for {
		c.mu.Lock()
		released := c.mu.released
		c.mu.Unlock()
		if f, err := c.tryAllocate(name, size, evict); f != nil || err != nil {
			return f, err
		}
		select {
		case <-released:
		case <-retry.C:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// tryAllocate returns a file, or evicts an extent to make space for it and returns nil. It prefers
// the disk with the most space, and an eviction from a disk to memory.
func (c *cache) tryAllocate(name cacheName, size int64, evict evictFunc) (*cacheFile, error) {
	limits := map[*cacheDir]int64{}
	for _, d := range c.dirs {
		limits[d] = d.limit()
	}
	dirs := slices.DeleteFunc(slices.Clone(c.dirs), func(d *cacheDir) bool { return limits[d] < size })
	slices.SortStableFunc(dirs, func(a, b *cacheDir) int { return cmp.Compare(limits[b], limits[a]) })
	for _, d := range dirs {
		if f := c.claim(d, name, size); f != nil {
			return f, nil
		}
	}
	if len(dirs) > 0 && evict(func(f *cacheFile) bool { return !f.isLost() && slices.Contains(dirs, f.dir) }) {
		return nil, nil
	}
	if size > oversize*max(c.memoryLimit, extentSize) {
		if len(dirs) > 0 {
			return nil, nil
		}
		return nil, fmt.Errorf("an extent of %d bytes fits neither a log directory nor the memory (free disk space)", size)
	}
	if f := c.claim(nil, name, size); f != nil {
		return f, nil
	}
	evict(func(f *cacheFile) bool { return f.dir == nil })
	c.reclaimMemory()
	return nil, nil
}

// claim returns a file in a directory, or in memory if d is nil. It returns nil if there is no
// space.
func (c *cache) claim(d *cacheDir, name cacheName, size int64) *cacheFile {
	c.mu.Lock()
	defer c.mu.Unlock()
	f := &cacheFile{FS: c.fs, cache: c, dir: d, size: size, refs: 1}
	switch {
	case d != nil && d.isUsableLocked() && d.space.Claim(size):
		c.mu.serial++
		f.path = filepath.Join(d.space.Path(), name.withSerial(c.mu.serial))
	case d == nil && (c.mu.memoryUsed == 0 || c.mu.memoryUsed+size <= c.memoryLimit):
		c.mu.memoryUsed += size
		f.memory = &memoryFile{capacity: size}
	default:
		return nil
	}
	c.mu.files[f] = struct{}{}
	return f
}

// reclaimMemory frees the extents in memory that only overdue responses still hold.
func (c *cache) reclaimMemory() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for f := range c.mu.files {
		if f.dir == nil && !f.discarded.IsZero() && time.Since(f.discarded) > sendTimeout {
			c.releaseLocked(f)
		}
	}
}

// releaseLocked marks a file as lost, and returns its space. Further calls do nothing.
func (c *cache) releaseLocked(f *cacheFile) {
	if _, ok := c.mu.files[f]; !ok {
		return
	}
	delete(c.mu.files, f)
	f.lost.Store(true)
	if f.dir != nil {
		f.dir.space.Release(f.size)
	} else {
		f.memory.free()
		c.mu.memoryUsed -= f.size
	}
	close(c.mu.released)
	c.mu.released = make(chan struct{})
}
