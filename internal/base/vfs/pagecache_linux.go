package vfs

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// WriteOut implements [File].
func (o *osFile) WriteOut(off, n int64) error { return o.writeOut(writeAndWait, off, n) }

// StartWriteOut implements [File].
func (o *osFile) StartWriteOut(off, n int64) error { return o.writeOut(writeOnly, off, n) }

// AwaitWriteOut implements [File].
func (o *osFile) AwaitWriteOut(off, n int64) error { return o.writeOut(waitOnly, off, n) }

var (
	writeAndWait = syncFileRange(unix.SYNC_FILE_RANGE_WRITE_AND_WAIT)
	writeOnly    = syncFileRange(unix.SYNC_FILE_RANGE_WRITE)
	waitOnly     = syncFileRange(unix.SYNC_FILE_RANGE_WAIT_BEFORE)
)

func syncFileRange(flags int) func(fd int, off, n int64) error {
	return func(fd int, off, n int64) error {
		return ignoringEINTR(func() error { return unix.SyncFileRange(fd, off, n, flags) })
	}
}

func (o *osFile) writeOut(call func(fd int, off, n int64) error, off, n int64) error {
	o.writing.RLock()
	defer o.writing.RUnlock()
	err := o.rangeCall("sync_file_range", call, off, n)
	if errors.Is(err, unix.ENOSYS) || errors.Is(err, unix.EOPNOTSUPP) {
		return nil // the next Sync does it all
	}
	return o.noteWriteError(err)
}

// DisableReadAhead implements [File].
func (o *osFile) DisableReadAhead() {
	_ = o.control("fadvise64", func(fd int) error { return unix.Fadvise(fd, 0, 0, unix.FADV_RANDOM) }) // it is a hint
}

// Forget implements [File].
func (o *osFile) Forget(off, n int64) {
	_ = o.rangeCall("fadvise64", func(fd int, off, n int64) error { return unix.Fadvise(fd, off, n, unix.FADV_DONTNEED) }, off, n) // it is a hint
}

// Cached implements [File].
func (o *osFile) Cached(off, n int64) bool {
	probe := countCached
	if o.uncounted.Load() {
		probe = probeEnds
	}
	return n <= 0 || o.rangeCall("probe the page cache", probe, off, n) == nil
}

// countCached returns EAGAIN if a page of a range is not in memory.
func countCached(fd int, off, n int64) error {
	var stat unix.Cachestat_t
	if unix.Cachestat(uint(fd), &unix.CachestatRange{Off: uint64(off), Len: uint64(n)}, &stat, 0) != nil {
		return probeEnds(fd, off, n) // before Linux 6.5
	}
	if page := int64(os.Getpagesize()); int64(stat.Cache) <= (off+n-1)/page-off/page {
		return unix.EAGAIN
	}
	return nil
}

// probeEnds is countCached by the first and the last byte. It is the second choice, since the probe
// itself starts a read on later kernels.
func probeEnds(fd int, off, n int64) error {
	var b [1]byte
	for _, at := range [...]int64{off + n - 1, off} {
		if _, err := unix.Preadv2(fd, [][]byte{b[:]}, at, unix.RWF_NOWAIT); err == unix.EAGAIN {
			return err
		}
	}
	return nil
}

// watchNetwork is called before a system call that waits for the disk. The Go runtime looks for
// what the network brings when a thread has nothing else to do. If the thread that did so goes on
// to wait for the disk, the others notice up to 10 ms later (runtime.sysmon). A new goroutine has
// one of them woken, which then finds nothing else to do.
func watchNetwork() { go func() {}() }

// Prefetch implements [File].
func (o *osFile) Prefetch(b []byte, off int64) (n int) {
	watchNetwork()
	_ = o.raw.Control(func(fd uintptr) { // the caller's next read meets any error
		for n < len(b) {
			read, err := unix.Pread(int(fd), b[n:], off+int64(n))
			if err != nil || read == 0 {
				return
			}
			n += read
		}
		if n > 0 && countCached(int(fd), off+int64(n)-1, 1) != nil { // as on overlayfs and ZFS
			o.uncounted.Store(true)
		}
	})
	return n
}

// overwriteDirectly implements Overwrite by one write that bypasses the page cache, so that
// concurrent calls share no page and no error. It returns errors.ErrUnsupported if the file system
// does not take such writes.
func (o *osFile) overwriteDirectly(b []byte, off int64) error {
	o.direct.once.Do(func() { o.direct.file = o.openDirect() })
	if o.direct.file == nil {
		return errors.ErrUnsupported
	}
	err := o.direct.file.control("write", func(fd int) error {
		for len(b) > 0 {
			n, err := unix.Pwritev(fd, [][]byte{b}, off) // so that a trace tells it from appends
			if err == nil {
				b, off = b[n:], off+int64(n)
			} else if err != unix.EINTR {
				return err
			}
		}
		return nil
	})
	if errors.Is(err, unix.EINVAL) { // the device has larger blocks
		return errors.ErrUnsupported
	}
	return err
}

// openDirect opens the file once more, for direct and synchronous writes. It returns nil if that
// fails, or if another file has the name by now.
func (o *osFile) openDirect() *osFile {
	direct, err := open(o.f.Name(), os.O_WRONLY|unix.O_DIRECT|unix.O_DSYNC)
	if err != nil {
		return nil
	}
	this, thisErr := o.f.Stat()
	that, thatErr := direct.f.Stat()
	if thisErr != nil || thatErr != nil || !os.SameFile(this, that) {
		_ = direct.Close() // nothing was written
		return nil
	}
	return direct
}
