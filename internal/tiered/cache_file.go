package tiered

import (
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"sync/atomic"
	"time"

	"ottla/internal/base/uuid"
	"ottla/internal/base/vfs"
	"ottla/internal/storage/segment"
)

// A cacheName says which extent a file has.
type cacheName struct {
	segment uuid.UUID
	offset  int64 // in the extent's first batch
}

// withSerial returns a file name. An evicted file stays while responses have it open, so the serial
// number keeps it apart from the next download. The suffix .tmp has Apache Kafka remove the file.
func (n cacheName) withSerial(serial int64) string {
	return fmt.Sprintf("%020d.%d.%s.tmp", n.offset, serial, n.segment)
}

// ErrNotCached says that an extent has left the cache. A response that still needs it cannot be
// finished.
var ErrNotCached = errors.New("the records are no longer cached")

// A cacheFile is the bytes of one extent in the cache. It is the file system of the extent's
// segment, in which it is the .log file and the only one. It may be used by many goroutines.
type cacheFile struct {
	vfs.FS // of the node
	cache  *cache
	size   int64 // bytes that are claimed

	// On a disk:
	dir    *cacheDir
	path   string
	blocks blockSums
	// Or else:
	memory *memoryFile

	lost atomic.Bool // see isLost

	// Guarded by cache.mu.
	refs      int       // open handles, and one until the file is discarded
	discarded time.Time // zero until then
}

// isLost reports whether the file is of no more use. Handles that are open may still read it, as
// far as it can be verified.
func (f *cacheFile) isLost() bool { return f.lost.Load() || f.dir != nil && f.dir.space.IsOffline() }

// isDiscarded reports whether discard was called.
func (f *cacheFile) isDiscarded() bool {
	f.cache.mu.Lock()
	defer f.cache.mu.Unlock()
	return !f.discarded.IsZero()
}

// fail handles an error of the file's disk, and returns ErrNotCached.
func (f *cacheFile) fail(err error) error {
	if !f.isLost() { // else the cache has caused the error, by removing the file
		f.lost.Store(true)
		f.dir.fail(err)
	}
	return ErrNotCached
}

// discard has the file removed when its last handle is closed. It does not wait for the disk.
func (f *cacheFile) discard() {
	f.cache.mu.Lock()
	f.discarded = time.Now()
	f.cache.mu.Unlock()
	f.unref()
}

// ref counts a new handle, unless the file is gone.
func (f *cacheFile) ref() bool {
	f.cache.mu.Lock()
	defer f.cache.mu.Unlock()
	if f.isLost() || !f.discarded.IsZero() {
		return false
	}
	f.refs++
	return true
}

func (f *cacheFile) unref() {
	c := f.cache
	c.mu.Lock()
	f.refs--
	_, claimed := c.mu.files[f] // else its directory was emptied
	last := f.refs == 0 && claimed
	if last && f.dir == nil {
		c.releaseLocked(f)
	}
	c.mu.Unlock()
	if last && f.dir != nil {
		f.dir.tidy(f.remove)
	}
}

// remove removes the file from its disk, and releases its space.
func (f *cacheFile) remove() error {
	if err := f.FS.Remove(f.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f.cache.mu.Lock()
	defer f.cache.mu.Unlock()
	f.cache.releaseLocked(f)
	return nil
}

// Create implements [vfs.FS]. It also makes the cache's directory, if that is missing.
func (f *cacheFile) Create(name string) (vfs.File, error) {
	return f.open(name, func(path string) (vfs.File, error) {
		file, err := f.FS.Create(path)
		if errors.Is(err, fs.ErrNotExist) {
			if err = f.dir.space.MakeDir(); err == nil {
				file, err = f.FS.Create(path)
			}
		}
		if err == nil && f.isLost() { // the directory may have been emptied before the file was there
			return nil, errors.Join(ErrNotCached, file.Close(), f.FS.Remove(path))
		}
		return file, err
	})
}

// OpenReadWrite implements [vfs.FS].
func (f *cacheFile) OpenReadWrite(name string) (vfs.File, error) {
	return f.open(name, f.FS.OpenReadWrite)
}

// Open implements [vfs.FS].
func (f *cacheFile) Open(name string) (vfs.File, error) {
	return f.open(name, func(path string) (vfs.File, error) {
		file, err := f.FS.Open(path)
		if errors.Is(err, fs.ErrNotExist) { // an operator has removed it, which is not the disk's fault
			f.lost.Store(true)
		}
		return file, err
	})
}

// open returns a handle of the segment's .log file. onDisk opens it if it is not in memory.
func (f *cacheFile) open(name string, onDisk func(path string) (vfs.File, error)) (vfs.File, error) {
	if !strings.HasSuffix(name, segment.LogSuffix) {
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
	}
	if !f.ref() {
		return nil, ErrNotCached
	}
	if f.dir == nil {
		return memoryHandle{f.memory, f}, nil
	}
	opened := make(chan vfs.File, 1)
	err := f.dir.call(func() error {
		defer close(opened)
		file, err := onDisk(f.path)
		if err == nil {
			opened <- file
		}
		return err
	})
	if err == nil {
		return &diskHandle{<-opened, f}, nil
	}
	err = f.fail(err)
	f.cache.spawn(func() {
		if late, ok := <-opened; ok {
			_ = late.Close() // nothing was written
		}
		f.unref()
	})
	return nil, err
}
