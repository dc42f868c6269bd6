package vfs

import (
	"errors"
	"os"
	"slices"
	"unsafe"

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

// probes are the ways to ask the page cache, the best first. The last cannot tell.
var probes = [...]func(fd int, off, n int64) error{countCached, countMapped, func(int, int64, int64) error { return nil }}

// Cached implements [File].
func (o *osFile) Cached(off, n int64) bool {
	return n <= 0 || o.rangeCall("probe the page cache", probes[o.blindProbes.Load()], off, n) == nil
}

// countCached returns EAGAIN if a page of a range is not in memory.
func countCached(fd int, off, n int64) error {
	cached, page := cachedPages(fd, off, n), int64(os.Getpagesize())
	if cached < 0 {
		return countMapped(fd, off, n)
	}
	if cached <= (off+n-1)/page-off/page {
		return unix.EAGAIN
	}
	return nil
}

// cachedPages returns how many pages of a range are in memory or being read; -1 before Linux 6.5.
func cachedPages(fd int, off, n int64) int64 {
	var stat unix.Cachestat_t
	if unix.Cachestat(uint(fd), &unix.CachestatRange{Off: uint64(off), Len: uint64(n)}, &stat, 0) != nil {
		return -1
	}
	return int64(stat.Cache)
}

// countMapped is countCached by a mapping, which takes three system calls. It also works on
// overlayfs, where the mapping is one of the underlying file.
func countMapped(fd int, off, n int64) error {
	page := int64(os.Getpagesize())
	mapped, err := unix.Mmap(fd, off/page*page, int(off%page+n), unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Munmap(mapped) }() // it fails only for a wrong address
	resident := make([]byte, (int64(len(mapped))+page-1)/page)
	_, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&mapped[0])), uintptr(len(mapped)), uintptr(unsafe.Pointer(&resident[0])))
	if errno != 0 || slices.ContainsFunc(resident, func(state byte) bool { return state&1 == 0 }) {
		return unix.EAGAIN
	}
	return nil
}

// watchNetwork is called before a system call that waits for the disk. The Go runtime looks for
// what the network brings when a thread has nothing else to do. If the thread that did so goes on
// to wait for the disk, the others notice up to 10 ms later (runtime.sysmon). A new goroutine has
// one of them woken, which then finds nothing else to do.
func watchNetwork() { go func() {}() }

// leastAdvice is how many bytes Linux reads at least of those that one call advises. It reads no
// more than the device's largest request or read-ahead.
const leastAdvice = 128 << 10

// Prefetch implements [File].
func (o *osFile) Prefetch(off, n int64) {
	watchNetwork()
	_ = o.raw.Control(func(fd uintptr) { // the caller's next read meets any error
		for at, end := off, off+n; at < end; at += max(cachedPages(int(fd), at, end-at)*int64(os.Getpagesize()), leastAdvice) {
			_ = unix.Fadvise(int(fd), at, end-at, unix.FADV_WILLNEED)
		}
		var last [1]byte
		if read, _ := unix.Pread(int(fd), last[:], off+n-1); read == 1 && !o.probed.Swap(true) {
			for probes[o.blindProbes.Load()](int(fd), off+n-1, 1) != nil { // as on overlayfs and ZFS
				o.blindProbes.Add(1)
			}
		}
	})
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
