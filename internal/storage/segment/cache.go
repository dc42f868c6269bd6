package segment

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"ottla/internal/base/errno"
	"ottla/internal/base/sleep"
	"ottla/internal/base/vfs"
	"ottla/internal/storage/iosched"
)

// A Cache bounds how many segments of a node are open at the same time. Each takes a descriptor,
// and a sealed one a memory map. Segments stay open until others need the room, or until nobody has
// used them for a while. It may be used by many goroutines.
type Cache struct {
	max    int
	logger *slog.Logger
	lastID atomic.Uint64 // see Active.id
	size   atomic.Int64  // len(mu.open)
	queued atomic.Int32  // writers in awaitRoom
	recent [recentBuffers]recentBuffer
	loaded loadedRanges
	mu     struct {
		sync.Mutex
		open  []*Pin // also some that their segments have closed
		hand  int    // where closeIdle looks next
		kept  int    // how many add has left in open when it last removed the closed ones
		swept time.Time
	}
}

// NewCache returns a Cache of up to limit open segments. 0 takes two thirds of the descriptors and
// half of the memory maps that the process may have. The rest is left to connections, metadata, and
// files that are open for a moment.
func NewCache(limit int, logger *slog.Logger) *Cache {
	if limit == 0 {
		files, maps := vfs.Limits()
		limit = min(files/3*2, maps/2)
	}
	c := &Cache{max: limit, logger: logger}
	c.SetReadCache(defaultLoadedBytes)
	return c
}

const (
	// patience is how long an open is tried again that fails for want of descriptors.
	patience = 8 * time.Second
	// writePatience is how long who writes waits until others' segments are synced and can be
	// closed: a little less than a client waits for its answer.
	writePatience = 25 * time.Second
	// idleTime is how long a segment stays open that nobody uses.
	idleTime = time.Minute
	// looks is how many segments are looked at to make room for one.
	looks = 16
)

// A SyncError says that an fsync of records failed. They may be lost, whatever the reason was, and
// another fsync would not tell.
type SyncError struct{ Err error }

func (e *SyncError) Error() string { return fmt.Sprintf("sync segment: %v", e.Err) }

// Unwrap returns what the fsync failed with.
func (e *SyncError) Unwrap() error { return e.Err }

// Exhausted reports whether err says that the disk is full, or that the process can have no more
// descriptors or memory maps. That passes; the disk is not broken. A *SyncError never does, and
// neither does an I/O error that was joined with such a cause.
func Exhausted(err error) bool {
	if failed := new(SyncError); errors.As(err, &failed) || errno.Is(err, syscall.EIO) {
		return false
	}
	return vfs.Full(err) || outOfDescriptors(err)
}

func outOfDescriptors(err error) bool {
	return errno.Is(err, syscall.EMFILE, syscall.ENFILE, syscall.ENOMEM)
}

// open opens the files of a segment. They have two references, the segment's and the caller's.
//
// Who writes waits until there is room, for a file that is written stays open until it was synced.
// Who reads does not: a reader may hold many files at once, and would wait for itself.
func (c *Cache) open(s *Segment, write bool) (*Pin, error) {
	open := s.FS.Open
	if write {
		if err := c.awaitRoom(); err != nil {
			return nil, err
		}
		open = s.FS.OpenReadWrite
	}
	before := s.Size()
	log, err := open(s.Path(LogSuffix))
	if err != nil {
		return nil, fmt.Errorf("open segment: %w", err)
	}
	if s.Disk != nil {
		log.DisableReadAhead()
	}
	p := &Pin{s: s, writable: write}
	p.log = scheduledFile{File: log, pin: p, class: iosched.Read, least: walkLoad}
	p.refs.Store(2)
	p.used.Store(true)
	size, err := log.Size()
	// The segment may have grown or been cut meanwhile. Then one of the two sizes is not the
	// file's.
	if least := min(before, s.Size()); err == nil && size < least {
		err = &CorruptError{Path: log.Name(), Pos: size, Reason: fmt.Sprintf("the file has lost %d bytes", least-size)}
	}
	if err == nil && s.writer == nil {
		p.offsets, err = s.mapIndex()
	}
	if err != nil {
		p.close()
		return nil, err
	}
	return p, nil
}

// mapIndex maps the offset index of a sealed segment. It returns nil if that is missing or of no
// possible size.
func (s *Segment) mapIndex() (vfs.Mapping, error) {
	f, err := s.FS.Open(s.Path(IndexSuffix))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("open index: %w", err)
	}
	defer f.Close() // the mapping stays
	m, err := f.Map()
	if err != nil {
		return nil, fmt.Errorf("map index: %w", err)
	}
	emptied := m.Len() == 0 && s.Size() > scanChunk && s.largest.Load() == unknownTimestamp
	if m.Len()%offsetLayout.size != 0 || emptied {
		return nil, m.Close()
	}
	return m, nil
}

// add takes in files that were opened, and closes others if there are too many. Whenever their
// number has doubled it forgets the closed ones, which keep their segments in memory.
func (c *Cache) add(p *Pin) {
	c.mu.Lock()
	if len(c.mu.open) > 2*c.mu.kept {
		c.mu.open = slices.DeleteFunc(c.mu.open, func(p *Pin) bool { return p.s.open.Load() != p })
		c.mu.kept = len(c.mu.open)
	}
	c.mu.open = append(c.mu.open, p)
	c.size.Store(int64(len(c.mu.open)))
	c.mu.Unlock()
	for round := 0; round < 2 && c.Load() > 1; round++ { // the first may spare all that it looks at
		c.closeIdle(looks, false)
	}
}

// room makes room for one segment more, or fails.
func (c *Cache) room() error {
	if c.Load() < 1 {
		return nil
	}
	if c.closeIdle(looks, false); c.Load() < 1 {
		return nil
	}
	return fmt.Errorf("%d segments are open, none of them idle: %w", c.max, syscall.EMFILE)
}

// awaitRoom waits until there is room for one segment more, for up to writePatience.
func (c *Cache) awaitRoom() error {
	if c.room() == nil {
		return nil
	}
	c.queued.Add(1)
	defer c.queued.Add(-1)
	return c.try(c.room, writePatience)
}

// HasWaitingWriters reports whether a write waits because all open segments are in use.
func (c *Cache) HasWaitingWriters() bool { return c.queued.Load() > 0 }

// Len returns how many segments are open. It takes no lock.
func (c *Cache) Len() int64 { return c.size.Load() }

// Load returns how full the cache is, from 0 to 1 or more. It takes no lock.
func (c *Cache) Load() float64 { return float64(c.size.Load()) / float64(c.max) }

// Share returns how many segments one reader should keep open at a time, so that there is room for
// others.
func (c *Cache) Share() int { return max(1, c.max/8) }

// Sweep closes the segments that nobody has used for a minute or two. It is to be called about once
// a minute.
func (c *Cache) Sweep() {
	c.mu.Lock()
	now := time.Now()
	due := now.Sub(c.mu.swept) >= idleTime/2
	if due {
		c.mu.swept = now
	}
	n := len(c.mu.open)
	c.mu.Unlock()
	if due {
		c.closeIdle(n, false)
	}
}

// CloseIdle closes all segments that are synced and that nobody has pinned.
func (c *Cache) CloseIdle() { c.closeIdle(math.MaxInt, true) }

// closeIdle looks at so many segments, in turn, and closes those that are not in use. One that was
// used since it was last looked at is spared, unless all is set; so is one with bytes that are not
// synced, as closing it could hide an error of the disk.
func (c *Cache) closeIdle(n int, all bool) {
	var idle []*Pin
	c.mu.Lock()
	open := c.mu.open
	for n = min(n, len(open)); n > 0 && len(open) > 0; n-- {
		i := c.mu.hand % len(open)
		p := open[i]
		gone := p.s.open.Load() != p
		if !gone {
			if p.used.Swap(false) && !all || p.refs.Load() > 1 || p.s.synced.Load() < p.s.Size() {
				c.mu.hand = i + 1
				continue
			}
			idle = append(idle, p)
		}
		last := len(open) - 1
		open[i], open[last] = open[last], nil
		open = open[:last]
	}
	c.mu.open = open
	c.size.Store(int64(len(open)))
	c.mu.Unlock()
	for _, p := range idle {
		if p.s.open.CompareAndSwap(p, nil) {
			p.Release()
		}
	}
}

// try calls f, and calls it again for a while if it fails for want of descriptors.
func (c *Cache) try(f func() error, patience time.Duration) error {
	begun := time.Now()
	backoff := sleep.Backoff{Min: time.Millisecond, Max: 100 * time.Millisecond}
	for {
		err := f()
		if err == nil || !outOfDescriptors(err) || time.Since(begun) > patience {
			return err
		}
		c.CloseIdle()
		time.Sleep(backoff.Next())
	}
}

// FS returns fsys as everybody should use it who shares the process's descriptors with this Cache:
// an open that fails for want of one is tried again, after idle segments were closed. What another
// Cache has made so is returned as it is.
func (c *Cache) FS(fsys vfs.FS) vfs.FS {
	if patient, ok := fsys.(patientFS); ok {
		return patient
	}
	return patientFS{fsys, c}
}

type patientFS struct {
	vfs.FS
	c *Cache
}

// tryOpen is [Cache.try] for a call that opens a file or a directory.
func tryOpen[T any](c *Cache, open func(string) (T, error), name string) (result T, err error) {
	err = c.try(func() error {
		result, err = open(name)
		return err
	}, patience)
	return result, err
}

func (p patientFS) Open(name string) (vfs.File, error)   { return tryOpen(p.c, p.FS.Open, name) }
func (p patientFS) Create(name string) (vfs.File, error) { return tryOpen(p.c, p.FS.Create, name) }
func (p patientFS) OpenReadWrite(name string) (vfs.File, error) {
	return tryOpen(p.c, p.FS.OpenReadWrite, name)
}
func (p patientFS) SyncDir(name string) error {
	return p.c.try(func() error { return p.FS.SyncDir(name) }, patience)
}
func (p patientFS) ReadDir(name string) ([]fs.DirEntry, error) {
	return tryOpen(p.c, p.FS.ReadDir, name)
}
